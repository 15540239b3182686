//! The schemas of identifiers, request bodies and the few responses that have no type to derive them from. Limits are the
//! constants that the handlers check.

use super::schema::{
    Shape, boolean, boolean_or_null, constant, example, free_form_object, integer, integer_enum, integer_or_null,
    list_of_at_most, map, meta_or_null, named, named_or_null, nonempty_list, one_of, pattern, request, response,
    string, text_or_null,
};
use crate::{http::json_object::INTEGER_MAX, model::refs::TIME};
use rollcall_presence::limits;

/// A user id outside a path, where `me` is not allowed.
pub(crate) const USER: &str = "^(?!(?:\\.|\\.\\.|me)$)[A-Za-z0-9._~:@+|=-]{1,128}$";

pub(crate) fn count(text: &str) -> Shape {
    integer(0, INTEGER_MAX, text)
}

const USER_TEXT: &str =
    "A user ID: 1 to 128 characters from A-Z a-z 0-9 . _ ~ : @ + - | =. The IDs `.`, `..` and `me` are reserved.";
const DEVICE_TEXT: &str = "A device type chosen by the client, such as web, mobile or bot.";

/// The schemas of this file.
pub(crate) fn all() -> Vec<(&'static str, Shape)> {
    let mut all = identifiers();
    all.extend(sessions());
    all.extend(lists());
    all.extend(settings());
    all.extend(cluster());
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
        ("Document", free_form_object("An OpenAPI 3.1 document.")),
        ("Health", response("The response of a healthy node.", [("status", constant("ok"))])),
        ("Begun", request("An empty object. The work has started and continues in the background.", &[], [])),
    ]
}

/// The request fields that set a session's activity and status.
fn session_fields() -> [(&'static str, Shape); 4] {
    [
        ("activity", named_or_null("Activity", "The activity of the device.")),
        ("status", named_or_null("SessionStatus", "The session status. Its `text` is shown only with dnd.")),
        ("text", text_or_null(limits::TEXT_MAX_BYTES)),
        ("meta", meta_or_null(limits::SESSION_META_MAX_BYTES)),
    ]
}

fn sessions() -> Vec<(&'static str, Shape)> {
    let [activity, status, text, meta] = session_fields();
    vec![
        (
            "OpenSession",
            request(
                "The session to open. All fields are optional. With the status dnd, the user is shown as dnd for \
                 the lifetime of the session, unless a manual status overrides it.",
                &[],
                [("device", named_or_null("Device", "The kind of device.")), activity, status, text, meta],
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
pub(crate) fn status_fields() -> [(&'static str, Shape); 7] {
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
        ("show_offline", boolean_or_null("Keeps `text` and `meta` while the user is offline. The default is false.")),
        (
            "clear_offline_text",
            boolean_or_null(
                "Removes the text that viewers still see of an invisible user. They can notice that. The default is \
                 false.",
            ),
        ),
        (
            "dismiss",
            one_of(
                "The IDs of the running scheduled statuses to dismiss. `text` wins over the texts of the others. If \
                 omitted, all are dismissed.",
                [
                    list_of_at_most(limits::SCHEDULED_STATUSES_MAX as usize, named("ScheduledStatusId")),
                    super::schema::null(),
                ],
            ),
        ),
    ]
}

fn lists() -> Vec<(&'static str, Shape)> {
    let added = || example(TIME, count("When the user was added, in Unix milliseconds."));
    let listed = |text| response(text, [("user", named("UserId")), ("added", added())]);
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
        ("Block", listed("A blocked user.")),
    ]
}

fn settings() -> Vec<(&'static str, Shape)> {
    const LAST_SEEN: &str = "Who can see when this user was last online.";
    const DEVICES: &str = "Who can see this user's devices.";
    vec![
        (
            "StatusWish",
            request("The new manual status. Replaces all fields of the previous one.", &["status"], status_fields()),
        ),
        (
            "PrivacyWish",
            request(
                "The privacy settings to change. A field that is omitted or null keeps its value.",
                &[],
                [("last_seen", named_or_null("Audience", LAST_SEEN)), ("devices", named_or_null("Audience", DEVICES))],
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
    ]
}

fn cluster() -> Vec<(&'static str, Shape)> {
    let name = pattern("^[A-Za-z0-9._-]+$", 1, limits::NODE_NAME_MAX_BYTES, "The name of a lost node.");
    let dry_run = boolean("true returns the plan and changes nothing. The default is false.");
    let applied = integer_or_null(0, INTEGER_MAX, "The index of the last log entry that the replica has applied.");
    vec![
        (
            "RepairRequest",
            request(
                "The nodes that are permanently lost. At least one is required.",
                &["lost"],
                [("lost", nonempty_list(limits::MEMBERS_MAX, name)), ("dry_run", dry_run)],
            ),
        ),
        (
            "ReplicationRequest",
            request("The new replication factor.", &["replication"], [("replication", named("ReplicationFactor"))]),
        ),
        ("ReplicationFactor", integer_enum("Replicas per partition.", &[3, 5])),
        ("AppliedIndexes", map(applied, "The applied index of each replica, keyed by node name.")),
    ]
}
