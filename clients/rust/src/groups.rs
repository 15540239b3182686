//! Changes and reads group membership over HTTP.

use crate::{Answer, Client, Presence, Status};
use rollcall_presence::limits::LIST_CHANGE_MAX_IDS;
use serde::Deserialize;
use std::{collections::BTreeMap, fmt::Write as _};

/// Converts a group name of an identity provider to the id that it has with `groups_escape`, without the provider's prefix.
/// For example, `/Back End` becomes `~2FBack~20End`.
#[must_use]
pub fn escape_group(name: &str) -> String {
    let mut id = String::with_capacity(name.len());
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"._@+-|=".contains(&byte) {
            id.push(byte.into());
        } else {
            let _ = write!(id, "~{byte:02X}"); // writing to a string cannot fail
        }
    }
    id
}

/// The size of a group. Both numbers are 0 for an unknown group.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct GroupSize {
    /// The number of members.
    pub members: u64,
    /// The number of members who are not offline.
    pub online: u64,
}

/// A page of a group's members. It may be short or empty before the last one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PresencePage {
    /// The members' presences, as the token's user sees them.
    pub presences: Vec<Presence<'static>>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<String>,
}

/// A user's membership in a group.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Membership {
    /// The group.
    pub group: String,
    /// When the user was added, Unix ms.
    pub added: u64,
}

/// A page of a user's groups.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct MembershipPage {
    /// The groups, in byte order.
    pub groups: Vec<Membership>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<String>,
}

impl Client {
    /// Adds `users` to `group`, in as many requests as the API's limit requires. It is not atomic, and safe to retry. Requires the
    /// `service` scope.
    pub fn add_group_members(&self, group: &str, users: &[&str]) -> Answer<'static, ()> {
        self.change_members(group, "add", users)
    }

    /// Removes `users` from `group`, in the same way as [`add_group_members`](Self::add_group_members).
    pub fn remove_group_members(&self, group: &str, users: &[&str]) -> Answer<'static, ()> {
        self.change_members(group, "remove", users)
    }

    fn change_members(&self, group: &str, field: &str, users: &[&str]) -> Answer<'static, ()> {
        let path = format!("/v1/groups/{group}/members");
        let request = |users| self.post(&path, &BTreeMap::from([(field, users)]));
        let requests: Vec<_> = users.chunks(LIST_CHANGE_MAX_IDS).map(request).collect();
        Box::pin(async move {
            for response in requests {
                response.await?;
            }
            Ok(())
        })
    }

    /// Removes all members of `group`. It is safe to retry. Requires the `service` scope.
    pub fn delete_group(&self, group: &str) -> Answer<'static, ()> {
        let response = self.delete(&format!("/v1/groups/{group}"));
        Box::pin(async move { response.await.map(drop) })
    }

    /// Counts the members of `group`. Requires the `service` scope.
    pub fn group_size(&self, group: &str) -> Answer<'static, GroupSize> {
        let (response, client) = (self.get(&format!("/v1/groups/{group}")), self.clone());
        Box::pin(async move { client.read(&response.await?) })
    }

    /// A page of the members of `group` who have one of `statuses`, or of all if it is empty. The server rejects [`Status::Other`].
    /// `cursor` is `next` of the previous page. The token must be a member's, or have the `service` scope.
    pub fn group_members(
        &self,
        group: &str,
        statuses: &[Status],
        cursor: Option<&str>,
    ) -> Answer<'static, PresencePage> {
        #[derive(Deserialize)]
        struct Page<'a> {
            #[serde(borrow)]
            presences: Vec<Presence<'a>>,
            next: Option<String>,
        }
        let (response, client) = (self.get(&members_path(group, statuses, cursor)), self.clone());
        Box::pin(async move {
            let text = response.await?;
            let Page { presences, next } = client.read(&text)?;
            Ok(PresencePage { presences: presences.into_iter().map(Presence::into_owned).collect(), next })
        })
    }

    /// A page of the groups of `user`. `me` refers to the token's user. `cursor` is `next` of the previous page.
    pub fn user_groups(&self, user: &str, cursor: Option<&str>) -> Answer<'static, MembershipPage> {
        self.page(&format!("/v1/users/{user}/groups"), cursor)
    }
}

fn members_path(group: &str, statuses: &[Status], cursor: Option<&str>) -> String {
    let name = |status: &Status| match status {
        Status::Online => "online",
        Status::Away => "away",
        Status::Dnd => "dnd",
        Status::Offline => "offline",
        Status::Other => "other",
    };
    let names: Vec<_> = statuses.iter().map(name).collect();
    let filter = (!names.is_empty()).then(|| format!("status={}", names.join(",")));
    let query: Vec<_> = filter.into_iter().chain(cursor.map(|cursor| format!("cursor={cursor}"))).collect();
    format!("/v1/groups/{group}/members{}{}", if query.is_empty() { "" } else { "?" }, query.join("&"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn group_names_are_escaped_bytewise() {
        let ids = ["/Back End", "aZ9._@+-|=", "~:%*\n", "é😀"].map(super::escape_group);
        assert_eq!(ids, ["~2FBack~20End", "aZ9._@+-|=", "~7E~3A~25~2A~0A", "~C3~A9~F0~9F~98~80"]);
    }
}
