//! Pauses a process for most of every second, as a throttled container or a busy hypervisor does.

use super::host::equipment::signal;
use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread::{self, JoinHandle},
    time::Duration,
};

/// How long each pause lasts, and how long the process runs in between.
const PAUSED: Duration = Duration::from_millis(700);
const RUNNING: Duration = Duration::from_millis(300);

/// A process that stutters until this is dropped.
#[derive(Debug)]
pub(super) struct Stutter {
    over: mpsc::Sender<()>,
    thread: JoinHandle<Result<(), String>>,
}

impl Stutter {
    /// Begins with a pause.
    pub(super) fn begin(process: u32) -> Self {
        let (over, is_over) = mpsc::channel::<()>();
        let thread = thread::spawn(move || {
            let lasts = |time| is_over.recv_timeout(time) == Err(RecvTimeoutError::Timeout);
            loop {
                signal("STOP", process)?;
                let continues = lasts(PAUSED);
                signal("CONT", process)?;
                if !continues || !lasts(RUNNING) {
                    return Ok(());
                }
            }
        });
        Self { over, thread }
    }

    /// Lets the process run.
    ///
    /// # Errors
    /// If a signal could not be sent.
    pub(super) fn end(self) -> Result<(), String> {
        drop(self.over);
        self.thread.join().map_err(|_| "the thread that pauses a node panicked")?
    }
}
