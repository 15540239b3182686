//! Builds the frames about rooms. Members are already encoded and are only joined here.

use super::outbound::{FRAME_MAX_BYTES, Frame, frame, object};
use crate::model::{
    refs,
    rooms::{EncodedMember, RoomChanges, RoomList},
};
use rollcall_presence::{MemberId, RoomId};
use serde::Serialize;
use std::io::Write as _;
use utoipa::ToSchema;

/// The maximum number of members in one `members` frame.
const MEMBERS_MAX: usize = 500;
/// Space for the JSON around the lists of a frame, bytes: a room's id of 128 bytes, a member's id, and the names of the fields.
const OVERHEAD_MAX_BYTES: usize = 512;

/// Appends a frame's part. Writing to memory never fails.
fn put(bytes: &mut Vec<u8>, text: std::fmt::Arguments<'_>) {
    let _ = bytes.write_fmt(text);
}

/// Appends the items with commas between them.
fn put_all<T>(bytes: &mut Vec<u8>, items: &[T], item: impl Fn(&mut Vec<u8>, &T)) {
    for (at, one) in items.iter().enumerate() {
        if at > 0 {
            bytes.push(b',');
        }
        item(bytes, one);
    }
}

/// How many of the items fit into `left` bytes. Takes their sizes from `left`.
fn fit_count<T>(items: &[T], left: &mut usize, size: impl Fn(&T) -> usize) -> usize {
    let fits = |item: &&T| {
        let size = size(item) + 1;
        let fits = size <= *left;
        *left = if fits { *left - size } else { 0 };
        fits
    };
    items.iter().take_while(fits).count()
}

fn member_size(member: &std::sync::Arc<EncodedMember>) -> usize {
    member.json.len()
}

fn state_size(member: &std::sync::Arc<EncodedMember>) -> usize {
    member.member.len() + member.state.as_json().len() + r#"{"member":"","state":}"#.len()
}

fn id_size(member: &MemberId) -> usize {
    member.len() + 2
}

/// The frame of a room's list that begins with the member number `from`, and where the next one begins.
pub(crate) fn members(id: Option<i64>, list: &RoomList, from: usize) -> (Frame, Option<usize>) {
    let mut left = FRAME_MAX_BYTES - OVERHEAD_MAX_BYTES;
    let rest = &list.members[from.min(list.members.len())..];
    // A member has a few KiB, so one always fits.
    let now = &rest[..fit_count(rest, &mut left, member_size).min(MEMBERS_MAX)];
    let next = (now.len() < rest.len()).then_some(from + now.len());
    let frame = frame(FRAME_MAX_BYTES - left, |bytes| {
        put(bytes, format_args!("{{\"type\":\"members\",\"id\":"));
        match id {
            Some(id) => put(bytes, format_args!("{id}")),
            None => put(bytes, format_args!("null")),
        }
        // Ids need no JSON escapes.
        put(bytes, format_args!(",\"room\":\"{}\",\"me\":", list.room));
        match &list.me {
            Some(me) => put(bytes, format_args!("\"{me}\"")),
            None => put(bytes, format_args!("null")),
        }
        put(bytes, format_args!(",\"members\":["));
        put_all(bytes, now, |bytes, member| bytes.extend_from_slice(member.json.as_bytes()));
        put(bytes, format_args!("],\"total\":{},\"more\":{}}}", list.total, next.is_some()));
    });
    (frame, next)
}

/// How much of a room's changes was sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Sent {
    joined: usize,
    changed: usize,
    left: usize,
}

/// Whether the first frame of [`changes`] is also the last.
pub(crate) fn fit_one_frame(changes: &RoomChanges) -> bool {
    let mut left = FRAME_MAX_BYTES - OVERHEAD_MAX_BYTES;
    fit_count(&changes.joined, &mut left, member_size) == changes.joined.len()
        && fit_count(&changes.changed, &mut left, state_size) == changes.changed.len()
        && fit_count(&changes.left, &mut left, id_size) == changes.left.len()
}

/// Builds the next frame of a room's changes, after the part in `sent`. Also returns the new position, or `None` after the last frame.
pub(crate) fn changes(changes: &RoomChanges, sent: Sent) -> (Frame, Option<Sent>) {
    let mut left = FRAME_MAX_BYTES - OVERHEAD_MAX_BYTES;
    let joined = &changes.joined[sent.joined..];
    let joined = &joined[..fit_count(joined, &mut left, member_size)];
    let changed = &changes.changed[sent.changed..];
    let changed = &changed[..fit_count(changed, &mut left, state_size)];
    let gone = &changes.left[sent.left..];
    let gone = &gone[..fit_count(gone, &mut left, id_size)];
    let now = Sent {
        joined: sent.joined + joined.len(),
        changed: sent.changed + changed.len(),
        left: sent.left + gone.len(),
    };
    let all = Sent { joined: changes.joined.len(), changed: changes.changed.len(), left: changes.left.len() };
    let frame = frame(FRAME_MAX_BYTES - left, |bytes| {
        put(bytes, format_args!("{{\"type\":\"room\",\"room\":\"{}\",\"joined\":[", changes.room));
        put_all(bytes, joined, |bytes, member| bytes.extend_from_slice(member.json.as_bytes()));
        put(bytes, format_args!("],\"changed\":["));
        put_all(bytes, changed, |bytes, member| {
            put(bytes, format_args!("{{\"member\":\"{}\",\"state\":{}}}", member.member, member.state.as_json()));
        });
        put(bytes, format_args!("],\"left\":["));
        put_all(bytes, gone, |bytes, member| put(bytes, format_args!("\"{member}\"")));
        put(bytes, format_args!("],\"total\":{}}}", changes.total));
    });
    (frame, (now != all).then_some(now))
}

