//! Heartbeats to the placement leader, and what follows from its responses.
//!
//! A node sends one every half second, however many partitions there are.

use super::{
    Confirmed, Control, QuorumContact,
    message::{Heartbeat, HeartbeatAnswer, JoinRefusal, MembershipAnswer, MembershipQuestion},
};
use crate::limits::{LEASE_ANSWER_MS, LEASE_SEND_MS, QUORUM_CONTACT_MS};
use futures::{StreamExt, stream::FuturesUnordered};
use rollcall_presence::Placement;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

impl Control {
    /// Sends heartbeats until the task is aborted.
    pub(crate) async fn send_heartbeats(self: Arc<Self>) {
        let mut role = self.base.hosting.placement_role_watch();
        loop {
            let begun = Instant::now();
            self.send_heartbeat().await;
            self.base.hosting.partitions().iter().for_each(|partition| partition.look_at_time());
            self.fade();
            let rest = Duration::from_millis(LEASE_SEND_MS).saturating_sub(begun.elapsed());
            tokio::select! {
                () = tokio::time::sleep(rest) => {}
                // A new placement leader gets a heartbeat from every node at once.
                _ = role.changed() => {}
                () = self.heartbeat_now.notified() => {}
            }
        }
    }

    async fn send_heartbeat(&self) {
        let placement = self.placement_now();
        if !placement.members.contains_key(self.me()) {
            return;
        }
        let (own_clock, mut asked_at) = (self.base.present.own(), Instant::now());
        let heartbeat = Heartbeat {
            generation: self.base.about.generation,
            unix_ms: (self.base.wall_clock)(),
            epoch: placement.epoch,
            leads: self.led().into_iter().map(|partition| partition.0).collect(),
        };
        let patience = Duration::from_millis(LEASE_ANSWER_MS);
        let question = MembershipQuestion::Heartbeat(heartbeat.clone());
        let mut answer = timeout(patience, self.ask_leader(&question, patience)).await.ok().and_then(Result::ok);
        if answer.is_none() && placement.members.len() > 2 {
            asked_at = Instant::now();
            answer = self.send_to_members(&placement, heartbeat).await;
        }
        match answer {
            Some(MembershipAnswer::HeartbeatAnswer(leased)) => {
                // Alone, the median clock is this node's own.
                let is_known = placement.members.len() > 1 || self.base.present.is_steady(own_clock);
                if let Some(middle) = leased.middle_clock(placement.protocol_version).filter(|_| is_known) {
                    self.base.present.told(own_clock, asked_at, middle);
                }
                self.confirm(asked_at, leased);
            }
            // A removed node gets no more entries of the placement group, so it may learn of its removal only here.
            Some(MembershipAnswer::NotWelcome(JoinRefusal::Removed)) => {
                self.note_removal();
            }
            _ => {}
        }
    }

    /// Sends the heartbeat through the other members, in case only the link to the placement leader is cut. It goes to all of them in
    /// parallel, and the first response counts.
    async fn send_to_members(&self, placement: &Placement, heartbeat: Heartbeat) -> Option<MembershipAnswer> {
        let (name, raft_id) = (self.me().clone(), self.base.about.raft_id);
        let question = MembershipQuestion::Relayed { name, raft_id, heartbeat }.sealed();
        let patience = Duration::from_millis(LEASE_ANSWER_MS);
        let others = placement.members.keys().filter(|other| *other != self.me());
        let mut asked: FuturesUnordered<_> =
            others.map(|other| self.base.link.control(other, question.clone(), patience)).collect();
        while let Some(answer) = asked.next().await {
            let answer = answer.ok().and_then(|answer| MembershipAnswer::opened(&answer));
            if let Some(
                answer @ (MembershipAnswer::HeartbeatAnswer(_) | MembershipAnswer::NotWelcome(JoinRefusal::Removed)),
            ) = answer
            {
                return Some(answer);
            }
        }
        None
    }

    fn confirm(&self, asked_at: Instant, leased: HeartbeatAnswer) {
        if self.is_removed() {
            return;
        }
        let confirmed = Confirmed { asked_at, epoch: leased.epoch };
        self.reconciler.fence.lock().confirmed(confirmed);
        self.confirmed.send_replace(Some(confirmed));
        self.say(|quorum_contact| (quorum_contact.confirmed, quorum_contact.last_confirmed) = (true, Some(asked_at)));
    }

    /// Waits until the placement here is as new as this call, as its leader confirms; `false` when that took longer than `patience`.
    pub(crate) async fn catch_up(&self, patience: Duration) -> bool {
        let (asked_at, mut confirmed, mut placement) = (Instant::now(), self.confirmed.subscribe(), self.placement());
        self.heartbeat_now.notify_one();
        let caught_up = async {
            let since =
                |confirmed: &Option<Confirmed>| confirmed.is_some_and(|confirmed| confirmed.asked_at >= asked_at);
            let epoch = confirmed.wait_for(since).await.ok()?.map(|confirmed| confirmed.epoch)?;
            placement.wait_for(|placement| placement.epoch >= epoch).await.ok().map(drop)
        };
        timeout(patience, caught_up).await.is_ok_and(|caught_up| caught_up.is_some())
    }

    /// Ends the confirmed state once the last confirmation is too old.
    fn fade(&self) {
        let now = *self.quorum_contact.borrow();
        let is_fresh = now.last_confirmed.is_some_and(|at| at.elapsed() < Duration::from_millis(QUORUM_CONTACT_MS));
        if now.confirmed && !is_fresh {
            self.say(|quorum_contact| quorum_contact.confirmed = false);
        }
    }

    /// Records that this node is cut off.
    pub(crate) fn stand_alone(&self) {
        self.say(|quorum_contact| (quorum_contact.confirmed, quorum_contact.reaches_majority) = (false, false));
    }

    /// Changes the quorum contact. Watchers wake only when the verdict changes, not each time that it is repeated.
    pub(crate) fn say(&self, change: impl FnOnce(&mut QuorumContact)) {
        let verdict = |quorum_contact: &QuorumContact| (quorum_contact.confirmed, quorum_contact.reaches_majority);
        self.quorum_contact.send_if_modified(|known| {
            let before = verdict(known);
            change(known);
            verdict(known) != before
        });
    }
}
