//! The memory pressure that decides how long a client may stop reading.

/// How much memory a node has left for socket buffers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SocketMemory {
    /// Enough, or they count against no limit.
    Ample,
    /// Stalled readers are closed early.
    Low,
    /// They also get less time to read the reason.
    Full,
}
