//! The settings of sessions, visibility and the expiry of guests.

use super::section::section;
use crate::constraint::Constraint;
use rollcall_presence::Visibility;

section! {
    /// Session timing and visibility.
    Presence as "presence" {
        /// Grace period: how long a WebSocket session outlives its connection, in milliseconds.
        grace_ms: u64 = 15_000, Constraint::Integer { min: 0, max: 3_600_000, unit: "ms" },
            "Long enough to hide a tunnel or a network switch, short enough that a closed laptop goes offline";
        /// How long an HTTP session lives without a heartbeat, in milliseconds.
        session_ttl_ms: u64 = 90_000, Constraint::Integer { min: 100, max: 86_400_000, unit: "ms" },
            "The default tolerates two lost heartbeats. Must be at least twice `presence.heartbeat_ms`";
        /// Heartbeat interval sent to clients, in milliseconds. If unset and `presence.session_ttl_ms` is below 90000, a third of that.
        heartbeat_ms: u64 = 30_000, Constraint::Integer { min: 20, max: 43_200_000, unit: "ms" },
            "Each heartbeat wakes a mobile client's radio";
        /// WebSocket ping interval, in milliseconds. A connection that is silent for two intervals plus 5 s is considered dead.
        ping_interval_ms: u64 = 20_000, Constraint::Integer { min: 50, max: 3_600_000, unit: "ms" },
            "Shorter than the idle timeout of common proxies (60 s) and mobile networks (30 s)";
        /// Longest ping interval that a client can request with `ping_ms`, in milliseconds. In effect at least the usual interval.
        max_ping_interval_ms: u64 = 300_000, Constraint::Integer { min: 50, max: 3_600_000, unit: "ms" },
            "A client that vanishes stays online this much longer. Keep it below the idle timeout of your proxies";
        /// Minimum interval between writes to a busy connection, in milliseconds. Up to 20, a WebSocket skips it while the node keeps up.
        flush_ms: u64 = 20, Constraint::Integer { min: 0, max: 10_000, unit: "ms" },
            "Batches writes to sockets during bursts. Users do not notice a 20 ms delay";
        /// Who can see a user's presence.
        visibility: Visibility = Visibility::Contacts, Constraint::OneOf(&["contacts", "everyone"]),
            "The default keeps a presence private until the user has contacts";
        /// Whether users can edit their own contacts. If `false`, that requires the scope `service`. Users can always block.
        users_edit_contacts: bool = true, Constraint::Flag,
            "Turn it off when groups decide visibility, so that users cannot show themselves to outsiders";
        /// Whether users can edit their own profiles. If `false`, only services and the claims of tokens set them.
        users_edit_profiles: bool = true, Constraint::Flag,
            "Turn it off when names come from tokens, so that users cannot pose as someone else";
        /// Origins from which users may choose their profile's `meta.picture`. Services and the claims of tokens can set any.
        picture_origins: Vec<String> = Vec::new(), Constraint::Origins,
            "A picture's host learns when each viewer is there, even an invisible one. List only hosts that users do not control";
        /// Whether a user who may join a room can read the names and pictures of its listed members.
        room_profiles: bool = false, Constraint::Flag,
            "Turn it on when strangers meet in rooms. It also shows a name to users whom the member has blocked";
    }
}

section! {
    /// The expiry of guests.
    Retention as "retention" {
        /// Users whose id starts with this prefix are guests, and are deleted after `retention.inactive_s`.
        user_prefix: Option<String> = None, Constraint::OptionalText { example: "guest-" },
            "Set both settings or neither. No guest is deleted while nodes disagree on them";
        /// How long a guest is kept after their last session has ended, in seconds.
        inactive_s: Option<u64> = None, Constraint::OptionalInteger { min: 1, max: 315_360_000, unit: "s", example: "7d" },
            "A guest who returns later has lost their blocks and invisibility. Users who never had a session are kept";
    }
}
