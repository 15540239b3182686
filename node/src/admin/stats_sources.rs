//! The sources of statistics that the server adds to a node after it has started.

use rollcall_api::{ClientRequests, callers::Callers, stats::WebhookStats};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

/// What only a node with listeners can measure. A simulated node has none of it.
pub(crate) struct StatsSources {
    pub(crate) data_dir: PathBuf,
    pub(crate) requests: ClientRequests,
    pub(crate) callers: Arc<Callers>,
    /// Returns the statistics of each webhook, by name.
    pub(crate) webhooks: Box<dyn Fn() -> BTreeMap<String, WebhookStats> + Send + Sync>,
}
