//! The schemas of users' requests and responses, by their names in the document. Limits are the constants that the
//! handlers check.

use super::schema::{
    Shape, boolean, constant, example, free_form_object, integer, integer_or_null, list, list_of_at_most, meta_or_null,
    named, named_as, named_or_null, one_of, pattern, request, response, string, string_or_null, text_or_null,
};
use crate::http::json_object::INTEGER_MAX;
use rollcall_presence::limits;

/// A user id outside a path, where `me` is not allowed.
pub(crate) const USER: &str = "^(?!(?:\\.|\\.\\.|me)$)[A-Za-z0-9._~:@+|=-]{1,128}$";

pub(crate) fn count(text: &str) -> Shape {
    integer(0, INTEGER_MAX, text)
}

pub(crate) fn count_or_null(text: &str) -> Shape {
    integer_or_null(0, INTEGER_MAX, text)
}

const USER_TEXT: &str =
    "A user ID: 1 to 128 characters from A-Z a-z 0-9 . _ ~ : @ + - | =. The IDs `.`, `..` and `me` are reserved.";
const DEVICE_TEXT: &str = "A device type chosen by the client, such as web, mobile or bot.";
/// The example of a time.
const TIME: u64 = 1_732_400_000_000;

pub(super) fn timestamp(text: &str) -> Shape {
    example(TIME, count(&format!("{text}, in Unix milliseconds.")))
}

fn timestamp_or_null(text: &str) -> Shape {
    example(TIME, count_or_null(&format!("{text}, in Unix milliseconds.")))
}

/// The schemas of this file.
pub(crate) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = identifiers();
    all.extend(presences());
    all.extend(sessions());
    all.extend(status());
    all.extend(lists());
    all.extend(settings());
    all
}

fn identifiers() -> Vec<(&'static str, Shape)> {
    vec![
        ("UserId", pattern(USER, 1, limits::USER_ID_MAX_BYTES, USER_TEXT)),
        (
            "SessionId",
            pattern("^[A-Za-z0-9._~-]+$", 1, limits::SESSION_ID_MAX_BYTES, "An opaque, URL-safe session ID."),
        ),
        ("Device", example("web", pattern("^[a-z0-9_-]+$", 1, limits::DEVICE_MAX_BYTES, DEVICE_TEXT))),
        ("NodeName", example("n1", string("A node name."))),
        ("Meta", free_form_object("Application-defined data. The server does not interpret it.")),
        (
            "Problem",
            response(
                "An error response (RFC 9457).",
                [
                    ("type", string("urn:rollcall:problem: followed by the code.")),
                    ("title", string("A short summary that is the same for every error with this code.")),
                    ("status", integer(400, 599, "The HTTP status.")),
                    (
                        "detail",
                        string("An explanation for developers. For validation errors, it names the invalid field."),
                    ),
                    ("code", named("ProblemCode")),
                    ("request_id", string("The value of the X-Request-Id header.")),
                ],
            ),
        ),
        ("Document", free_form_object("An OpenAPI 3.1 document.")),
        ("Health", response("The response of a healthy node.", [("status", constant("ok"))])),
        ("Begun", request("An empty object. The work has started and continues in the background.", &[], [])),
        (
            "Finalized",
            response("The result of finalizing an upgrade.", [("protocol", count("The protocol version in effect."))]),
        ),
        ("Total", response("The new size of a list.", [("total", count("The number of users in the list."))])),
    ]
}

pub(super) fn next_cursor() -> Shape {
    string_or_null("The cursor of the next page, or null at the end.")
}

fn presences() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "Presence",
            response(
                "A user's presence as others see it.",
                [
                    ("user", named("UserId")),
                    ("status", named("PresenceStatus")),
                    ("text", string_or_null("The status text. It is null while the user is offline.")),
                    (
                        "meta",
                        named_as("Meta", "The metadata of the manual status. It is empty while the user is offline."),
                    ),
                    ("since", timestamp_or_null("When this status began")),
                    ("last_seen", timestamp_or_null("When an offline user was last seen")),
                    ("devices", list(named("Device"))),
                    (
                        "version",
                        count(
                            "Increases with every change. Keep the presence with the higher version. An equal \
                             version replaces the stored presence, and version 0 always does.",
                        ),
                    ),
                    ("stale", boolean("True if this node cannot currently confirm the presence with the user's home.")),
                ],
            ),
        ),
        (
            "Presences",
            response("Presences in request order, including duplicates.", [("presences", list(named("Presence")))]),
        ),
        (
            "PresencePage",
            response("A page of presences.", [("presences", list(named("Presence"))), ("next", next_cursor())]),
        ),
        (
            "PresenceQuery",
            request(
                "The users to look up.",
                &["users"],
                [("users", list_of_at_most(limits::QUERY_MAX_IDS, named("UserId")))],
            ),
        ),
        (
            "HistoryEntry",
            response(
                "A change of a user's presence.",
                [
                    ("version", count("The version of the presence after the change.")),
                    ("at", timestamp("When it changed")),
                    ("status", named("HistoryStatus")),
                    ("text", string_or_null("The text after the change.")),
                    ("reason", named("HistoryReason")),
                ],
            ),
        ),
        (
            "History",
            response("Changes, newest first.", [("entries", list(named("HistoryEntry"))), ("next", next_cursor())]),
        ),
    ]
}

