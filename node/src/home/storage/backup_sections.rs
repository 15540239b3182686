//! The backup sections that are being read from this node's homes. Their number is limited, and one that is not read any further is
//! dropped.

use crate::{
    base::limits::{BACKUP_ABANDONED_MS, BACKUP_IDLE_MS, BACKUP_READERS_MAX},
    home::partition::HomePartition,
    wire::error::NotLeader,
};
use parking_lot::Mutex;
use rollcall_cluster::{
    Role,
    backup::{BackupPage, BackupReader, ReadBackupError},
};
use rollcall_presence::{PartitionId, UnixMs, message_codec};
use std::{collections::HashMap, time::Duration};
use tokio::time::Instant;

/// A page of a partition's users, for a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SectionPage {
    /// The ticket for requesting the next page from this node.
    pub ticket: u64,
    pub page: BackupPage,
}
message_codec!(SectionPage { ticket, page });

/// Why a home gives no page of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SectionError {
    /// Too many sections are being read here.
    Busy,
    /// This node cannot confirm that it is the home, or no longer has a replica.
    NoHome,
    /// The section that was begun is lost, and must start over.
    Broken,
}
message_codec!(enum SectionError {
    0 => Busy,
    1 => NoHome,
    2 => Broken,
});

pub type SectionReply = Result<Result<SectionPage, SectionError>, NotLeader>;

/// A section that is being read.
struct OpenSection {
    reader: BackupReader,
    partition: PartitionId,
    used: Instant,
}

#[derive(Default)]
struct SectionTable {
    held: HashMap<u64, OpenSection>,
    /// Sections that are not in the table because a page of them is being read right now.
    reading: usize,
    /// The number of the last section, which is its ticket.
    last: u64,
}

/// The sections that are being read here.
#[derive(Default)]
pub struct BackupSections(Mutex<SectionTable>);

impl BackupSections {
    /// Drops sections that were not read for a while, because changed rows are kept in memory for them.
    pub fn drop_idle(&self) {
        let idle = Duration::from_millis(BACKUP_ABANDONED_MS);
        self.0.lock().held.retain(|_, held| held.used.elapsed() < idle);
    }

    fn begin(&self, home: &HomePartition, backup: u64, alive_until: UnixMs) -> Result<SectionPage, SectionError> {
        let ticket = {
            let mut table = self.0.lock();
            if table.held.len() + table.reading >= BACKUP_READERS_MAX {
                let oldest = table.held.iter().map(|(ticket, held)| (held.used, *ticket)).min();
                let idle = oldest.filter(|(used, _)| used.elapsed() >= Duration::from_millis(BACKUP_IDLE_MS));
                table.held.remove(&idle.ok_or(SectionError::Busy)?.1);
            }
            table.reading += 1;
            table.last += 1;
            table.last
        };
        let begun = home.group().begin_backup(backup, alive_until).map_err(|_| SectionError::NoHome);
        self.read_page(home, ticket, begun)
    }

    fn next(&self, home: &HomePartition, ticket: u64) -> Result<SectionPage, SectionError> {
        let reader = {
            let mut table = self.0.lock();
            match table.held.remove(&ticket) {
                Some(held) if held.partition == home.id() => {
                    table.reading += 1;
                    held.reader
                }
                _ => return Err(SectionError::Broken),
            }
        };
        self.read_page(home, ticket, Ok(reader))
    }

    /// Reads the next page of a section that was taken out of the table. Puts the section back if there is more.
    fn read_page(
        &self,
        home: &HomePartition,
        ticket: u64,
        reader: Result<BackupReader, SectionError>,
    ) -> Result<SectionPage, SectionError> {
        let read = reader.and_then(|mut reader| match home.group().read_backup(&mut reader) {
            Ok(page) => Ok((page, reader)),
            Err(error) => {
                tracing::warn!(partition = %home.id(), %error, "failed to read a partition for a backup");
                Err(if matches!(error, ReadBackupError::NotHosted(_)) {
                    SectionError::NoHome
                } else {
                    SectionError::Broken
                })
            }
        });
        let mut table = self.0.lock();
        table.reading -= 1;
        let (page, reader) = read?;
        if !page.is_end {
            table.held.insert(ticket, OpenSection { reader, partition: home.id(), used: Instant::now() });
        }
        Ok(SectionPage { ticket, page })
    }

    /// Reads a page of a section at its home. Without a ticket this is the first page, and only a home that holds its lease may begin.
    pub async fn read(&self, home: &HomePartition, backup: u64, ticket: Option<u64>) -> SectionReply {
        if let Some(ticket) = ticket {
            return Ok(self.next(home, ticket));
        }
        match home.role() {
            Role::Follower { leader } => Err(NotLeader { leader }),
            // The backup must contain every write that was acknowledged before it.
            Role::Leader { .. } => match home.confirm_lease().await {
                Ok(()) => Ok(self.begin(home, backup, home.alive_until().await)),
                Err(_) => Ok(Err(SectionError::NoHome)),
            },
        }
    }
}
