//! Checks whether items form a complete backup. Items arrive one at a time, from a file or from another node.

use super::{BackupError, BackupTotals, Item};
use rollcall_presence::{UnixMs, UserId};
use std::ops::Range;

/// A user with missing parts.
#[derive(Debug)]
struct IncompleteUser {
    user: UserId,
    next: u32,
}

/// The section that is being read.
#[derive(Debug)]
struct Section {
    from: u64,
    held: BackupTotals,
}

/// Checks the items of a backup in their order.
#[derive(Debug, Default)]
pub struct BackupValidator {
    begin: Option<(u64, String, UnixMs)>,
    section: Option<Section>,
    user: Option<IncompleteUser>,
    held: BackupTotals,
    canceled: Vec<Range<u64>>,
    bytes: u64,
    has_ended: bool,
}

/// The description of a complete backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatedBackup {
    /// The cluster that the backup was taken from.
    pub cluster_id: String,
    /// When the backup was started.
    pub taken_at: UnixMs,
    /// The counts of its content.
    pub totals: BackupTotals,
    pub bytes: u64,
    /// The ranges of bytes whose users do not count, in order. There are only a few: one for each section that started
    /// again.
    pub canceled: Vec<Range<u64>>,
}

impl BackupValidator {
    /// Checks the next item, which is `len` bytes long.
    ///
    /// # Errors
    /// When the item is out of order.
    pub fn push(&mut self, len: usize, item: &Item) -> Result<(), BackupError> {
        let from = self.bytes;
        self.bytes += len as u64;
        if self.has_ended {
            return Err(BackupError::OutOfOrder("data follows the end marker"));
        }
        if self.begin.is_none() && !matches!(item, Item::Begin { .. }) {
            return Err(BackupError::OutOfOrder("the header is missing"));
        }
        if self.user.is_some() && !matches!(item, Item::User { .. } | Item::CancelSection | Item::Failed(_)) {
            return Err(BackupError::OutOfOrder("a user's data is incomplete"));
        }
        match item {
            Item::Begin { backup, cluster_id, taken_at } => {
                if self.begin.is_some() {
                    return Err(BackupError::OutOfOrder("the header appears twice"));
                }
                self.begin = Some((*backup, cluster_id.clone(), *taken_at));
            }
            Item::Section { .. } => {
                self.end_section();
                self.section = Some(Section { from, held: BackupTotals::default() });
            }
            Item::User { user, part } => {
                if self.begin.as_ref().is_none_or(|(backup, ..)| *backup != part.backup) {
                    return Err(BackupError::OutOfOrder("a user belongs to a different backup"));
                }
                let is_last = part.last.is_some();
                self.user(user, part.part, is_last)?;
                let section =
                    self.section.as_mut().ok_or(BackupError::OutOfOrder("a user appears outside any partition"))?;
                let held = BackupTotals { users: u64::from(is_last), history: part.history.len() as u64 };
                section.held = section.held.plus(held);
            }
            Item::Restrictions(..) | Item::Deletion(..) => {
                self.section
                    .as_ref()
                    .ok_or(BackupError::OutOfOrder("a ban or a deletion appears outside any partition"))?;
            }
            Item::CancelSection => {
                let section = self
                    .section
                    .take()
                    .ok_or(BackupError::OutOfOrder("a cancellation marker appears outside any partition"))?;
                self.user = None;
                self.canceled.push(section.from..self.bytes);
            }
            Item::Failed(reason) => return Err(BackupError::Failed(reason.clone())),
            Item::End(marked) => {
                self.end_section();
                self.has_ended = true;
                if *marked != self.held {
                    return Err(BackupError::Counts { marked: *marked, held: self.held });
                }
            }
        }
        Ok(())
    }

    /// Checks that the parts of a user come one after the other, from the first to the last.
    fn user(&mut self, user: &UserId, part: u32, is_last: bool) -> Result<(), BackupError> {
        let is_next = match &self.user {
            Some(begun) => begun.user == *user && begun.next == part,
            None => part == 0,
        };
        if !is_next {
            return Err(BackupError::OutOfOrder("a user's data is incomplete"));
        }
        self.user = (!is_last).then(|| IncompleteUser { user: user.clone(), next: part.saturating_add(1) });
        Ok(())
    }

    fn end_section(&mut self) {
        if let Some(section) = self.section.take() {
            self.held = self.held.plus(section.held);
        }
    }

    /// The result, once there are no more items.
    ///
    /// # Errors
    /// When the end marker is missing.
    pub fn finish(self) -> Result<ValidatedBackup, BackupError> {
        let (true, Some((_, cluster_id, taken_at))) = (self.has_ended, self.begin) else {
            return Err(BackupError::Truncated);
        };
        Ok(ValidatedBackup { cluster_id, taken_at, totals: self.held, bytes: self.bytes, canceled: self.canceled })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::{BackupRecord, PartitionId, RestorePart, UserGroups, UserRecord};

    fn user(name: &str, part: u32, is_last: bool) -> Item {
        let kept = || Box::new(BackupRecord::of(&UserRecord::unknown(), None));
        let part = RestorePart {
            backup: 7,
            part,
            overwrite: false,
            history_first: 0,
            history_next: 0,
            contacts: Vec::new(),
            blocks: Vec::new(),
            history: Vec::new(),
            groups: UserGroups::default(),
            last: is_last.then(kept),
        };
        Item::User { user: UserId::new(name).unwrap(), part }
    }

    fn begin() -> Item {
        Item::Begin { backup: 7, cluster_id: "c".into(), taken_at: 1 }
    }

    fn section(number: u16) -> Item {
        Item::Section { partition: PartitionId(number), revision: 1 }
    }

    fn end(users: u64) -> Item {
        Item::End(BackupTotals { users, history: 0 })
    }

    fn checked(items: &[Item]) -> Result<ValidatedBackup, BackupError> {
        let mut check = BackupValidator::default();
        items.iter().try_for_each(|item| check.push(10, item))?;
        check.finish()
    }

    #[test]
    fn a_restarted_section_counts_once() {
        let items = [
            begin(),
            section(0),
            user("a", 0, true),
            user("b", 0, false),
            Item::CancelSection,
            section(0),
            user("a", 0, true),
        ];
        let whole = checked(&[&items[..], &[section(1), user("c", 0, false), user("c", 1, true), end(2)]].concat());
        let whole = whole.unwrap();
        assert_eq!((whole.totals.users, whole.bytes), (2, 110));
        assert_eq!(whole.canceled.first(), Some(&(10..50)));
    }

    #[test]
    fn an_incomplete_or_malformed_backup_is_rejected() {
        let bad: [&[Item]; 11] = [
            &[],
            &[begin(), section(0), user("a", 0, true)],
            &[section(0), end(0)],
            &[begin(), begin(), end(0)],
            &[begin(), user("a", 0, true), end(1)],
            &[begin(), section(0), user("a", 0, true), end(2)],
            &[begin(), section(0), user("a", 0, false), end(0)],
            &[begin(), section(0), user("a", 0, false), user("b", 1, true), end(1)],
            &[begin(), section(0), user("a", 1, true), end(1)],
            &[begin(), section(0), end(0), section(1)],
            &[begin(), section(0), Item::Failed("no home".into()), end(0)],
        ];
        for items in bad {
            assert!(checked(items).is_err(), "{items:?}");
        }
        assert!(checked(&[begin(), end(0)]).is_ok());
    }
}
