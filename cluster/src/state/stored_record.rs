//! A user's record together with its stored form.

use super::{format::record::Tail, pieces::Pieces};
use rollcall_presence::UserRecord;
use std::sync::Arc;

/// The default stands for an unknown user.
#[derive(Debug, Default)]
pub(super) struct StoredRecord {
    pub(super) record: Option<Arc<UserRecord>>,
    /// Only a packed user has one.
    pub(super) tail: Option<Tail>,
    pub(super) pieces: Pieces,
}
