//! Converts fjall's errors.

use std::{error::Error as _, io};

/// Keeps the operating system's error if there is one, because a full disk must not be reported as corruption.
pub(super) fn io_error(error: fjall::Error) -> io::Error {
    let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
    match (causes.find_map(|cause| cause.downcast_ref::<io::Error>()?.raw_os_error()), &error) {
        (Some(code), _) => io::Error::from_raw_os_error(code),
        (None, fjall::Error::Locked) => io::ErrorKind::WouldBlock.into(),
        (None, fjall::Error::Poisoned) => {
            io::Error::other("a background write of the state failed; check the free disk space")
        }
        (None, _) => io::Error::new(io::ErrorKind::InvalidData, format!("the state store is unreadable: {error:?}")),
    }
}
