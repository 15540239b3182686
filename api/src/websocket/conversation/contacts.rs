//! Watches the contacts for a client that already knows some of them. The client may list them in several frames.

use super::Conversation;
use crate::{
    problem::{Code, Problem},
    service::ServiceError,
    websocket::{ending::End, inbound::KnownContacts, outbound},
};
use rollcall_presence::limits::{CONTACTS_MAX, WATCH_FRAME_MAX_IDS};

impl Conversation {
    /// Collects the known contacts of one frame. After the last frame, watches the contacts and responds with their snapshot.
    pub(super) async fn watch_contacts(&mut self, id: Option<i64>, part: KnownContacts) -> Result<(), End> {
        if self.watches_contacts {
            let why = "this connection already watches its contacts; connect with watch=none to send known versions";
            return self.error(id, &Problem::new(Code::InvalidRequest, why)).await;
        }
        self.known_contacts.extend(part.known);
        // A client cannot know more contacts than the limit allows, or allowed before the operator lowered it.
        let max = self.api.options().limits.contacts.max(CONTACTS_MAX);
        if self.known_contacts.len() > max as usize {
            self.known_contacts.clear();
            self.refused_part = part.more;
            return self.answer(id, Err(ServiceError::LimitExceeded { what: "contacts", max: u64::from(max) })).await;
        }
        if part.more {
            return Ok(());
        }
        let known = std::mem::take(&mut self.known_contacts).into_iter().collect();
        if std::mem::take(&mut self.refused_part) {
            // The client would never learn which contacts of that part are gone.
            let why = "an earlier frame of this list was rejected: send all known contacts again";
            return self.error(id, &Problem::new(Code::InvalidRequest, why)).await;
        }
        let Some(connection) = &mut self.connection else { return Err(End::Gone) };
        let followed = match connection.watch_contacts(known).await {
            Ok(followed) => followed,
            Err(error) => return self.answer(id, Err(error)).await,
        };
        self.api.rates().follows(&self.identity, followed.count);
        self.send_snapshot(id, &followed.presences).await?;
        for users in followed.unwatched.chunks(WATCH_FRAME_MAX_IDS) {
            self.send(outbound::unwatched(users)).await?;
        }
        Ok(())
    }
}
