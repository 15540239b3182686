//! The keys of all rows: first metadata rows, then logs, then states.
//!
//! Numbers are big-endian, so that byte order is numeric order. The tags are on disk and must not change. A zero byte
//! ends a user id, which never contains one, so that the rows of two users never mix.

use rollcall_presence::{
    GatewayId, GroupId, ListKind, PartitionId, RoomId, UserId, occupancy::Occupant, ring::UserDigest,
};

const TAG_META: u8 = 0;
const TAG_LOG: u8 = 1;
const TAG_STATE: u8 = 2;

/// The application that a row belongs to. Every key of a state has room for it, but so far there is only `main`.
const APP_MAIN: u16 = 0;

/// The identity of the node.
pub(crate) const IDENTITY: &[u8] = &[TAG_META, b'i'];
pub(crate) const LAST_BATCH: &[u8] = &[TAG_META, b'r'];

/// The longest promise of this node to withhold its vote that may still be in force.
pub(crate) const VOTE_PROMISE: &[u8] = &[TAG_META, b'w'];
/// The runs of this data directory.
pub(crate) const LINEAGE: &[u8] = &[TAG_META, b'n'];
/// What this node remembers of its peers.
pub(crate) const PEER_RECORDS: &[u8] = &[TAG_META, b'o'];
/// Since when the files hold deleted data.
pub(crate) const UNERASED: &[u8] = &[TAG_META, b'e'];
/// The last checkpoint that the log store has recorded. In the state store, its number follows.
pub(crate) const CHECKPOINT: &[u8] = &[TAG_META, b'c'];
/// The prefix of all logs.
pub(crate) const LOGS: &[u8] = &[TAG_LOG];
/// The prefix of all states.
pub(crate) const STATES: &[u8] = &[TAG_STATE];

#[must_use]
pub(crate) fn log_metadata(partition: PartitionId) -> Vec<u8> {
    let [a, b] = partition.0.to_be_bytes();
    vec![TAG_META, b'l', a, b]
}

#[must_use]
pub(crate) fn state_header(partition: PartitionId) -> Vec<u8> {
    let [a, b] = partition.0.to_be_bytes();
    vec![TAG_META, b's', a, b]
}

/// Marks a partition's replica as being on probation. Without probation there is no such row.
#[must_use]
pub(crate) fn probation(partition: PartitionId) -> Vec<u8> {
    let [a, b] = partition.0.to_be_bytes();
    vec![TAG_META, b'p', a, b]
}

/// The last vote of a partition's replica that was dropped. It stays after the partition gets a new replica, which may
/// start with the same vote.
#[must_use]
pub(crate) fn last_vote(partition: PartitionId) -> Vec<u8> {
    let [a, b] = partition.0.to_be_bytes();
    vec![TAG_META, b'v', a, b]
}

/// Whether `key` marks a replica as being on probation.
#[must_use]
pub(crate) fn is_probation(key: &[u8]) -> bool {
    key.starts_with(&[TAG_META, b'p'])
}

/// A piece of a log entry. The key has 1 byte for the tag, 2 for the partition, 8 for the index, 2 for the piece.
#[must_use]
pub(crate) fn log(partition: PartitionId, index: u64, piece: u16) -> Vec<u8> {
    let mut key = Vec::with_capacity(13);
    key.push(TAG_LOG);
    key.extend_from_slice(&partition.0.to_be_bytes());
    key.extend_from_slice(&index.to_be_bytes());
    key.extend_from_slice(&piece.to_be_bytes());
    key
}

/// The index of a log entry, from the key of one of its pieces.
#[must_use]
pub(crate) fn log_index(key: &[u8]) -> Option<u64> {
    key.get(3..11).and_then(|b| b.try_into().ok()).map(u64::from_be_bytes)
}

/// The range of all keys of a group's log.
#[must_use]
pub(crate) fn log_range(partition: PartitionId) -> (Vec<u8>, Vec<u8>) {
    let [a, b] = partition.0.to_be_bytes();
    let prefix = [TAG_LOG, a, b];
    (prefix.to_vec(), after(&prefix))
}

