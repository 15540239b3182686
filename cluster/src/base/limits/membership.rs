//! Limits of the placement, its leases, joins and repairs.

/// How often a node sends a heartbeat to the placement leader, ms: a tenth of the lease, so that a few may be lost.
pub(crate) const HEARTBEAT_INTERVAL_MS: u64 = 500;
/// Silence after which a node is declared dead, ms. It is longer than a failover of the placement group, which takes 1.2 s at default
/// timers, and longer than a pause of the process that a node should survive.
pub(crate) const LEASE_MS: u64 = 5_000;
/// How often the placement leader records that it is awake, ms.
pub(crate) const AWAKE_EVERY_MS: u64 = 500;
/// If two of those records are further apart than this, ms, the placement leader was not awake, and may have missed heartbeats. Together
/// with one lost heartbeat this is far less than a lease.
pub(crate) const AWAKE_MAX_MS: u64 = 1_500;
/// How far a node's clock may be from the median of all clocks, ms, before the node gets nothing to lead. Its commands would shift the time
/// of its partitions.
pub(crate) const CLOCK_SKEW_MAX_MS: u64 = 2_000;
/// Heartbeats in a row that must agree before a clock counts as wrong, or as right again. A single heartbeat may have been delayed.
pub(crate) const CLOCK_SKEW_SAMPLES: u8 = 3;
/// If a clock gains or loses more than this against the monotonic clock between two checks, ms, it has jumped. Clocks drift far less than
/// this, and at the default timeouts voters wait longer than this beyond a lease.
pub(crate) const CLOCK_JUMP_MS: u64 = 100;
/// Fewest clocks with a meaningful median: of two clocks either may be the wrong one.
pub(crate) const CLOCKS_MIN: usize = 3;
/// How long a node waits for the response to a heartbeat, ms: two heartbeat intervals. A later response says nothing new.
pub(crate) const HEARTBEAT_TIMEOUT_MS: u64 = 1_000;
/// Time without a response after which a node no longer counts as confirmed by the placement leader, ms: four heartbeat intervals.
pub(crate) const QUORUM_CONTACT_MS: u64 = 2_000;
/// How often a node checks which other members it reaches, ms. A dead link is dropped within 1.5 s.
pub(crate) const REACH_CHECK_MS: u64 = 500;
/// How long a node may reach no majority before that counts, ms. A dropped link is back by then if the peer is.
pub(crate) const REACH_LOST_MS: u64 = 1_000;
/// A leader without a quorum alternately sends and pauses its heartbeats, each for this many leases. The pause needs one for the lease of
/// a voter that still received them, one until that voter starts an election, and one for an election without a winner.
pub(crate) const QUORUM_LOSS_PHASE_LEASES: u32 = 3;
/// A leader's lease in percent of the smallest promise of its voters. The rest covers clocks that run at different rates.
pub(crate) const LEASE_PERCENT: u64 = 90;
/// Time without a response after which a node contacts the known addresses, ms. The leader may be a node that it does not know.
pub(crate) const REDISCOVER_AFTER_MS: u64 = 10_000;
/// The placement leader plans at most once in this time, ms. Changes within it are planned for together.
pub(crate) const PLAN_EVERY_MS: u64 = 100;
/// Everything that is driven by events is also checked this often, ms, so that a missed event cannot block the cluster.
pub(crate) const SWEEP_MS: u64 = 1_000;
/// How long a new replica may take to show whether it votes, ms. The probe is repeated later.
pub(crate) const VOTE_PROBE_TIMEOUT_MS: u64 = 500;
/// How long a step of a group (a membership change, a leadership transfer) may take, ms, before the group is checked again.
pub(crate) const STEP_MS: u64 = 5_000;
/// How long the layer above may take to prepare a leadership transfer, ms. The transfer also works without that preparation.
pub(crate) const TRANSFER_HOOK_TIMEOUT_MS: u64 = 2_000;
/// How long a leadership may wait for its transfer before the reason is logged, ms: longer than it takes to declare a dead target down.
pub(crate) const LONG_WAIT_MS: u64 = 2 * LEASE_MS;
/// A voter that has missed more heartbeats than this, and the slack below on top, gets no leadership: it may be dead.
pub(crate) const HEARTBEATS_MISSED_MAX: u32 = 3;
pub(crate) const HEARTBEAT_SLACK_MS: u64 = 500;
/// How long a node tries to reach the placement leader with a request, ms: longer than an election.
pub(crate) const LEADER_REQUEST_TIMEOUT_MS: u64 = 5_000;
/// Pause before the next attempt to find the placement leader, ms.
pub(crate) const LEADER_RETRY_MS: u64 = 100;
/// How long a node that belongs to a cluster waits, before its groups run, to learn whether the addresses in `cluster.join` belong to
/// another cluster, ms. Running nodes respond in that time, and a failover hardly gets longer.
pub(crate) const STARTUP_PROBE_MS: u64 = 1_500;
/// How often a node that is out of contact with its cluster searches for a duplicate of itself, ms: several heartbeats, so that a healthy
/// node never searches, and soon enough that a duplicate exits within seconds.
pub(crate) const DUPLICATE_CHECK_MS: u64 = 2_000;
/// How long a node that has moved waits for a response at its previous address, ms: enough for a handshake within a region. It delays
/// each registration attempt if that address is silent.
pub(crate) const PREVIOUS_ADDRESS_PROBE_MS: u64 = 300;
/// First and longest pause between rounds of join requests, ms.
pub(crate) const JOIN_BACKOFF_MS: (u64, u64) = (100, 2_000);
/// How often a node that is not admitted logs the reason if it has changed, ms: soon enough for an operator who watches the start.
pub(crate) const JOIN_LOG_INTERVAL_MS: u64 = 1_000;
/// How long the links to a removed node are kept, ms, so that it can learn of its removal.
pub(crate) const REMOVED_LINGER_MS: u64 = 10_000;
/// How long the placement group waits until a removed node has received its removal, ms: less than [`REMOVED_LINGER_MS`].
pub(crate) const REMOVAL_ACK_TIMEOUT_MS: u64 = 5_000;
/// How long the first start waits until the placement is bootstrapped, ms: one election of a single voter, and one write.
pub(crate) const BOOTSTRAP_TIMEOUT_MS: u64 = 30_000;
/// Control requests that are handled concurrently; more are rejected as busy. Each is small, and each member sends one heartbeat at a time.
pub(crate) const CONTROL_IN_FLIGHT: usize = 256;
/// The database's cache while a stopped node is inspected or recovered, bytes: the default of a running node.
pub(crate) const RECOVER_CACHE_BYTES: u64 = 32 * 1_024 * 1_024;
/// Users that get a new version in one batch of a recovery: a batch has some hundred KB.
pub(crate) const RECOVER_STEP_USERS: usize = 1_000;
/// How long a repair waits for the survivors' reports, ms. A dead link is dropped within 1.5 s, and a new one opens sooner.
pub(crate) const REPAIR_SURVEY_MS: u64 = 3_000;
/// The pause between two surveys of a repair, ms: enough for entries in flight to arrive.
pub(crate) const REPAIR_RESURVEY_MS: u64 = 250;
/// How far a repaired group's term jumps. Lost replicas may have held elections that no survivor saw, but not a million.
pub(crate) const REPAIR_TERM_GAP: u64 = 1_000_000;
/// How far a repaired partition's revision jumps. The change feed resets across one `RESTORED_VERSION_GAP`; the rest covers writes and
/// restores that only lost replicas saw.
pub(crate) const REPAIR_REVISION_GAP: u64 = 4 * rollcall_presence::limits::RESTORED_VERSION_GAP;
/// How often a node checks with unlinked members whether it is fenced, ms. Each check opens one connection to each of them.
pub(crate) const FENCE_CHECK_MS: u64 = 2_000;
/// How often a node looks for dropped links, which trigger that check at once, ms. Looking sends nothing. A fenced node that resumes after
/// a pause can acknowledge writes for about this long.
pub(crate) const FENCE_LINK_POLL_MS: u64 = 50;
/// How long such a check waits, ms: enough for a handshake between continents.
pub(crate) const FENCE_TIMEOUT_MS: u64 = 2_000;
/// How long that check may delay a start, ms. Only a member that silently drops packets takes this long.
pub(crate) const FENCE_START_MS: u64 = 500;
