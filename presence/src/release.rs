//! The identity of a binary, and the label under which the placement stores it.
//!
//! A member's version is the only free-form field that every release stores. The commit and the supported protocol version
//! therefore travel in it, as Semantic Versioning build metadata: `0.2.0+p6.1a2b3c4d`.

use alloc::{format, string::String};
use core::fmt;

/// The version, commit and protocol version of a binary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release<'a> {
    /// The release version.
    pub version: &'a str,
    /// The commit that it was built from, if known.
    pub commit: Option<&'a str>,
    /// The newest protocol version that it supports. A node that waits for `rollcall finalize` announces an older one.
    pub protocol: u16,
}

impl<'a> Release<'a> {
    /// Reads a label. A binary whose label has no metadata supports the protocol version that it `announced`.
    #[must_use]
    pub fn from_label(label: &'a str, announced: u16) -> Self {
        let (version, metadata) = label.split_once("+p").unwrap_or((label, ""));
        let mut fields = metadata.split('.');
        let protocol = fields.next().and_then(|number| number.parse().ok()).unwrap_or(announced);
        Self { version, commit: fields.next(), protocol }
    }

    /// The label that a node announces as its version.
    #[must_use]
    pub fn label(&self) -> String {
        let Self { version, commit, protocol } = self;
        match commit {
            Some(commit) => format!("{version}+p{protocol}.{commit}"),
            None => format!("{version}+p{protocol}"),
        }
    }
}

impl fmt::Display for Release<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (commit {}, protocol {})", self.version, self.commit.unwrap_or("unknown"), self.protocol)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_pinned() {
        for (label, commit) in [("0.2.0+p6.1a2b3c4d", Some("1a2b3c4d")), ("0.2.0+p6", None)] {
            let release = Release { version: "0.2.0", commit, protocol: 6 };
            assert_eq!((release.label().as_str(), Release::from_label(label, 5)), (label, release));
        }
        assert_eq!(Release::from_label("0.1.0", 4), Release { version: "0.1.0", commit: None, protocol: 4 });
    }
}
