//! Exports a user's data in one response. Lists are read page by page, so that no long read holds up the user's partition.

use super::{
    bans::Ban,
    dnd::DndJson,
    groups::UserGroup,
    lists::ListedUsers,
    presence::EntryJson,
    privacy::PrivacyJson,
    profile::ProfileJson,
    scheduled_statuses::{self, ScheduledStatusJson},
    sessions::Session,
    status::ManualStatusJson,
};
use crate::{
    admission::bulk::Work,
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json},
    },
    model::{refs, wire::PresenceJson},
    service::{GroupScope, HistoryQuery, Page, PrivateData, ServiceError},
};
use axum::extract::{Request, State};
use futures::future::BoxFuture;
use http::StatusCode;
use rollcall_presence::{GroupId, ListKind, Profile, UnixMs, UserId, limits::PAGE_MAX};

/// The latest time that all common date types can represent.
const END_OF_9999: UnixMs = 253_402_300_799_000;
use serde::Serialize;
use utoipa::ToSchema;

/// A user's stored data. Its lists are complete.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserExport<'a> {
    #[schema(value_type = refs::UserId)]
    user: &'a UserId,
    presence: PresenceJson<'a>,
    setting: ManualStatusJson<'a>,
    /// While the user is invisible: the earlier manual status whose text viewers still see.
    offline_setting: Option<ManualStatusJson<'a>>,
    dnd: DndJson<'a>,
    scheduled_statuses: Vec<ScheduledStatusJson<'a>>,
    privacy: PrivacyJson,
    profile: ProfileJson<'a>,
    #[schema(value_type = Vec<refs::Contact>)]
    contacts: Vec<ListedUsers<'a>>,
    #[schema(value_type = Vec<refs::Block>)]
    blocks: Vec<ListedUsers<'a>>,
    groups: Vec<UserGroup>,
    sessions: Vec<Session>,
    /// Newest first.
    history: Vec<EntryJson<'a>>,
    ban: Ban,
    /// Null unless tokens of the user are revoked.
    revocation: Option<RevokedTokens>,
    /// The stored last-seen time in Unix milliseconds, even if the presence hides it.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    last_seen: Option<UnixMs>,
    /// When the last session ended, even an invisible one, in Unix milliseconds. Null during a session, or if no end is recorded.
    #[schema(value_type = Option<u64>, examples(json!(refs::TIME)))]
    inactive_since: Option<UnixMs>,
    /// When a token last renewed each membership that expires.
    group_renewals: Vec<GroupTime>,
    /// The removals from groups that are kept so that older tokens cannot undo them.
    group_removals: Vec<GroupTime>,
}

/// The revocation of a user's earlier tokens.
#[derive(Serialize, ToSchema)]
struct RevokedTokens {
    /// The cutoff, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    issued_before: UnixMs,
    /// When the revocation ends, in Unix milliseconds. The end of the year 9999 stands for never.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    expires_at: UnixMs,
}

/// A change of a group membership.
#[derive(Serialize, ToSchema)]
struct GroupTime {
    #[schema(value_type = refs::GroupId)]
    group: GroupId,
    /// When it happened, in Unix milliseconds.
    #[schema(value_type = u64, examples(json!(refs::TIME)))]
    at: UnixMs,
}

/// Reads a whole list. The limits on each user's lists and history bound its size.
async fn all_pages<'a, T, C>(
    call: &Call,
    read: impl Fn(Option<C>) -> BoxFuture<'a, Result<Page<T, C>, ServiceError>>,
) -> Result<Vec<T>, ServiceError> {
    let Page { mut items, mut next } = call.bulk(Work::page(PAGE_MAX), read(None)).await?;
    while next.is_some() {
        let page = call.bulk(Work::page(PAGE_MAX), read(next)).await?;
        items.extend(page.items);
        next = page.next;
    }
    Ok(items)
}

fn listed(list: &[(UserId, UnixMs)]) -> Vec<ListedUsers<'_>> {
    list.iter().map(|(user, added)| ListedUsers { user, added: *added }).collect()
}

/// `GET /v1/users/{user}/export`
pub(crate) async fn get(State(api): State<Api>, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Erasure).await?;
    let (user, service) = (&call.user()?, call.service());
    call.query(&[])?;
    call.charge(1)?;
    let PrivateData { last_seen, inactive_since, groups, restrictions, dnd, before_invisible, scheduled } =
        service.private_data(call.caller(), user).await?;
    let (setting, seen) = service.status(call.caller(), user).await?;
    let (privacy, sessions) =
        (service.privacy(call.caller(), user).await?, service.sessions(call.caller(), user).await?);
    let mut profiles =
        service.profiles(call.caller(), &call.viewer(), &GroupScope::All, std::slice::from_ref(user)).await?;
    let profile = &profiles.pop().unwrap_or_else(Profile::empty);
    let contacts =
        all_pages(&call, |after| service.list(call.caller(), user, ListKind::Contacts, after, PAGE_MAX)).await?;
    let blocks = all_pages(&call, |after| service.list(call.caller(), user, ListKind::Blocks, after, PAGE_MAX)).await?;
    let query = |before| HistoryQuery { from: 0, to: UnixMs::MAX, limit: PAGE_MAX, before };
    let history = all_pages(&call, |before| service.history(call.caller(), user, query(before))).await?;
    call.charge_results(contacts.len() + blocks.len() + groups.list.len() + history.len());
    let export = UserExport {
        user,
        presence: PresenceJson::new(&seen.presence, seen.stale),
        setting: (&setting).into(),
        offline_setting: before_invisible.as_deref().map(Into::into),
        dnd: (&dnd).into(),
        scheduled_statuses: scheduled_statuses::listed(&scheduled),
        privacy: privacy.into(),
        profile: profile.into(),
        contacts: listed(&contacts),
        blocks: listed(&blocks),
        groups: groups.list.into_iter().map(|(group, added)| UserGroup { group, added }).collect(),
        sessions: sessions.into_iter().map(Session::from).collect(),
        history: history.iter().map(EntryJson::from).collect(),
        ban: Ban::until(restrictions.banned_until),
        revocation: restrictions.revocation.map(|revoked| RevokedTokens {
            issued_before: revoked.issued_before,
            expires_at: revoked.until.min(END_OF_9999),
        }),
        last_seen,
        inactive_since,
        group_renewals: groups.expiring.into_iter().map(|(group, at)| GroupTime { group, at }).collect(),
        group_removals: groups.removed.into_iter().map(|(group, at)| GroupTime { group, at }).collect(),
    };
    json(StatusCode::OK, &export)
}
