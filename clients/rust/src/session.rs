//! What an application reports about one session.

use serde_json::{Map, Value};

/// A change of a session. What it does not set stays as it is. All of it ends with the session, and none of it touches the user's manual status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct SessionUpdate(Map<String, Value>);

impl SessionUpdate {
    /// Sets whether the session is idle. A user is away while all sessions are.
    pub fn idle(self, is_idle: bool) -> Self {
        self.with("state", if is_idle { "idle" } else { "active" })
    }

    /// Replaces the session's part of the public `meta`, such as the game being played: at most 1,024 bytes of JSON.
    pub fn meta(self, meta: Map<String, Value>) -> Self {
        self.with("meta", meta)
    }

    /// Shows the user as `dnd` with this text, for example during a call.
    pub fn dnd(self, text: Option<&str>) -> Self {
        self.with("status", "dnd").with("text", text)
    }

    /// Ends [`dnd`](Self::dnd).
    pub fn available(self) -> Self {
        self.with("status", "online").with("text", Value::Null)
    }

    fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.0.insert(field.to_owned(), value.into());
        self
    }

    pub(crate) fn merge(&mut self, later: Self) {
        self.0.extend(later.0);
    }

    pub(crate) fn remove_fields_of(&mut self, later: &Self) {
        self.0.retain(|field, _| !later.0.contains_key(field));
    }

    pub(crate) fn is_idle(&self) -> Option<bool> {
        self.0.get("state").map(|state| state == "idle")
    }

    /// The `activity` frame, without an id.
    pub(crate) fn frame(&self) -> Value {
        self.clone().with("type", "activity").0.into()
    }
}