/// The prefix of all keys of a partition's state in `epoch`: 1 byte for the tag, 2 for the partition, 4 for the epoch.
#[must_use]
pub(crate) fn state_prefix(partition: PartitionId, epoch: u32) -> Vec<u8> {
    let mut key = Vec::with_capacity(7 + 160);
    key.push(TAG_STATE);
    key.extend_from_slice(&partition.0.to_be_bytes());
    key.extend_from_slice(&epoch.to_be_bytes());
    key
}

/// The range of all keys of a partition's state, in all epochs.
#[must_use]
pub(crate) fn state_range(partition: PartitionId) -> (Vec<u8>, Vec<u8>) {
    let [a, b] = partition.0.to_be_bytes();
    let prefix = [TAG_STATE, a, b];
    (prefix.to_vec(), after(&prefix))
}

/// The ranges that remain of a dropped replica: its log, and its header and rows in the state store.
#[must_use]
pub(crate) fn replica_ranges(partition: PartitionId) -> [(Vec<u8>, Vec<u8>); 3] {
    [log_range(partition), (state_header(partition), just_after(state_header(partition))), state_range(partition)]
}

/// The length of [`state_prefix`], bytes.
pub(crate) const STATE_PREFIX_BYTES: usize = 7;

/// The first key after all keys that start with `prefix`.
#[must_use]
pub(crate) fn after(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    vec![u8::MAX; prefix.len() + 1]
}

/// The smallest key after `key`.
#[must_use]
pub(crate) fn just_after(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}

const FAMILY_USER: u8 = 1;
const FAMILY_LIVE: u8 = 2;
const FAMILY_PLACEMENT: u8 = 3;
const FAMILY_AHEAD: u8 = 4;
const FAMILY_DELETED: u8 = 5;
const FAMILY_PRUNED: u8 = 6;
const FAMILY_PROGRESS: u8 = 7;
const FAMILY_WEBHOOK: u8 = 8;
const FAMILY_REJECTED: u8 = 9;
const FAMILY_CONVERSION: u8 = 10;
const FAMILY_MEMBER: u8 = 11;
const FAMILY_EVENT: u8 = 12;
const FAMILY_EVENT_SUMMARY: u8 = 13;
const FAMILY_OCCUPANCY: u8 = 14;
const FAMILY_ROOM: u8 = 15;
const FAMILY_OCCUPANT: u8 = 16;
const FAMILY_ROOM_EVENT: u8 = 17;
const FAMILY_LEASE: u8 = 18;
const FAMILY_WEBHOOK_USERS: u8 = 19;
const FAMILY_DELETION_MARK: u8 = 20;
const FAMILY_TERMS: u8 = 32;

/// The kinds of a user's rows. The numbers are on disk and must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum UserRowKind {
    Record = 1,
    /// A chunk of the contacts, or one contact of an unpacked user.
    Contact = 2,
    /// A chunk of the blocks, or one block of an unpacked user.
    Block = 3,
    /// A history entry of an unpacked user.
    History = 4,
    Profile = 5,
    /// The idempotency keys.
    Keys = 6,
    /// How far a restore has come.
    Restoring = 7,
    /// A part of a restore.
    Part = 8,
    HistoryChunk = 9,
    /// The groups and their mark.
    Groups = 10,
    /// The ban and the revoked tokens.
    Restrictions = 11,
    /// The id of the backup that last restored the user.
    RestoredFrom = 12,
    /// What the user has edited in this cluster.
    Edits = 13,
}

/// The placement, in the state of the placement group.
#[must_use]
pub(crate) fn placement() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_PLACEMENT]
}

/// The prefix of the cluster's events, in the state of the placement group.
#[must_use]
pub(crate) fn event_rows() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_EVENT]
}

/// The row of a cluster event.
#[must_use]
pub(crate) fn event(id: u64) -> Vec<u8> {
    let mut key = event_rows();
    key.extend_from_slice(&id.to_be_bytes());
    key
}

/// The terms of the log that a state has applied. The number of the piece follows.
#[must_use]
pub(crate) fn term_history() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_TERMS]
}

