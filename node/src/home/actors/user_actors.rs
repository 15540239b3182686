//! Starts the actors of a partition's users, sends them messages, and replaces those that fail.

use super::{
    messages::UserMsg,
    responder::Responder,
    user_actor::{UserActor, UserActorArgs},
};
use crate::{
    home::partition::{HomePartition, UserEntry},
    limits::{ACTOR_IDLE_MS, ACTORS_PASSIVATED_PER_CHECK, HOME_DEADLINE_MS, TIMER_RETRY_MS, USER_MAILBOX_MAX},
    messages::request::{HomeError, HomeReply},
};
use ractor::ActorRuntime;
use rollcall_presence::{Outcome, UserId};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

impl HomePartition {
    /// Sends the user's actor a request, and waits for the response.
    pub(crate) async fn call_actor(
        self: &Arc<Self>,
        user: UserId,
        message: impl FnOnce(Responder) -> UserMsg,
    ) -> Result<HomeReply, HomeError> {
        let Some(term) = self.term() else { return Err(HomeError::NoHome) };
        if self.current_leader_term.lock().is_behind(term) {
            // The actors of the previous term are about to stop. They could not report the outcome of a new request.
            return Err(HomeError::NoHome);
        }
        let (reply, response) = Responder::new();
        self.send(&user, message(reply))?;
        match tokio::time::timeout(Duration::from_millis(HOME_DEADLINE_MS), response).await {
            Ok(Ok(response)) => response,
            // The group does not respond, so the outcome is unknown.
            Ok(Err(_)) | Err(_) => Err(HomeError::OutcomeUnknown),
        }
    }

    /// Sends a message to the user's actor, if there is one.
    pub(crate) fn notify_actor(&self, user: &UserId, message: UserMsg) {
        if let Some(entry) = self.users.lock().get(user) {
            entry.notify(message);
        }
    }

    pub(crate) fn has_actor(&self, user: &UserId) -> bool {
        self.users.lock().contains_key(user)
    }

    /// Stops idle actors. Nothing is lost by that: what they know of live sessions is in the
    /// store and in the tables of the partition.
    pub(crate) fn passivate_idle_actors(&self, now: u64) {
        if now.saturating_sub(self.idle_checked_at.load(Ordering::Relaxed)) < ACTOR_IDLE_MS {
            return;
        }
        self.idle_checked_at.store(now, Ordering::Relaxed);
        let users = self.users.lock();
        // Once is enough: an actor that cannot stop yet remembers it.
        let idle = users.values().filter(|entry| entry.idle_checks.fetch_add(1, Ordering::Relaxed) == 1);
        idle.take(ACTORS_PASSIVATED_PER_CHECK).for_each(|entry| entry.notify(UserMsg::Passivate));
    }

    /// Sends a message to the user's actor, and starts the actor if there is none.
    pub(crate) fn send(self: &Arc<Self>, user: &UserId, message: UserMsg) -> Result<(), HomeError> {
        let mut users = self.users.lock();
        let entry = match users.get(user) {
            Some(entry) => entry,
            // `retire` takes this lock after the role has changed. An actor that started after that would never be stopped.
            None if self.term().is_none() => return Err(HomeError::NoHome),
            None => {
                let entry = self.start(user, false).ok_or(HomeError::NoHome)?;
                users.entry(user.clone()).or_insert(entry)
            }
        };
        if entry.queued.load(Ordering::Acquire) >= USER_MAILBOX_MAX {
            return Err(HomeError::Busy);
        }
        entry.idle_checks.store(0, Ordering::Relaxed);
        entry.queued.fetch_add(1, Ordering::AcqRel);
        if entry.actor.send_message(message).is_err() {
            // The actor has failed, and its supervisor has not replaced it yet. An actor that could not even start is not reported to the
            // supervisor, so replace it here.
            entry.queued.fetch_sub(1, Ordering::AcqRel);
            let failed = entry.actor.get_id();
            drop(users);
            self.restart(failed);
            return Err(HomeError::Busy);
        }
        Ok(())
    }

    /// Gives an outcome to the successor of a failed actor, which needs it for timers and connections. Repeats that as long as this is
    /// the home of `term`.
    pub(crate) async fn redeliver_outcome(self: &Arc<Self>, user: &UserId, outcome: Arc<Outcome>, term: u64) {
        while self.term() == Some(term) {
            if self.send(user, UserMsg::ApplyOutcome(outcome.clone())).is_ok() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(TIMER_RETRY_MS)).await;
        }
    }

    fn start(self: &Arc<Self>, user: &UserId, is_restart: bool) -> Option<UserEntry> {
        let supervisor = self.supervisor()?.get_cell();
        let queued = Arc::new(AtomicU32::new(0));
        let arguments =
            UserActorArgs { user: user.clone(), partition: self.clone(), queued: queued.clone(), is_restart };
        let (actor, _starting) = ActorRuntime::spawn_linked_instant(None, UserActor, arguments, supervisor).ok()?;
        Some(UserEntry { actor, queued, idle_checks: AtomicU32::new(0) })
    }

    /// Removes the user's actor from the table if no message waits for it. Returns whether the actor can stop.
    pub(crate) fn passivate(&self, user: &UserId, queued: &Arc<AtomicU32>) -> bool {
        let mut users = self.users.lock();
        let idle = queued.load(Ordering::Acquire) == 0;
        // An actor that was retired while it worked may have a successor in the table already.
        if idle && users.get(user).is_some_and(|entry| Arc::ptr_eq(&entry.queued, queued)) {
            users.remove(user);
        }
        idle
    }

    /// Replaces a failed actor.
    pub(crate) fn restart(self: &Arc<Self>, failed: ractor::ActorId) {
        let mut users = self.users.lock();
        let Some(user) = users.iter().find(|(_, e)| e.actor.get_id() == failed).map(|(u, _)| u.clone()) else { return };
        users.remove(&user);
        if let Some(entry) = self.start(&user, true) {
            users.insert(user, entry);
        }
    }
}

impl UserEntry {
    /// Sends the actor a message. If it has failed, the message is lost.
    fn notify(&self, message: UserMsg) {
        self.queued.fetch_add(1, Ordering::AcqRel);
        if self.actor.send_message(message).is_err() {
            self.queued.fetch_sub(1, Ordering::AcqRel);
        }
    }
}
