//! The parts of a node that webhooks use.

use crate::{routing::homes::Homes, time::clock::Clock};
use rollcall_api::warnings::Warnings;
use std::sync::Arc;

/// What the tasks of all webhooks share.
pub(crate) struct Context {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) homes: Arc<Homes>,
    pub(crate) warnings: Warnings,
}
