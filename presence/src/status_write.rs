//! The write of a manual status, by a user or through a gateway.

use crate::{id::ScheduledStatusId, meta::Meta, status::ManualStatus};
use alloc::{boxed::Box, vec::Vec};
use bincode::{Decode, Encode};

/// A new manual status.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StatusWrite {
    /// The new status.
    pub status: ManualStatus,
    /// Free text, at most 512 bytes.
    pub text: Option<Box<str>>,
    /// A free JSON object, at most 2,048 bytes.
    pub meta: Meta,
    /// Seconds until the manual status expires.
    pub expires_in_s: Option<u64>,
    /// Whether the text and the metadata stay while the user is offline.
    pub show_offline: bool,
    /// The running scheduled statuses to dismiss; `None` dismisses all. The text wins over those of the others.
    pub dismiss: Option<Vec<ScheduledStatusId>>,
    /// Whether to remove the text that viewers [still see](crate::UserRecord::before_invisible) of an invisible user.
    pub clear_offline_text: bool,
    /// Rejects the write unless the current manual status has this [fingerprint](crate::StatusSetting::fingerprint).
    pub replaces: Option<u64>,
}

impl StatusWrite {
    /// A status that is hidden while the user is offline, and dismisses all running scheduled statuses.
    #[must_use]
    pub fn new(status: ManualStatus, text: Option<Box<str>>, meta: Meta, expires_in_s: Option<u64>) -> Self {
        Self {
            status,
            text,
            meta,
            expires_in_s,
            show_offline: false,
            dismiss: None,
            clear_offline_text: false,
            replaces: None,
        }
    }
}
