//! The streams of a gateway: batches their frames, and routes the server's frames to them. It does no I/O.

use super::{
    error::GatewayError,
    state::{Phase, RETRY_DELAY, Reply, StreamState, is_transient},
};
use crate::fraction;
use rollcall_presence::limits::GATEWAY_FRAME_MAX_ENTRIES;
use serde::Deserialize;
use serde_json::{json, value::RawValue};
use std::{
    collections::{BTreeSet, HashMap},
    sync::{Mutex, MutexGuard, PoisonError},
};
use tokio::{sync::Notify, time::Instant};

/// The server's limit on unanswered `open` frames.
const OPEN_FRAMES_MAX: usize = 4;
/// The server's limit on a stream's frame, bytes.
pub(super) const ENTRY_MAX_BYTES: usize = 128 << 10;
/// A batch of this many bytes gets no further entry, which keeps it below the server's limit of 1 MiB.
const BATCH_BYTES: usize = 512 << 10;
/// The largest integer that is exact in every JSON parser. A number that the server cannot read would fail the whole batch.
const ID_MAX: u64 = (1 << 53) - 1;

/// What the handles share with the task of the connection.
#[derive(Default)]
pub(super) struct Shared {
    table: Mutex<Table>,
    pub(super) writable: Notify,
}

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A frame of any type for the gateway.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct GatewayFrame<'a> {
    #[serde(rename = "type")]
    pub(super) kind: &'a str,
    pub(super) id: Option<u64>,
    #[serde(borrow)]
    frames: Vec<Delivery<'a>>,
    new: BTreeSet<u64>,
    failed: Vec<Failure>,
    streams: Vec<u64>,
    pub(super) reason: String,
    pub(super) reconnect: bool,
    pub(super) after_ms: Option<u64>,
}

#[derive(Deserialize)]
struct Delivery<'a> {
    to: Vec<u64>,
    #[serde(borrow)]
    frame: &'a RawValue,
}

#[derive(Deserialize)]
struct Failure {
    stream: u64,
    code: String,
    detail: String,
}

struct Closing {
    number: u64,
    grace: bool,
    /// Dropped when the close is acknowledged.
    _done: Option<Reply>,
}

#[derive(Default)]
pub(super) struct Table {
    pub(super) streams: HashMap<u64, StreamState>,
    pub(super) resume: Option<String>,
    /// The earliest time for the `synced` frame, if this connection has yet to send it.
    pub(super) sync_at: Option<Instant>,
    /// Streams that may have a frame to send.
    pub(super) dirty: BTreeSet<u64>,
    /// Closed streams whose handles still exist, and would act on a new stream with their number.
    unreleased: BTreeSet<u64>,
    to_open: BTreeSet<u64>,
    to_close: Vec<Closing>,
    /// Unanswered frames, by id.
    opening: HashMap<u64, Vec<u64>>,
    closing: HashMap<u64, Vec<Closing>>,
    timers: BTreeSet<(Instant, u64)>,
    last_id: u64,
    last_number: Option<u64>,
    /// The highest number of a stream when this connection began. `synced` does not wait for higher ones.
    last_restored: u64,
    ended: Option<GatewayError>,
}

impl Table {
    pub(super) fn insert(&mut self, id: Option<u64>, state: StreamState) -> Result<u64, GatewayError> {
        self.ended.clone().map_or(Ok(()), Err)?;
        if id > Some(ID_MAX) {
            return Err(GatewayError::Rejected {
                code: "invalid_request".into(),
                detail: format!("id: must be at most {ID_MAX}"),
            });
        }
        let mut closing = self.to_close.iter().chain(self.closing.values().flatten());
        if let Some(id) = id.filter(|id| self.has_handle(*id) || closing.any(|closing| closing.number == *id)) {
            let detail = format!("stream {id} is in use: close and drop it first, or omit the id");
            return Err(GatewayError::Rejected { code: "conflict".into(), detail });
        }
        let number = id.unwrap_or_else(|| self.next_number());
        self.streams.insert(number, state);
        self.to_open.insert(number);
        Ok(number)
    }

    fn has_handle(&self, number: u64) -> bool {
        self.streams.contains_key(&number) || self.unreleased.contains(&number)
    }

