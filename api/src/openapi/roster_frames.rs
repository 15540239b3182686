//! The WebSocket frames about groups.

use super::{
    frames::{request_id, response_id},
    schema::{Shape, boolean, constant, integer, list_of_at_most, named, request, response},
};
use crate::http::json_object::INTEGER_MAX;
use rollcall_presence::limits::WATCH_FRAME_MAX_IDS;

/// The frames of both directions.
pub(crate) fn all() -> Vec<(&'static str, Shape)> {
    let group = || ("group", named("GroupId"));
    let presences = || ("presences", list_of_at_most(WATCH_FRAME_MAX_IDS, named("Presence")));
    let online = || ("online", integer(0, INTEGER_MAX, "The number of members who are not offline."));
    let from_client =
        |kind, about| request(about, &["type", "group"], [("type", constant(kind)), ("id", request_id()), group()]);
    vec![
        ("FollowFrame", from_client("follow", "Follows a group. The response is its roster.")),
        ("UnfollowFrame", from_client("unfollow", "Stops following a group.")),
        (
            "RosterFrame",
            response(
                "The members of a group who are not offline and are visible to the user. It replaces the client's list.",
                [
                    ("type", constant("roster")),
                    ("id", response_id()),
                    group(),
                    presences(),
                    online(),
                    ("complete", boolean("If false, too many members are online to list them.")),
                    ("more", boolean("Whether more frames of this roster follow.")),
                ],
            ),
        ),
        (
            "GroupFrame",
            response(
                "Changes of a roster.",
                [
                    ("type", constant("group")),
                    group(),
                    presences(),
                    ("gone", list_of_at_most(WATCH_FRAME_MAX_IDS, named("UserId"))),
                    online(),
                ],
            ),
        ),
        (
            "UnfollowedFrame",
            response("The user is no longer a member of the group.", [("type", constant("unfollowed")), group()]),
        ),
    ]
}
