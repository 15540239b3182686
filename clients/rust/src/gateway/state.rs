//! The state of one stream: what it must restore after a reconnect, and which of its frames are due.
//!
//! Requests are sent one at a time, so that a retry cannot overtake a later request.

use super::{error::GatewayError, options::StreamOptions};
use crate::{Event, Frame, SessionUpdate, command, view::View};
use rollcall_presence::limits::WATCH_FRAME_MAX_IDS;
use serde_json::json;
use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

/// Unread updates from which frames are skipped: more than the largest snapshot of contacts.
const PENDING_MAX: usize = 8_192;
/// The delay before a retry, unless the server suggests one.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(super) type Reply = oneshot::Sender<Result<(), GatewayError>>;

pub(super) fn is_transient(code: &str) -> bool {
    matches!(code, "unavailable" | "rate_limited" | "internal")
}

pub(super) enum Request {
    Update(SessionUpdate),
    Watch(Vec<String>),
    Unwatch(Vec<String>),
    Other(serde_json::Value),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Its `open` is due, or unanswered.
    Opening,
    /// Its `open` has failed, and is repeated later.
    Waiting,
    Open,
    /// Frames were skipped. When the caller has caught up, it is opened again, which sends the current state.
    Lagging,
}

pub(super) struct StreamState {
    options: StreamOptions,
    pub(super) phase: Phase,
    pub(super) view: View,
    pub(super) readable: Arc<Notify>,
    pub(super) opened: Option<Reply>,
    pub(super) ended: Option<GatewayError>,
    /// Those without a reply restore what was acknowledged before.
    pub(super) requests: VecDeque<(Request, Option<Reply>)>,
    /// Frames about rooms and groups, whose responses the view handles.
    pub(super) frames: VecDeque<(String, Reply)>,
    retry_at: Option<Instant>,
    last_id: u64,
    is_in_flight: bool,
    /// Whether the server's session may be one that never got `session`.
    pub(super) lacks_values: bool,
    session: SessionUpdate,
    watched: BTreeSet<String>,
}

impl StreamState {
    pub(super) fn new(options: StreamOptions, opened: Reply) -> Self {
        let (readable, ended, requests, frames, retry_at, last_id, is_in_flight, session, watched) = Default::default();
        let (view, opened) = (View::new(options.watches_contacts, true), Some(opened));
        Self {
            options,
            phase: Phase::Opening,
            lacks_values: false,
            view,
            readable,
            opened,
            ended,
            requests,
            frames,
            retry_at,
            last_id,
            is_in_flight,
            session,
            watched,
        }
    }

    pub(super) fn open_entry(&self, number: u64) -> String {
        let StreamOptions { user, device, rooms, watches_contacts, is_idle, watches_setting, id: _ } = &self.options;
        let mut entry = json!({"stream": number, "user": user, "rooms": rooms, "watch": if *watches_contacts { "contacts" } else { "none" }});
        device.iter().for_each(|device| entry["device"] = json!(device));
        if let Some(is_idle) = self.session.is_idle().or(*is_idle) {
            entry["activity"] = if is_idle { "idle" } else { "active" }.into();
        }
        if *watches_setting {
            entry["setting"] = true.into();
        }
        entry.to_string()
    }

    pub(super) fn handle_opened(&mut self, is_new: bool) {
        let has_values = self.session != SessionUpdate::default();
        self.lacks_values = has_values && (self.lacks_values || is_new);
        (self.phase, self.is_in_flight, self.retry_at) = (Phase::Open, false, None);
        self.view.reconnected();
        self.requests.retain(|(_, reply)| reply.is_some());
        for users in Vec::from_iter(self.watched.iter().cloned()).chunks(WATCH_FRAME_MAX_IDS) {
            self.requests.push_front((Request::Watch(users.to_vec()), None));
        }
        if self.lacks_values {
            self.requests.push_front((Request::Update(self.session.clone()), None));
        }
        self.opened.take().into_iter().for_each(|reply| drop(reply.send(Ok(()))));
    }

    /// Fails all calls, now and later.
    pub(super) fn end(&mut self, error: GatewayError) {
        self.ended.get_or_insert(error);
        (self.opened, self.requests, self.frames) = Default::default();
        self.readable.notify_waiters();
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.retry_at.into_iter().chain(self.view.next_due()).min()
    }

    /// Takes a frame that is due.
    pub(super) fn next_frame(&mut self, now: Instant) -> Option<String> {
        if self.ended.is_some() || !matches!(self.phase, Phase::Open | Phase::Lagging) {
            return None;
        }
        if let Some((room, frame)) = self.view.rooms.due(now) {
            self.view.rooms.sent(&room);
            return Some(frame);
        }
        if let Some((frame, reply)) = self.frames.pop_front() {
            let _ = reply.send(Ok(())); // the caller may have stopped waiting
            return Some(frame);
        }
        self.view.rosters.take_due(now).or_else(|| self.next_request(now))
    }

