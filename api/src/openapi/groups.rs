//! The descriptions and schemas of the calls about group membership.

use super::{
    operation::{
        GROUP,
        ResponseBody::{Json, Nothing},
        RouteDescription, call,
    },
    schema::{Shape, example, list_of_at_most, named, null, one_of, pattern, request},
};
use crate::{
    context::request::Permission::{Own, Service, Token},
    http::problem::Code,
};
use rollcall_presence::limits;

/// The schemas of this file.
pub(super) fn all() -> Vec<(&'static str, Shape)> {
    let id =
        "A group ID: 1 to 128 characters from A-Z a-z 0-9 . _ ~ @ + - | =. The IDs `.`, `..` and `me` are reserved.";
    let ids = |text| one_of(text, [list_of_at_most(limits::LIST_CHANGE_MAX_IDS, named("UserId")), null()]);
    vec![
        ("GroupId", example("acme", pattern(GROUP, 1, limits::USER_ID_MAX_BYTES, id))),
        (
            "GroupChanges",
            request(
                "Changes to a group's members, with up to 1,000 IDs in total. An ID cannot appear in both fields.",
                &[],
                [("add", ids("The users to add.")), ("remove", ids("The users to remove."))],
            ),
        ),
    ]
}

pub(crate) fn add_member() -> RouteDescription {
    call(Service, "groups", "addGroupMember", "Add a user to a group")
        .text("Fails with `limit_exceeded` if the user would be in more than `limits.groups` groups.")
        .without_body()
        .fails_with(Code::LimitExceeded)
        .responses(204, "The user is a member.", Nothing)
}

pub(crate) fn remove_member() -> RouteDescription {
    call(Service, "groups", "removeGroupMember", "Remove a user from a group")
        .text("A token that was issued before this call cannot add the user again.")
        .without_body()
        .responses(204, "The user was removed, or was not a member.", Nothing)
}

pub(crate) fn change_members() -> RouteDescription {
    call(Service, "groups", "changeGroupMembers", "Add and remove members in bulk")
        .text(
            "The request is not atomic: after `limit_exceeded`, which names the user, or `unavailable`, some changes \
             may be applied. It is safe to retry.",
        )
        .body("GroupChanges", false)
        .fails_with(Code::LimitExceeded)
        .responses(204, "All changes are durable.", Nothing)
}

pub(crate) fn delete() -> RouteDescription {
    call(Service, "groups", "deleteGroup", "Remove all members of a group")
        .text("The request is not atomic. It is safe to retry.")
        .without_body()
        .responses(204, "All members are removed.", Nothing)
}

pub(crate) fn size() -> RouteDescription {
    call(Service, "groups", "getGroup", "Count the members of a group")
        .text("Both counts are 0 for an unknown group.")
        .responses(200, "The counts.", Json("GroupSize"))
}

pub(crate) fn members() -> RouteDescription {
    let statuses = "A comma-separated list of online, away, dnd and offline. The default is all four.";
    call(Token, "groups", "listGroupMembers", "List the members of a group")
        .text(
            "Only members and services may list a group. Anyone else gets `forbidden`, whether or not the group \
             exists. Each presence is as the caller sees it, and a hidden member counts as offline. The order is \
             unspecified. A page may be short or empty. The list ends only when `next` is null.",
        )
        .query("status", pattern("^(online|away|dnd|offline)(,(online|away|dnd|offline))*$", 3, 1_000, statuses))
        .paginated()
        .responses(200, "A page of presences.", Json("PresencePage"))
}

pub(crate) fn of_user() -> RouteDescription {
    call(Own, "groups", "listUserGroups", "List a user's groups").paginated().responses(
        200,
        "A page of groups.",
        Json("UserGroups"),
    )
}
