//! The control requests that nodes send each other about cluster membership, and their responses.
//!
//! They are sealed in an envelope like everything stored. The order of the variants gives their tags, and golden bytes pin them. Bytes
//! that do not open are ignored, and cost no more than their length.

use crate::{
    repair::report::SurvivorReport,
    store::envelope::{self, ContentKind},
};
use bincode::{Decode, Encode};
use rollcall_presence::{
    Applied, JoiningNode, NodeName, PROTOCOL_WITH_CORRECTION, PlacementCommand, PlacementRejection, UnixMs, codec,
};

/// A heartbeat, with what its sender is doing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Heartbeat {
    /// The generation of the node instance.
    pub generation: u64,
    /// Its wall clock, ms since the epoch.
    pub unix_ms: u64,
    /// The epoch of the placement that it has applied.
    pub epoch: u64,
    /// The partitions that it leads.
    pub leads: Vec<u16>,
}

/// The response to a heartbeat, given once a quorum has confirmed that the responding node leads the placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct HeartbeatAnswer {
    /// The placement leader's term.
    pub term: u64,
    /// The epoch of its placement.
    pub epoch: u64,
    /// What the median clock of a majority shows now, ms since the epoch; 0 while the leader does not know that.
    pub median_unix_ms: u64,
}

impl HeartbeatAnswer {
    /// What the median clock shows, if that is known. Under an older protocol version the leader may run an older release, which responds
    /// without a majority of the clocks, and uses measurements from before its own clock was set.
    pub(crate) fn middle_clock(self, rules: u16) -> Option<UnixMs> {
        Some(self.median_unix_ms).filter(|shown| *shown > 0 && rules >= PROTOCOL_WITH_CORRECTION)
    }
}

/// A request.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum MembershipQuestion {
    /// A request to join the cluster.
    Join {
        /// The cluster of a node that was admitted before.
        cluster_id: Option<String>,
        /// The number of partitions in its settings.
        partitions: u16,
        /// The node.
        newcomer: JoiningNode,
    },
    /// A member announces that it has started again.
    Announce {
        /// The cluster that it belongs to.
        cluster_id: String,
        /// The node.
        newcomer: JoiningNode,
    },
    /// A heartbeat.
    Heartbeat(Heartbeat),
    /// A change that the placement leader should commit.
    Propose(PlacementCommand),
    /// A heartbeat from a member that does not reach the placement leader. The receiver forwards it.
    Relayed {
        /// Its name.
        name: NodeName,
        /// Its Raft id.
        raft_id: u64,
        /// Its heartbeat.
        heartbeat: Heartbeat,
    },
    /// Checks whether a node belongs to this cluster. Every node responds, and nothing changes.
    Greet {
        /// The sender's cluster.
        cluster_id: String,
    },
    /// Checks whether a node is waiting to join a cluster. Only such a node responds.
    Waits,
    /// Requests the identity of a running process. Sent only on the join lane, where nodes before protocol version 5 ignore it.
    Identify,
    /// Requests a survivor's report for a repair. Older versions ignore it, which is how a repair detects them.
    Survey,
    /// Makes a survivor the only voter of the placement group, and fences the lost nodes. Sent only if all survivors support it.
    RestartPlacement {
        /// The term of that survivor's last entry, as surveyed. The request is ignored if its log has moved on.
        last_term: u64,
        /// The new term.
        term: u64,
        /// The Raft ids of the lost nodes.
        lost: Vec<u64>,
    },
    /// Checks with any node whether a repair has fenced the sender. Older versions ignore it.
    IsFenced {
        /// The sender's Raft id.
        raft_id: u64,
    },
}

/// A running process. Processes that started from copies of one data directory have the same cluster and Raft id.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ProcessIdentity {
    /// Its cluster.
    pub cluster_id: String,
    /// Its Raft id.
    pub raft_id: u64,
    /// The number of starts of its data directory.
    pub generation: u64,
    /// Random, and different in each process.
    pub nonce: u64,
    /// Whether its placement names this generation with its addresses.
    pub is_admitted: bool,
}

/// A node that waits to be admitted to a cluster, as it describes itself to others.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WaitingNode {
    /// Its Raft id.
    pub raft_id: u64,
    /// Its `cluster.join`.
    pub join: Vec<String>,
}

/// A member, as a node needs to know it that does not have the placement yet.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Introduced {
    /// Its name.
    pub name: NodeName,
    /// Its Raft id.
    pub raft_id: u64,
    /// Counts its starts.
    pub generation: u64,
    /// The address at which nodes reach it.
    pub peer: String,
}

/// What a node learns when it is admitted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct JoinWelcome {
    /// The cluster.
    pub cluster_id: String,
    /// How many partitions it has.
    pub partitions: u16,
    /// Replicas wanted.
    pub replication: u8,
    /// Its members, including the newcomer.
    pub members: Vec<Introduced>,
}

