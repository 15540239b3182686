//! The settings that limit resources and rates.

use super::section::section;
use crate::constraint::Constraint;
use rollcall_presence::limits;
use std::collections::BTreeMap;

section! {
    /// Resource and rate limits.
    Limits as "limits" {
        /// Maximum contacts per user.
        contacts: u32 = limits::CONTACTS_MAX, Constraint::Integer { min: 1, max: 100_000, unit: "" },
            "Each of the user's connections watches all of them";
        /// Maximum blocked users per user.
        blocks: u32 = limits::BLOCKS_MAX, Constraint::Integer { min: 1, max: 100_000, unit: "" },
            "The block list is read whenever a watch is authorized";
        /// Maximum groups per user. The size of a group is not limited.
        groups: u32 = limits::GROUPS_MAX, Constraint::Integer { min: 1, max: 1_000, unit: "" },
            "A user's groups are stored together, and compared with the viewer's whenever a view is authorized";
        /// Maximum groups that one connection can follow.
        followed_groups: u32 = limits::FOLLOWED_GROUPS_MAX, Constraint::Integer { min: 1, max: 1_000, unit: "" },
            "After a reconnect, the client receives the roster of each";
        /// Maximum online members in a complete roster. Followers of a larger group receive only the number of online members.
        roster: u32 = limits::ROSTER_MAX, Constraint::Integer { min: 1, max: 100_000, unit: "" },
            "Every follower receives every online member, so the cost of a roster grows quadratically";
        /// Maximum live sessions per user.
        sessions: u32 = limits::SESSIONS_MAX, Constraint::Integer { min: 1, max: 256, unit: "" },
            "All sessions are stored in the user's record, which every change rewrites";
        /// Maximum connections per user on one node.
        connections_per_user: u32 = 64, Constraint::Integer { min: 1, max: 100_000, unit: "" },
            "Prevents one user's tabs from exhausting the node";
        /// Maximum WebSockets and event streams per node, capped by the open file limit. Further connections get 503.
        connections: u32 = 1_000_000, Constraint::Integer { min: 1, max: 10_000_000, unit: "" },
            "Each connection uses up to 30 KiB of memory when it watches 44 users";
        /// Maximum streams per gateway connection. They do not count toward `limits.connections`.
        gateway_streams: u32 = 200_000, Constraint::Integer { min: 1, max: 10_000_000, unit: "" },
            "One task serves a gateway, and all its streams move to the same node after a failure";
        /// Maximum explicit watches per connection.
        watches: u32 = limits::WATCHES_MAX, Constraint::Integer { min: 1, max: 100_000, unit: "" },
            "A connection holds one pending update per watch";
        /// Maximum watches across all of a user's connections on one node, including contacts. If unset and `limits.watches` or
        /// `limits.contacts` is above 5000, ten times the larger one. Two connections can always use their full limits, because one may
        /// be dead but not yet detected. Does not apply to `service` and `admin` tokens.
        watches_per_user: u32 = 50_000, Constraint::Integer { min: 1, max: 100_000_000, unit: "" },
            "Allows ten connections with 5,000 watches each. Every watch costs memory on this node and work at \
             the watched user's home";
        /// Maximum listed members per room. A room can also have up to one million counted members.
        room_members: u32 = limits::ROOM_MEMBERS_MAX, Constraint::Integer { min: 1, max: 10_000, unit: "" },
            "Every listed member receives all the others, so the cost of a room grows quadratically";
        /// Maximum rooms per connection, without those that it observes.
        rooms: u32 = limits::ROOMS_MAX, Constraint::Integer { min: 1, max: 10_000, unit: "" },
            "After a reconnect, the client rejoins each room";
        /// Maximum rooms that a connection observes: with `observe`, or without a session.
        observed_rooms: u32 = limits::OBSERVED_ROOMS_MAX, Constraint::Integer { min: 1, max: 10_000, unit: "" },
            "A few screens of a list. The connection receives every change in each of them";
        /// Maximum history entries per user.
        history_entries: u32 = limits::HISTORY_MAX_ENTRIES, Constraint::Integer { min: 1, max: 1_000_000, unit: "" },
            "Limits the disk space that one flapping user can consume";
        /// History retention, in seconds.
        history_age_s: u64 = limits::HISTORY_AGE_S, Constraint::Integer { min: 1, max: 315_360_000, unit: "s" },
            "Thirty days covers recent activity. For privacy, longer retention is opt-in";
        /// Maximum writes in flight per partition. Further writes get 503.
        writes_in_flight: u32 = 4_096, Constraint::Integer { min: 1, max: 1_000_000, unit: "" },
            "About one second of disk throughput. A longer queue would only add latency";
        /// Limit for a node's anonymous resident memory, in bytes. It warns at 80%, and rejects growth with 503 at 90%. If unset, it is the
        /// smallest of the cgroup limit, `RLIMIT_DATA` and the machine's memory. 0 disables it.
        memory_bytes: Option<u64> = None, Constraint::OptionalInteger { min: 0, max: 17_592_186_044_416, unit: "bytes", example: "4GiB" },
            "A node that is killed for its memory drops all its clients, and they then fill the next node";
        /// Memory for the users that a node holds, in bytes. Beyond it, users are evicted and read from disk. If unset, it is half of
        /// `limits.memory_bytes`, or of its default if that is 0.
        resident_bytes: Option<u64> = None, Constraint::OptionalInteger { min: 0, max: 17_592_186_044_416, unit: "bytes", example: "2GiB" },
            "The other half is left for sessions, connections and watches. Only the users that exist take memory";
        /// Size of the state store's block cache, in bytes. It serves history, and users beyond `limits.resident_bytes`.
        store_cache_bytes: u64 = 16 * 1_024 * 1_024, Constraint::Integer { min: 1_048_576, max: 68_719_476_736, unit: "bytes" },
            "The operating system caches the files too. For speed, raise `limits.resident_bytes` first";
        /// Time limit for compaction at startup, in seconds. Compaction runs if less than half of the database is in use. 0 disables it.
        /// If unset, a start compacts only if that takes a few seconds, or for up to 60 s if the disk is nearly full.
        compaction_s: Option<u64> = None, Constraint::OptionalInteger { min: 0, max: 86_400, unit: "s", example: "60s" },
            "The node serves nothing meanwhile, and with a limit above 0 it reads every row at each start. `rollcall compact` \
             has no time limit. Capped at half of `cluster.replace_after_ms`, so that the node keeps its replicas";
        /// Requests and frames per second per user, on one node. 0 disables the limit. Does not apply to `service` and `admin` tokens.
        user_requests_per_s: u32 = 1_000, Constraint::Integer { min: 0, max: 1_000_000, unit: "" },
            "An interactive client needs less than a tenth of this. A backend that needs more should use a \
             `service` token";
        /// Burst size for `limits.user_requests_per_s`.
        user_requests_burst: u32 = 5_000, Constraint::Integer { min: 1, max: 1_000_000, unit: "" },
            "A reconnecting client sends its status and one watch frame per 500 users";
        /// Durable writes per second per user, on one node. Opening a WebSocket or an event stream counts as one. If unset and
        /// `limits.user_requests_per_s` is above 1000, the same as that. 0 in either setting disables the limit.
        user_writes_per_s: u32 = 200, Constraint::Integer { min: 0, max: 1_000_000, unit: "" },
            "Each write is synced to the disks of three nodes, which all users share";
        /// Burst size for `limits.user_writes_per_s`. If unset and `limits.user_requests_burst` is above 5000, the same as that.
        user_writes_burst: u32 = 2_000, Constraint::Integer { min: 1, max: 1_000_000, unit: "" },
            "About half of `limits.writes_in_flight`, which leaves room for other users of the partition";
        /// User ids that a user can look up per second, on one node. Watching contacts counts each contact. 0 disables the limit.
        user_ids_per_s: u32 = 10_000, Constraint::Integer { min: 0, max: 10_000_000, unit: "" },
            "Slows user enumeration through large batch requests";
        /// Burst size for `limits.user_ids_per_s`. A request for more ids consumes the whole burst.
        user_ids_burst: u32 = 50_000, Constraint::Integer { min: 1, max: 10_000_000, unit: "" },
            "Lets ten connections with 5,000 watches each reconnect at once";
        /// HTTP calls per second, on one node, of the `service` tokens with these subjects. The burst size is the same. 0 disables a limit.
        service_requests_per_s: BTreeMap<String, u32> = BTreeMap::new(), Constraint::SubjectRates,
            "Slows down one backend job. Heartbeats, ends of sessions, bans, revocations and the frames of gateways are exempt";
        /// Bulk work in flight per CPU core, in ids: list writes, bulk reads, imports and restores. The rest waits. 0 disables the limit.
        bulk_work_per_core: u32 = 2_048, Constraint::Integer { min: 0, max: 10_000_000, unit: "" },
            "Keeps an import busy, and the queues that other requests share short. Raise it if nodes are far apart";
        /// Rejected tokens and malformed requests per second per client address. 0 disables the limit.
        address_refusals_per_s: u32 = 200, Constraint::Integer { min: 0, max: 1_000_000, unit: "" },
            "Slows token guessing without affecting an office behind one address whose tokens expire together";
        /// Burst size for `limits.address_refusals_per_s`.
        address_refusals_burst: u32 = 4_000, Constraint::Integer { min: 1, max: 1_000_000, unit: "" },
            "The tokens of many clients behind one address can expire at the same time";
        /// Requests per second per client address. 0 disables the limit.
        address_requests_per_s: u32 = 0, Constraint::Integer { min: 0, max: 10_000_000, unit: "" },
            "Disabled by default because all clients behind a load balancer share its address. See \
             `http.trusted_proxies`";
        /// Burst size for `limits.address_requests_per_s`.
        address_requests_burst: u32 = 10_000, Constraint::Integer { min: 1, max: 10_000_000, unit: "" },
            "Covers a whole office connecting at the start of the day";
        /// Maximum WebSockets and event streams being opened concurrently on a node. Further clients get a retry delay, or wait in a storm.
        connects_in_flight: u32 = 2_048, Constraint::Integer { min: 1, max: 1_000_000, unit: "" },
            "Each one is a quorum write. The default is about half a second of work, so clients do not time out \
             in the queue";
        /// Maximum connections per node that have not yet sent complete headers for their first request. At the limit, a new connection
        /// waits until the oldest has been open for 1 s, then replaces it. While file descriptors or memory are short,
        /// the limit is at most 2,048.
        heads_in_flight: u32 = 1_000_000, Constraint::Integer { min: 1, max: 1_000_000, unit: "" },
            "In a reconnect storm, a busy proxy opens thousands of connections seconds before their requests";
    }
}
