//! Creates a backup of the whole cluster, one partition at a time, as fast as the client reads it.

use crate::{
    limits::{BACKUP_CONCURRENCY, BACKUP_PAGE_MS, BACKUP_PAGES_AHEAD, BACKUP_RETRY_MS, BACKUP_TRIES, RETRY_AFTER_MS},
    messages::peer::{PeerReply, PeerRequest, SectionPage},
    node::Node,
    routing::homes::Homes,
};
use futures::stream::BoxStream;
use rollcall_api::{BackupChunk, service::ServiceError};
use rollcall_cluster::{
    Role,
    backup::{BackupTotals, Item},
};
use rollcall_presence::{NodeName, PartitionId};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Semaphore, mpsc},
    time::Instant,
};

/// How many nodes are tried in a row to find a home: the known leader, and the one that it redirects to.
const HOPS_MAX: u32 = 2;

/// After each page a backup pauses for as long as reading it took, so that it occupies the home at most half of the time. This is the
/// longest pause: any more of that time was spent on the network.
const PAGE_PAUSE_MAX: Duration = Duration::from_millis(20);

/// Limits the backups that a node creates concurrently.
pub(crate) struct BackupCreator(Arc<Semaphore>);

impl Default for BackupCreator {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(BACKUP_CONCURRENCY)))
    }
}

/// Why a backup stops.
enum BackupStop {
    /// The client no longer reads it.
    ClientGone,
    /// The section could not be read. `begun` says whether the client got a part of it.
    Unreadable { begun: bool },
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
    /// `Unavailable` when this node is at its limit of concurrent backups.
    pub(crate) fn begin(
        &self,
        node: &Arc<Node>,
        cluster_id: &str,
    ) -> Result<BoxStream<'static, BackupChunk>, ServiceError> {
        let permit = Arc::clone(&self.0).try_acquire_owned().map_err(|_| ServiceError::Unavailable {
            why: "this node is already creating a backup; retry when it has finished",
            after_ms: RETRY_AFTER_MS,
        })?;
        let mut random_bytes = [0; 8];
        getrandom::fill(&mut random_bytes).map_err(|_| ServiceError::Internal)?;
        let backup = u64::from_le_bytes(random_bytes);
        let begin = Item::Begin { backup, cluster_id: cluster_id.to_owned(), taken_at: node.clock.unix_ms() };
        let (out, receiver) = mpsc::channel(BACKUP_PAGES_AHEAD);
        let homes = node.homes.clone();
        tokio::spawn(async move {
            let _permit = permit;
            if write_backup(&homes, backup, begin, &out).await.is_err() {
                tracing::info!("backup aborted: the client stopped reading");
            }
        });
        let pages =
            futures::stream::unfold(receiver, |mut receiver| async move { Some((receiver.recv().await?, receiver)) });
        Ok(Box::pin(pages))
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
            Err(BackupStop::Unreadable { .. }) => {
                let why = format!(
                    "partition {} could not be read in {BACKUP_TRIES} attempts: it has no leader, or its users \
                     change faster than the client downloads them",
                    home.id()
                );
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
    for _ in 0..BACKUP_TRIES {
        match try_section(homes, partition, backup, out).await {
            Err(BackupStop::Unreadable { begun }) => {
                if begun {
                    out.send(Item::CancelSection.sealed().into()).await?;
                }
                tokio::time::sleep(Duration::from_millis(BACKUP_RETRY_MS)).await;
            }
            done => return done,
        }
    }
    Err(BackupStop::Unreadable { begun: false })
}

async fn try_section(
    homes: &Homes,
    partition: PartitionId,
    backup: u64,
    out: &mpsc::Sender<BackupChunk>,
) -> Result<BackupTotals, BackupStop> {
    let FirstPage { at, page: mut next } =
        begin(homes, partition, backup).await.ok_or(BackupStop::Unreadable { begun: false })?;
    let mut totals = BackupTotals::default();
    loop {
        let SectionPage { ticket, page } = next;
        totals = totals.plus(page.totals);
        if !page.items.is_empty() {
            out.send(page.items.into()).await?;
        }
        if page.is_end {
            return Ok(totals);
        }
        let request = PeerRequest::Section { partition, backup, ticket: Some(ticket) };
        let started = Instant::now();
        next = match send_request(homes, at.as_ref(), request).await {
            Some(PeerReply::Section(Ok(page))) => page,
            _ => return Err(BackupStop::Unreadable { begun: true }),
        };
        tokio::time::sleep(started.elapsed().min(PAGE_PAUSE_MAX)).await;
    }
}

/// A section that was begun.
struct FirstPage {
    /// The home's node; `None` for this node.
    at: Option<NodeName>,
    /// The first page.
    page: SectionPage,
}

/// Begins a section at its home.
async fn begin(homes: &Homes, partition: PartitionId, backup: u64) -> Option<FirstPage> {
    let home = homes.partition(partition)?;
    let this = &homes.peers().this().node;
    let mut at = match home.role() {
        Role::Leader { .. } => None,
        Role::Follower { leader } => Some(leader?),
    };
    for _ in 0..HOPS_MAX {
        let here = at.as_ref().filter(|node| *node != this).cloned();
        match send_request(homes, here.as_ref(), PeerRequest::Section { partition, backup, ticket: None }).await? {
            PeerReply::Section(Ok(page)) => return Some(FirstPage { at: here, page }),
            PeerReply::NotLeader { leader } => at = Some(leader?),
            _ => return None,
        }
    }
    None
}

async fn send_request(homes: &Homes, at: Option<&NodeName>, request: PeerRequest) -> Option<PeerReply> {
    match at {
        None => Some(homes.reply(request).await),
        Some(node) => homes.peers().request(node, &request, Duration::from_millis(BACKUP_PAGE_MS)).await.ok(),
    }
}
