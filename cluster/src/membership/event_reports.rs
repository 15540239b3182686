//! Reports backups and restores to the placement leader, which commits them to the event log.

use super::leader_client::LeaderClient;
use parking_lot::Mutex;
use rollcall_presence::{EventReport, TimedAction, limits::RESTORE_GAP_MS};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// How often a node reports a restore that continues. Two reports in a row may fail before the restore counts as a new one.
const RESTORE_REPORT_INTERVAL: Duration = Duration::from_millis(RESTORE_GAP_MS / 4);

/// Reports backups and restores.
pub(crate) struct EventReporter {
    client: Arc<LeaderClient>,
    /// When this node last reported a restore, and whether that one overwrites.
    last_restore_report: Mutex<Option<(Instant, bool)>>,
}

impl EventReporter {
    pub(super) fn new(client: Arc<LeaderClient>) -> Self {
        Self { client, last_restore_report: Mutex::default() }
    }

    /// Commits `report`. A failure is only logged: backups and restores need no placement leader.
    pub(crate) async fn report_event(&self, report: EventReport) {
        if self.is_reported(report) {
            return;
        }
        let response = self.client.propose_action(TimedAction::Report(report)).await;
        if !matches!(response, Ok(Ok(_))) {
            tracing::warn!(
                ?report,
                ?response,
                "a backup or restore may not be recorded: no placement leader confirmed it"
            );
        }
    }

    /// Whether this node has recently reported the same restore. If not, the caller does so now.
    fn is_reported(&self, report: EventReport) -> bool {
        let EventReport::Restoring { overwrite } = report else { return false };
        let mut last = self.last_restore_report.lock();
        let is_recent = last.is_some_and(|(at, mode)| mode == overwrite && at.elapsed() < RESTORE_REPORT_INTERVAL);
        if !is_recent {
            *last = Some((Instant::now(), overwrite));
        }
        is_recent
    }
}
