//! The descriptions and schemas of the calls for backends: queries, visibility, bans and imports.

use super::{
    operation::{
        ResponseBody::{Json, Nothing},
        RouteDescription, call,
    },
    schema::{
        Shape, example, integer, integer_or_null, list, list_of_at_most, named, named_or_null, null, one_of, request,
        unbounded_pattern,
    },
};
use crate::{context::request::Permission::Service, http::json_object::INTEGER_MAX, model::refs::TIME};
use rollcall_presence::limits::{EXPIRES_IN_MAX_S, QUERY_MAX_IDS, TIME_IN_STATUS_MAX_IDS};

/// Any number of group IDs, separated by commas.
const GROUPS: &str = "^([A-Za-z0-9._~@+|=-]{1,128}(,[A-Za-z0-9._~@+|=-]{1,128})*)?$";

/// The schemas of this file.
pub(super) fn all() -> Vec<(&'static str, Shape)> {
    let users = || ("users", list_of_at_most(QUERY_MAX_IDS, named("UserId")));
    let viewer = || ("as", named_or_null("UserId", "Returns what this user may see. Requires the `service` scope."));
    let groups = "Only these of the viewer's stored groups count. Requires `as`.";
    let groups = || ("groups", one_of(groups, [list(named("GroupId")), null()]));
    let room = "With `presence.room_profiles`, also returns the name and picture of this room's listed members, if \
                the token may join it.";
    let room = ("room", named_or_null("RoomId", room));
    let seconds = |text| integer_or_null(1, EXPIRES_IN_MAX_S, text);
    let expiry = ("expires_in_s", seconds("Seconds until the ban ends. If omitted, it lasts until it is lifted."));
    let keep =
        ("keep_s", seconds("How long the tokens stay revoked: their longest lifetime. By default, that never ends."));
    let cutoff = "The cutoff in Unix milliseconds, at most 300 s ahead. The default is the next full second.";
    let cutoff = ("issued_before", integer_or_null(0, INTEGER_MAX, cutoff));
    let at = ("at", example(TIME, integer(0, INTEGER_MAX, "Unix milliseconds, not in the future.")));
    let span = [
        ("users", list_of_at_most(TIME_IN_STATUS_MAX_IDS, named("UserId"))),
        ("from", example(TIME, integer(0, INTEGER_MAX, "The start of the span, in Unix milliseconds."))),
        ("to", example(TIME + 86_400_000, integer(0, INTEGER_MAX, "Its end, which is not included."))),
    ];
    vec![
        ("TimeInStatusQuery", request("The users and the span of time.", &["users", "from", "to"], span)),
        ("PresenceQuery", request("The users to look up.", &["users"], [users(), viewer(), groups()])),
        ("ProfileQuery", request("The users to look up.", &["users"], [users(), viewer(), groups(), room])),
        ("ActivityQuery", request("The users to look up.", &["users"], [users()])),
        ("BanRequest", request("The new ban. Replaces the previous one.", &[], [expiry])),
        ("TokenRevocation", request("Which tokens to revoke, and for how long.", &[], [keep, cutoff])),
        ("LastSeen", request("When the user was last seen.", &["at"], [at])),
    ]
}

pub(crate) fn query_activity() -> RouteDescription {
    call(Service, "sessions", "queryActivity", "Find out whether users are at a device")
        .text("Use it to decide on a push notification. A session in its grace period is not connected.")
        .body("ActivityQuery", true)
        .responses(200, "The activities, in request order.", Json("Activities"))
}

pub(crate) fn query_time_in_status() -> RouteDescription {
    call(Service, "presence", "queryTimeInStatus", "Sum up how long users had each status")
        .text("It is computed from the history, so it includes invisible time.")
        .body("TimeInStatusQuery", true)
        .responses(200, "The times, in request order.", Json("TimesInStatus"))
}

pub(crate) fn visibility() -> RouteDescription {
    let groups = "A comma-separated list. Only these of the viewer's stored groups count.";
    call(Service, "presence", "getVisibility", "Explain what a viewer sees of a user")
        .query("groups", unbounded_pattern(GROUPS, groups))
        .responses(200, "What the viewer sees, and why.", Json("Visibility"))
}

pub(crate) fn export_user() -> RouteDescription {
    call(Service, "settings", "exportUser", "Export a user's data")
        .text("An unknown user has the defaults. A write during the export may be included only in some of its parts.")
        .responses(200, "The user's data.", Json("UserExport"))
}

pub(crate) fn list_bans() -> RouteDescription {
    call(Service, "bans", "listBans", "List banned users")
        .text("A page may be short or empty. The list ends only when `next` is null.")
        .paginated()
        .responses(200, "A page of bans.", Json("Bans"))
}

pub(crate) fn get_ban() -> RouteDescription {
    call(Service, "bans", "getBan", "Get a user's ban").responses(200, "Whether the user is banned.", Json("Ban"))
}

pub(crate) fn ban() -> RouteDescription {
    call(Service, "bans", "banUser", "Ban a user")
        .text("Ends the user's sessions and connections. Their tokens and new sessions get 403 with `banned`.")
        .body("BanRequest", false)
        .idempotent()
        .responses(200, "The user is banned.", Json("Ban"))
}

pub(crate) fn unban() -> RouteDescription {
    call(Service, "bans", "unbanUser", "Lift a user's ban")
        .text("Revoked tokens stay revoked.")
        .without_body()
        .idempotent()
        .responses(204, "The user is not banned.", Nothing)
}

pub(crate) fn revoke_tokens() -> RouteDescription {
    call(Service, "bans", "revokeTokens", "Revoke a user's tokens")
        .text(
            "Ends the user's sessions and connections. Tokens whose `iat` is absent or before the cutoff get 401. \
             Repeating the call never lowers the cutoff or shortens its life.",
        )
        .body("TokenRevocation", false)
        .idempotent()
        .responses(204, "The tokens are revoked.", Nothing)
}

pub(crate) fn set_last_seen() -> RouteDescription {
    call(Service, "presence", "setLastSeen", "Import a user's last-seen time")
        .text("It takes effect only for a user who never had a session, and never moves the time back.")
        .body("LastSeen", true)
        .idempotent()
        .responses(204, "The time is stored, or had no effect.", Nothing)
}