    fn next_number(&mut self) -> u64 {
        // A random start keeps a restarted process away from the numbers of the sessions that it resumes.
        let mut number = self.last_number.unwrap_or_else(|| getrandom::u64().unwrap_or_default() >> 12) + 1;
        while self.has_handle(number) {
            number += 1;
        }
        *self.last_number.insert(number)
    }

    pub(super) fn reopen(&mut self, number: u64) {
        if let Some(state) = self.streams.get_mut(&number).filter(|state| state.ended.is_none()) {
            state.phase = Phase::Opening;
            self.to_open.insert(number);
        }
    }

    pub(super) fn close(&mut self, number: u64, grace: bool, done: Option<Reply>) {
        let Some(state) = self.streams.remove(&number) else { return };
        state.readable.notify_waiters();
        self.unreleased.insert(number);
        self.to_open.remove(&number);
        self.to_close.extend(self.ended.is_none().then_some(Closing { number, grace, _done: done }));
    }

    /// Handles the drop of a stream's handle.
    pub(super) fn release(&mut self, number: u64) {
        self.close(number, true, None);
        self.unreleased.remove(&number);
    }

    /// Returns the `close` frames that were still due.
    pub(super) fn end(&mut self, error: &GatewayError) -> Vec<String> {
        let closes = std::iter::from_fn(|| self.next_close()).collect();
        self.streams.values_mut().for_each(|state| state.end(error.clone()));
        self.closing.clear();
        self.ended = Some(error.clone());
        closes
    }

    /// Makes everything due that a new connection needs.
    pub(super) fn reconnected(&mut self, resumed: bool) {
        // An unanswered `open` may have created a session, which the next one does not report as new.
        let unanswered: BTreeSet<_> = self.opening.values().flatten().collect();
        self.streams
            .iter_mut()
            .for_each(|(number, state)| state.lacks_values |= !resumed || unanswered.contains(number));
        self.opening.clear();
        self.to_close.extend(self.closing.drain().flat_map(|(_, batch)| batch));
        Vec::from_iter(self.streams.keys().copied()).into_iter().for_each(|number| self.reopen(number));
        self.sync_at.get_or_insert_with(Instant::now);
        self.last_restored = self.streams.keys().copied().max().unwrap_or_default();
    }

