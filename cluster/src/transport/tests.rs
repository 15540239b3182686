//! Tests of links between nodes in one process, over real sockets.

mod clock;
mod disconnects;
mod hostile;
mod other_protocols;
mod rejections;
mod relays;
mod requests;
mod slow;
mod snapshots;
mod support;
mod tls;
