//! The limits of one gateway connection, each with its reason.

use crate::http::stall::StallLimit;
use std::time::Duration;

/// The largest frame in either direction, bytes: the default limit of many WebSocket libraries.
pub(super) const FRAME_MAX_BYTES: usize = 1 << 20;
/// The socket's read buffer, bytes: a full `open` frame.
pub(super) const READ_BUFFER_BYTES: usize = 32 << 10;
/// Unanswered `open` frames. This paces a gateway to the speed at which sessions are committed.
pub(super) const OPEN_FRAMES_MAX: usize = 4;
/// The largest snapshot that waits for `opened` as a frame, bytes: at most 64 MiB per connection, in addition to the backlog.
/// Individual presences would fragment the heap while they wait. A larger snapshot keeps them, because streams often share them.
pub(super) const EAGER_SNAPSHOT_MAX_BYTES: usize = 32 << 10;
/// Streams that are opened at once, and likewise closed: enough to fill log entries, and few enough to be admitted without waiting long.
pub(super) const BULK_CONCURRENCY: usize = 128;
/// Streams of one partition that may start beyond that, so that they stay together. With 8 partitions, that is a frame's share.
pub(super) const BULK_OVERSHOOT: usize = 64;
/// Requests of streams that run at once: a second of requests for an unavailable partition does not block the others.
pub(super) const REQUEST_CONCURRENCY: usize = 1_024;
/// The size of the frames that wait on one stream, bytes: a client can restore all its watches and rooms at once.
pub(super) const STREAM_BACKLOG_MAX_BYTES: usize = 1 << 20;
/// The same for all streams: a small frame for each of the default maximum of streams.
pub(super) const BACKLOG_MAX_BYTES: usize = 64 << 20;
/// What a waiting operation takes in addition to the text of its frame, bytes.
pub(super) const OPERATION_BYTES: usize = 256;
/// Unsent bytes from which no request starts, and changes stay in the outboxes, where newer ones replace them.
pub(super) const OUTPUT_BUSY_BYTES: usize = 256 << 10;
/// Unsent bytes from which a round of deliveries stops.
pub(super) const OUTPUT_MAX_BYTES: usize = 8 << 20;
/// Bytes of pongs and errors beyond that, from which the gateway is not read: hours of pings, but no flood of invalid frames.
pub(super) const OVERFLOW_MAX_BYTES: usize = 1 << 20;
/// How long a gateway that keeps sending may accept no data. Its output is limited, and closing it would take all its users offline.
pub(super) const STALL_LIMIT: StallLimit = StallLimit(Duration::from_secs(3_600));
/// The minimum interval between two rounds of deliveries. Without it, a change could take a write for each stream that it wakes.
pub(super) const ROUND_SPACING: Duration = Duration::from_millis(1);
/// How long changes are collected while the gateway's task is behind. At 1,000 changes/s, a write then carries about five.
pub(super) const COALESCE: Duration = Duration::from_millis(5);
/// Streams that are served before the socket and other tasks get a turn: about a millisecond.
pub(super) const STREAMS_PER_TURN: usize = 1_024;
/// The same for streams that are dropped with their watches.
pub(super) const DROPS_PER_TURN: usize = 16;
/// The pause before a failed close is repeated. The attempt itself has waited for a home.
pub(super) const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How long after the last `open` the sessions without a stream end. A gateway that forgets `synced` must not leave users online.
pub(super) const UNNAMED_IDLE: Duration = Duration::from_secs(600);
/// When they end even though the gateway keeps opening other streams, or keeps reconnecting.
pub(super) const UNNAMED_MAX: Duration = Duration::from_secs(3_600);
/// How long the frames before a close are still executed. Clients wait about ten seconds for its acknowledgment.
pub(super) const DRAIN_MAX: Duration = Duration::from_secs(5);
