//! Limits and frees the kernel's send buffer of a client that does not read.

use super::client_stream::ClientStream;
use std::io;
use tokio::{io::Interest, net::TcpStream};

/// The send buffer below a stream.
pub(crate) trait SendBuffer {
    /// Makes writes block if the client has a backlog, although the buffer has room. Thousands of buffers can fill the memory before any of
    /// them is full.
    fn block_if_backlogged(&self) {}

    /// Makes the close discard a backlog, which the kernel would otherwise keep for minutes.
    fn discard_backlog(&self) {}
}

impl SendBuffer for ClientStream {
    fn block_if_backlogged(&self) {
        // After this error, tokio waits until the kernel reports the socket as writable.
        let check = || if has_backlog(self.tcp()) { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) };
        let _ = self.tcp().try_io(Interest::WRITABLE, check);
    }

    fn discard_backlog(&self) {
        if has_backlog(self.tcp()) {
            let _ = self.tcp().set_zero_linger();
        }
    }
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code, reason = "neither tokio nor rustix has TCP_NOTSENT_LOWAT")]
fn has_backlog(tcp: &TcpStream) -> bool {
    use std::os::fd::AsRawFd as _;

    /// A socket is writable below half of this. Data in flight does not count, so a distant client keeps its throughput.
    static UNSENT_MAX_BYTES: libc::c_int = 16 * 1_024;

    let mut socket = libc::pollfd { fd: tcp.as_raw_fd(), events: libc::POLLOUT, revents: 0 };
    let (value, length) = (&raw const UNSENT_MAX_BYTES, size_of::<libc::c_int>() as libc::socklen_t);
    // SAFETY: the socket is open, and both pointers are valid for the lengths that are passed with them.
    unsafe {
        libc::setsockopt(socket.fd, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, value.cast(), length);
        libc::poll(&raw mut socket, 1, 0) == 0
    }
}

/// Only Linux charges socket buffers to a memory limit.
#[cfg(not(target_os = "linux"))]
fn has_backlog(_: &TcpStream) -> bool {
    false
}
