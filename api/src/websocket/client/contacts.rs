//! Watches the contacts for a client that already knows some of them, and reports changes of the contact list.

use super::{Client, FrameSink};
use crate::{
    http::problem::{Code, Problem},
    service::ServiceError,
    websocket::{close_cause::CloseCause, inbound::KnownContacts, outbound},
};
use rollcall_presence::{
    UserId,
    limits::{CONTACTS_MAX, WATCH_FRAME_MAX_IDS},
};

impl<S: FrameSink> Client<S> {
    pub(super) async fn send_contact_changes(&mut self, changes: Vec<(UserId, bool)>) -> Result<(), CloseCause> {
        for part in changes.chunks(WATCH_FRAME_MAX_IDS) {
            self.send(outbound::contacts(part)).await?;
        }
        Ok(())
    }

    /// Collects the known contacts of one frame. After the last frame, watches the contacts and responds with their snapshot.
    pub(super) async fn watch_contacts(&mut self, id: Option<i64>, part: KnownContacts) -> Result<(), CloseCause> {
        if self.watches_contacts {
            let detail = "this connection already watches its contacts; connect with watch=none to send known versions";
            return self.error(id, &Problem::new(Code::InvalidRequest, detail)).await;
        }
        self.known_contacts.extend(part.known);
        // A client cannot know more contacts than the limit allows, or allowed before the operator lowered it.
        let max = self.api.options().limits.contacts.max(CONTACTS_MAX);
        if self.known_contacts.len() > max as usize {
            self.known_contacts.clear();
            self.has_rejected_part = part.more;
            return self.respond(id, Err(ServiceError::LimitExceeded { what: "contacts", max: u64::from(max) })).await;
        }
        if part.more {
            return Ok(());
        }
        let known = std::mem::take(&mut self.known_contacts).into_iter().collect();
        if std::mem::take(&mut self.has_rejected_part) {
            // The client would never learn which contacts of that part are gone.
            let detail = "an earlier frame of this list was rejected: send all known contacts again";
            return self.error(id, &Problem::new(Code::InvalidRequest, detail)).await;
        }
        let Some(connection) = &mut self.connection else { return Err(CloseCause::Gone) };
        let followed = match connection.watch_contacts(known).await {
            Ok(followed) => followed,
            Err(error) => return self.respond(id, Err(error)).await,
        };
        self.api.rates().charge_contacts(&self.identity, followed.count);
        self.api.callers().count_ids(&self.identity, followed.count);
        self.send_snapshot(id, &followed.presences).await?;
        for users in followed.unwatched.chunks(WATCH_FRAME_MAX_IDS) {
            self.send(outbound::unwatched(users)).await?;
        }
        Ok(())
    }
}
