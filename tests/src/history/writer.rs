//! An HTTP client that records its requests and their outcomes.
//!
//! A missing answer and a 5xx answer are unknown: the request may still take effect. A 4xx answer and a failed connection mean that it had
//! no effect. After every request that is not acknowledged, the client goes on to the next node.

use super::{Micros, Op, OpKind, Presence, Record, Recorder, RequestOutcome, Sign};
use crate::{
    clients::client::{Client, Reply},
    servers::endpoints::Endpoints,
};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long to wait for an answer before asking the next node: longer than an election takes, but shorter than a test.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(2);
/// The pause before another node is asked: long enough to cause no load, short enough not to affect what is measured.
const AGAIN: Duration = Duration::from_millis(25);

/// One user's client. The texts that it writes are unique as long as its name is.
#[derive(Debug)]
pub struct RecordedWriter {
    recorder: Recorder,
    endpoints: Endpoints,
    /// Part of every text that it writes.
    name: String,
    user: String,
    scope: &'static str,
    client: Client,
    node: String,
    at: usize,
    next: u32,
    attempts_max: u32,
}

/// A request to send.
struct Request {
    kind: OpKind,
    method: &'static str,
    path: String,
    body: Option<Value>,
    other: Option<String>,
    status: Option<String>,
    serial: Option<String>,
}

impl RecordedWriter {
    /// Creates a client of `user`, which first asks the node at `place`.
    #[must_use]
    pub fn new(recorder: &Recorder, endpoints: &Endpoints, name: &str, user: &str, place: usize) -> Self {
        let client = endpoints.client(place, user, "user");
        Self {
            recorder: recorder.clone(),
            endpoints: endpoints.clone(),
            name: name.into(),
            user: user.into(),
            scope: "user",
            node: recorder.name_of(&client.address),
            client,
            at: place,
            next: 0,
            attempts_max: 1,
        }
    }

    /// Sends each write up to `attempts_max` times with the same idempotency key, until it is acknowledged or refused.
    #[must_use]
    pub fn repeating(mut self, attempts_max: u32) -> Self {
        self.attempts_max = attempts_max.max(1);
        self
    }

    /// Uses a token with the scope `service`, which may read every user.
    #[must_use]
    pub fn as_service(mut self) -> Self {
        self.scope = "service";
        self.client = self.endpoints.client(self.at, &self.user, self.scope);
        self
    }

    /// Sets this status, with a new unique text.
    pub async fn set_status(&mut self, status: &str) -> RequestOutcome {
        self.next += 1;
        let serial = format!("s-{}-{}", self.name, self.next);
        let body = json!({"status": status, "text": serial});
        let mut request = self.own(OpKind::SetStatus, "PUT", "status", Some(body));
        request.serial = Some(serial);
        request.status = Some(status.into());
        self.ask(request).await.0
    }

    /// Clears the status.
    pub async fn clear_status(&mut self) -> RequestOutcome {
        self.ask(self.own(OpKind::ClearStatus, "DELETE", "status", None)).await.0
    }

    /// Reads the presence of `user`.
    pub async fn read(&mut self, user: &str) -> RequestOutcome {
        let mut request = self.own(OpKind::Read, "GET", "", None);
        request.path = format!("/v1/users/{user}/presence");
        request.other = Some(user.into());
        self.ask(request).await.0
    }

    /// Opens a session and returns its id.
    pub async fn open_session(&mut self, device: &str) -> Option<String> {
        let body = json!({"device": device, "activity": "active"});
        let (outcome, reply) = self.ask(self.own(OpKind::OpenSession, "POST", "sessions", Some(body))).await;
        if outcome != RequestOutcome::Ok {
            return None;
        }
        self.recorder.session(&self.user, Sign::Alive, &self.node);
        reply?.json()["session"].as_str().map(ToOwned::to_owned)
    }

    /// Sends a heartbeat. An accepted one is recorded as a sign of life.
    pub async fn heartbeat(&mut self, session: &str) -> RequestOutcome {
        let outcome = self.ask(self.own(OpKind::Heartbeat, "PUT", &format!("sessions/{session}"), None)).await.0;
        if outcome == RequestOutcome::Ok {
            self.recorder.session(&self.user, Sign::Alive, &self.node);
        }
        outcome
    }

    /// Ends the user's last session. If this is acknowledged, the user is recorded as gone.
    pub async fn leave(&mut self, session: &str) -> RequestOutcome {
        let outcome = self.ask(self.own(OpKind::EndSession, "DELETE", &format!("sessions/{session}"), None)).await.0;
        if outcome == RequestOutcome::Ok {
            self.recorder.session(&self.user, Sign::Left, &self.node);
        }
        outcome
    }

    /// Records that the user sends nothing from now on.
    pub fn falls_silent(&self) {
        self.recorder.session(&self.user, Sign::Silent, &self.node);
    }

    /// Lets `other` see this user.
    pub async fn add_contact(&mut self, other: &str) -> RequestOutcome {
        self.list(OpKind::AddContact, "PUT", "contacts", other).await
    }

