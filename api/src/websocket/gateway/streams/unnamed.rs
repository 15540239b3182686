//! Keeps the sessions that have no open stream, and ends those that the gateway does not name again.

use super::{Finished, NO_TICKET, Streams};
use crate::websocket::gateway::{
    limits::{RETRY_AFTER, UNNAMED_IDLE, UNNAMED_MAX},
    operation::{Detached, Operation, StreamState},
    requests::Ticket,
};
use rollcall_presence::{UserId, gateway::StreamCommand};
use std::time::Duration;
use tokio::time::{Instant, sleep};

impl Streams {
    /// Takes over the sessions of earlier connections.
    pub(crate) fn resume(&mut self, kept: Vec<(i64, UserId)>, unsynced_for: Duration) {
        self.sync_by = Some(Instant::now() + UNNAMED_MAX.saturating_sub(unsynced_for));
        self.inherit(kept);
    }

    /// Takes over those of a partition that has become available, and ends the sessions that have waited for it.
    pub(crate) fn add_partition(&mut self, kept: Vec<(i64, UserId)>) {
        self.inherit(kept);
        let is_synced = self.sync_by.is_none();
        self.expire(NO_TICKET, |detached| is_synced && !detached.is_named);
    }

    fn inherit(&mut self, kept: Vec<(i64, UserId)>) {
        let (until, mut superseded) = (self.sync_by.unwrap_or_else(Instant::now), Vec::new());
        self.has_detached = true;
        for (number, user) in kept {
            match self.table.get(&number) {
                Some(stream) if stream.user == user => {}
                Some(_) => superseded.push((number, user)),
                None => {
                    let detached =
                        Detached { user: user.clone(), until, is_named: false, is_new: false, pending: None };
                    self.insert(number, user, StreamState::Detached(Box::new(detached)));
                }
            }
        }
        // The gateway has given their numbers to other users while their partition could not report the conflict.
        let service = self.executor.service.clone();
        self.tasks.spawn(async move {
            for (number, user) in superseded {
                while service.execute(number, &user, StreamCommand::Expire(0)).await.is_err() {
                    sleep(RETRY_AFTER).await;
                }
            }
            Finished::Superseded
        });
    }

    /// Handles an idle stream whose close waits for its partition. That may have returned while the operation ran.
    pub(super) fn track_pending_close(&mut self, number: i64) {
        let Some(stream) = self.table.get_mut(&number).filter(|stream| !stream.is_busy) else { return };
        if let Some(StreamState::Detached(detached)) = &stream.state
            && detached.pending.is_some()
        {
            self.inherited += usize::from(!std::mem::replace(&mut stream.is_inherited, true));
            if self.executor.service.check_partition(&detached.user).is_ok() {
                self.enqueue(number, Operation::Expire, NO_TICKET, 0);
            }
        }
    }

    /// Executes a `synced` frame.
    pub(super) fn sync(&mut self, ticket: Ticket) {
        if self.sync_by.take().is_none() {
            return self.complete(ticket);
        }
        self.expire(ticket, |detached| !detached.is_named);
        self.mark_synced(ticket);
    }

    pub(super) fn mark_synced(&mut self, ticket: Ticket) {
        let service = self.executor.service.clone();
        self.tasks.spawn(async move {
            let has_succeeded = service.mark_synced().await.is_ok();
            if !has_succeeded {
                sleep(RETRY_AFTER).await;
            }
            Finished::Sync { ticket, has_succeeded }
        });
    }

    /// Ends the sessions whose time is up. Call it at intervals.
    pub(crate) fn expire_unnamed(&mut self) {
        let (now, is_idle) = (Instant::now(), self.last_open.elapsed() >= UNNAMED_IDLE);
        if self.sync_by.is_some_and(|by| is_idle || by <= now) {
            self.sync(NO_TICKET);
        } else if self.has_detached {
            // A stream that has just failed gets its time even if the gateway has long been idle.
            self.expire(NO_TICKET, |detached| {
                detached.until <= now || (is_idle && detached.until + UNNAMED_IDLE <= now + UNNAMED_MAX)
            });
        }
    }

    fn expire(&mut self, ticket: Ticket, is_due: impl Fn(&Detached) -> bool) {
        let mut due = Vec::new();
        self.has_detached = false;
        for (number, stream) in &self.table {
            if let Some(StreamState::Detached(detached)) = &stream.state {
                self.has_detached = true;
                let is_ending =
                    stream.backlog().queue.back().is_some_and(|last| matches!(last.operation, Operation::Expire));
                let is_due = match detached.pending {
                    Some(_) => !stream.is_busy && self.executor.service.check_partition(&detached.user).is_ok(),
                    None => is_due(detached),
                };
                due.extend((is_due && !is_ending).then_some(*number));
            }
        }
        due.into_iter().for_each(|number| self.enqueue(number, Operation::Expire, ticket, 0));
    }
}
