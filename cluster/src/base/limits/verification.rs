//! Limits of the verification of peers, which finds old copies of data directories, diverged logs and other clusters.

use std::time::Duration;

/// How often a node stores the sync positions of its peers, if they have changed. A crash loses at most that much.
pub(crate) const PEER_RECORDS_INTERVAL: Duration = Duration::from_millis(500);
/// A peer that was silent for this long is verified again: the other members may have held an election and committed entries meanwhile.
pub(crate) const VERIFICATION_TTL: Duration = Duration::from_secs(2);
/// How long a Raft message waits for the verification of its peer, which takes one round trip.
pub(crate) const VERIFICATION_WAIT: Duration = Duration::from_secs(1);
/// How long a verification may take: longer than a silent link stays up.
pub(crate) const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a member without a link is asked at its address, and how soon a request without a response is repeated.
pub(crate) const VERIFICATION_INTERVAL: Duration = Duration::from_secs(1);
/// How long a founder waits for a call from former peers. They ask at most 1.5 s apart, which leaves a second for a lost packet.
pub(crate) const FORMER_PEERS_WAIT: Duration = Duration::from_millis(2_500);
/// The pause after a linked peer could not be verified, as while it opens its groups.
pub(crate) const VERIFICATION_RETRY: Duration = Duration::from_millis(100);
/// How long a node waits for the members that it has not verified, before it first takes part in a group. Only
/// a member that silently drops packets takes this long.
pub(crate) const SURVEY_TIMEOUT: Duration = Duration::from_millis(500);
/// For this many election timeouts, a restarted node votes only for the longest log among its peers. Its own disk may lack an entry that
/// it had acknowledged a moment before it was reverted. That is long enough for the voter with that log to win,
/// because its timeout counts if it is longer than the node's own.
pub(crate) const LONGEST_LOG_ELECTIONS: u32 = 4;
/// How often a diverged node tries to report that to a member before it exits. Each later start reports it again.
pub(crate) const DIVERGENCE_REPORTS: u32 = 5;
/// How long a readmitted copy waits for all members, so that the newest replica of each group is elected: time to start them by hand.
pub(crate) const READMISSION_WAIT: Duration = Duration::from_secs(300);
/// How long a conflict with a peer, or a contact with another cluster, counts after it was last seen: several verifications.
pub(crate) const FINDING_TTL: Duration = Duration::from_secs(10);
/// How long a lone founder rejects clients after another cluster has called it. That outlasts a restart of the callers.
pub(crate) const FOREIGN_SUSPENSION: Duration = Duration::from_secs(60);
/// The starts that a data directory remembers, in at most 2,400 bytes. Earlier ones are compared by their batch numbers only.
pub(crate) const LINEAGE_RUNS_MAX: usize = 128;
/// The terms that a state remembers, in about 5 KB. A group uses one for each change of its leader, so this outlasts any absence of a member.
pub(crate) const TERM_HISTORY_MAX: usize = 256;
