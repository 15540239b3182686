//! Takes the pending deliveries of streams, and sends what several of them share only once.

use super::{limits::OUTPUT_BUSY_BYTES, operation::StreamClient, output::Output};
use crate::{
    model::wire::EncodedPresence,
    service::{Delivery, GoodbyeReason},
    websocket::outbound,
};
use futures::FutureExt as _;
use std::{
    collections::HashMap,
    sync::Arc,
    task::{Context, Poll, Waker},
};

/// Frames with the streams that get them. Their order is lost, so a stream may contribute only one delivery.
#[derive(Default)]
pub(super) struct SharedFrames {
    /// By the address of the presence, which this node has encoded once for all who may see it.
    presences: HashMap<usize, (Arc<EncodedPresence>, Vec<i64>)>,
    others: HashMap<Vec<u8>, Vec<i64>>,
    bytes: usize,
}

impl SharedFrames {
    pub(super) fn is_full(&self) -> bool {
        self.bytes >= OUTPUT_BUSY_BYTES
    }

    /// Takes the next delivery of a stream. Returns the reason if the service has ended the stream.
    pub(super) fn take_from(
        &mut self,
        number: i64,
        client: &mut StreamClient,
        waker: &Waker,
        output: &mut Output,
    ) -> Option<GoodbyeReason> {
        let cx = &mut Context::from_waker(waker);
        while let Poll::Ready(Some(completed)) = client.poll_state(cx, None) {
            client.respond_to_state(completed).now_or_never();
        }
        flush(number, client, output);
        let connection = client.connection.as_mut()?;
        let Poll::Ready(delivery) = connection.poll_delivery(cx) else { return None };
        if connection.poll_pending(cx).is_ready() {
            waker.wake_by_ref();
        }
        match delivery {
            Delivery::Goodbye { reason, .. } => return Some(reason),
            Delivery::Presences(mut presences) => {
                client.api.metrics().delivered.inc_by(presences.len() as u64);
                client.count_conflated();
                for presence in presences.extract_if(.., |presence| Arc::strong_count(presence) > 1) {
                    let shared = self.presences.entry(Arc::as_ptr(&presence).addr()).or_insert_with(|| {
                        self.bytes += presence.json.len();
                        (presence, Vec::new())
                    });
                    shared.1.push(number);
                }
                // No other stream can get the rest, so one frame for all is cheaper than one for each.
                let mut rest = &presences[..];
                while !rest.is_empty() {
                    let (frame, later) = outbound::presences(rest);
                    output.deliver(&[number], outbound::payload(&frame));
                    self.bytes += frame.get_ref().len();
                    rest = later;
                }
            }
            other => {
                client.deliver(other).now_or_never();
                if let [frame] = &client.sink[..] {
                    let to = self.others.entry(outbound::payload(frame).to_vec()).or_default();
                    self.bytes += if to.is_empty() { frame.get_ref().len() } else { 0 };
                    to.push(number);
                    client.sink.clear();
                }
                flush(number, client, output);
            }
        }
        None
    }

    pub(super) fn send(self, output: &mut Output) {
        for (presence, to) in self.presences.into_values() {
            output.deliver(&to, outbound::payload(&outbound::presences(&[presence]).0));
        }
        self.others.iter().for_each(|(json, to)| output.deliver(to, json));
    }
}

/// Moves the frames of a stream to the output, and leaves it without a buffer.
pub(super) fn flush(number: i64, client: &mut StreamClient, output: &mut Output) {
    std::mem::take(&mut client.sink).iter().for_each(|frame| output.deliver(&[number], outbound::payload(frame)));
}
