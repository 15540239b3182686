//! Checks the frames of one connection against `docs/reference/websocket.md`.
//!
//! Every presence has all fields, and a frame has at most one for each user. Versions never fall, except to 0, and nothing is sent twice
//! during one watch.
//! The check keeps the presences that a client would have. It needs no connection, so that tests can show that it finds each violation.

use super::{
    room_checker::RoomChecker,
    roster_checker::{FRAME_MAX, PRESENCE_FIELDS, RosterChecker},
};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};

/// What one connection has received so far.
#[derive(Debug, Default)]
pub(crate) struct FrameChecker {
    held: HashMap<String, Value>,
    /// Users that are no longer watched. If one becomes a contact again, its presence is sent even if it has not changed.
    unwatched: BTreeSet<String>,
    /// The rooms that the connection is in.
    pub(crate) rooms: RoomChecker,
    /// The groups that the connection follows.
    pub(crate) rosters: RosterChecker,
}

impl FrameChecker {
    /// The latest presence of `user`.
    pub(crate) fn held(&self, user: &str) -> Option<&Value> {
        self.held.get(user)
    }

    /// Ends the watches of the users in an `unwatch` or `unwatched` frame.
    pub(crate) fn unwatch(&mut self, frame: &Value) {
        let users = frame["users"].as_array().into_iter().flatten();
        self.unwatched.extend(users.filter_map(Value::as_str).map(str::to_owned));
    }

    /// Applies a frame, or returns the guarantee that it breaks.
    pub(crate) fn take(&mut self, frame: &Value) -> Result<(), String> {
        let kind = frame["type"].as_str().ok_or_else(|| format!("no type in {frame}"))?;
        if kind == "unwatched" {
            self.unwatch(frame);
        }
        if matches!(kind, "roster" | "group" | "unfollowed") {
            return self.rosters.take(frame);
        }
        if !matches!(kind, "snapshot" | "presence") {
            return self.rooms.take(frame);
        }
        let entries = frame["presences"].as_array().ok_or_else(|| format!("no presences in {frame}"))?;
        if entries.len() > FRAME_MAX {
            return Err(format!("{} presences in a frame", entries.len()));
        }
        let users: BTreeSet<&str> = entries.iter().filter_map(|p| p["user"].as_str()).collect();
        if users.len() < entries.len() {
            return Err(format!("a user twice, or none, in {frame}"));
        }
        entries.iter().try_for_each(|presence| self.take_one(presence, kind == "snapshot"))
    }

    fn take_one(&mut self, presence: &Value, repeats: bool) -> Result<(), String> {
        let fields: BTreeSet<&str> = presence.as_object().into_iter().flatten().map(|(k, _)| k.as_str()).collect();
        if !fields.into_iter().eq(PRESENCE_FIELDS) {
            return Err(format!("not the fields of a presence: {presence}"));
        }
        let user = presence["user"].as_str().unwrap_or_default();
        let version = presence["version"].as_u64().ok_or_else(|| format!("no version in {presence}"))?;
        let repeats = self.unwatched.remove(user) || repeats;
        if let Some(held) = self.held.get(user)
            && version > 0
        {
            let before = held["version"].as_u64().unwrap_or(0);
            let mut same = presence.clone();
            same["stale"] = held["stale"].clone();
            let stale_changed = held["stale"] != presence["stale"];
            let broken = if version < before {
                Some("the version fell")
            } else if version == before && same != *held {
                Some("one version, two states")
            } else if version == before && !repeats && !stale_changed {
                Some("sent twice")
            } else {
                None
            };
            if let Some(broken) = broken {
                return Err(format!("{broken}: {held}, then {presence}"));
            }
        }
        self.held.insert(user.into(), presence.clone());
        Ok(())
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

    fn frame(kind: &str, presences: &[Value]) -> Value {
        json!({"type": kind, "presences": presences})
    }

    /// Applies the frames and returns what is wrong with the last one.
    fn verdict(frames: &[Value]) -> String {
        let mut check = FrameChecker::default();
        let (last, before) = frames.split_last().expect("a frame");
        assert!(before.iter().all(|f| check.take(f).is_ok()), "only the last one is wrong");
        check.take(last).expect_err("the fault is seen")
    }

    #[test]
    fn a_valid_history_passes() {
        let mut check = FrameChecker::default();
        for frame in [
            frame("snapshot", &[presence("a", 3, "online"), presence("b", 0, "offline")]),
            frame("presence", &[presence("a", 4, "away")]),
            frame("snapshot", &[presence("a", 4, "away")]),
            frame("presence", &[presence("a", 0, "offline")]),
            frame("presence", &[presence("a", 4, "away"), presence("b", 1, "online")]),
            json!({"type": "ok", "id": 1}),
        ] {
            assert_eq!(check.take(&frame), Ok(()));
        }
        assert_eq!(check.held("a"), Some(&presence("a", 4, "away")));
    }

    #[test]
    fn a_presence_may_be_repeated_once_after_unwatched() {
        let (same, mut check) = (frame("presence", &[presence("a", 3, "online")]), FrameChecker::default());
        for frame in [&same, &json!({"type": "unwatched", "users": ["a"]}), &same] {
            assert_eq!(check.take(frame), Ok(()));
        }
        assert!(check.take(&same).is_err_and(|violation| violation.contains("sent twice")));
    }

    #[test]
    fn each_injected_bug_is_detected() {
        let first = frame("snapshot", &[presence("a", 3, "online")]);
        let fallen = frame("presence", &[presence("a", 2, "away")]);
        assert!(verdict(&[first.clone(), fallen]).contains("the version fell"));
        let twice = frame("presence", &[presence("a", 3, "online")]);
        assert!(verdict(&[first.clone(), twice]).contains("sent twice"));
        let two_states = frame("snapshot", &[presence("a", 3, "away")]);
        assert!(verdict(&[first, two_states]).contains("two states"));
        let same_user = frame("presence", &[presence("a", 1, "away"), presence("a", 2, "away")]);
        assert!(verdict(&[same_user]).contains("a user twice"));
        let mut short = presence("a", 1, "away");
        short.as_object_mut().expect("an object").remove("stale");
        assert!(verdict(&[frame("presence", &[short])]).contains("fields"));
    }
}
