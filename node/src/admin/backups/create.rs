//! Creates a backup of the whole cluster, one partition at a time, as fast as the client reads it.

use super::slot::BackupSlot;
use crate::{
    base::limits::{BACKUP_IDLE_MS, BACKUP_PAGE_MS, BACKUP_RETRY_MS, BACKUP_TRIES, RETRY_AFTER_MS},
    edge::node::Node,
    home::storage::backup_sections::{SectionError, SectionPage, SectionReply},
    routing::homes::Homes,
    wire::{error::NotLeader, peer::PeerRequest},
};
use futures::stream::BoxStream;
use rollcall_api::{BackupChunk, service::ServiceError};
use rollcall_cluster::{
    Role,
    backup::{BackupTotals, Item},
};
use rollcall_presence::{NodeInstance, NodeName, PartitionId, message_codec};
use std::{sync::Arc, time::Duration};
use tokio::{sync::mpsc, time::Instant};

/// How many nodes are tried in a row to find a home: the known leader, and the one that it redirects to.
const HOPS_MAX: u32 = 2;

/// After each page a backup pauses for as long as reading it took, so that it occupies the home at most half of the time. This is the
/// longest pause: any more of that time was spent on the network, or waiting for a busy home.
const PAGE_PAUSE_MAX: Duration = Duration::from_millis(2);

/// For the home of a partition: a page of its users.
#[derive(Debug)]
pub(crate) struct ReadSection {
    partition: PartitionId,
    /// The number of the backup.
    backup: u64,
    /// The ticket that came with the previous page; `None` for the first one.
    ticket: Option<u64>,
}
message_codec!(ReadSection { partition, backup, ticket });

impl PeerRequest for ReadSection {
    type Reply = SectionReply;
    type Server = Homes;

    async fn serve(self, homes: &Homes, _: &NodeInstance) -> Option<SectionReply> {
        let Some(home) = homes.partition(self.partition) else { return Some(Err(NotLeader { leader: None })) };
        Some(homes.backup_sections().read(home, self.backup, self.ticket).await)
    }
}

/// Creates the backups of one node.
#[derive(Default)]
pub(crate) struct BackupCreator(BackupSlot);

/// Why an attempt to read a section failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Cause {
    #[error("it has no reachable leader; check `rollcall status`")]
    NoLeader,
    #[error("its leader is serving too many other backups; retry in a minute")]
    Busy,
    #[error("its snapshot expired or overflowed while the client accepted no data for {0} s; back up to a file first")]
    Paused(u64),
    #[error(
        "its users change faster than the client downloads them, or its rows are damaged; the log of its leader says \
         which. If the reader is slow, back up to a file first"
    )]
    Broken,
}

impl Cause {
    /// The cause of a reply without a page. The client had taken `waited` to accept the previous page.
    fn of(reply: Option<SectionReply>, waited: Duration) -> Self {
        match reply {
            Some(Ok(Err(SectionError::Busy))) => Self::Busy,
            Some(Ok(Err(SectionError::Broken))) => {
                if waited < Duration::from_millis(BACKUP_IDLE_MS) {
                    Self::Broken
                } else {
                    Self::Paused(waited.as_secs())
                }
            }
            _ => Self::NoLeader,
        }
    }
}

enum BackupStop {
    /// The client no longer reads it.
    ClientGone,
    /// The section could not be read. `begun` says whether the client got a part of it.
    Unreadable { begun: bool, cause: Cause },
}

impl From<mpsc::error::SendError<BackupChunk>> for BackupStop {
    fn from(_: mpsc::error::SendError<BackupChunk>) -> Self {
        Self::ClientGone
    }
}

impl BackupCreator {
    /// Begins a backup. Returns its bytes, which are produced as they are read.
    ///
    /// # Errors
    /// `Unavailable` when this node is already creating one.
    pub(crate) fn begin(
        &self,
        node: &Arc<Node>,
        cluster_id: &str,
    ) -> Result<BoxStream<'static, BackupChunk>, ServiceError> {
        let mut random_bytes = [0; 8];
        getrandom::fill(&mut random_bytes).map_err(|_| ServiceError::Internal)?;
        let backup = u64::from_le_bytes(random_bytes);
        let begin = Item::Begin { backup, cluster_id: cluster_id.to_owned(), taken_at: node.clock.unix_ms() };
        let homes = node.homes.clone();
        let pages = self.0.start(|out| async move {
            if write_backup(&homes, backup, begin, &out).await.is_err() {
                tracing::info!("backup aborted: the connection to the client has closed");
            }
        });
        pages.ok_or(ServiceError::Unavailable {
            why: "this node is already creating a backup; retry when it has finished, or use another node",
            after_ms: RETRY_AFTER_MS,
        })
    }
}

