//! What a connection does with groups: it follows every group that it may, and checks the deliveries about them.

use super::OpenConnection;
use crate::{
    history::Violation,
    nodes::{
        commits::Entry,
        roster::{RosterView, summary},
        watch::{APPLY_LAG_US, Sighting},
    },
};
use rollcall_api::{
    roster::{RosterChanges, RosterList},
    service::ServiceError,
    wire::EncodedPresence,
};
use rollcall_presence::GroupId;
use std::sync::Arc;

fn describe(presences: &[Arc<EncodedPresence>]) -> String {
    format!("{:?}", summary(presences.iter().map(|presence| &**presence)))
}

impl OpenConnection<'_> {
    /// Tries to follow each group that it does not follow.
    pub(super) async fn follow_groups(&mut self) {
        for group in self.workload.groups.clone() {
            if !self.view(|view| view.rosters.contains_key(&group)) {
                self.follow(group).await;
            }
        }
    }

    async fn follow(&mut self, group: GroupId) {
        let sent = self.workload.world.now();
        let response = self.server.call(self.connection.follow_group(group.clone())).await;
        match response {
            Some(Ok(list)) => {
                self.expect_membership(&group, true, sent);
                self.view(|view| {
                    view.rosters.entry(group.clone()).or_insert_with(|| RosterView::new(group, sent));
                });
                self.take_roster(&list);
            }
            Some(Err(ServiceError::NotAMember)) => self.expect_membership(&group, false, sent),
            failure => self.note(format_args!("cannot follow {group}: {failure:?}")),
        }
    }

    /// Checks that the user was a member, or was none, at some time after a request was `sent`.
    fn expect_membership(&self, group: &GroupId, is_member: bool, sent: u64) {
        self.workload.check(&self.client.user, |Sighting { commits, viewer, .. }| {
            let is_right = commits.was(&Entry::member(viewer, group), is_member, sent.saturating_sub(APPLY_LAG_US));
            let verb = if is_member { "follows" } else { "may not follow" };
            (!is_right).then(|| ("roster-frames", format!("{viewer} {verb} {group}, contrary to its membership")))
        });
    }

    /// Applies a delivery to the roster of `group`. There must be none about a group that is not followed.
    fn update(&self, group: &GroupId, apply: impl FnOnce(&mut RosterView, &Sighting<'_>) -> Option<Violation>) {
        self.workload.count("roster_frames");
        self.view(|view| {
            self.workload.check(&view.user, |sighting| match view.rosters.get_mut(group) {
                Some(roster) => apply(roster, sighting),
                None => Some(("roster-frames", format!("{} does not follow {group}", sighting.viewer))),
            });
        });
    }

    pub(super) fn take_roster(&self, list: &RosterList) {
        let RosterList { group, presences, online, .. } = list;
        self.note(format_args!("gets the roster of {group}: {}, {online} online", describe(presences)));
        self.update(group, |roster, sighting| roster.replace(sighting, list));
    }

    pub(super) fn take_roster_changes(&self, changes: &RosterChanges) {
        let RosterChanges { group, joined, changed, gone, .. } = changes;
        let (joined, changed) = (describe(joined), describe(changed));
        self.note(format_args!("gets changes of {group}: joined {joined}, changed {changed}, gone {gone:?}"));
        self.update(group, |roster, sighting| roster.apply(sighting, changes));
    }

    pub(super) fn take_unfollowed(&self, group: &GroupId) {
        self.note(format_args!("no longer follows {group}"));
        self.update(group, |_, _| None);
        if let Some(roster) = self.view(|view| view.rosters.remove(group)) {
            self.expect_membership(group, false, roster.began);
        }
    }

    /// Performs a random operation on a group.
    pub(super) async fn use_group(&mut self) {
        let (workload, user) = (Arc::clone(&self.workload), self.client.user.clone());
        let Some(group) = workload.world.rng.one(&workload.groups) else { return };
        match workload.world.rng.within(0..10) {
            0..2 if self.view(|view| view.rosters.contains_key(&group)) => {
                let n = self.server.incarnation.number;
                tokio::spawn(async move { workload.remove_unnoticed(&user, &group, n).await });
            }
            0..6 => self.follow(group).await,
            _ => {
                self.note(format_args!("unfollows {group}"));
                self.connection.unfollow_group(&group);
                self.view(|view| view.rosters.remove(&group));
            }
        }
    }
}
