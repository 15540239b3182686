//! Warns while the groups of valid tokens are ignored. Their users get no error, but colleagues look offline to them.

use super::{groups_claim::IgnoredGroups, token::Identity};
use crate::model::warnings::{WarningCode, Warnings};
use parking_lot::Mutex;
use std::{collections::HashMap, time::Duration};
use tokio::time::Instant;

/// How long a warning outlasts the last such token. That is longer than the usual interval between a user's tokens.
const RAISED_FOR: Duration = Duration::from_secs(2 * 3_600);

/// The warnings that tokens have raised: at most one per cause for each key or provider.
#[derive(Debug, Default)]
pub(super) struct ClaimWarnings {
    warnings: Warnings,
    /// When each subject was last raised.
    raised: Mutex<HashMap<String, Instant>>,
}

impl ClaimWarnings {
    pub(super) fn new(warnings: Warnings) -> Self {
        Self { warnings, raised: Mutex::default() }
    }

    /// The warning names the configured key or provider, and contains no text of the token.
    pub(super) fn raise(&self, identity: &Identity, ignored: IgnoredGroups) {
        let source = match identity.issuer() {
            Some(issuer) => format!("the provider {issuer}"),
            None => format!("the key {}", identity.key.kid),
        };
        let detail = match ignored {
            IgnoredGroups::ListedElsewhere => format!(
                "tokens of {source} say that their groups are listed elsewhere (_claim_names or hasgroups), so they change no \
                 membership and grant nothing through groups: have the issuer send fewer groups"
            ),
            IgnoredGroups::LongNames => format!(
                "skipping groups in tokens of {source} whose names are too long; an id has at most 128 bytes, including the \
                 prefix and 3 for each escaped byte (6 for a Cyrillic letter). Shorten the names, have the issuer send ids \
                 instead, or exclude these groups with groups_allow"
            ),
            IgnoredGroups::ReservedNames => format!(
                "skipping invalid group ids in tokens of {source}; a name cannot be empty, `.`, `..` or `me`. Rename these \
                 groups, or exclude them with groups_allow"
            ),
            IgnoredGroups::InvalidNames => format!(
                "skipping invalid group ids in tokens of {source}; an id is 1 to 128 bytes of A-Z a-z 0-9 . _ ~ @ + - | =. Set \
                 groups_escape = true to use other characters, or exclude these groups with groups_allow"
            ),
        };
        let (subject, mut raised) = (format!("{source} ({ignored:?})"), self.raised.lock());
        self.warnings.raise(WarningCode::TokenGroupsIgnored, &subject, detail);
        raised.insert(subject, Instant::now());
    }

    /// Clears the warnings that no token has raised for a while.
    pub(super) fn expire(&self) {
        let mut raised = self.raised.lock();
        raised.retain(|_, at| at.elapsed() < RAISED_FOR);
        self.warnings.retain(WarningCode::TokenGroupsIgnored, |subject| raised.contains_key(subject));
    }

    /// Clears all of them, because new settings may have removed their cause.
    pub(super) fn clear(&self) {
        self.raised.lock().clear();
        self.expire();
    }
}