/// The summary of the cluster's events. The number of the piece follows.
#[must_use]
pub(crate) fn event_summary() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_EVENT_SUMMARY]
}

/// Up to which time rows may be ahead of the partition's time, because that was corrected. Without such rows, this row
/// does not exist.
#[must_use]
pub(crate) fn ahead_until() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_AHEAD]
}

/// The prefix of the rows that record deleted users, in the order of the deletions.
#[must_use]
pub(crate) fn deleted_rows() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_DELETED]
}

/// The row of the deletion that led to this revision of the partition.
#[must_use]
pub(crate) fn deleted(revision: u64) -> Vec<u8> {
    let mut key = deleted_rows();
    key.extend_from_slice(&revision.to_be_bytes());
    key
}

/// The revision of the last deletion whose record was pruned. Without one, this row does not exist.
#[must_use]
pub(crate) fn pruned_deletion() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_PRUNED]
}

/// How far the users are packed.
#[must_use]
pub(crate) fn conversion() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_CONVERSION]
}

#[must_use]
pub(crate) fn progress(webhook: &str) -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    [&[a, b, FAMILY_PROGRESS], webhook.as_bytes()].concat()
}

#[must_use]
pub(crate) fn webhook_state(webhook: &str) -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    [&[a, b, FAMILY_WEBHOOK], webhook.as_bytes()].concat()
}

/// The `users` setting of a webhook.
#[must_use]
pub(crate) fn webhook_users(webhook: &str) -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    [&[a, b, FAMILY_WEBHOOK_USERS], webhook.as_bytes()].concat()
}

/// The prefix of the list of users that a webhook's receiver rejects. The number of the piece follows.
#[must_use]
pub(crate) fn rejected_users(webhook: &str) -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    [&[a, b, FAMILY_REJECTED], webhook.as_bytes(), &[0]].concat()
}

/// The prefix of the room webhooks and their counters. The number of the piece follows.
#[must_use]
pub(crate) fn occupancy() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_OCCUPANCY]
}

/// The number of occupants of a room that a webhook names. An empty room has no row.
#[must_use]
pub(crate) fn room(room: &RoomId) -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    [&[a, b, FAMILY_ROOM], room.as_bytes()].concat()
}

/// The prefix of the occupants of all rooms that webhooks name.
#[must_use]
pub(crate) fn occupants() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_OCCUPANT]
}

/// The prefix of the outbox of a room webhook.
#[must_use]
pub(crate) fn room_events(webhook: &str) -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    [&[a, b, FAMILY_ROOM_EVENT], webhook.as_bytes(), &[0]].concat()
}

/// The row of `occupant` under [`occupants`] or [`room_events`].
#[must_use]
pub(crate) fn with_occupant(prefix: &[u8], occupant: &Occupant) -> Vec<u8> {
    [prefix, occupant.room.as_bytes(), &[0], occupant.user.as_bytes()].concat()
}

/// The prefix of the leases of gateways.
#[must_use]
pub(crate) fn leases() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_LEASE]
}

#[must_use]
pub(crate) fn lease(gateway: GatewayId) -> Vec<u8> {
    [&leases()[..], &gateway.0.to_be_bytes()].concat()
}

const DELETION_MARKS: [u8; 3] = [APP_MAIN.to_be_bytes()[0], APP_MAIN.to_be_bytes()[1], FAMILY_DELETION_MARK];

/// The permanent mark of a user's deletion.
#[must_use]
pub(crate) fn deletion_mark(user: UserDigest) -> Vec<u8> {
    [&DELETION_MARKS[..], &user.0].concat()
}

/// The user in the key of a deletion mark.
#[must_use]
pub(crate) fn marked_user_of(key: &[u8]) -> Option<UserDigest> {
    key.strip_prefix(&DELETION_MARKS)?.try_into().ok().map(UserDigest)
}

/// The revision in the key of a deletion's row.
#[must_use]
pub(crate) fn deletion_of(key: &[u8]) -> Option<u64> {
    key.strip_prefix(deleted_rows().as_slice())?.try_into().ok().map(u64::from_be_bytes)
}

