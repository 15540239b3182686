//! Free ports that a node can keep over restarts.
//!
//! They are below the range that the system uses for outgoing connections, so no connection takes the port of a stopped node. Each process
//! starts its search at another port.

use std::{
    net::TcpListener,
    process,
    sync::atomic::{AtomicU16, Ordering},
};

/// The lowest port.
const FIRST: u16 = 12_000;
/// How many ports there are. All are below 32768, where the range of outgoing connections starts.
const COUNT: u16 = 20_000;
/// The distance between the first ports of two processes with consecutive ids.
const STRIDE: u32 = 61;

/// A free `host:port` that this process has not chosen before.
///
/// # Panics
/// If no port is left.
#[must_use]
pub fn free_address() -> String {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let begin = (process::id().wrapping_mul(STRIDE)) % u32::from(COUNT);
    for _ in 0..COUNT {
        let step = u32::from(NEXT.fetch_add(1, Ordering::Relaxed));
        let offset = u16::try_from((begin + step) % u32::from(COUNT)).expect("an offset within the range");
        let address = format!("127.0.0.1:{}", FIRST + offset);
        if TcpListener::bind(&address).is_ok() {
            return address;
        }
    }
    panic!("no free port from {FIRST} on");
}