    /// No longer lets `other` see this user.
    pub async fn remove_contact(&mut self, other: &str) -> RequestOutcome {
        self.list(OpKind::RemoveContact, "DELETE", "contacts", other).await
    }

    /// Blocks `other`, so that neither user sees the other.
    pub async fn block(&mut self, other: &str) -> RequestOutcome {
        self.list(OpKind::Block, "PUT", "blocks", other).await
    }

    /// Removes a block.
    pub async fn unblock(&mut self, other: &str) -> RequestOutcome {
        self.list(OpKind::Unblock, "DELETE", "blocks", other).await
    }

    async fn list(&mut self, kind: OpKind, method: &'static str, list: &str, other: &str) -> RequestOutcome {
        let mut request = self.own(kind, method, &format!("{list}/{other}"), None);
        request.other = Some(other.into());
        self.ask(request).await.0
    }

    fn own(&self, kind: OpKind, method: &'static str, path: &str, body: Option<Value>) -> Request {
        let path = format!("/v1/users/me/{path}");
        Request { kind, method, path, body, other: None, status: None, serial: None }
    }

    /// Sends a request, repeatedly if allowed and necessary, and records all attempts as one request.
    async fn ask(&mut self, request: Request) -> (RequestOutcome, Option<Reply>) {
        let start = self.recorder.now();
        let key = request.serial.clone();
        let mut attempts = 0;
        let mut may_have_happened = false;
        loop {
            attempts += 1;
            let node = self.node.clone();
            let (mut outcome, reply) = self.once(&request, key.as_deref()).await;
            let end = self.recorder.now();
            let was_sent = reply.is_some() || outcome == RequestOutcome::Unknown;
            may_have_happened |= outcome == RequestOutcome::Unknown;
            if outcome != RequestOutcome::Ok {
                self.elsewhere();
                sleep(AGAIN).await;
            }
            let over = outcome == RequestOutcome::Ok || attempts >= self.attempts_max || key.is_none();
            if over || (outcome == RequestOutcome::Fail && was_sent) {
                if outcome == RequestOutcome::Fail && may_have_happened {
                    outcome = RequestOutcome::Unknown;
                }
                self.recorder.push(Record::Op(self.op(
                    request,
                    (start, end),
                    (outcome, reply.as_ref()),
                    node,
                    attempts,
                )));
                return (outcome, reply);
            }
        }
    }

    fn op(
        &self,
        request: Request,
        (start, end): (Micros, Micros),
        (outcome, reply): (RequestOutcome, Option<&Reply>),
        node: String,
        attempts: u32,
    ) -> Op {
        let answer =
            reply.filter(|r| outcome == RequestOutcome::Ok && !r.body.is_empty()).map(Reply::json).unwrap_or_default();
        let is_read = request.kind == OpKind::Read;
        let seen = if is_read { Presence::of(&answer) } else { None };
        let version = if is_read { &answer["version"] } else { &answer["presence"]["version"] }.as_u64();
        let (user, other) =
            if is_read { (request.other.unwrap_or_default(), None) } else { (self.user.clone(), request.other) };
        let sees_all = user == self.user || self.scope == "service";
        let (client, kind, status, serial) = (self.name.clone(), request.kind, request.status, request.serial);
        Op { client, user, kind, other, status, serial, start, end, outcome, version, node, attempts, seen, sees_all }
    }

    async fn once(&self, request: &Request, key: Option<&str>) -> (RequestOutcome, Option<Reply>) {
        let headers: Vec<(&str, &str)> = key.map(|key| ("idempotency-key", key)).into_iter().collect();
        let asking = self.client.try_send(request.method, &request.path, &headers, request.body.as_ref());
        match timeout(ANSWER_MAX, asking).await {
            Ok(Ok(reply)) => {
                // A retry gets this once many later writes have evicted its response. The write then has an unknown outcome.
                let was_executed = reply.status == 409 && reply.body.contains("no longer kept");
                if request.kind == OpKind::SetStatus && !matches!(reply.status, 200 | 503) && !was_executed {
                    self.recorder.record_foreign(format!("{reply:?}"));
                }
                let outcome = match reply.status {
                    200..=299 => RequestOutcome::Ok,
                    400..=499 => RequestOutcome::Fail,
                    _ => RequestOutcome::Unknown,
                };
                (outcome, Some(reply))
            }
            Ok(Err(error)) if error.is_connect() => (RequestOutcome::Fail, None),
            Ok(Err(_)) | Err(_) => (RequestOutcome::Unknown, None),
        }
    }

    /// Goes on to the next node.
    pub fn elsewhere(&mut self) {
        self.go_to(self.at + 1);
    }

    /// Goes on to the node at this place. Places beyond the last node start again at the first.
    pub fn go_to(&mut self, place: usize) {
        self.at = place;
        self.client = self.endpoints.client(self.at, &self.user, self.scope);
        self.node = self.recorder.name_of(&self.client.address);
    }
}
