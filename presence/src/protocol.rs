//! The protocol versions: the current one, and those at which a rule or a stored format has changed.
//!
//! Each log entry records the version that it was proposed under, and [`apply`](crate::apply::apply) follows the rules of that version. So
//! every release computes the same from an old entry.

/// The protocol version of this release. Increase it whenever replicas would compute or encode anything differently.
pub const PROTOCOL_VERSION: u16 = 11;

/// The oldest protocol version that a cluster may serve with. Older versions occur only in stored data.
pub const OLDEST_PEER_PROTOCOL: u16 = 11;

/// The first protocol version in which history has a maximum age.
pub const PROTOCOL_WITH_HISTORY_AGE: u16 = 2;

/// The first protocol version in which an entry may correct a partition's time.
pub const PROTOCOL_WITH_CORRECTION: u16 = 4;

/// The first protocol version in which the ids of deleted users are kept for a day.
pub const PROTOCOL_WITH_DELETIONS: u16 = 4;

/// The first protocol version that supports zones.
pub const PROTOCOL_WITH_ZONES: u16 = 4;

/// The first protocol version that supports groups.
pub const PROTOCOL_WITH_GROUPS: u16 = 5;

/// The first protocol version in which lists and history are stored in chunks.
pub const PROTOCOL_WITH_PACKED_ROWS: u16 = 5;

/// The first protocol version that supports repairs.
pub const PROTOCOL_WITH_REPAIR: u16 = 5;

/// The first protocol version in which a drain can be canceled.
pub const PROTOCOL_WITH_UNDRAIN: u16 = 5;

/// The first protocol version that stores the state of webhooks.
pub const PROTOCOL_WITH_WEBHOOK_STATE: u16 = 5;

/// The first protocol version in which a repair may start from a replica that has been moved away.
pub const PROTOCOL_WITH_FORMER_REPLICAS: u16 = 6;

/// The first protocol version that stores when group memberships expire, and when they were removed.
pub const PROTOCOL_WITH_GROUP_TIMES: u16 = 6;

/// The first protocol version in which tokens set profiles.
pub const PROTOCOL_WITH_PROFILE_CLAIMS: u16 = 6;

/// The first protocol version in which sessions in their grace period give way to new ones.
pub const PROTOCOL_WITH_DISPLACEMENT: u16 = 7;

/// The first protocol version in which a partition can have five voters, and the replication factor can change.
pub const PROTOCOL_WITH_FIVE_REPLICAS: u16 = 7;

/// The first protocol version in which a deletion records the removal from groups that tokens had added.
pub const PROTOCOL_WITH_RESTRICTIONS: u16 = 7;

/// The first protocol version in which writes trim a history in batches.
pub const PROTOCOL_WITH_BATCHED_TRIMS: u16 = 8;

/// The first protocol version in which the sweep trims history to its maximum length, and erases the ids that it names from the log.
pub const PROTOCOL_WITH_FULL_SWEEP: u16 = 8;

/// The first protocol version that stores the end of a user's last session, and deletes inactive guests.
pub const PROTOCOL_WITH_GUESTS: u16 = 8;

/// The first protocol version that stores which backup a user was restored from.
pub const PROTOCOL_WITH_RESTORE_SOURCE: u16 = 8;

/// The first protocol version in which a revoked session leaves a tombstone.
pub const PROTOCOL_WITH_SESSION_TOMBSTONES: u16 = 9;

/// The first protocol version in which a restore raises versions to a floor, and resets webhooks only if it changes a user.
pub const PROTOCOL_WITH_VERSION_FLOOR: u16 = 9;

/// The first protocol version in which clearing a banned user's manual status deletes their scheduled statuses.
pub const PROTOCOL_WITH_BANNED_TEXT_REMOVAL: u16 = 10;

/// The first protocol version in which a history entry records how a session ended.
pub const PROTOCOL_WITH_CAUSES: u16 = 10;

/// The first protocol version in which a session that has already ended can be revoked.
pub const PROTOCOL_WITH_LATE_REVOCATION: u16 = 10;

/// The first protocol version in which the history shows that a correction has stopped a scheduled status.
pub const PROTOCOL_WITH_RECORDED_REWINDS: u16 = 10;

/// The first protocol version in which a partition can have two voters.
pub const PROTOCOL_WITH_TWO_VOTERS: u16 = 11;

/// The first protocol version in which a state records the terms of its log.
pub const PROTOCOL_WITH_TERM_HISTORY: u16 = 11;

/// The first protocol version in which an idempotency key is remembered for longer than its response.
pub const PROTOCOL_WITH_USED_KEYS: u16 = 11;

/// The first protocol version in which a deletion leaves a mark for good.
pub const PROTOCOL_WITH_DELETION_MARKS: u16 = 11;

/// The first protocol version that records a user's origin and edits, so that a restore can merge.
pub const PROTOCOL_WITH_MERGING_RESTORES: u16 = 11;

/// The first protocol version in which a presence's version rises by one, and a record stores its revisions.
pub const PROTOCOL_WITH_STORED_REVISIONS: u16 = 11;
