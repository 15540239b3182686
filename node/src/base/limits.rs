//! The limits of a node's queues, batches and waiting times, each with its reason.

/// Messages that may wait for one user's actor. More are rejected as busy: a user's 32 sessions never need more, only a flood does.
pub const USER_MAILBOX_MAX: u32 = 256;
/// Requests that may wait for one partition's actor, a few hundred bytes each. More are rejected as busy: this is twice the writes that a
/// partition accepts at once. Everything else in that mailbox is limited by the writes in flight, the connections and the watched users.
pub const PARTITION_REQUESTS_MAX: usize = 16_384;
/// How long an actor of a user with sessions may be idle, ms. A user who connects or changes something sends another request within a
/// second. After that an actor is 7 KB for nothing, and another one starts in 10 to 20 µs.
pub const ACTOR_IDLE_MS: u64 = 2_000;
/// Idle actors that a partition stops in one check: more than it can start between two checks, and some milliseconds of work.
pub const ACTORS_PASSIVATED_PER_CHECK: usize = 20_000;
/// The most expiries that a partition starts per tick, and has in flight. This spreads mass expiries to 2,000 a second for each partition.
pub const DUE_PER_TICK: usize = 200;
/// The same for sessions at first, and on a node that cannot keep up. With 32 partitions, a cluster then has 512 in flight.
pub const EXPIRIES_MIN: usize = 16;
/// How many expiries a start or end of do not disturb or of a scheduled status counts as. Its watchers are still connected.
pub const TRANSITION_WEIGHT: usize = 4;
/// The time between the ends of two sessions of a lost gateway in one partition, ms. All partitions end theirs at once, and other writes
/// must not wait behind that fan-out.
pub const STREAM_EXPIRY_STEP_MS: u64 = 15;
/// The time over which these ends are spread at most, ms: users must not stay online for long because their gateway was large.
pub const STREAM_EXPIRY_SPREAD_MS: u64 = 60_000;
/// Session timers that a partition checks per tick, including those that are only set again because of a heartbeat: a few milliseconds of
/// work. This covers 40,000 sessions a second.
pub const TIMERS_CHECKED_PER_TICK: usize = 4_000;
/// How often deadlines are checked, ms: a tenth of the shortest useful TTL.
pub const TICK_MS: u64 = 100;
/// Failures of a partition's actor within [`FAILURES_WITHIN_MS`] after which it stays stopped for the same time. Restarting it again and
/// again would only cost the other partitions time.
pub const FAILURES_MAX: usize = 3;
/// The period in which failures of a partition's actor are counted, ms.
pub const FAILURES_WITHIN_MS: u64 = 60_000;
/// How often a home with deadlines checks whether it can confirm its lease, ms: well within the time between two heartbeats.
pub const QUORUM_CHECK_MS: u64 = 500;
/// How long a request to a home may take before its outcome counts as unknown, ms: two elections.
pub const HOME_DEADLINE_MS: u64 = 5_000;
/// How long a client that was rejected because of load should wait, ms.
pub const RETRY_AFTER_MS: u64 = 1_000;
/// The same if memory or a disk is full, ms. That lasts longer, but a resume must get further attempts within its grace period.
pub const FULL_RETRY_AFTER_MS: u64 = 3_000;
/// How long after a resume a connection's watches and joins count as restored, ms: longer than they wait for their turn.
pub const RESTORE_PHASE_MS: u64 = 30_000;
/// Presences handed to a socket at once. See docs/reference/websocket.md.
pub const DELIVERY_MAX: usize = 500;
/// Subjects in one message between nodes. A presence takes up to 3.6 KiB, so all of them fit a peer frame of 4 MiB.
pub const SUBJECTS_PER_REQUEST: usize = 500;
/// The size after which a response with views ends, bytes. It still fits a peer frame if its last view has the longest possible lists.
pub const SUBSCRIBE_RESPONSE_BYTES: usize = 768 * 1_024;
/// How often a node asks about a user before it leaves that to the next announcement. The second question gets the whole lists, so a third
/// is needed only if an edit has overtaken them.
pub const SUBSCRIBE_ATTEMPTS: usize = 3;
/// Lookups of watched users that are prefetched together. Each holds its shard meanwhile, and a core overlaps only about ten cache misses.
pub(crate) const PREFETCHED_LOOKUPS: usize = 12;
/// How long a new watch waits for the batches up to a barrier before it asks the home, ms. They were sent before it, but on another connection.
pub const BARRIER_WAIT_MS: u64 = 100;
/// Contact changes that may wait for a connection: all contacts of a user and one bulk call. A later change of the same contact replaces
/// the earlier one, so the map never holds more users than were contacts.
pub const CONTACT_CHANGES_MAX: usize = 6_000;
/// The pause before a request that a home did not respond is repeated, ms: about one election.
pub const END_RETRY_MS: u64 = 1_000;
/// Users checked for expired data in one step: a few milliseconds of reading, during which no entry can be applied.
pub const EXPIRY_SCAN_USERS: usize = 64;
/// The time between two such steps, ms. This makes 64 users a second for each partition, so a million users in 32 partitions take eight
/// minutes.
pub const EXPIRY_SCAN_MS: u64 = 1_000;
/// Steps that are skipped while no other node confirms the time: one minute, enough to find a placement leader and query it.
pub const EXPIRY_SKIPPED_SCANS_MAX: u32 = 60;
/// The longest pause between two passes over all users, ms. Expired history is never shown, so only the responses stored for idempotency
/// keys matter here: they live for ten minutes, and should not stay on the disk for much longer.
pub const EXPIRY_PASS_MS: u64 = 3_600_000;
/// When a deadline that could not be handled is tried again, ms.
pub const TIMER_RETRY_MS: u64 = 1_000;
/// Requests in flight to one peer; more are rejected as busy. A partition accepts as many concurrent writes.
pub const PEER_REQUESTS_MAX: usize = 8_192;
/// Users that the subscribes in flight to one peer may name. A response takes up to 3.6 KiB for each, and a peer closes its lane when
/// 16 MiB of responses wait. Further subscribes wait in order, for as long as the peer responds. A connection has at most two watches in
/// flight, and new connections are rejected or held once `limits.connects_in_flight` of them wait.
pub const PEER_SUBJECTS_MAX: usize = 4_000;
/// How many of those users a question for whole lists counts as: 10,000 entries take 160 KB.
pub const LISTS_QUESTION_WEIGHT: usize = 45;
/// Sessions that are opened at once, for each worker thread: about 40 ms of work, which writes may have to wait for.
pub const TURNS_PER_WORKER: usize = 192;
/// A tick that is later than this shows that the node is short of CPU time, ms. A Raft heartbeat has 400 ms for about eight such waits.
pub const TICK_LAG_MAX_MS: u64 = 50;
/// How long after its opening a connection's watches count as its snapshot, ms. Clients restore them at once.
pub const SNAPSHOT_PHASE_MS: u64 = 5_000;
/// Watches of closed connections that are removed per tick: about 10 ms of work.
pub const UNWATCHES_PER_TICK: usize = 3_000;
/// Watches that may wait for that, about 60 bytes each. Beyond this, a closing connection removes its own.
pub const UNWATCH_BACKLOG_MAX: usize = 1_000_000;
/// The most contacts that come with the response that opens a session. They take memory until the snapshot has its turn.
pub const CONTACTS_WITH_OPEN_MAX: u32 = 200;
/// Connections that are opened with one request. Its response fits a peer message, even with that many contacts each.
pub const OPENS_PER_REQUEST: usize = 64;
/// How often a node without a replica looks for the successor of a leader that does not serve, ms: less than an election takes.
pub const SUCCESSOR_SEARCH_MS: u64 = 500;
/// How many grace periods a pause outlasts its cause: 60 s by default, the longest backoff of a client.
pub const GRACE_PAUSE_PERIODS: u64 = 4;
/// How much overload without progress can add to one grace period, ms. A node that stays overloaded must not keep dead clients online.
pub const OVERLOAD_EXTENSION_MAX_MS: u64 = 300_000;
/// How much overload can add in total, ms. A trickle of resumes must not keep dead clients online either.
pub const STORM_EXTENSION_MAX_MS: u64 = 1_200_000;
/// How long a storm counts as making progress after its backlog has reached a new low, ms: half of a client's longest backoff.
pub const STORM_PROGRESS_MS: u64 = 30_000;
/// How often that backlog is counted during an overload, ms. It takes a message to each partition's actor.
pub const STORM_CHECK_MS: u64 = 1_000;
/// How many grace periods the pauses after outages can add to one of them. Repeated outages must not keep dead clients online.
pub const OUTAGE_EXTENSION_MAX_PERIODS: u64 = 20;
/// The time without a majority that counts as an outage, ms. A client's first backoff covers a shorter one.
pub const OUTAGE_MIN_MS: u64 = 5_000;
/// How long a node takes at least to notice that it has lost the majority, ms.
pub const MAJORITY_NOTICE_MS: u64 = 2_000;
/// Past pauses that a node remembers: more than the longest storm has, even if the process stalls every second.
pub const GRACE_PAUSES_KEPT: usize = 4_096;
/// How far back the pauses go that a node gets from its peers at its start, ms: longer than all limits on one disconnection together.
pub const PAST_PAUSES_MS: u64 = 3_600_000;
/// How long a subscribe reads from the store before other tasks run, µs. With all turns taken, a worker polls its sockets every 10 ms.
pub const SUBSCRIBE_SLICE_US: u64 = 500;
/// An explicit watch of at most this many users needs no turn: it is cheap, and a user is probably waiting for it.
pub const WATCH_WITHOUT_TURN_MAX: usize = 8;
/// Sessions of a partition for which a replica remembers the last liveness signal: 17 bytes each.
pub const LAST_SEEN_MAX: usize = 100_000;
/// Sessions in one message about last liveness signals: 200 bytes each, well below the limit of a peer frame.
pub const LAST_SEEN_PER_MESSAGE: usize = 4_000;
/// Sessions whose last-seen times are reported together. A partition with fewer sends one message per interval, and a larger one spreads
/// its slices over the interval.
pub const LAST_SEEN_SLICE: u32 = 1_000;
/// The length of a pause of this process after which other nodes may have declared it dead, ms: its lease of 5 s, less the part of it
/// that may have passed before the pause.
pub const PAUSE_THRESHOLD_MS: u64 = 4_000;
/// How long after a pause a node may take to learn that it was declared dead, ms: links are dialed again within seconds.
pub const PAUSE_RECOVERY_MS: u64 = 10_000;
/// How long an administrative call waits until its change has reached this node or its peers, ms. That may take an election.
pub const CATCH_UP_MS: u64 = 3_000;
/// How often a home sends last-seen times to its replicas, ms. `last_seen` loses at most this much when a home dies.
pub const LAST_SEEN_INTERVAL_MS: u64 = 10_000;
/// How long a wall clock that jumped ahead is not used for expiries, ms: the other nodes are polled for their time every half second.
pub const CLOCK_JUMP_WAIT_MS: u64 = 2_500;
/// How much longer that is while no one confirms the clock, ms: a node by itself takes 25 s to trust a clock that has jumped.
pub const UNCONFIRMED_WAIT_MS: u64 = 30_000;
/// How often a node writes down until when its partitions were alive, ms: one small file, and none while no user is online. Together with
/// [`LAST_SEEN_INTERVAL_MS`] and [`SESSION_WAIT_MS`], this keeps the loss of `last_seen` below a minute when all nodes lose power, also soon
/// after a failover.
pub const ALIVE_WRITE_MS: u64 = 15_000;
/// A wall clock that shows an earlier time was never set, ms since the epoch: the start of 2020.
pub const CLOCK_SET_FROM_MS: u64 = 1_577_836_800_000;
/// How long a new home waits for a liveness signal of each session before it counts the partition as alive anyway, ms. The sessions of a
/// dead node have ended by then, and a client that is gone for good must not hold up the others.
pub const SESSION_WAIT_MS: u64 = 20_000;
/// How long the times that a home sends before a leadership transfer can be used for deadlines, ms: a transfer takes a few milliseconds, or
/// is aborted.
pub const TRANSFER_AGE_MAX_MS: u64 = 10_000;
/// Connections or room members in one page of an announcement: about 130 bytes each, and a few milliseconds in the partition's actor.
pub const ENTRIES_PER_PAGE: usize = 500;
/// Watched users in one page of an announcement: at most 150 bytes each, and a few milliseconds during which no entry can be applied.
pub const SUBJECTS_PER_PAGE: usize = 2_000;
/// How often a node and a home compare what they know of the node's connections, ms. A difference that no gap in the batches
/// showed lives no longer than this.
pub const COMPARE_INTERVAL_MS: u64 = 30_000;
/// When a comparison that found a difference is repeated, ms: messages that were in flight have arrived by then.
pub const COMPARE_RETRY_MS: u64 = 1_000;
/// When an announcement that did not reach the home is repeated, ms: a third of an election.
pub const SYNC_RETRY_MS: u64 = 300;
/// How long a home may be unreachable before its users are marked stale, ms: an election is usually over by then.
pub const HOME_LOST_MS: u64 = 2_000;
/// The work of sending changed stale flags in one tick, so that Raft keeps most of the CPU. A step is the check of one watch.
pub const STALE_STEPS_PER_TICK: usize = 500_000;
/// The steps that sending one presence counts as.
pub const STALE_STEPS_PER_PRESENCE: usize = 8;
/// The steps that waking a connection and writing its frame count as.
pub const STALE_STEPS_PER_FRAME: usize = 80;