    fn next_request(&mut self, now: Instant) -> Option<String> {
        self.retry_at.take_if(|at| *at <= now);
        let (request, reply) = self.requests.front().filter(|_| !self.is_in_flight && self.retry_at.is_none())?;
        (self.last_id, self.is_in_flight) = (self.last_id + 1, true);
        let mut frame = match request {
            Request::Watch(users) if reply.is_some() => return Some(command::watch(self.last_id, users)),
            Request::Watch(users) => return Some(self.view.watch(self.last_id, users)),
            Request::Unwatch(users) => json!({"type": "unwatch", "users": users}),
            Request::Update(update) => update.frame(),
            Request::Other(frame) => frame.clone(),
        };
        frame["id"] = self.last_id.into();
        Some(frame.to_string())
    }

    /// Applies a frame. Returns whether it was a response, after which further frames may be due.
    pub(super) fn handle_frame(&mut self, text: &str) -> bool {
        let Ok(frame) = Frame::read(text) else { return false };
        let (has_id, is_response) = (frame.id.is_some(), self.is_in_flight && frame.id == Some(self.last_id));
        if is_response && !frame.more {
            self.complete_request(&frame);
        }
        if self.phase == Phase::Open && self.view.pending.len() >= PENDING_MAX {
            self.phase = Phase::Lagging;
        }
        // A removal is not repeated, and a stream that missed it would join again.
        if (self.phase == Phase::Open || frame.kind == "removed") && !(is_response && frame.kind == "error") {
            self.view.apply(frame, text);
        }
        self.readable.notify_waiters();
        has_id
    }

    fn complete_request(&mut self, response: &Frame<'_>) {
        self.is_in_flight = false;
        if response.code.as_deref().is_some_and(is_transient) {
            self.retry_at = Instant::now().checked_add(response.after_ms.map_or(RETRY_DELAY, Duration::from_millis));
            return;
        }
        let Some((request, reply)) = self.requests.pop_front() else { return };
        if let Some(code) = response.code.clone() {
            let detail = response.detail.clone().unwrap_or_default();
            return match reply {
                Some(reply) => drop(reply.send(Err(GatewayError::Rejected { code, detail }))),
                None => self.view.push(Event::Refused(code, detail)),
            };
        }
        match request {
            Request::Update(update) => {
                self.session.merge(update);
                self.lacks_values = false;
            }
            Request::Watch(users) => self.watched.extend(users),
            Request::Unwatch(users) => {
                self.watched.retain(|user| !users.contains(user));
                self.view.forget(users);
            }
            Request::Other(_) => {}
        }
        reply.into_iter().for_each(|reply| drop(reply.send(Ok(()))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open_stream() -> StreamState {
        let mut state = StreamState::new("alice".into(), oneshot::channel().0);
        state.handle_opened(true);
        state
    }

    #[test]
    fn the_initial_activity_applies_until_an_update_replaces_it() {
        let mut state = StreamState::new(StreamOptions::from("alice").idle(true), oneshot::channel().0);
        assert!(state.open_entry(1).contains(r#""activity":"idle""#));
        state.session.merge(SessionUpdate::default().idle(false));
        assert!(state.open_entry(1).contains(r#""activity":"active""#));
    }

    #[test]
    fn the_manual_status_is_requested_and_delivered() {
        let mut state = StreamState::new(StreamOptions::from("alice").setting(true), oneshot::channel().0);
        assert!(state.open_entry(1).contains(r#""setting":true"#));
        state.handle_opened(true);
        let setting = json!({"status": "invisible", "text": null, "meta": {}, "expires_at": 5});
        state.handle_frame(&json!({"type": "setting", "setting": setting}).to_string());
        assert!(matches!(&state.view.pending[0], crate::Update::ManualStatus(status) if json!(status) == setting));
    }

    #[test]
    fn an_unread_stream_stops_growing() {
        let mut state = open_stream();
        for version in 1..=PENDING_MAX + 10 {
            state.handle_frame(
                &json!({"type": "presence", "presences": [{"user": "bob", "status": "away", "version": version}]})
                    .to_string(),
            );
        }
        assert!(state.phase == Phase::Lagging);
        assert_eq!((state.view.pending.len(), state.view.known("bob")), (PENDING_MAX, PENDING_MAX as u64));
    }

    #[test]
    fn a_retry_stays_ahead_of_later_requests_and_only_accepted_values_are_restored() {
        let (mut state, later) = (open_stream(), Instant::now() + Duration::from_secs(3_600));
        state.requests.extend(
            [true, false]
                .map(|idle| (Request::Update(SessionUpdate::default().idle(idle)), Some(oneshot::channel().0))),
        );
        for (id, sent, code) in
            [(1, "idle", Some("unavailable")), (2, "idle", None), (3, "active", Some("invalid_request"))]
        {
            assert!(state.next_frame(later).unwrap().contains(sent));
            assert_eq!(state.next_frame(later), None);
            state.handle_frame(&json!({"type": code.map_or("ok", |_| "error"), "id": id, "code": code}).to_string());
        }
        state.handle_opened(false);
        assert_eq!(state.next_frame(later), None);
        state.handle_opened(true);
        assert!(state.next_frame(later).unwrap().contains("idle"));
    }
}