/// The request fields that set a session's activity and status.
fn session_fields() -> [(&'static str, Shape); 3] {
    [
        ("activity", named_or_null("Activity", "The activity of the device.")),
        ("status", named_or_null("SessionStatus", "The session status.")),
        ("text", text_or_null(limits::TEXT_MAX_BYTES)),
    ]
}

fn sessions() -> Vec<(&'static str, Shape)> {
    let [activity, status, text] = session_fields();
    vec![
        (
            "Session",
            response(
                "A live session.",
                [
                    ("session", named("SessionId")),
                    ("device", named("Device")),
                    ("activity", named("Activity")),
                    ("status", named("SessionStatus")),
                    ("text", string_or_null("Shown with the session's dnd status if the manual status has no text.")),
                    ("kind", named("SessionKind")),
                    ("opened", timestamp("When the session was opened")),
                    ("last_heartbeat", timestamp("When the session was last known to be alive")),
                ],
            ),
        ),
        (
            "Sessions",
            response("Sessions in the order in which they were opened.", [("sessions", list(named("Session")))]),
        ),
        (
            "OpenSession",
            request(
                "The session to open. All fields are optional. With the status dnd, the user is shown as dnd for \
                 the lifetime of the session, unless a manual status overrides it.",
                &[],
                [("device", named_or_null("Device", "The kind of device.")), activity, status, text],
            ),
        ),
        (
            "OpenedSession",
            response(
                "The session that was opened. It ends if no heartbeat arrives within ttl_ms.",
                [
                    ("session", named("SessionId")),
                    ("heartbeat_ms", count("The heartbeat interval, in milliseconds.")),
                    ("ttl_ms", count("How long the session survives without a heartbeat, in milliseconds.")),
                ],
            ),
        ),
        (
            "Heartbeat",
            request(
                "A heartbeat, optionally with a new activity. If `status` is present, it replaces the session's \
                 status and text. Otherwise both are unchanged.",
                &[],
                session_fields(),
            ),
        ),
    ]
}

/// The request fields that set the user's manual status.
pub(crate) fn status_fields() -> [(&'static str, Shape); 4] {
    [
        ("status", named("ManualStatus")),
        ("text", text_or_null(limits::TEXT_MAX_BYTES)),
        ("meta", meta_or_null(limits::STATUS_META_MAX_BYTES)),
        (
            "expires_in_s",
            integer_or_null(
                1,
                limits::EXPIRES_IN_MAX_S,
                "Seconds until the manual status is cleared. If omitted, it never expires.",
            ),
        ),
    ]
}

fn status() -> Vec<(&'static str, Shape)> {
    vec![
        (
            "StatusWish",
            request("The new manual status. Replaces all fields of the previous one.", &["status"], status_fields()),
        ),
        (
            "StatusSetting",
            response(
                "The user's manual status.",
                [
                    ("status", named("ManualStatus")),
                    ("text", string_or_null("Shown while the user is not offline.")),
                    ("meta", named_as("Meta", "Shown while the user is not offline.")),
                    ("expires_at", timestamp_or_null("When the manual status expires")),
                ],
            ),
        ),
        (
            "Status",
            response(
                "The user's manual status, and the presence that others see.",
                [("setting", named("StatusSetting")), ("presence", named("Presence"))],
            ),
        ),
    ]
}

fn lists() -> Vec<(&'static str, Shape)> {
    let listed = |text| response(text, [("user", named("UserId")), ("added", timestamp("When the user was added"))]);
    let ids =
        |text| one_of(text, [list_of_at_most(limits::LIST_CHANGE_MAX_IDS, named("UserId")), super::schema::null()]);
    vec![
        (
            "ListChanges",
            request(
                "Changes to a list, with up to 1,000 IDs in total. An ID cannot appear in both fields, and cannot \
                 be the user's own.",
                &[],
                [("add", ids("The users to add.")), ("remove", ids("The users to remove."))],
            ),
        ),
        ("Contact", listed("A user who is allowed to see this user's presence.")),
        (
            "Contacts",
            response(
                "A page of contacts, sorted by user ID in byte order.",
                [("contacts", list(named("Contact"))), ("next", next_cursor())],
            ),
        ),
        ("Block", listed("A blocked user.")),
        (
            "Blocks",
            response(
                "A page of blocked users, sorted by user ID in byte order.",
                [("blocks", list(named("Block"))), ("next", next_cursor())],
            ),
        ),
    ]
}

fn settings() -> Vec<(&'static str, Shape)> {
    const LAST_SEEN: &str = "Who can see when this user was last online.";
    const DEVICES: &str = "Who can see this user's devices.";
    vec![
        (
            "PrivacyWish",
            request(
                "The new privacy settings. An omitted field defaults to `contacts`.",
                &[],
                [("last_seen", named_or_null("Audience", LAST_SEEN)), ("devices", named_or_null("Audience", DEVICES))],
            ),
        ),
        (
            "Privacy",
            response(
                "Who can see the details of the presence.",
                [("last_seen", named_as("Audience", LAST_SEEN)), ("devices", named_as("Audience", DEVICES))],
            ),
        ),
        (
            "ProfileWish",
            request(
                "The new profile. Replaces all fields of the previous one.",
                &[],
                [
                    ("name", text_or_null(limits::PROFILE_NAME_MAX_BYTES)),
                    ("meta", meta_or_null(limits::PROFILE_META_MAX_BYTES)),
                ],
            ),
        ),
        (
            "Profile",
            response("A user's profile.", [("name", string_or_null("The display name.")), ("meta", named("Meta"))]),
        ),
    ]
}