const USERS: [u8; 3] = [APP_MAIN.to_be_bytes()[0], APP_MAIN.to_be_bytes()[1], FAMILY_USER];

/// The prefix of all users' rows within a partition's state.
#[must_use]
pub(crate) fn users() -> Vec<u8> {
    USERS.to_vec()
}

/// The user id in the key of a user's row, as bytes.
#[must_use]
pub(crate) fn user_of(key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(&USERS)?.split(|byte| *byte == 0).next()
}

/// The user id in the key of a user's row, and the number of its [`UserRowKind`].
#[must_use]
pub(crate) fn user_and_kind_of(key: &[u8]) -> Option<(&str, u8)> {
    let user = user_of(key)?;
    Some((str::from_utf8(user).ok()?, *key.get(USERS.len() + user.len() + 1)?))
}

/// The user id in the key of a user's row, and the rest of the key, which begins with the number of its [`UserRowKind`].
#[must_use]
pub(crate) fn split_user(key: &[u8]) -> Option<(&[u8], &[u8])> {
    let user = user_of(key)?;
    Some((user, key.get(USERS.len() + user.len() + 1..)?))
}

/// The first key after the rows of all users. The indexes and the partition's other rows follow.
pub(crate) const INDEXES: &[u8] = &[USERS[0], USERS[1], FAMILY_USER + 1];

/// The prefix of all rows of `user` within a partition's state.
#[must_use]
pub(crate) fn user(user: &UserId) -> Vec<u8> {
    let mut key = Vec::with_capacity(user.len() + 16);
    key.extend_from_slice(&APP_MAIN.to_be_bytes());
    key.push(FAMILY_USER);
    key.extend_from_slice(user.as_bytes());
    key.push(0);
    key
}

/// The prefix of one kind of rows of `user`.
#[must_use]
pub(crate) fn user_row(user_id: &UserId, kind: UserRowKind) -> Vec<u8> {
    let mut key = user(user_id);
    key.push(kind as u8);
    key
}

/// The row of a list of `user` that ends with `other`.
#[must_use]
pub(crate) fn listed(user: &UserId, list: ListKind, other: &UserId) -> Vec<u8> {
    let mut key = list_rows(user, list);
    key.extend_from_slice(other.as_bytes());
    key
}

/// The last chunk of a list of `user`. Its key is after those of all ids, which are ASCII.
#[must_use]
pub(crate) fn last_chunk(user: &UserId, list: ListKind) -> Vec<u8> {
    let mut key = list_rows(user, list);
    key.push(u8::MAX);
    key
}

/// The prefix of the rows of a list of `user`.
#[must_use]
pub(crate) fn list_rows(user: &UserId, list: ListKind) -> Vec<u8> {
    user_row(
        user,
        match list {
            ListKind::Contacts => UserRowKind::Contact,
            ListKind::Blocks => UserRowKind::Block,
        },
    )
}

/// The prefix of a part of a restore of `user`. The number of the piece follows.
#[must_use]
pub(crate) fn part(user: &UserId, part: u32) -> Vec<u8> {
    let mut key = user_row(user, UserRowKind::Part);
    key.extend_from_slice(&part.to_be_bytes());
    key
}

/// The row of a history entry of `user`.
#[must_use]
pub(crate) fn history(user: &UserId, seq: u64) -> Vec<u8> {
    let mut key = user_row(user, UserRowKind::History);
    key.extend_from_slice(&seq.to_be_bytes());
    key
}

/// The prefix of a chunk of the history of `user`. The number of the piece follows.
#[must_use]
pub(crate) fn history_chunk(user: &UserId, chunk: u64) -> Vec<u8> {
    let mut key = user_row(user, UserRowKind::HistoryChunk);
    key.extend_from_slice(&chunk.to_be_bytes());
    key
}

/// The prefix of the live index, which lists the users with running timers.
#[must_use]
pub(crate) fn live_rows() -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    vec![a, b, FAMILY_LIVE]
}