/// Why a node is not admitted. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum JoinRefusal {
    /// It belongs to another cluster.
    WrongCluster {
        /// The responding node's cluster.
        ours: String,
    },
    /// Its settings have another number of partitions.
    Partitions {
        /// The cluster's number of partitions.
        ours: u16,
    },
    /// It is no longer a member.
    Removed,
    /// The placement rejects it.
    Placement(PlacementRejection),
    /// It runs on another machine, and one of the addresses (a member's or its own) cannot be reached from other machines.
    Unadvertised {
        /// The node with that address.
        name: NodeName,
        /// The address.
        peer: String,
    },
}

/// The first protocol version whose nodes can read [`JoinRefusal::Unadvertised`].
const RULES_WITH_UNADVERTISED: u16 = 4;

impl JoinRefusal {
    /// Says that `newcomer` and the node `name` at `peer` could not reach each other, in a form that the newcomer's version can read.
    pub(crate) fn unadvertised(newcomer: &JoiningNode, name: NodeName, peer: String) -> Self {
        if newcomer.protocol_version < RULES_WITH_UNADVERTISED {
            let why = format!("{peer}, which no other machine can reach: set peer.advertise on {name}");
            return Self::Placement(PlacementRejection::BadAddress(why));
        }
        Self::Unadvertised { name, peer }
    }
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum MembershipAnswer {
    /// To [`MembershipQuestion::Join`] and [`MembershipQuestion::Announce`].
    Welcome(JoinWelcome),
    /// To the same requests, if the node is not admitted.
    NotWelcome(JoinRefusal),
    /// To [`MembershipQuestion::Heartbeat`].
    HeartbeatAnswer(HeartbeatAnswer),
    /// To [`MembershipQuestion::Propose`]: committed and applied, or rejected.
    Done(Result<Applied, PlacementRejection>),
    /// This node does not lead the placement; nothing was changed.
    NotLeader {
        /// The leader, as far as this node knows.
        leader: Option<NodeName>,
    },
    /// It is not known whether it was committed.
    Unsure,
    /// Too many requests at once; nothing was changed.
    Busy,
    /// To [`MembershipQuestion::Waits`].
    Waits(WaitingNode),
    /// To [`MembershipQuestion::Identify`].
    Identity(ProcessIdentity),
    /// To [`MembershipQuestion::Survey`] and [`MembershipQuestion::RestartPlacement`].
    Survey(Box<SurvivorReport>),
}

impl MembershipQuestion {
    /// The request in the form that is sent.
    #[must_use]
    pub(crate) fn sealed(&self) -> Vec<u8> {
        envelope::seal(ContentKind::Question, &codec::encode(self))
    }

    /// Reads a received request; `None` if the bytes are not one.
    #[must_use]
    pub(crate) fn opened(bytes: &[u8]) -> Option<Self> {
        codec::decode(envelope::open(ContentKind::Question, bytes).ok()?).ok()
    }
}

impl MembershipAnswer {
    /// The response in the form that is sent.
    #[must_use]
    pub(crate) fn sealed(&self) -> Vec<u8> {
        envelope::seal(ContentKind::Answer, &codec::encode(self))
    }

