//! Contacts and blocks. Both lists have the same four calls.

use super::cursor;
use crate::{
    admission::{bulk::Work, rates::Cost},
    context::{
        api::Api,
        request::{Call, HandlerResult, Permission, json, no_content, unexpected},
    },
    http::{json_object::add_and_remove, problem::Problem},
    model::refs,
    service::Page,
};
use axum::extract::{Request, State};
use http::StatusCode;
use rollcall_presence::{CommandReply, Intent, ListChanges, ListKind, UnixMs, UserId};
use serde::Serialize;
use utoipa::ToSchema;

#[derive(Serialize)]
pub(super) struct ListedUsers<'a> {
    pub(super) user: &'a UserId,
    pub(super) added: UnixMs,
}

/// A page of contacts, sorted by user ID in byte order.
#[derive(Serialize, ToSchema)]
pub(crate) struct Contacts<'a> {
    #[schema(value_type = Vec<refs::Contact>)]
    contacts: Vec<ListedUsers<'a>>,
    /// The cursor of the next page, or null at the end.
    next: Option<String>,
}

/// A page of blocked users, sorted by user ID in byte order.
#[derive(Serialize, ToSchema)]
pub(crate) struct Blocks<'a> {
    #[schema(value_type = Vec<refs::Block>)]
    blocks: Vec<ListedUsers<'a>>,
    /// The cursor of the next page, or null at the end.
    next: Option<String>,
}

/// The new size of a list.
#[derive(Serialize, ToSchema)]
pub(crate) struct Total {
    /// The number of users in the list.
    total: u32,
}

async fn page(list: ListKind, api: Api, request: Request) -> HandlerResult {
    let call = Call::read(api, request, Permission::Own).await?;
    let user = call.user()?;
    let query = call.query(&["limit", "cursor"])?;
    let after = query.get("cursor").map(|c| cursor::to_user(list, c)).transpose()?;
    let limit = query.limit()?;
    call.charge(1)?;
    let Page { items, next } =
        call.bulk(Work::page(limit), call.service().list(call.caller(), &user, list, after, limit)).await?;
    call.charge_results(items.len());
    let listed = items.iter().map(|(user, added)| ListedUsers { user, added: *added }).collect();
    let next = next.map(|user| cursor::after_user(list, &user));
    match list {
        ListKind::Contacts => json(StatusCode::OK, &Contacts { contacts: listed, next }),
        ListKind::Blocks => json(StatusCode::OK, &Blocks { blocks: listed, next }),
    }
}

/// Rejects the user's own id, because users cannot add or block themselves.
fn reject_self(field: &str, user: &UserId, other: &UserId) -> Result<(), Problem> {
    if user == other { Err(Problem::invalid(field, "must not be the user's own id")) } else { Ok(()) }
}

/// Users can always block. Whether they can edit their contacts is a setting.
async fn admit_write(list: ListKind, api: Api, request: Request) -> Result<Call, Problem> {
    let is_own = list == ListKind::Blocks || api.options().presence.users_edit_contacts;
    Call::write(api, request, if is_own { Permission::Own } else { Permission::Service }).await
}

async fn write(call: &Call, user: &UserId, changes: ListChanges, work: Work) -> Result<CommandReply, Problem> {
    let key = call.key()?;
    let ids = changes.add.len() + changes.remove.len();
    call.charge_all(Cost { blocks: changes.list == ListKind::Blocks, ..Cost::write(ids) })?;
    Ok(call.bulk(work, call.service().write(call.caller(), user, Intent::ChangeList(changes), key)).await?)
}

async fn add(list: ListKind, api: Api, request: Request) -> HandlerResult {
    let call = admit_write(list, api, request).await?;
    let (user, other) = (call.user()?, call.other()?);
    call.expect_empty()?;
    reject_self("other", &user, &other)?;
    write(&call, &user, ListChanges { list, add: vec![other], remove: Vec::new() }, Work::INTERACTIVE).await?;
    no_content()
}

async fn remove(list: ListKind, api: Api, request: Request) -> HandlerResult {
    let call = admit_write(list, api, request).await?;
    let (user, other) = (call.user()?, call.other()?);
    call.expect_empty()?;
    write(&call, &user, ListChanges { list, add: Vec::new(), remove: vec![other] }, Work::INTERACTIVE).await?;
    no_content()
}

async fn change(list: ListKind, api: Api, request: Request) -> HandlerResult {
    let call = admit_write(list, api, request).await?;
    let user = call.user()?;
    let (add, remove) = add_and_remove(call.members()?, Some(&user))?;
    let ids = add.len() + remove.len();
    let work = if list == ListKind::Blocks && ids == 1 { Work::INTERACTIVE } else { Work::write(ids) };
    let changes = ListChanges { list, add, remove };
    match write(&call, &user, changes, work).await? {
        CommandReply::Total(total) => json(StatusCode::OK, &Total { total }),
        other => Err(unexpected(&other)),
    }
}

macro_rules! list_calls {
    ($($list:ident: $page:ident $change:ident $add:ident $remove:ident;)*) => {$(
        pub(crate) async fn $page(State(api): State<Api>, request: Request) -> HandlerResult {
            page(ListKind::$list, api, request).await
        }
        pub(crate) async fn $change(State(api): State<Api>, request: Request) -> HandlerResult {
            change(ListKind::$list, api, request).await
        }
        pub(crate) async fn $add(State(api): State<Api>, request: Request) -> HandlerResult {
            add(ListKind::$list, api, request).await
        }
        pub(crate) async fn $remove(State(api): State<Api>, request: Request) -> HandlerResult {
            remove(ListKind::$list, api, request).await
        }
    )*};
}
list_calls! {
    Contacts: contacts change_contacts add_contact remove_contact;
    Blocks: blocks change_blocks add_block remove_block;
}
