//! Checks the frames about groups on one connection against `docs/reference/websocket.md`, and keeps the rosters that they lead to.

use super::room_checker::{fields, list};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap};

/// The fields of a presence in alphabetical order.
pub(crate) const PRESENCE_FIELDS: [&str; 9] =
    ["devices", "last_seen", "meta", "since", "stale", "status", "text", "user", "version"];
/// The most presences in a frame.
pub(crate) const FRAME_MAX: usize = 500;

/// A roster as a client has it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HeldRoster {
    /// The presences by user.
    pub presences: BTreeMap<String, Value>,
    /// The `online` of the latest frame.
    pub online: u64,
    /// The `complete` of the latest `roster`.
    pub is_complete: bool,
    /// Whether another part of the roster follows.
    pub(crate) is_partial: bool,
}

impl HeldRoster {
    /// The users, sorted.
    #[must_use]
    pub fn users(&self) -> Vec<&str> {
        self.presences.keys().map(String::as_str).collect()
    }

    /// The presence of `user`, or `null`.
    #[must_use]
    pub fn of(&self, user: &str) -> &Value {
        self.presences.get(user).unwrap_or(&Value::Null)
    }

    /// Applies the presences and `online` of a `roster` or `group` frame.
    fn apply(&mut self, frame: &Value) -> Result<(), String> {
        let presences = list(frame, "presences")?;
        if presences.len() > if self.is_complete { FRAME_MAX } else { 0 } {
            return Err("too many presences".into());
        }
        for presence in presences {
            if fields(presence) != PRESENCE_FIELDS || presence["status"] == "offline" {
                return Err("not the presence of an online user".into());
            }
            let user = presence["user"].as_str().unwrap_or_default();
            if let Some(held) = self.presences.insert(user.into(), presence.clone())
                && (frame["type"] == "roster" || held["version"].as_u64() > presence["version"].as_u64())
            {
                return Err(format!("{user} is listed twice, or its version fell"));
            }
        }
        self.online = frame["online"].as_u64().ok_or("no online")?;
        if self.is_complete && !self.is_partial && self.online != self.presences.len() as u64 {
            return Err(format!("online is not the length, {}", self.presences.len()));
        }
        Ok(())
    }
}

/// The followed groups of one connection.
#[derive(Debug, Default)]
pub(crate) struct RosterChecker {
    rosters: HashMap<String, HeldRoster>,
}

impl RosterChecker {
    pub(crate) fn held(&self, group: &str) -> Option<&HeldRoster> {
        self.rosters.get(group)
    }

    /// The client has unfollowed a group: nothing about it may follow.
    pub(crate) fn unfollow(&mut self, group: &str) {
        self.rosters.remove(group);
    }

    /// Applies a `roster`, `group` or `unfollowed` frame, or returns the guarantee that it violates.
    pub(crate) fn take(&mut self, frame: &Value) -> Result<(), String> {
        self.apply(frame).map_err(|violation| format!("{violation}: {frame}"))
    }

    fn apply(&mut self, frame: &Value) -> Result<(), String> {
        const NOT_FOLLOWED: &str = "the group is not followed";
        let group = frame["group"].as_str().unwrap_or_default();
        match (frame["type"].as_str(), &fields(frame)[..]) {
            (Some("roster"), ["complete", "group", "id", "more", "online", "presences", "type"]) => {
                let roster = self.rosters.entry(group.into()).or_default();
                if !std::mem::replace(&mut roster.is_partial, frame["more"] == true) {
                    roster.presences.clear();
                }
                roster.is_complete = frame["complete"] == true;
                roster.apply(frame)
            }
            (Some("group"), ["gone", "group", "online", "presences", "type"]) => {
                let roster = self.rosters.get_mut(group).ok_or(NOT_FOLLOWED)?;
                if roster.is_partial {
                    return Err("a change between the parts of a roster".into());
                }
                // `gone` for anyone else would reveal a hidden member's activity.
                for user in list(frame, "gone")? {
                    roster.presences.remove(user.as_str().unwrap_or_default()).ok_or("gone, but was not listed")?;
                }
                roster.apply(frame)
            }
            (Some("unfollowed"), ["group", "type"]) => self.rosters.remove(group).map(drop).ok_or(NOT_FOLLOWED.into()),
            _ => Err("wrong fields".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn presence(user: &str, version: u64, status: &str) -> Value {
        json!({"user": user, "status": status, "text": null, "meta": {}, "since": 1, "last_seen": null, "devices": [],
            "version": version, "stale": false})
    }

    fn roster(presences: &[Value], complete: bool, more: bool) -> Value {
        json!({"type": "roster", "id": 1, "group": "g", "presences": presences, "online": 1, "complete": complete,
            "more": more})
    }

    fn change(presences: &[Value], gone: &[&str]) -> Value {
        json!({"type": "group", "group": "g", "presences": presences, "gone": gone, "online": 1})
    }

    #[test]
    fn each_violation_is_detected() {
        let a = [presence("a", 2, "online")];
        let (whole, part) = (roster(&a, true, false), roster(&a, true, true));
        for (first, second, violation) in [
            (&whole, change(&[], &["b"]), "was not listed"),
            (&whole, change(&[], &["a"]), "not the length"),
            (&whole, change(&[presence("a", 1, "away")], &[]), "version fell"),
            (&whole, change(&[presence("a", 3, "offline")], &[]), "online user"),
            (&whole, roster(&a, false, false), "too many"),
            (&whole, json!({"type": "unfollowed", "group": "other"}), "not followed"),
            (&whole, json!({"type": "unfollowed", "group": "g", "why": 1}), "fields"),
            (&part, change(&[], &[]), "between the parts"),
            (&part, whole.clone(), "twice"),
        ] {
            let mut checker = RosterChecker::default();
            checker.take(first).unwrap();
            let found = checker.take(&second).unwrap_err();
            assert!(found.contains(violation), "{found}");
        }
    }
}