/// Whether a table should return its spare memory. It must have lost most entries, so that it does not shrink and grow in turns.
pub(crate) fn is_oversized(len: usize, capacity: usize) -> bool {
    capacity > 8 * len.max(64)
}

/// How long one step of an announcement may take, ms.
pub const SYNC_DEADLINE_MS: u64 = 3_000;
/// How long a step with a page may take, ms: eight pages of 300 kB at 2 Mbit/s. A timeout repeats all pages, and a lost link needs none.
pub const SYNC_PAGE_DEADLINE_MS: u64 = 10_000;
/// How long a worker waits for the lock of a partition's sync before it hands its tasks to another thread, ms. That is longer than a
/// holder is usually preempted, and far below a heartbeat's timeout.
pub const SYNC_LOCK_WAIT_MS: u64 = 10;
/// Partitions that are announced at once: limits the memory for their pages.
pub const ANNOUNCE_CONCURRENCY: usize = 8;
/// How long a request that was not sent yet waits for a home, ms: an election, but less than the caller waits.
pub const HOME_WAIT_MS: u64 = 3_000;
/// How long a read that may be stale waits for a home, ms: a leadership transfer has finished by then.
pub const STALE_AFTER_MS: u64 = 300;
/// How often a request that waits for a home looks for one even if no change was reported, ms.
pub const HOME_POLL_MS: u64 = 50;
/// How long one message of a leadership transfer may take, ms: the transfer waits for it, and clients wait for the transfer.
pub const TRANSFER_TIMEOUT_MS: u64 = 500;
/// How long an operator's request waits for the reports of the nodes, ms.
pub const REPORT_DEADLINE_MS: u64 = 1_000;
/// How long a node without a majority keeps its clients, ms. Together with the two seconds that it takes to notice, clients are sent to
/// other nodes after ten seconds without most of the cluster.
pub const ISOLATED_AFTER_MS: u64 = 8_000;
/// The period over which clients that were sent to other nodes spread their return, ms.
pub const RECONNECT_JITTER_MS: u64 = 2_000;
/// Connections that a draining node closes at once: 2,000 a second.
pub const DRAIN_BATCH: usize = 200;
/// The time between two such batches, ms.
pub const DRAIN_BATCH_MS: u64 = 100;
/// How long a stopping node may take for those batches, ms. With more than 30,000 connections the batches are larger. The shutdown delay
/// and the other steps of a stop take up to 30 s, and the files in `deploy/` allow 60 s.
pub const STOP_DRAIN_MS: u64 = 15_000;
/// How long a draining node waits until its partitions have other homes, ms.
pub const DRAIN_WAIT_MS: u64 = 10_000;
/// How long one attempt of a repeatable request may take, ms: a home that vanished silently has a successor by then.
pub const HOME_ATTEMPT_MS: u64 = 1_500;
/// How long a home may take to confirm its lease, ms. A valid lease is confirmed at once, and a read index takes one round trip.
pub const CONFIRM_MS: u64 = 500;
/// How long a home goes without its read lease before it notifies the nodes, ms: longer than one late heartbeat or a leadership transfer.
pub const LEASE_LAPSE_MS: u64 = 300;
/// How long the client of a backup may accept no data before a new backup can replace it, ms. Buffers hide about 0.5 MiB of progress, so
/// this spares a reader of 1 KiB/s.
pub const BACKUP_STALLED_MS: u64 = 600_000;
/// Pages of a backup kept in memory for the client: one is sent while the next is read, each up to 0.3 MiB.
pub const BACKUP_PAGES_AHEAD: usize = 2;
/// Sections that a node reads at once for the backups of all nodes. Each may keep up to 64 MiB of changed rows in memory.
pub const BACKUP_READERS_MAX: usize = 4;
/// How long a section must be unread before it gives way to a new one at that limit, ms. Its backup has probably been aborted.
pub const BACKUP_IDLE_MS: u64 = 60_000;
/// How long an unread section stays open otherwise, ms. A client that reads 200 bytes/s requests a page more often than this.
pub const BACKUP_ABANDONED_MS: u64 = 3_600_000;
/// How long one page may take, ms. It is read at once, so a link that does not respond by then is lost.
pub const BACKUP_PAGE_MS: u64 = 5_000;
/// How often a section is started again before the backup fails. Together with [`BACKUP_RETRY_MS`] this is longer than a failover.
pub const BACKUP_TRIES: u32 = 8;
/// The pause before a section is started again, ms.
pub const BACKUP_RETRY_MS: u64 = 1_000;
/// Users read in one step when users are listed by status: a few milliseconds, during which no entry can be applied.
pub const BY_STATUS_STEP_USERS: usize = 256;
/// Users that a home looks at for one such request: a tenth of a second of reading. The rest is for the next one.
pub const BY_STATUS_SCAN_USERS: usize = 4_096;
/// Partitions that are queried concurrently for a page of users by status: one node may be the home of all, and responds within
/// [`HOME_ATTEMPT_MS`].
pub const BY_STATUS_CONCURRENCY: usize = 8;
/// How often partitions are queried for one such page, before it is returned as it is: well within the time that a client waits.
pub const BY_STATUS_ITERATIONS_MAX: usize = 16;
/// Members of a group that a home looks at in one read: a few milliseconds, during which no entry can be applied.
pub const MEMBER_SCAN_STEP: usize = 256;
/// Partitions whose members one call reads concurrently. One node may be the home of all, and then reads them on one worker.
pub const MEMBER_SCAN_CONCURRENCY: usize = 8;
/// Members after which a page is returned although it is not full: a tenth of a second of reading.
pub const MEMBER_PAGE_SCAN_MAX: usize = 4_096;
/// Membership changes that one call has in flight: four full log entries, and a sixteenth of the default `limits.writes_in_flight`.
pub const MEMBER_WRITE_CONCURRENCY: usize = 256;
/// How long a node acts on a viewer's groups after it sent a barrier that the viewer's home confirmed, ms. The contract allows a second.
pub const GROUP_LEASE_MS: u64 = 1_000;
/// The same for the rooms that a group permits, ms. It outlasts a failover of the viewer's home, so that one does not pause them.
pub const GROUP_ROOM_LEASE_MS: u64 = 5_000;
/// How often that lease is renewed, ms. It outlasts such an interval and 750 ms by which batches lag.
pub const GROUP_LEASE_RENEWAL_MS: u64 = 250;
/// Groups that one request subscribes to, and members that a home looks at for it: a few milliseconds, during which no entry can be applied.
pub const LISTING_READS: usize = 256;
/// The size after which a response with members ends, bytes. A node has one such request in flight for each partition.
pub const LISTING_BYTES: usize = 64 * 1_024;
/// Earlier states that a roster keeps for slow readers: twice a full roster by default. A reader that is further behind gets the roster.
pub const ROSTER_LOG_MAX: u64 = 4_096;
/// How long a node keeps a roster without followers, ms: a client that reconnects, or repeats a `follow` that timed out, finds it.
pub const ROSTER_EMPTY_MS: u64 = 10_000;
/// Users that one request restores in parallel: as many commands as a log entry holds.
pub const RESTORE_CONCURRENCY: usize = 64;
/// Deletion marks per search for their users. Each search scans a whole partition, and its requests should stay near 100 kB.
pub const SEARCHED_MARKS_MAX: usize = 4_096;
/// Users that one request of that search scans, so that it does not hold up the partition.
pub const MARKED_USERS_SCAN_MAX: usize = 5_000;
/// Updates that a room's home keeps for nodes that missed a few. One that missed more is sent the whole list.
pub const ROOM_UPDATES_KEPT: usize = 32;
/// Sessions that left a room recently, which its home remembers: a report that comes late must not bring them back.
pub const ROOM_LEFT_KEPT: usize = 256;
/// The minimum interval between updates of a room's total, ms, and between all updates of a room or roster with more than
/// [`ROOM_UNTHROTTLED_MAX`] listed members.
pub const ROOM_THROTTLE_MS: u64 = 1_000;
/// The most listed members that a room or roster can have before its updates are throttled.
pub const ROOM_UNTHROTTLED_MAX: usize = 200;
/// How long a new home of a room waits for the members of a node that counts as alive but does not announce them, ms, before their
/// grace begins. A dead node is declared so within half of this.
pub const ROOM_NODE_SILENT_MS: u64 = 10_000;
/// How often a home repeats its term while its rooms wait for a node, ms: less than a join waits for the home. A lapsed lease is reported
/// at the same interval.
pub const TERM_REMINDER_MS: u64 = 2_000;
/// How much longer than its session a member stays, ms, so that a client that comes back at the last moment can join again.
pub const ROOM_REJOIN_MS: u64 = 1_000;
/// Invisible members in one page of an announcement: under a megabyte with the longest ids and states.
pub const INVISIBLE_MEMBERS_PER_PAGE: usize = 400;
/// The minimum interval between the log entries that record a partition's entries and exits for room webhooks, ms.
pub const OCCUPANCY_BATCH_MS: u64 = 20;
/// How often an idle home checks whether it may record the exits that it holds back, and whether its room webhooks have changed, ms.
pub const OCCUPANCY_CHECK_MS: u64 = 1_000;
/// The time between two reads of the users whose exits wait for a gateway, ms per user: 100 reads a second in a partition.
pub const HELD_EXIT_READ_MS: u64 = 10;
/// How often such a read is tried before it waits for the next: enough to outlast an election.
pub const HELD_EXIT_READ_ATTEMPTS: usize = 3;
/// Leaves that a home remembers of a gateway that has not synced: a few hundred KiB. The exits of further ones may wait for `synced`.
pub const GATEWAY_LEAVES_KEPT: usize = 4_096;
/// How long a node waits to learn whether its connections were replaced, ms. An unavailable home of a user must not hold up rooms.
pub const SUPERSEDED_WAIT_MS: u64 = 1_000;
/// How long a home keeps recording for a room webhook that no running node has in its settings, ms: longer than a restart of a node.
pub const ROOM_WEBHOOK_UNUSED_MS: u64 = 300_000;
/// How often a node maintains its rooms, ms: grace periods that ended, members that were only counted, rooms that are empty.
pub const ROOMS_CHECK_MS: u64 = 1_000;
/// How long a node keeps a room that no one on it is in, ms. Who leaves a room often comes back.
pub const ROOM_EMPTY_MS: u64 = 10_000;
/// How often tracked users are read whose changes may not arrive, ms. Rooms must follow a change within a second.
pub const GRACE_CHECK_MS: u64 = 500;
/// From this many users in one such round, the other partitions wait for the next. A node needs its CPU for Raft, and for rejoins.
pub const GRACE_USERS_PER_CHECK: usize = 2_500;
/// Users in one such request: about a millisecond of reading, and a response of at most 6 KiB each by default.
pub const GRACE_USERS_PER_REQUEST: usize = 200;
/// How long a stopping node waits for the homes of its rooms to discard its counted members, ms. Its clients wait as long.
pub const ROOM_STOPPING_MS: u64 = 1_000;
/// Changes of a room that may arrive before one that they build on. Beyond that they are dropped, and the room is fetched again.
pub const ROOM_UPDATES_AHEAD: usize = 64;
/// Members that left, and that a node remembers for slow clients. A client that is further behind is sent the list again.
pub const ROOM_GONE_KEPT: usize = 2_000;
/// The size of the rooms in one message between nodes, bytes: a quarter of a peer frame. One room may be as large as a whole one.
pub const ROOMS_PER_MESSAGE_BYTES: usize = 1_024 * 1_024;
/// Presence changes that a home keeps for the change feed: half a minute at 2,000 writes/s over 32
/// partitions. A client that is further behind is served from the index of changed users.
pub const CHANGES_KEPT: usize = 2_000;
/// Users in a partition's index of changed users: about 100 bytes each with 25-byte ids, so 25 MB at most. This is more than a partition
/// has with eight million users in 32 partitions. A full index starts over, which costs a reader that is behind one scan of the store.
pub const CHANGED_USERS_MAX: usize = 250_000;
/// How long that index is kept after the last request of a reader, ms: twice the longest backoff of a webhook.
pub const CHANGED_USERS_IDLE_MS: u64 = 7_200_000;
/// Entries of that index that are compared for one page: well under a millisecond, during which no change can be published.
pub const CHANGED_USERS_STEP: usize = 32_768;
/// How long a home waits for a change before it responds that there is none, ms: less than one attempt of a request may take.
pub const CHANGES_WAIT_MS: u64 = 1_000;
/// Users that a home looks at for one page of changed users: a tenth of a second of reading.
pub const CHANGES_SCAN_USERS: usize = 4_096;
/// How long a home scans for one such page, ms. A busy home must respond within [`HOME_ATTEMPT_MS`] too, or the reader would request the
/// same page forever.
pub const CHANGES_SCAN_MS: u64 = 250;
/// Users read in one step of a page: a millisecond or two if none is in memory, during which no entry can be applied.
pub const CHANGES_STEP_USERS: usize = 64;
/// Pages of the change feed that are buffered for a client. Until it reads them, the homes are not polled, so its changes are
/// conflated there.
pub const CHANGES_AHEAD: usize = 4;
/// Streams in one page of a gateway's list: about 140 bytes each with the longest ids, and a millisecond of work.
pub const STREAMS_PER_PAGE: usize = 2_000;
/// How often a node with room members of a disconnected gateway checks whether that gateway has named its members again, ms.
pub const LEASE_POLL_MS: u64 = 250;
/// How long a majority's confirmation of a gateway's epoch lasts, ms. Renewing it takes a read in every partition, and a resume that lacks
/// a partition waits it out.
pub const EPOCH_CONFIRMED_MS: u64 = 1_000;
/// How long a gateway's write looks for its home before the epoch is confirmed again, ms. Such a resume waits this out too.
pub const EPOCH_WRITE_MS: u64 = 1_000;
/// How long the other partitions are awaited if a majority has responded without a lease, ms. Clients abandon a handshake after 6 s.
pub const LEASE_SEARCH_MS: u64 = 1_000;
/// How often a resume claims an epoch while concurrent resumes split the partitions among them. Its client retries after that.
pub const EPOCH_CLAIMS_MAX: u32 = 4;
/// The random pause between those claims is shorter than this, ms: many commits, so that they rarely meet again.
pub const EPOCH_CLAIM_JITTER_MS: u64 = 200;
/// Profiles that one query reads concurrently, at about 4 KiB each.
pub const PROFILE_READ_CONCURRENCY: usize = 64;
/// How long a thread for blocking work may be idle, ms. Idle threads take turns as workers, and each then keeps megabytes of partly used heap
/// pages until it ends. With tokio's 10 s, periodic reads from the disk keep every thread of a past burst alive.
pub const IDLE_THREAD_MS: u64 = 100;
/// A runtime's threads for blocking work under `RLIMIT_DATA`, which counts about 4 MB for the stack and the heap pages of each. While all
/// of them are busy, further blocking work stalls its worker.
pub const BLOCKING_THREADS_WITH_DATA_LIMIT: usize = 6;
/// How often the runtime of the client connections shows that it is running, ms. Each time wakes a thread of an idle node.
pub const CLIENT_PROBE_MS: u64 = 200;
/// How long a stall of that runtime holds the timers of this node's homes, ms. Their users on other nodes must not become ghosts.
pub const CLIENT_STALL_MAX_MS: u64 = 30_000;

