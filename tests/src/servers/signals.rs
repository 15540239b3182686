//! Signals to a running node.

use super::{program::signal, server::Server};

impl Server {
    /// Asks the node to stop, with SIGTERM, without waiting for its end.
    pub fn ask_to_stop(&self) {
        self.mark_disturbed();
        signal("TERM", self.process());
    }

    /// Asks the node to read its keys and certificates again, with SIGHUP.
    pub fn hang_up(&self) {
        signal("HUP", self.process());
    }

    /// Pauses the process with SIGSTOP.
    pub fn pause(&self) {
        self.mark_disturbed();
        signal("STOP", self.process());
    }

    /// Continues the process with SIGCONT.
    pub fn wake(&self) {
        signal("CONT", self.process());
    }
}
