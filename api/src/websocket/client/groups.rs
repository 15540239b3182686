//! Follows groups, and sends their rosters.

use super::{Client, FrameSink};
use crate::{
    model::roster::{RosterChanges, RosterList},
    websocket::{close_cause::CloseCause, group_frames},
};
use rollcall_presence::GroupId;

impl<S: FrameSink> Client<S> {
    pub(super) async fn follow_group(&mut self, id: Option<i64>, group: GroupId) -> Result<(), CloseCause> {
        let Some(connection) = &mut self.connection else { return Err(CloseCause::Gone) };
        match connection.follow_group(group).await {
            Ok(list) => {
                self.api.rates().charge_results(&self.identity, list.presences.len());
                self.api.callers().count_ids(&self.identity, list.presences.len());
                self.send_roster(id, &list).await
            }
            Err(error) => self.respond(id, Err(error)).await,
        }
    }

    pub(super) async fn send_roster(&mut self, id: Option<i64>, list: &RosterList) -> Result<(), CloseCause> {
        for frame in group_frames::roster(id, list) {
            self.send(frame).await?;
        }
        Ok(())
    }

    pub(super) async fn send_roster_changes(&mut self, changes: RosterChanges) -> Result<(), CloseCause> {
        self.api.metrics().delivered.inc_by((changes.joined.len() + changes.changed.len()) as u64);
        for frame in group_frames::changes(changes) {
            self.send(frame).await?;
        }
        Ok(())
    }
}