/// What a polling client's frames may take while they wait to be read, bytes. Further ones stay in their request, where the upload budget
/// counts them.
pub(crate) const MAILBOX_UNREAD_MAX_BYTES: usize = 16 * 1_024;
/// What a polling client may leave unacknowledged before its connection waits, bytes. It equals a socket's send buffer.
pub(crate) const MAILBOX_WINDOW_BYTES: usize = 64 * 1_024;
/// The polls, and the sends, that one mailbox wakes. A client has one of each, and a proxy may repeat it.
pub(crate) const MAILBOX_WAITERS_MAX: usize = 4;
/// Requests in a row that a mailbox responds to again. It is well above the retries of a client and its proxy together.
pub(crate) const MAILBOX_REPEATS_MAX: u32 = 64;
/// Mailboxes for each connection that the limits allow. One exists for some seconds before and after its connection.
pub(crate) const MAILBOXES_PER_CONNECTION: u32 = 2;
/// Requests in flight to the mailboxes of one peer. Even the largest replies together stay below the queue limit of its lane.
pub(crate) const MAILBOX_REQUESTS_MAX: usize = 32;
/// How long the node of a mailbox may take to respond, ms. It reads no disk and asks no other node.
pub(crate) const MAILBOX_DEADLINE_MS: u64 = 2_000;