    /// Decodes a received response; `None` if the bytes are not one.
    #[must_use]
    pub(crate) fn opened(bytes: &[u8]) -> Option<Self> {
        codec::decode(envelope::open(ContentKind::Answer, bytes).ok()?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_that_may_be_older_is_not_asked_for_the_time() {
        let leased = |median_unix_ms| HeartbeatAnswer { term: 1, epoch: 1, median_unix_ms };
        assert_eq!(leased(7).middle_clock(PROTOCOL_WITH_CORRECTION), Some(7));
        assert_eq!(leased(7).middle_clock(PROTOCOL_WITH_CORRECTION - 1), None);
        assert_eq!(leased(0).middle_clock(PROTOCOL_WITH_CORRECTION), None);
    }

    fn newcomer() -> JoiningNode {
        JoiningNode {
            name: NodeName::new("n2").unwrap(),
            raft_id: 7,
            generation: 1,
            http: "h:1".into(),
            peer: "p:2".into(),
            version: "0".into(),
            protocol_version: 1,
        }
    }

    #[test]
    fn questions_and_answers_open_as_they_were_sealed_and_nothing_else_opens() {
        let name = NodeName::new("n2").unwrap();
        let questions = [
            MembershipQuestion::Join { cluster_id: None, partitions: 32, newcomer: newcomer() },
            MembershipQuestion::Announce { cluster_id: "c".into(), newcomer: newcomer() },
            MembershipQuestion::Heartbeat(Heartbeat { generation: 1, unix_ms: 2, epoch: 3, leads: vec![4, 5] }),
            MembershipQuestion::Propose(PlacementCommand::Drain { name: name.clone() }),
            MembershipQuestion::Relayed {
                name: name.clone(),
                raft_id: 7,
                heartbeat: Heartbeat { generation: 1, unix_ms: 2, epoch: 3, leads: Vec::new() },
            },
            MembershipQuestion::Greet { cluster_id: "c".into() },
            MembershipQuestion::Waits,
        ];
        for question in questions {
            let sealed = question.sealed();
            assert_eq!(MembershipQuestion::opened(&sealed), Some(question));
            assert_eq!(MembershipQuestion::opened(&sealed[..sealed.len() - 1]), None);
            assert_eq!(MembershipAnswer::opened(&sealed), None);
        }
        let introduced = Introduced { name, raft_id: 7, generation: 1, peer: "p:2".into() };
        let answers = [
            MembershipAnswer::Welcome(JoinWelcome {
                cluster_id: "c".into(),
                partitions: 32,
                replication: 3,
                members: vec![introduced],
            }),
            MembershipAnswer::NotWelcome(JoinRefusal::Placement(PlacementRejection::NotBootstrapped)),
            MembershipAnswer::NotWelcome(JoinRefusal::Unadvertised {
                name: NodeName::new("n1").unwrap(),
                peer: "0.0.0.0:1".into(),
            }),
            MembershipAnswer::Done(Ok(Applied::Changed)),
            MembershipAnswer::NotLeader { leader: None },
            MembershipAnswer::Waits(WaitingNode { raft_id: 7, join: vec!["p:2".into()] }),
        ];
        for answer in answers {
            assert_eq!(MembershipAnswer::opened(&answer.sealed()), Some(answer));
        }
    }

    #[test]
    fn an_older_newcomer_gets_a_refusal_that_it_knows() {
        let refusal = |rules| {
            let newcomer = JoiningNode { protocol_version: rules, ..newcomer() };
            JoinRefusal::unadvertised(&newcomer, NodeName::new("n1").unwrap(), "0.0.0.0:1".into())
        };
        let JoinRefusal::Placement(why) = refusal(3) else { panic!("the last one that it knows") };
        assert!(why.to_string().contains("set peer.advertise on n1"), "{why}");
        assert!(matches!(refusal(4), JoinRefusal::Unadvertised { .. }));
    }

    #[test]
    fn golden_bytes() {
        let heartbeat =
            MembershipQuestion::Heartbeat(Heartbeat { generation: 1, unix_ms: 2, epoch: 3, leads: vec![4] });
        assert_eq!(heartbeat.sealed()[envelope::HEADER_BYTES..], [2, 1, 2, 3, 1, 4]);
        let join = MembershipQuestion::Join { cluster_id: None, partitions: 32, newcomer: newcomer() };
        let wanted = [&[0, 0, 32][..], b"\x02n2\x07\x01\x03h:1\x03p:2\x010\x01"].concat();
        assert_eq!(join.sealed()[envelope::HEADER_BYTES..], wanted);
        let leased = MembershipAnswer::HeartbeatAnswer(HeartbeatAnswer { term: 1, epoch: 2, median_unix_ms: 3 });
        assert_eq!(leased.sealed()[envelope::HEADER_BYTES..], [2, 1, 2, 3]);
        let unadvertised = JoinRefusal::Unadvertised { name: NodeName::new("n1").unwrap(), peer: "h:1".into() };
        let wanted = [&[1, 4][..], b"\x02n1\x03h:1"].concat();
        assert_eq!(MembershipAnswer::NotWelcome(unadvertised).sealed()[envelope::HEADER_BYTES..], wanted);
        assert_eq!(MembershipAnswer::Busy.sealed()[envelope::HEADER_BYTES..], [6]);
        assert_eq!(MembershipQuestion::Waits.sealed()[envelope::HEADER_BYTES..], [6]);
        assert_eq!(MembershipQuestion::Identify.sealed()[envelope::HEADER_BYTES..], [7]);
        let process =
            ProcessIdentity { cluster_id: "c".into(), raft_id: 7, generation: 2, nonce: 9, is_admitted: true };
        assert_eq!(MembershipAnswer::Identity(process).sealed()[envelope::HEADER_BYTES..], [8, 1, b'c', 7, 2, 9, 1]);
        assert_eq!(MembershipQuestion::Survey.sealed()[envelope::HEADER_BYTES..], [8]);
        let restart = MembershipQuestion::RestartPlacement { last_term: 2, term: 3, lost: vec![4] };
        assert_eq!(restart.sealed()[envelope::HEADER_BYTES..], [9, 2, 3, 1, 4]);
        assert_eq!(MembershipQuestion::IsFenced { raft_id: 4 }.sealed()[envelope::HEADER_BYTES..], [10, 4]);
        let (placement, reaches, replicas) = Default::default();
        let survey = MembershipAnswer::Survey(Box::new(SurvivorReport { placement, reaches, replicas }));
        assert_eq!(survey.sealed()[envelope::HEADER_BYTES..], [9, 0, 0, 0, 0, 0, 0, 0, 0]);
        let waits = MembershipAnswer::Waits(WaitingNode { raft_id: 7, join: vec!["p:2".into()] });
        assert_eq!(waits.sealed()[envelope::HEADER_BYTES..], [&[7, 7, 1][..], b"\x03p:2"].concat());
    }
}
