//! The limits of the state machine, each with its reason.
//!
//! Limits that the API fixes (`docs/reference/http-api.md`, `docs/reference/websocket.md`) are constants. Configurable limits are part of
//! each entry ([`Policy`](crate::Policy)), so that every replica applies the same ones.

use crate::protocol::PROTOCOL_WITH_BATCHED_TRIMS;

/// Longest user id, bytes.
pub const USER_ID_MAX_BYTES: usize = 128;
/// Longest session id, bytes.
pub const SESSION_ID_MAX_BYTES: usize = 64;
/// Longest device name, bytes.
pub const DEVICE_MAX_BYTES: usize = 32;
/// Longest node name, bytes. Every session record contains it.
pub const NODE_NAME_MAX_BYTES: usize = 64;
/// Longest status text, bytes.
pub const TEXT_MAX_BYTES: usize = 512;
/// Largest `meta` of a status, bytes of compact JSON.
pub const STATUS_META_MAX_BYTES: usize = 2_048;
/// Largest `meta` of a session, bytes of compact JSON: half of the public `meta`, which it shares with others.
pub const SESSION_META_MAX_BYTES: usize = 1_024;
/// Longest profile name, bytes.
pub const PROFILE_NAME_MAX_BYTES: usize = 128;
/// Largest `meta` of a profile, bytes of compact JSON.
pub const PROFILE_META_MAX_BYTES: usize = 4_096;
/// Longest `expires_in_s`, seconds: a year.
pub const EXPIRES_IN_MAX_S: u64 = 31_536_000;
/// Maximum periods of quiet hours: four for each day of the week.
pub const DND_PERIODS_MAX: usize = 28;
/// Maximum scheduled statuses per user: two days of meetings. They are part of the record, which each of the user's writes stores.
pub const SCHEDULED_STATUSES_MAX: u32 = 16;
/// Largest `meta` of a scheduled status, bytes of compact JSON: an emoji and a few keys. A record holds up to 16 of them.
pub const SCHEDULED_META_MAX_BYTES: usize = 256;
/// Maximum entries in one calendar: two weeks of meetings, and few enough to fit into a command.
pub const CALENDAR_MAX_ENTRIES: usize = 100;
/// A calendar's shortened end is renewed once it is no further ahead than this, ms: 300 days, so that it causes a write every two months.
pub const SHORTENED_END_MIN_MS: u64 = 300 * 86_400_000;
/// Maximum users in a query of time in status. Each takes several reads of the history.
pub const TIME_IN_STATUS_MAX_IDS: usize = 100;
/// Longest name of a time zone, bytes: twice the longest IANA name.
pub const TIME_ZONE_MAX_BYTES: usize = 64;
/// How far ahead the cutoff of a revocation may be, ms: as far as a token can be. It cannot be lowered again.
pub const REVOCATION_AHEAD_MAX_MS: u64 = ISSUED_AHEAD_MAX_S * 1_000;
/// Maximum ids in one bulk call of a list.
pub const LIST_CHANGE_MAX_IDS: usize = 1_000;
/// Maximum ids in one query.
pub const QUERY_MAX_IDS: usize = 500;
/// Maximum users in one watch frame, and presences in one snapshot frame.
pub const WATCH_FRAME_MAX_IDS: usize = 500;
/// Maximum entries in a list of a gateway's frame: a few milliseconds of work, during which its other streams wait.
pub const GATEWAY_FRAME_MAX_ENTRIES: usize = 500;
/// Maximum explicit watches per connection.
pub const WATCHES_MAX: u32 = 5_000;
/// Largest `limit` of a list.
pub const PAGE_MAX: usize = 1_000;
/// `limit` of a list when none is given.
pub const PAGE_DEFAULT: usize = 100;
/// Default maximum of contacts per user.
pub const CONTACTS_MAX: u32 = 5_000;
/// Default maximum of blocks per user.
pub const BLOCKS_MAX: u32 = 5_000;
/// Default maximum of groups per user.
pub const GROUPS_MAX: u32 = 200;
/// Default maximum of groups that one connection follows.
pub const FOLLOWED_GROUPS_MAX: u32 = 20;
/// Default maximum of online members in a complete roster.
pub const ROSTER_MAX: u32 = 2_000;
/// How long the group mark of a user without a record is kept, seconds: a day, which outlasts usual tokens.
pub const GROUP_MARK_RETENTION_S: u64 = 86_400;
/// How far ahead of the partition's time a token's `iat` may be for it to add groups, seconds: the usual allowance for clock skew.
pub const ISSUED_AHEAD_MAX_S: u64 = 300;
/// How far after a service's removal a token's `iat` may be and still not restore the group, seconds: the leeway for an issuer's clock.
pub const GROUP_REMOVAL_SKEW_S: u64 = 10;
/// Maximum recent removals that are stored per user. Each change of the user's groups rewrites them all.
pub const GROUP_REMOVALS_MAX: usize = 256;
/// Maximum removals from lists and groups that are remembered per user, for a restore: one bulk call, in 9 KB.
pub const REMOVALS_MAX: usize = LIST_CHANGE_MAX_IDS;
/// How long the edits of an id without a record are kept, ms: as long as its group mark.
pub const EDITS_RETENTION_MS: u64 = GROUP_MARK_RETENTION_S * 1_000;
/// Maximum deletion marks that one command restores: a few milliseconds of work.
pub const RESTORED_MARKS_MAX: usize = 256;
/// Default maximum of sessions per user.
pub const SESSIONS_MAX: u32 = 32;
/// How far a partition's time may be ahead of the present before it is corrected, ms. A home's clock may be wrong by as much.
pub const AHEAD_MAX_MS: u64 = 2_000;
/// Maximum history entries kept per user by default. This limits the disk space of a user whose connection keeps dropping.
pub const HISTORY_MAX_ENTRIES: u32 = 1_000;
/// How long history entries are kept by default, seconds: thirty days.
pub const HISTORY_AGE_S: u64 = 2_592_000;
/// Maximum history entries that one [`DropExpired`](crate::Intent::DropExpired) drops. Removing that many rows takes about a millisecond.
pub const HISTORY_DROP_MAX: u64 = 256;
/// Maximum expired history entries dropped with each new one: more than one, so that the backlog shrinks, but few, to keep writes fast.
pub const HISTORY_DROP_WITH_ENTRY: u64 = 4;
/// How long an idempotency key is remembered.
pub const KEY_LIFETIME_MS: u64 = 600_000;
/// For how many idempotency keys of a user the response is kept. A response has up to several KiB.
pub const KEY_RESPONSES_MAX: usize = 16;
/// How many idempotency keys a user may send within their lifetime, and services as many for that user: 13 a second, in 64 KiB.
pub const USED_KEYS_MAX: usize = 8_192;
/// How many more are remembered for writes that are never rejected, such as bans. Repeating a further one only restricts the user again.
pub const USED_KEYS_RESERVE: usize = 1_024;
/// Before protocol version 11, for how many node processes a user's highest evicted write stamp is kept: every member, before and after a restart.
pub const EVICTED_STAMPS_MAX: usize = 2 * MEMBERS_MAX;
/// How many tombstones of sessions a user keeps, unless one command has revoked more. One is needed only until its connection is closed.
pub const SESSION_TOMBSTONES_MAX: usize = 256;
/// Longest idempotency key, bytes.
pub const KEY_MAX_BYTES: usize = 64;
/// Maximum partitions per cluster. Status responses and idle CPU time grow with them.
pub const PARTITIONS_MAX: u16 = 1_024;
/// Largest encoded command, bytes: a bulk call of 1,000 ids of 128 bytes, and room for its envelope.
pub const COMMAND_MAX_BYTES: usize = 160 * 1_024;
/// Maximum commands in one Raft entry. Applying an entry then blocks a group for a few milliseconds at most.
pub const ENTRY_MAX_COMMANDS: usize = 64;
/// How late a tick may be before it moves all deadlines by its delay, ms: more than scheduling noise, less than any TTL.
pub const TICK_LATE_MAX_MS: u64 = 1_000;
/// Maximum members per cluster. Every status response lists them all, and each sends heartbeats to all others.
pub const MEMBERS_MAX: usize = 64;
/// Longest address of a node, bytes: a host name of 253, a colon, five digits, and the brackets of an IPv6 address.
pub const ADDRESS_MAX_BYTES: usize = 261;
/// Longest version string of a node's binary, bytes. It is only displayed.
pub const VERSION_MAX_BYTES: usize = 64;
/// The cluster events that are kept: over 80 rolling restarts of three nodes, and as many as one response may list.
pub const EVENTS_MAX: u64 = 1_000;
/// Reports of a restore that are at most this far apart belong to one event, ms: longer than `rollcall restore` retries a request.
pub const RESTORE_GAP_MS: u64 = 60_000;
/// Longest cluster id, bytes. Every handshake contains it.
pub const CLUSTER_ID_MAX_BYTES: usize = 64;
/// Maximum concurrent replica changes in the whole cluster. This limits how many changes a restart finds half done.
pub const CHANGES_MAX: usize = 8;
/// Maximum concurrent changes in which one node sends or receives. Four snapshot streams keep 1 MiB in flight, at 256 KiB of bulk work per
/// write batch. With the default number of partitions, a cluster of three then forms in eight steps.
pub const CHANGES_PER_NODE_MAX: usize = 4;
/// Maximum voters of the placement group. Five survive two losses; more would only make every commit slower.
pub const PLACEMENT_VOTERS_MAX: usize = 5;
/// Largest encoded part of a restored user, bytes: it fits into a command with its envelope, and into half an HTTP body.
pub const RESTORED_PART_MAX_BYTES: usize = 128 * 1_024;
/// How far ahead of the clock a restored time may be, ms: a day. A restore moves its partition's time up to the latest restored time.
pub const RESTORED_AHEAD_MAX_MS: u64 = 86_400_000;
/// Largest restored version. Integers in JSON stay below 2^53, and this leaves half of them for later versions.
pub const RESTORED_VERSION_MAX: u64 = 1 << 52;
/// Maximum history entries of a restored user: the maximum of `limits.history_entries`. Dropping them takes one step per sequence number, so
/// the range must be limited.
pub const RESTORED_HISTORY_MAX: u64 = 1_000_000;
/// How far a partition's revision jumps above a restored version. Versions published after the backup was made were higher than the
/// restored one. Clients that still hold them must see the new versions as newer. At 1,000 writes/s, a partition takes weeks to count
/// this far.
pub const RESTORED_VERSION_GAP: u64 = 1 << 32;
/// Largest state of a room's member, bytes.
pub const ROOM_STATE_MAX_BYTES: usize = 1_024;
/// Default maximum of listed members per room. Each of them is sent all others.
pub const ROOM_MEMBERS_MAX: u32 = 1_000;
/// Maximum counted members per room.
pub const ROOM_COUNTED_MAX: u64 = 1_000_000;
/// Default maximum of rooms per connection.
pub const ROOMS_MAX: u32 = 100;
/// Default maximum of rooms that one connection observes.
pub const OBSERVED_ROOMS_MAX: u32 = 200;
/// The users that a query names for each room: more than a row of avatars shows.
pub const ROOM_USERS_NAMED_MAX: usize = 20;
/// Removals from rooms that a session remembers: more than the rooms that a connection can be in by default, in under 2 KiB.
pub const ROOM_REMOVALS_MAX: usize = 128;
/// Resumes without `synced` that a lease remembers. A gateway in a crash loop must not make its lease grow.
pub const LEASE_RESUMES_MAX: usize = 16;
/// Sessions that one new session may choose from to displace: one for each concurrent opening, up to the default session limit.
pub const DISPLACEABLE_MAX: usize = 32;

/// After how many new entries a write trims a history of at most `history_max` entries. Trimming reads the oldest entries from disk.
///
/// Up to one less than this many excess entries are stored. A very short history would multiply, and a very long one could not be restored.
#[must_use]
pub const fn history_trim_batch(history_max: u32) -> u32 {
    const BATCH: u32 = 32;
    if history_max >= BATCH && history_max as u64 + BATCH as u64 <= RESTORED_HISTORY_MAX { BATCH } else { 1 }
}

/// The size of a batch, if the write that added the last of these `entries` trims the history. That is at the boundary of a stored chunk,
/// or at once if the limit was lowered.
#[must_use]
pub fn history_trim_due(entries: &core::ops::Range<u64>, history_max: u32, protocol_version: u16) -> Option<u64> {
    let is_batched = protocol_version >= PROTOCOL_WITH_BATCHED_TRIMS;
    let batch = if is_batched { history_trim_batch(history_max).into() } else { 1 };
    let excess = entries.end.saturating_sub(history_max.into()).saturating_sub(entries.start);
    (entries.end % batch == u64::from(history_max) % batch || excess >= batch).then_some(batch)
}
