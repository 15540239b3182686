//! The service that adds users to groups and removes them, in the seeds that have groups.

use crate::nodes::{
    commits::{Entry, Removal},
    workload::{Server, Workload},
};
use crate::world::name;
use rollcall_cluster::Role;
use rollcall_presence::{GroupId, UserId, partition_of};
use rollcall_testkit::network::LinkFault;
use std::{ops::Range, sync::Arc, time::Duration};
use tokio::time::sleep;

/// The percentage of changes that add a user, which is also the share of users that a group has.
const MEMBER_PERCENT: u64 = 60;
/// The pause between two changes, ms.
const CHANGE_MS: Range<u64> = 100..700;
/// These users never leave the first group. They are not contacts and never block each other, so each must always see the other.
const PERMANENT_MEMBERS: [usize; 2] = [0, 4];
/// How long a node does not hear of its viewer's removal, ms: longer than the lease, and sometimes until the home counts as lost.
const DELAY_MS: Range<u64> = 1_500..3_000;
/// The first number for such delays. Those of the run's faults are lower.
const FIRST_DELAY: u64 = 1_000_000;
/// How often a change that must succeed is tried.
const ATTEMPTS: usize = 20;

impl Workload {
    /// Whether `subject` starts with `viewer` in its contacts. With groups, a viewer sees most users only through one.
    pub(in crate::nodes) fn starts_as_contact(&self, viewer: &UserId, subject: &UserId) -> bool {
        let after_viewer = self.users.iter().cycle().skip_while(|user| *user != viewer);
        let mut only_in_groups = after_viewer.skip(2).take(4);
        viewer != subject && (self.groups.is_empty() || only_in_groups.all(|user| user != subject))
    }

    fn is_permanent(&self, user: &UserId, group: &GroupId) -> bool {
        self.groups.first() == Some(group) && PERMANENT_MEMBERS.iter().any(|index| self.users[*index] == *user)
    }

    /// Draws every membership anew, and waits for each acknowledgment. Returns `false` if one never comes.
    pub(in crate::nodes) async fn draw_members(&self) -> bool {
        for (user, group) in self.users.iter().flat_map(|user| self.groups.iter().map(move |group| (user, group))) {
            let is_member = self.world.rng.percent(MEMBER_PERCENT);
            let mut attempts = 1;
            while !self.set_member(self.any_server(), user, group, is_member).await {
                if attempts == ATTEMPTS {
                    return false;
                }
                attempts += 1;
                self.pause(200..500).await;
            }
        }
        true
    }

    /// Changes random memberships until the run is quiet.
    pub(in crate::nodes) async fn change_members(self: Arc<Self>) {
        let rng = &self.world.rng;
        while let Some(group) = rng.one(&self.groups).filter(|_| !self.is_quiet()) {
            let Some(user) = rng.one(&self.users) else { return };
            let (workload, is_member) = (Arc::clone(&self), rng.percent(MEMBER_PERCENT));
            tokio::spawn(async move { workload.set_member(workload.any_server(), &user, &group, is_member).await });
            self.pause(CHANGE_MS).await;
        }
    }

    /// Removes `user` from `group` while the messages from the user's home to node `n` are delayed. Random faults rarely hit that moment.
    pub(in crate::nodes) async fn remove_unnoticed(&self, user: &UserId, group: &GroupId, n: u64) {
        let (world, partition) = (&self.world, partition_of(user, self.world.partitions));
        let leader = world.running().into_iter().find(|(_, _, cluster)| {
            matches!(*cluster.partition(partition).role().borrow(), Role::Leader { .. }) && !world.cuts_links
        });
        let Some((home, ..)) = leader.filter(|(home, ..)| *home != n) else { return };
        let (number, delay_ms) = (FIRST_DELAY + self.unique(), world.rng.within(DELAY_MS));
        world.note(format_args!("messages from n{home} to n{n} are held for {delay_ms} ms"));
        let held = LinkFault { held_until_ms: world.now() / 1_000 + delay_ms, ..LinkFault::default() };
        world.net.inject(number, (name(home), name(n)), held);
        let server = self.servers().into_iter().find(|server| server.incarnation.number == home);
        tokio::join!(self.set_member(server, user, group, false), sleep(Duration::from_millis(delay_ms)));
        world.net.heal(number);
    }

    /// Adds or removes a member at `server`. Returns whether that was acknowledged.
    async fn set_member(&self, server: Option<Server>, user: &UserId, group: &GroupId, is_member: bool) -> bool {
        let Some(server) = server else { return false };
        let (is_member, sent) = (is_member || self.is_permanent(user, group), self.world.now());
        let (add, remove) = if is_member { (vec![user.clone()], Vec::new()) } else { (Vec::new(), vec![user.clone()]) };
        let response = server.call(server.service().change_members(group, add, remove)).await;
        let (n, verb) = (server.incarnation.number, if is_member { "joins" } else { "leaves" });
        self.world.note(format_args!("{user} {verb} {group} at n{n}, sent at {sent} µs: {response:?}"));
        if response != Some(Ok(())) {
            return false;
        }
        self.count("member_changes");
        if !is_member {
            let (member, acknowledged) = (Entry::member(user, group), self.world.now());
            self.commits().removals.push(Removal { member, sent, acknowledged });
        }
        true
    }
}
