//! The call with which a member asks the placement leader to commit a change or a report.

use super::{
    call::{Call, Caller},
    leader_service::{LeaderCall, LeaderService},
    placement_writer::PlacementResult,
};
use crate::replicas::proposer::ProposeError;
use rollcall_presence::{PlacementCommand, TimedAction, message_codec};

/// A change or a report that the placement leader should commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Propose {
    pub action: TimedAction,
}
message_codec!(Propose { action });

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Decided {
    pub result: PlacementResult,
}
message_codec!(Decided { result });

impl Call for Propose {
    const TAG: u8 = 3;
    type Reply = Result<Decided, ProposeError>;
    type Server = LeaderService;

    async fn handle(self, server: &LeaderService, caller: Caller<'_>) -> Option<Self::Reply> {
        caller.member()?;
        Some(server.limited(server.decide_here(self)).await)
    }
}

impl LeaderCall for Propose {
    async fn decide(self, LeaderService { writer, .. }: &LeaderService) -> Self::Reply {
        let result = match self.action {
            TimedAction::Command(PlacementCommand::RaiseProtocol { version }) => writer.finalize(version).await?,
            TimedAction::Command(command) => writer.commit(command).await?,
            report @ TimedAction::Report(_) => writer.propose(report).await?,
        };
        Ok(Decided { result })
    }
}