/// The connection was removed from a room, either by a service or because its new token does not allow the room.
#[derive(Serialize, ToSchema)]
pub(crate) struct RemovedFrame<'a> {
    r#type: &'static str,
    #[schema(value_type = refs::RoomId)]
    room: &'a RoomId,
}

/// The `removed` frame: the connection was removed from a room.
pub(crate) fn removed(room: &RoomId) -> Frame {
    object(&RemovedFrame { r#type: "removed", room })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{Device, Meta, UserId};
    use serde_json::{Value, json};
    use std::sync::Arc;

    fn member(name: &str, bytes: usize) -> Arc<EncodedMember> {
        let state = Meta::from_compact_json(json!({ "x": "x".repeat(bytes) }).to_string(), 2_000).unwrap();
        let (id, user) = (MemberId::new(name).unwrap(), UserId::new(name).unwrap());
        Arc::new(EncodedMember::new(&id, &user, &Device::new("web").unwrap(), &state, 7))
    }

    fn payload(frame: &Frame) -> Value {
        let bytes = frame.get_ref();
        assert!(bytes.len() <= FRAME_MAX_BYTES + 10, "{}", bytes.len());
        let start = bytes.iter().position(|byte| *byte == b'{').unwrap();
        serde_json::from_slice(&bytes[start..]).unwrap()
    }

    #[test]
    fn a_list_is_split_by_count_and_by_size_and_names_each_member_once() {
        for (bytes, frames) in [(0, 2), (1_000, 3)] {
            let members: Vec<_> = (0..501).map(|n| member(&format!("m{n}"), bytes)).collect();
            let list = RoomList { room: RoomId::new("r").unwrap(), me: None, members, total: 501 };
            let (mut from, mut seen, mut sent) = (Some(0), Vec::new(), 0);
            while let Some(at) = from {
                let (frame, next) = super::members(Some(3), &list, at);
                let frame = payload(&frame);
                assert_eq!((&frame["id"], &frame["more"]), (&json!(3), &json!(next.is_some())));
                seen.extend(frame["members"].as_array().unwrap().iter().map(|m| m["member"].clone()));
                (from, sent) = (next, sent + 1);
            }
            assert_eq!((seen.len(), sent), (501, frames));
        }
    }

    #[test]
    fn many_changes_are_sent_in_several_frames() {
        let members: Vec<_> = (0..400).map(|n| member(&format!("m{n}"), 1_000)).collect();
        let left: Vec<MemberId> = members.iter().map(|member| member.member.clone()).collect();
        let all =
            RoomChanges { room: RoomId::new("r").unwrap(), joined: members.clone(), changed: members, left, total: 9 };
        let (mut sent, mut counts) = (Some(Sent::default()), [0; 3]);
        while let Some(at) = sent {
            let (frame, next) = changes(&all, at);
            let frame = payload(&frame);
            for (count, list) in counts.iter_mut().zip(["joined", "changed", "left"]) {
                *count += frame[list].as_array().unwrap().len();
            }
            assert_eq!(frame["total"], 9);
            sent = next;
        }
        assert_eq!(counts, [400; 3]);
        let mut verdicts = std::collections::BTreeSet::new();
        for count in 100..140 {
            let (joined, changed) = (all.joined[..count].to_vec(), all.changed[..count].to_vec());
            let some = RoomChanges { room: all.room.clone(), joined, changed, left: all.left.clone(), total: 9 };
            assert_eq!(fit_one_frame(&some), changes(&some, Sent::default()).1.is_none(), "{count}");
            verdicts.insert(fit_one_frame(&some));
        }
        assert_eq!(verdicts.len(), 2);
    }

    #[test]
    fn an_empty_room_is_one_frame() {
        let list = RoomList { room: RoomId::new("r").unwrap(), me: None, members: Vec::new(), total: 0 };
        let (frame, next) = members(None, &list, 0);
        let expected =
            json!({"type": "members", "id": null, "room": "r", "me": null, "members": [], "total": 0, "more": false});
        assert_eq!((payload(&frame), next), (expected, None));
    }
}
