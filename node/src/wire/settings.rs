//! The reports in which nodes send each other their settings. Nodes also store the reports, so their bytes must never change.

use bincode::{Decode, Encode};
use rollcall_presence::{NodeName, Visibility, message_codec};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// An HMAC under a cluster key, truncated to 128 bits. It is never shown or logged.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Fingerprint(pub [u8; 16]);

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fingerprint")
    }
}

/// Orders the reports of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ReportVersion {
    /// The start of the node.
    pub generation: u64,
    /// Counts the changes since that start, such as reloaded keys.
    pub sequence: u64,
}

/// The settings of one node that affect results.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SettingsReport {
    pub node: NodeName,
    /// Its Raft id. A later node with the same name has another one.
    pub raft_id: u64,
    pub version: ReportVersion,
    /// `presence.visibility`.
    pub visibility: Visibility,
    /// `limits.history_entries`.
    pub history_entries: u32,
    /// `limits.history_age_s`.
    pub history_age_s: u64,
    /// Whether the node is configured to join others, but generates its own token key.
    pub joins_with_generated_key: bool,
    /// The names of its token keys and webhooks.
    pub entries: BTreeSet<String>,
    /// The values that may be shown, by setting.
    pub values: BTreeMap<String, String>,
    /// For each cluster key that the node accepts, by that key's own fingerprint: the fingerprints of secret values, by setting.
    pub fingerprints: BTreeMap<Fingerprint, BTreeMap<String, Fingerprint>>,
}

/// The version of each report that a node holds, by Raft id.
pub type ReportVersions = BTreeMap<u64, ReportVersion>;

/// The request and the response of an exchange of reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SettingsExchange {
    /// What the sender holds.
    pub(crate) versions: ReportVersions,
    /// The reports that the receiver may lack.
    pub(crate) reports: Vec<SettingsReport>,
}
message_codec!(SettingsExchange { versions, reports });

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use rollcall_presence::codec;

    /// A report of the node `n{number}` in its first generation.
    pub(crate) fn report(number: u64, visibility: Visibility) -> SettingsReport {
        SettingsReport {
            node: NodeName::new(&format!("n{number}")).unwrap(),
            raft_id: number,
            version: ReportVersion { generation: 1, sequence: 0 },
            visibility,
            history_entries: 5,
            history_age_s: 6,
            joins_with_generated_key: false,
            entries: BTreeSet::new(),
            values: BTreeMap::new(),
            fingerprints: BTreeMap::new(),
        }
    }

    #[test]
    fn golden_bytes() {
        let mut report = report(2, Visibility::Everyone);
        report.entries.insert("e".into());
        report.values.insert("k".into(), "v".into());
        report.fingerprints.insert(Fingerprint([7; 16]), [("s".into(), Fingerprint([8; 16]))].into());
        let head = b"\x02n2\x02\x01\x00\x01\x05\x06\x00\x01\x01e\x01\x01k\x01v\x01";
        assert_eq!(codec::encode(&report), [&head[..], &[7; 16], b"\x01\x01s", &[8; 16]].concat());
    }
}
