//! What the streams of one gateway connection share: its epoch, the fence against newer connections, and the partitions that it can use.

mod fence;
pub(crate) mod link;
mod partitions;