async fn write_backup(
    homes: &Homes,
    backup: u64,
    begin: Item,
    out: &mpsc::Sender<BackupChunk>,
) -> Result<(), BackupStop> {
    out.send(begin.sealed().into()).await?;
    let mut totals = BackupTotals::default();
    for home in homes.partitions() {
        match section(homes, home.id(), backup, out).await {
            Ok(of_section) => totals = totals.plus(of_section),
            Err(BackupStop::Unreadable { cause, .. }) => {
                let why = format!("partition {} could not be read in {BACKUP_TRIES} attempts: {cause}", home.id());
                tracing::warn!(why, "backup failed");
                out.send(Item::Failed(why).sealed().into()).await?;
                return Ok(());
            }
            Err(client_gone) => return Err(client_gone),
        }
    }
    out.send(BackupChunk { bytes: Item::End(totals).sealed().into(), is_end: true }).await?;
    Ok(())
}

/// Sends one section, and starts over a limited number of times if it cannot be read.
async fn section(
    homes: &Homes,
    partition: PartitionId,
    backup: u64,
    out: &mpsc::Sender<BackupChunk>,
) -> Result<BackupTotals, BackupStop> {
    for _ in 1..BACKUP_TRIES {
        match try_section(homes, partition, backup, out).await {
            Err(BackupStop::Unreadable { begun, cause }) => {
                tracing::info!(%partition, %cause, "reading a partition again for a backup");
                if begun {
                    out.send(Item::CancelSection.sealed().into()).await?;
                }
                tokio::time::sleep(Duration::from_millis(BACKUP_RETRY_MS)).await;
            }
            done => return done,
        }
    }
    try_section(homes, partition, backup, out).await
}

async fn try_section(
    homes: &Homes,
    partition: PartitionId,
    backup: u64,
    out: &mpsc::Sender<BackupChunk>,
) -> Result<BackupTotals, BackupStop> {
    let FirstPage { at, page: mut next } =
        begin(homes, partition, backup).await.map_err(|cause| BackupStop::Unreadable { begun: false, cause })?;
    let mut totals = BackupTotals::default();
    loop {
        let SectionPage { ticket, page } = next;
        totals = totals.plus(page.totals);
        let received = Instant::now();
        if !page.items.is_empty() {
            out.send(page.items.into()).await?;
        }
        if page.is_end {
            return Ok(totals);
        }
        let request = ReadSection { partition, backup, ticket: Some(ticket) };
        let started = Instant::now();
        next = match send_request(homes, at.as_ref(), request).await {
            Some(Ok(Ok(page))) => page,
            reply => return Err(BackupStop::Unreadable { begun: true, cause: Cause::of(reply, started - received) }),
        };
        tokio::time::sleep(started.elapsed().min(PAGE_PAUSE_MAX)).await;
    }
}

/// A section that was begun.
struct FirstPage {
    /// The home's node; `None` for this node.
    at: Option<NodeName>,
    page: SectionPage,
}

/// Begins a section at its home.
async fn begin(homes: &Homes, partition: PartitionId, backup: u64) -> Result<FirstPage, Cause> {
    let home = homes.partition(partition).ok_or(Cause::NoLeader)?;
    let this = &homes.peers().this().node;
    let mut at = match home.role() {
        Role::Leader { .. } => None,
        Role::Follower { leader } => Some(leader.ok_or(Cause::NoLeader)?),
    };
    for _ in 0..HOPS_MAX {
        let here = at.as_ref().filter(|node| *node != this).cloned();
        match send_request(homes, here.as_ref(), ReadSection { partition, backup, ticket: None }).await {
            Some(Ok(Ok(page))) => return Ok(FirstPage { at: here, page }),
            Some(Err(NotLeader { leader: Some(leader) })) => at = Some(leader),
            reply => return Err(Cause::of(reply, Duration::ZERO)),
        }
    }
    Err(Cause::NoLeader)
}

async fn send_request(homes: &Homes, at: Option<&NodeName>, request: ReadSection) -> Option<SectionReply> {
    match at {
        None => request.serve(homes, homes.peers().this()).await,
        Some(node) => homes.peers().request(node, &request, Duration::from_millis(BACKUP_PAGE_MS)).await.ok(),
    }
}
