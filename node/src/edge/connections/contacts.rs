//! Begins to follow the contacts of a connection's user: with the connection, or later for a client that knows some of them already.

use super::connection::LiveConnection;
use crate::{edge::rosters::following::load_group_watches, requests::watches::Follow};
use rollcall_api::service::{ServiceError, WatchedContacts};
use rollcall_presence::UserId;
use std::collections::HashMap;

impl LiveConnection {
    /// Watches the user's contacts, now and as they change, and returns them. The client is sent nothing before the snapshot.
    /// `is_admitted` says that the connection was accepted with these watches, so they do not count as growth.
    ///
    /// # Errors
    /// `LimitExceeded`, `Unavailable`. The home may keep sending contact changes to this connection.
    pub(super) async fn follow_contacts(&mut self, is_admitted: bool) -> Result<Vec<UserId>, ServiceError> {
        let node = self.node.clone();
        let priority = self.priority();
        let count = self.contacts.as_deref().map_or(usize::MAX, |((contacts, _), _)| contacts.len());
        node.gate.sized_turn(priority, count).await?.run(self.subscribe_to_contacts(is_admitted)).await
    }

    async fn subscribe_to_contacts(&mut self, is_admitted: bool) -> Result<Vec<UserId>, ServiceError> {
        let user = self.user().clone();
        // Before the request, so that a home that takes over in the meantime learns it from the announcement.
        self.node.registry.record_followed(self.at.number, true);
        let (contacts, revision) = match self.contacts.take().map(|first| *first) {
            // An announcement repairs only the contacts and blocks that the outbox has.
            Some((contacts, epoch)) if self.node.sync.settled_epoch(&user) == Some(epoch) => contacts,
            _ => self.node.homes.request(&user, Follow { user: user.clone(), at: self.at.clone() }).await?,
        };
        self.node.admit_growth(is_admitted || self.is_restoring())?;
        self.node.registry.check_watch_limit(&self.outbox, contacts.iter().map(|contact| &contact.user))?;
        self.node.watches.watch(&self.outbox, &contacts, revision, false).await?;
        load_group_watches(&self.node.rosters, &self.outbox, &contacts).await;
        Ok(contacts.into_iter().map(|contact| contact.user).collect())
    }

    /// Follows the contacts for a client that knows the given versions of them. (`&mut` alone lets the future move between threads.)
    pub(super) async fn follow_known(&mut self, known: Vec<(UserId, u64)>) -> Result<WatchedContacts, ServiceError> {
        let followed_before = self.node.registry.follows(self.at.number) && !self.outbox.ignores_contacts();
        self.outbox.accept_contact_changes();
        let contacts = match self.follow_contacts(followed_before).await {
            Ok(contacts) => contacts,
            Err(error) => {
                if !followed_before {
                    self.stop_following();
                }
                return Err(error);
            }
        };
        self.outbox.watches_all_contacts();
        let mut known: HashMap<UserId, u64> = known.into_iter().collect();
        let count = contacts.len();
        let versions: Vec<Option<u64>> = contacts.iter().map(|user| known.remove(user)).collect();
        let requested: Vec<_> = contacts.into_iter().zip(versions).collect();
        let presences = self.snapshot(&requested);
        // Users that are still watched for another reason are not named.
        let mut unwatched: Vec<UserId> = known.into_keys().filter(|user| !self.outbox.is_watched(user)).collect();
        unwatched.sort_unstable();
        Ok(WatchedContacts { presences, unwatched, count })
    }

    /// Ignores from now on the contact changes that the home sends. There is no message that would make the home stop, so the node goes on
    /// to announce that this connection follows them.
    fn stop_following(&self) {
        self.outbox.drop_contacts();
    }
}
