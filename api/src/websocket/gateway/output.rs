//! The frames that wait for a gateway's socket. Consecutive frames for streams share a `deliver` frame.

use super::limits::{FRAME_MAX_BYTES, OUTPUT_BUSY_BYTES, OUTPUT_MAX_BYTES};
use crate::websocket::outbound::{self, Frame};
use rollcall_presence::limits::GATEWAY_FRAME_MAX_ENTRIES;
use serde_json::json;
use std::collections::VecDeque;

/// Space for the JSON around the frame of an entry, with the longest list of streams, bytes.
const ENTRY_OVERHEAD_BYTES: usize = 64 + GATEWAY_FRAME_MAX_ENTRIES * 18;

#[derive(Default)]
pub(super) struct Output {
    complete: VecDeque<Vec<u8>>,
    complete_bytes: usize,
    /// The `deliver` frame after those, without its closing brackets.
    unfinished: Vec<u8>,
    entries: usize,
}

impl Output {
    pub(super) fn bytes(&self) -> usize {
        self.complete_bytes + self.unfinished.len()
    }

    /// Whether work that causes more frames should wait.
    pub(super) fn is_busy(&self) -> bool {
        self.bytes() >= OUTPUT_BUSY_BYTES
    }

    pub(super) fn is_full(&self) -> bool {
        self.complete_bytes >= OUTPUT_MAX_BYTES
    }

    /// Adds a frame for the gateway itself.
    pub(super) fn push(&mut self, frame: &Frame) {
        self.finish_deliver();
        self.push_complete(outbound::payload(frame).to_vec());
    }

    pub(super) fn closed(&mut self, streams: &[i64], reason: &str) {
        self.push(&outbound::object(&json!({"type": "closed", "streams": streams, "reason": reason})));
    }

    /// Adds a frame for some streams.
    pub(super) fn deliver(&mut self, streams: &[i64], json: &[u8]) {
        for to in streams.chunks(GATEWAY_FRAME_MAX_ENTRIES) {
            if self.entries == GATEWAY_FRAME_MAX_ENTRIES
                || self.unfinished.len() + json.len() + ENTRY_OVERHEAD_BYTES > FRAME_MAX_BYTES
            {
                self.finish_deliver();
            }
            let head = if self.entries == 0 { r#"{"type":"deliver","frames":[{"to":"# } else { r#",{"to":"# };
            self.unfinished.extend_from_slice(head.as_bytes());
            // Numbers always serialize.
            serde_json::to_writer(&mut self.unfinished, to).unwrap_or_default();
            for part in [br#","frame":"#, json, b"}"] {
                self.unfinished.extend_from_slice(part);
            }
            self.entries += 1;
        }
    }

    /// Takes the JSON of the next frame.
    pub(super) fn pop(&mut self) -> Option<Vec<u8>> {
        if self.complete.is_empty() {
            self.finish_deliver();
        }
        self.complete.pop_front().inspect(|json| self.complete_bytes -= json.len())
    }

    fn finish_deliver(&mut self) {
        if std::mem::take(&mut self.entries) > 0 {
            let mut json = std::mem::take(&mut self.unfinished);
            json.extend_from_slice(b"]}");
            self.push_complete(json);
        }
    }

    fn push_complete(&mut self, json: Vec<u8>) {
        self.complete_bytes += json.len();
        self.complete.push_back(json);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn frames_stay_within_the_limits_and_lose_no_stream() {
        let (mut output, streams) = (Output::default(), vec![1 - (1_i64 << 53); 1_200]);
        (0..700).for_each(|_| output.deliver(&[1], b"{}"));
        (0..5).for_each(|_| output.deliver(&streams, format!("\"{}\"", "x".repeat(256 << 10)).as_bytes()));
        let mut named = 0;
        while let Some(json) = output.pop() {
            assert!(json.len() <= FRAME_MAX_BYTES);
            let frame: Value = serde_json::from_slice(&json).unwrap();
            let lists = Vec::from_iter(
                frame["frames"].as_array().unwrap().iter().map(|entry| entry["to"].as_array().unwrap().len()),
            );
            assert!(lists.len() <= 500 && lists.iter().all(|to| *to <= 500));
            named += lists.iter().sum::<usize>();
        }
        assert_eq!((named, output.is_busy()), (6_700, false));
    }
}
