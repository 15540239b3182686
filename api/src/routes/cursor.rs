//! Cursors for reading lists page by page. They are opaque to clients: base64url of the kind of list and a position.

use crate::{http::problem::Problem, model::rooms::RoomTotal, service::UserPosition};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rollcall_presence::{GroupId, ListKind, MemberId, PartitionId, RoomId, UserId};

/// The longest cursor, bytes. This fits a user id of 128 bytes.
const MAX_BYTES: usize = 256;
const CONTACTS: char = 'c';
const BLOCKS: char = 'b';
const HISTORY: char = 'h';
const USERS: char = 'u';
const MEMBERS: char = 'm';
const ROOMS: char = 'r';
const BANS: char = 'n';
const GROUPS: char = 'g';
const GROUP_MEMBERS: char = 'p';

fn tag(list: ListKind) -> char {
    match list {
        ListKind::Contacts => CONTACTS,
        ListKind::Blocks => BLOCKS,
    }
}

/// The cursor of the page that starts after `user` in `list`.
pub(crate) fn after_user(list: ListKind, user: &UserId) -> String {
    encode(tag(list), user)
}

/// The user after which the page starts.
pub(crate) fn to_user(list: ListKind, cursor: &str) -> Result<UserId, Problem> {
    decode(tag(list), cursor).and_then(|user| UserId::new(&user).ok()).ok_or_else(malformed)
}

/// The cursor of the page of bans that starts after `user`.
pub(crate) fn after_ban(user: &UserId) -> String {
    encode(BANS, user)
}

/// The user after which the page of bans starts.
pub(crate) fn to_ban(cursor: &str) -> Result<UserId, Problem> {
    decode(BANS, cursor).and_then(|user| UserId::new(&user).ok()).ok_or_else(malformed)
}

/// The cursor of the page that starts before the history entry `seq`.
pub(crate) fn before_entry(seq: u64) -> String {
    encode(HISTORY, &seq.to_string())
}

/// The sequence number of the history entry before which the page starts.
pub(crate) fn to_entry(cursor: &str) -> Result<u64, Problem> {
    decode(HISTORY, cursor).and_then(|seq| seq.parse().ok()).ok_or_else(malformed)
}

/// The cursor of the page of all users that starts at `position`.
pub(crate) fn after_position(position: &UserPosition) -> String {
    encode_position(USERS, position)
}

fn encode_position(tag: char, position: &UserPosition) -> String {
    // No user id contains a slash.
    encode(tag, &format!("{}/{}", position.partition.0, position.after.as_deref().unwrap_or_default()))
}

/// The position at which the page of all users starts.
pub(crate) fn to_position(cursor: &str) -> Result<UserPosition, Problem> {
    decode_position(USERS, cursor)
}

fn decode_position(tag: char, cursor: &str) -> Result<UserPosition, Problem> {
    let position = |text: String| {
        let (partition, user) = text.split_once('/')?;
        let after = if user.is_empty() { None } else { Some(UserId::new(user).ok()?) };
        Some(UserPosition { partition: PartitionId(partition.parse().ok()?), after })
    };
    decode(tag, cursor).and_then(position).ok_or_else(malformed)
}

/// The cursor of the page of a group's members that starts at `position`.
pub(crate) fn after_group_member(position: &UserPosition) -> String {
    encode_position(GROUP_MEMBERS, position)
}

/// The position at which the page of a group's members starts.
pub(crate) fn to_group_member(cursor: &str) -> Result<UserPosition, Problem> {
    decode_position(GROUP_MEMBERS, cursor)
}

/// The cursor of the page of a user's groups that starts after `group`.
pub(crate) fn after_group(group: &GroupId) -> String {
    encode(GROUPS, group)
}

/// The group after which the page starts.
pub(crate) fn to_group(cursor: &str) -> Result<GroupId, Problem> {
    decode(GROUPS, cursor).and_then(|group| GroupId::new(&group).ok()).ok_or_else(malformed)
}

/// The cursor of the page of a room that starts after `member`.
pub(crate) fn after_member(member: &MemberId) -> String {
    encode(MEMBERS, member)
}

/// The member after which the page starts.
pub(crate) fn to_member(cursor: &str) -> Result<MemberId, Problem> {
    decode(MEMBERS, cursor).and_then(|member| MemberId::new(&member).ok()).ok_or_else(malformed)
}

/// The cursor of the page of all rooms that starts after `last`.
pub(crate) fn after_room(last: &RoomTotal) -> String {
    encode(ROOMS, &format!("{}/{}", last.total, last.room))
}

/// The room after which the page starts, with its size then.
pub(crate) fn to_room(cursor: &str) -> Result<RoomTotal, Problem> {
    let position = |text: String| {
        let (total, room) = text.split_once('/')?;
        Some(RoomTotal { total: total.parse().ok()?, room: RoomId::new(room).ok()? })
    };
    decode(ROOMS, cursor).and_then(position).ok_or_else(malformed)
}

fn encode(tag: char, position: &str) -> String {
    URL_SAFE_NO_PAD.encode(format!("{tag}{position}"))
}

fn decode(tag: char, cursor: &str) -> Option<String> {
    if cursor.len() > MAX_BYTES {
        return None;
    }
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(cursor).ok()?).ok()?;
    text.strip_prefix(tag).map(str::to_owned)
}

fn malformed() -> Problem {
    Problem::invalid("cursor", "is not a valid cursor for this list")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_decodes_to_its_position() {
        let user = UserId::new(&"u".repeat(128)).unwrap();
        assert_eq!(to_user(ListKind::Blocks, &after_user(ListKind::Blocks, &user)).unwrap(), user);
        assert_eq!(to_entry(&before_entry(u64::MAX)).unwrap(), u64::MAX);
        let room = RoomTotal { total: u64::MAX, room: RoomId::new(&"r".repeat(128)).unwrap() };
        assert_eq!(to_room(&after_room(&room)).unwrap(), room);
        let member = MemberId::from_hash([7; 12]);
        assert_eq!(to_member(&after_member(&member)).unwrap(), member);
        for after in [None, Some(user)] {
            let position = UserPosition { partition: PartitionId(1_023), after };
            assert_eq!(to_position(&after_position(&position)).unwrap(), position);
        }
    }

    #[test]
    fn a_malformed_or_foreign_cursor_is_rejected() {
        let contacts = after_user(ListKind::Contacts, &UserId::new("bob").unwrap());
        assert!(to_user(ListKind::Blocks, &contacts).is_err());
        for bad in ["", "!", "aGFsbG8", "ä", &"a".repeat(300)] {
            assert!(to_user(ListKind::Contacts, bad).is_err(), "{bad}");
            assert!(to_entry(bad).is_err(), "{bad}");
            assert!(to_position(bad).is_err(), "{bad}");
            assert!(to_member(bad).is_err() && to_room(bad).is_err(), "{bad}");
        }
    }
}