/// The row of `user` in the live index.
#[must_use]
pub(crate) fn live(user: &UserId) -> Vec<u8> {
    let mut key = live_rows();
    key.extend_from_slice(user.as_bytes());
    key
}

/// The prefix of the rows of `group` in the index of members. A zero byte ends its id.
#[must_use]
pub(crate) fn member_rows(group: &GroupId) -> Vec<u8> {
    let [a, b] = APP_MAIN.to_be_bytes();
    [&[a, b, FAMILY_MEMBER], group.as_bytes(), &[0]].concat()
}

/// The row of `user` in the index of the members of `group`.
#[must_use]
pub(crate) fn member(group: &GroupId, user: &UserId) -> Vec<u8> {
    let mut key = member_rows(group);
    key.extend_from_slice(user.as_bytes());
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_on_disk_are_pinned() {
        let alice = UserId::new("al").unwrap();
        let bob = UserId::new("bo").unwrap();
        assert_eq!(log(PartitionId(3), 258, 1), [1, 0, 3, 0, 0, 0, 0, 0, 0, 1, 2, 0, 1]);
        assert_eq!(state_prefix(PartitionId(3), 2), [2, 0, 3, 0, 0, 0, 2]);
        assert_eq!(listed(&alice, ListKind::Blocks, &bob), [0, 0, 1, b'a', b'l', 0, 3, b'b', b'o']);
        assert_eq!(history(&alice, 7), [0, 0, 1, b'a', b'l', 0, 4, 0, 0, 0, 0, 0, 0, 0, 7]);
        assert_eq!(last_chunk(&alice, ListKind::Contacts), [0, 0, 1, b'a', b'l', 0, 2, 255]);
        assert_eq!(history_chunk(&alice, 7), [0, 0, 1, b'a', b'l', 0, 9, 0, 0, 0, 0, 0, 0, 0, 7]);
        assert_eq!(conversion(), [0, 0, 10]);
        assert_eq!(live(&bob), [0, 0, 2, b'b', b'o']);
        assert_eq!(user_row(&alice, UserRowKind::Groups), [0, 0, 1, b'a', b'l', 0, 10]);
        assert_eq!(member(&GroupId::new("g").unwrap(), &bob), [0, 0, 11, b'g', 0, b'b', b'o']);
        assert_eq!(placement(), [0, 0, 3]);
        assert_eq!(event(258), [0, 0, 12, 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(event_summary(), [0, 0, 13]);
        assert_eq!(ahead_until(), [0, 0, 4]);
        assert_eq!(deleted(258), [0, 0, 5, 0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(deletion_of(&deleted(258)), Some(258));
        assert_eq!(deletion_mark(UserDigest([7; 16])), [&[0, 0, 20][..], &[7; 16]].concat());
        assert_eq!(pruned_deletion(), [0, 0, 6]);
        assert_eq!(progress("crm"), [0, 0, 7, b'c', b'r', b'm']);
        assert_eq!(webhook_state("w"), [0, 0, 8, b'w']);
        assert_eq!(rejected_users("w"), [0, 0, 9, b'w', 0]);
        assert_eq!(log_range(PartitionId(255)), (vec![1, 0, 255], vec![1, 1]));
        assert_eq!(log_metadata(PartitionId(1)), [0, b'l', 0, 1]);
        assert_eq!(state_header(PartitionId(1)), [0, b's', 0, 1]);
        assert_eq!(probation(PartitionId(1)), [0, b'p', 0, 1]);
        assert_eq!(last_vote(PartitionId(1)), [0, b'v', 0, 1]);
        assert!(is_probation(&probation(PartitionId(1))) && !is_probation(IDENTITY));
    }

    #[test]
    fn a_users_key_range_excludes_rows_of_a_user_with_a_longer_name() {
        let short = UserId::new("al").unwrap();
        let long = UserId::new("al+").unwrap();
        let prefix = user(&short);
        assert!(!user_row(&long, UserRowKind::Record).starts_with(&prefix));
        assert!(user_row(&long, UserRowKind::Record) > after(&prefix));
        assert_eq!(after(&[1, 255, 255]), [2]);
    }
}
