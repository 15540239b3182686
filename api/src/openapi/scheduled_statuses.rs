//! The descriptions and request schemas of the calls for scheduled statuses.

use super::{
    operation::{
        GROUP,
        ResponseBody::{Json, Nothing},
        RouteDescription, call,
    },
    schema::{
        Shape, boolean_or_null, example, integer, integer_or_null, list_of_at_most, meta_or_null, named, pattern,
        pattern_or_null, request, string_enum, text_or_null,
    },
};
use crate::{
    context::request::Permission::Own,
    http::{json_object::INTEGER_MAX, problem::Code},
    model::refs::TIME,
};
use rollcall_presence::limits::{
    CALENDAR_MAX_ENTRIES, SCHEDULED_META_MAX_BYTES, SCHEDULED_STATUSES_MAX, TEXT_MAX_BYTES, USER_ID_MAX_BYTES,
};

/// The schemas of this file.
pub(super) fn all() -> Vec<(&'static str, Shape)> {
    let id = "The ID of a scheduled status, which the caller chooses. It is like a group ID.";
    let start = "Its start, in Unix milliseconds. The default is that of the replaced entry, or else now.";
    let end = "Its end, in Unix milliseconds: after the start, in the future, and at most 365 days ahead.";
    let entry = |end| {
        [
            ("status", named("ScheduledStatusKind")),
            ("text", example("In a meeting", text_or_null(TEXT_MAX_BYTES))),
            ("starts_at", example(TIME, integer_or_null(0, INTEGER_MAX, start))),
            ("ends_at", example(TIME + 1_800_000, integer(0, INTEGER_MAX, end))),
            ("show_offline", boolean_or_null("Also shows `text` while the user is offline. The default is false.")),
            ("meta", meta_or_null(SCHEDULED_META_MAX_BYTES)),
        ]
    };
    let [status, text, starts_at, ends_at, show_offline, meta] =
        entry("Its end, in Unix milliseconds. One that is over 365 days ahead is shortened.");
    let named_entry = [("id", named("ScheduledStatusId")), status, text, starts_at, ends_at, show_offline, meta];
    let prefix =
        "Only entries whose ID starts with this are replaced. Each ID must have it. The default is all entries.";
    let calendar = [
        ("prefix", pattern_or_null("^[A-Za-z0-9._~@+|=-]{0,128}$", prefix)),
        ("scheduled_statuses", list_of_at_most(CALENDAR_MAX_ENTRIES, named("ScheduledStatusEntry"))),
    ];
    vec![
        ("ScheduledStatusId", example("standup", pattern(GROUP, 1, USER_ID_MAX_BYTES, id))),
        (
            "ScheduledStatusKind",
            string_enum("The status of an entry. `online` sets only its text.", &["online", "away", "dnd"]),
        ),
        ("ScheduledStatusRequest", request("The new scheduled status.", &["status", "ends_at"], entry(end))),
        ("ScheduledStatusEntry", request("A scheduled status with its ID.", &["id", "status", "ends_at"], named_entry)),
        ("ScheduledStatusesRequest", request("The new scheduled statuses.", &["scheduled_statuses"], calendar)),
    ]
}

pub(crate) fn list() -> RouteDescription {
    call(Own, "settings", "listScheduledStatuses", "List a user's scheduled statuses").responses(
        200,
        "The entries that have not ended.",
        Json("ScheduledStatuses"),
    )
}

pub(crate) fn replace() -> RouteDescription {
    call(Own, "settings", "replaceScheduledStatuses", "Sync a calendar")
        .text(format!(
            "Replaces the entries with a prefix, in one write. It skips an entry with unusable times, and those that start \
             last if the user would have more than {SCHEDULED_STATUSES_MAX}. A call that changes nothing writes only its idempotency key."
        ))
        .body("ScheduledStatusesRequest", true)
        .idempotent()
        .responses(200, "All entries of the user, and the skipped ones.", Json("ReplacedScheduledStatuses"))
}

pub(crate) fn put() -> RouteDescription {
    call(Own, "settings", "putScheduledStatus", "Schedule a status")
        .text(format!(
            "Replaces the entry with this ID. It never changes the manual status or brings the user online. A user has \
             at most {SCHEDULED_STATUSES_MAX} entries."
        ))
        .body("ScheduledStatusRequest", true)
        .idempotent()
        .fails_with(Code::LimitExceeded)
        .responses(200, "The entry.", Json("ScheduledStatus"))
}

pub(crate) fn delete() -> RouteDescription {
    call(Own, "settings", "deleteScheduledStatus", "Delete a scheduled status").without_body().idempotent().responses(
        204,
        "The entry was deleted, or did not exist.",
        Nothing,
    )
}