    /// When a frame becomes due that was not at `now`.
    pub(super) fn next_due(&self, now: Instant) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at).into_iter().chain(self.sync_at.filter(|at| *at > now)).min()
    }

    /// Takes the frames that are due, at most one of each type.
    pub(super) fn next_frames(&mut self, now: Instant) -> Vec<String> {
        while let Some((_, number)) = self.timers.first().copied().filter(|(at, _)| *at <= now) {
            self.timers.pop_first();
            self.dirty.insert(number);
            if self.streams.get(&number).is_some_and(|state| state.phase == Phase::Waiting) {
                self.reopen(number);
            }
        }
        [self.next_close(), self.next_send(now), self.next_open(), self.next_synced(now)]
            .into_iter()
            .flatten()
            .collect()
    }

    fn next_close(&mut self) -> Option<String> {
        let grace = self.to_close.first()?.grace;
        let batch: Vec<_> =
            self.to_close.extract_if(.., |closing| closing.grace == grace).take(GATEWAY_FRAME_MAX_ENTRIES).collect();
        let streams: Vec<u64> = batch.iter().map(|closing| closing.number).collect();
        self.last_id += 1;
        self.closing.insert(self.last_id, batch);
        Some(json!({"type": "close", "id": self.last_id, "streams": streams, "grace": grace}).to_string())
    }

    fn next_send(&mut self, now: Instant) -> Option<String> {
        let entries = batch(|| {
            loop {
                let number = *self.dirty.first()?;
                if let Some(state) = self.streams.get_mut(&number) {
                    if let Some(frame) = state.next_frame(now) {
                        return Some(format!(r#"{{"stream":{number},"frame":{frame}}}"#));
                    }
                    self.timers.extend(state.next_due().filter(|at| *at > now).map(|at| (at, number)));
                }
                self.dirty.pop_first();
            }
        })?;
        Some(format!(r#"{{"type":"send","frames":[{entries}]}}"#))
    }

    fn next_open(&mut self) -> Option<String> {
        if self.opening.len() >= OPEN_FRAMES_MAX {
            return None;
        }
        let mut numbers = Vec::new();
        let entries = batch(|| {
            let number = self.to_open.pop_first()?;
            numbers.push(number);
            Some(self.streams.get(&number)?.open_entry(number))
        })?;
        self.last_id += 1;
        self.opening.insert(self.last_id, numbers);
        Some(format!(r#"{{"type":"open","id":{},"streams":[{entries}]}}"#, self.last_id))
    }

    fn next_synced(&mut self, now: Instant) -> Option<String> {
        let mut unfinished = self
            .opening
            .values()
            .filter_map(|batch| batch.first())
            .chain(self.to_open.first())
            .chain(self.dirty.first())
            .chain(self.timers.iter().map(|(_, number)| number));
        self.sync_at.take_if(|at| *at <= now && unfinished.all(|number| *number > self.last_restored))?;
        Some(r#"{"type":"synced","id":0}"#.to_owned())
    }

    pub(super) fn handle_frame(&mut self, frame: GatewayFrame<'_>) {
        let id = frame.id.unwrap_or_default();
        match frame.kind {
            "deliver" => {
                for Delivery { to, frame } in frame.frames {
                    let has_responded = |number: &u64| {
                        self.streams.get_mut(number).is_some_and(|state| state.handle_frame(frame.get()))
                    };
                    self.dirty.extend(to.into_iter().filter(has_responded));
                }
            }
            "opened" => {
                for Failure { stream, code, detail } in frame.failed {
                    self.fail(stream, (!is_transient(&code)).then_some(GatewayError::Rejected { code, detail }));
                }
                for number in self.opening.remove(&id).unwrap_or_default() {
                    self.streams
                        .get_mut(&number)
                        .filter(|state| state.phase == Phase::Opening)
                        .into_iter()
                        .for_each(|state| state.handle_opened(frame.new.contains(&number)));
                    self.dirty.insert(number);
                }
            }
            "closed" => {
                let is_final = !matches!(&*frame.reason, "error" | "unknown");
                for number in frame.streams {
                    self.fail(number, is_final.then(|| GatewayError::Closed(frame.reason.clone())));
                }
            }
            "ok" => drop(self.closing.remove(&id)),
            _ => {}
        }
    }

    /// Ends a stream with a final error, and otherwise opens it again later.
    fn fail(&mut self, number: u64, error: Option<GatewayError>) {
        let Some(state) = self.streams.get_mut(&number) else { return };
        state.phase = Phase::Waiting;
        self.to_open.remove(&number);
        match error {
            Some(error) => state.end(error),
            None => drop(self.timers.insert((Instant::now() + RETRY_DELAY.mul_f64(0.5 + fraction()), number))),
        }
    }
}

/// Joins as many entries as fit into a frame. `None` if there is none.
fn batch(mut next: impl FnMut() -> Option<String>) -> Option<String> {
    let (mut entries, mut count) = (next()?, 1);
    while count < GATEWAY_FRAME_MAX_ENTRIES
        && entries.len() < BATCH_BYTES
        && let Some(entry) = next()
    {
        entries.extend([",", &entry]);
        count += 1;
    }
    Some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(table: &mut Table, id: Option<u64>) -> Option<u64> {
        table.insert(id, StreamState::new("alice".into(), tokio::sync::oneshot::channel().0)).ok()
    }

    fn acknowledge_close(table: &mut Table) {
        table.next_close().unwrap();
        table.handle_frame(GatewayFrame { kind: "ok", id: Some(table.last_id), ..GatewayFrame::default() });
    }

    #[test]
    fn an_id_is_in_use_until_its_close_is_acknowledged_and_its_handle_dropped() {
        let mut table = Table { last_number: Some(6), ..Table::default() };
        assert_eq!([Some(7), Some(7), None].map(|id| open(&mut table, id)), [Some(7), None, Some(8)]);
        table.close(7, false, None);
        acknowledge_close(&mut table);
        table.release(8);
        assert_eq!([7, 8].map(|id| open(&mut table, Some(id))), [None, None]);
        table.release(7);
        acknowledge_close(&mut table);
        assert_eq!([7, 8].map(|id| open(&mut table, Some(id))), [Some(7), Some(8)]);
    }

    #[test]
    fn an_id_that_is_too_large_is_rejected() {
        assert_eq!(open(&mut Table::default(), Some(u64::MAX)), None);
    }

    #[test]
    fn synced_waits_for_a_stream_with_a_chosen_id() {
        let mut table = Table::default();
        open(&mut table, Some(7));
        table.reconnected(true);
        assert_eq!(table.next_synced(Instant::now()), None);
    }
}
