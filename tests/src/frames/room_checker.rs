//! Checks the frames about rooms on one connection: they lead to exactly who is there. No member joins twice, and only one that is there
//! changes or leaves.

use serde_json::{Map, Value};
use std::collections::{BTreeMap, HashMap};

/// The fields of a member in alphabetical order.
const MEMBER_FIELDS: [&str; 5] = ["device", "member", "since", "state", "user"];
/// The most members in a `members` frame.
const FRAME_MAX: usize = 500;

/// A room as a client has it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct HeldRoom {
    /// The members by id.
    pub members: BTreeMap<String, Value>,
    /// How many there are.
    pub total: u64,
    /// The own member.
    pub me: Option<String>,
    /// Whether another part of the list follows.
    is_partial: bool,
}

impl HeldRoom {
    /// The users of the listed members, sorted.
    #[must_use]
    pub fn users(&self) -> Vec<&str> {
        let mut users: Vec<&str> = self.members.values().filter_map(|member| member["user"].as_str()).collect();
        users.sort_unstable();
        users
    }
}

/// The rooms of one connection.
#[derive(Debug, Default)]
pub(crate) struct RoomChecker {
    rooms: HashMap<String, HeldRoom>,
}

pub(crate) fn list<'a>(frame: &'a Value, name: &str) -> Result<&'a Vec<Value>, String> {
    frame[name].as_array().ok_or_else(|| format!("no {name} in {frame}"))
}

pub(crate) fn fields(value: &Value) -> Vec<&str> {
    value.as_object().map(Map::keys).into_iter().flatten().map(String::as_str).collect()
}

impl RoomChecker {
    pub(crate) fn held(&self, room: &str) -> Option<&HeldRoom> {
        self.rooms.get(room)
    }

    /// Takes out a room as the client has it.
    pub(crate) fn take_out(&mut self, room: &str) -> Option<HeldRoom> {
        self.rooms.remove(room)
    }

    /// The client has left a room: nothing of it may follow.
    pub(crate) fn left(&mut self, room: &str) {
        self.rooms.remove(room);
    }

    /// Applies a frame, or returns the guarantee that it breaks.
    pub(crate) fn take(&mut self, frame: &Value) -> Result<(), String> {
        let name = frame["room"].as_str().unwrap_or_default();
        match frame["type"].as_str() {
            Some("members") => self.replace(name, frame),
            Some("room") => self.change(name, frame),
            Some("removed") if fields(frame) == ["room", "type"] => self
                .rooms
                .remove(name)
                .map(drop)
                .ok_or_else(|| format!("removed from a room that it is not in: {frame}")),
            Some("removed") => Err(format!("not the fields of removed: {frame}")),
            _ => Ok(()),
        }
    }

    fn replace(&mut self, name: &str, frame: &Value) -> Result<(), String> {
        if fields(frame) != ["id", "me", "members", "more", "room", "total", "type"] {
            return Err(format!("not the fields of members: {frame}"));
        }
        let members = list(frame, "members")?;
        if members.len() > FRAME_MAX {
            return Err(format!("{} members in a frame", members.len()));
        }
        let room = self.rooms.entry(name.into()).or_default();
        if !std::mem::replace(&mut room.is_partial, frame["more"] == true) {
            room.members.clear();
        }
        room.total = frame["total"].as_u64().ok_or_else(|| format!("no total in {frame}"))?;
        room.me = frame["me"].as_str().map(Into::into);
        members.iter().try_for_each(|member| room.join(member))?;
        if room.is_partial {
            return Ok(());
        }
        match &room.me {
            Some(me) if !room.members.contains_key(me) => Err(format!("the own member is missing in {frame}")),
            _ => room.checked(frame),
        }
    }

    fn change(&mut self, name: &str, frame: &Value) -> Result<(), String> {
        if fields(frame) != ["changed", "joined", "left", "room", "total", "type"] {
            return Err(format!("not the fields of room: {frame}"));
        }
        let room = self.rooms.get_mut(name).ok_or_else(|| format!("of a room that it is not in: {frame}"))?;
        if room.is_partial {
            return Err(format!("between the parts of a list: {frame}"));
        }
        for left in list(frame, "left")? {
            let member = left.as_str().unwrap_or_default();
            room.members.remove(member).ok_or_else(|| format!("{member} left, and was not there: {frame}"))?;
        }
        for changed in list(frame, "changed")? {
            let member = changed["member"].as_str().unwrap_or_default();
            let held = room.members.get_mut(member);
            let held = held.ok_or_else(|| format!("{member} changed, and was not there: {frame}"))?;
            if fields(changed) != ["member", "state"] {
                return Err(format!("not the fields of a change: {changed}"));
            }
            held["state"] = changed["state"].clone();
        }
        list(frame, "joined")?.iter().try_for_each(|member| room.join(member))?;
        room.total = frame["total"].as_u64().ok_or_else(|| format!("no total in {frame}"))?;
        Ok(())
    }
}

impl HeldRoom {
    fn join(&mut self, member: &Value) -> Result<(), String> {
        if fields(member) != MEMBER_FIELDS {
            return Err(format!("not the fields of a member: {member}"));
        }
        let id = member["member"].as_str().unwrap_or_default();
        match self.members.insert(id.into(), member.clone()) {
            None => Ok(()),
            Some(_) => Err(format!("joined twice: {member}")),
        }
    }

    fn checked(&self, frame: &Value) -> Result<(), String> {
        let listed = self.members.len() as u64;
        if self.total < listed { Err(format!("{listed} are listed, and the total is less: {frame}")) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn member(id: &str) -> Value {
        json!({"member": id, "user": "u", "device": "web", "state": {}, "since": 1})
    }

    fn members(all: &[Value]) -> Value {
        json!({"type": "members", "id": 1, "room": "r", "me": null, "members": all, "total": all.len(), "more": false})
    }

    fn change(joined: &[Value], changed: &[Value], left: &[&str]) -> Value {
        json!({"type": "room", "room": "r", "joined": joined, "changed": changed, "left": left, "total": 1})
    }

    #[test]
    fn a_valid_history_yields_the_current_members() {
        let mut check = RoomChecker::default();
        for frame in [
            members(&[member("a"), member("b")]),
            change(&[member("c")], &[json!({"member": "a", "state": {"x": 1}})], &["b"]),
        ] {
            assert_eq!(check.take(&frame), Ok(()));
        }
        let held = check.held("r").unwrap();
        assert_eq!(held.members.keys().collect::<Vec<_>>(), ["a", "c"]);
        assert_eq!(held.members["a"]["state"], json!({"x": 1}));
    }

    #[test]
    fn each_injected_bug_is_detected() {
        let first = members(&[member("a")]);
        for (frame, said) in [
            (change(&[member("a")], &[], &[]), "joined twice"),
            (change(&[], &[], &["b"]), "was not there"),
            (change(&[], &[json!({"member": "b", "state": {}})], &[]), "was not there"),
            (change(&[json!({"member": "b"})], &[], &[]), "fields"),
        ] {
            let mut check = RoomChecker::default();
            check.take(&first).unwrap();
            let verdict = check.take(&frame).unwrap_err();
            assert!(verdict.contains(said), "{verdict}");
            assert!(RoomChecker::default().take(&frame).unwrap_err().contains("not in"));
        }
    }
}
