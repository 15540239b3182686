//! Why a command failed, and the exit codes.

use std::fmt::Display;

/// Exit code for a usage or configuration error.
pub(crate) const USAGE: u8 = 2;
/// Exit code for any other failure.
pub(crate) const FAILED: u8 = 1;

/// Why a command failed: the message to print, if any, and the exit code.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) code: u8,
    pub(crate) message: Option<String>,
}

impl Failure {
    /// The arguments or the settings are wrong.
    pub(crate) fn usage(error: impl Display) -> Self {
        Self { code: USAGE, message: Some(error.to_string()) }
    }

    /// The command could not do its work.
    pub(crate) fn failed(error: impl Display) -> Self {
        Self { code: FAILED, message: Some(error.to_string()) }
    }

    /// Standard output cannot be written. A closed pipe needs no message: its reader has read enough.
    pub(crate) fn output(error: std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => Self { code: FAILED, message: None },
            _ => Self::failed(format!("standard output: {error}")),
        }
    }
}
