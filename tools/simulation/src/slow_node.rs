//! One node misses many writes, and returns behind a thin link that may also be long. There are no other faults meanwhile.
//!
//! - `slow-node-catches-up`: it applies its backlog.
//! - `backlog-sent-once`: the log entries that it is sent have at most 1.5 times the size of that backlog.
//! - `serves-with-a-slow-node`: every write is acknowledged soon.
//! - `leaders-stable`: no partition changes its leader more than a few times.

use super::{
    clients::Client,
    faults::degrade_links,
    world::{World, name},
};
use rollcall_cluster::PartitionReport;
use rollcall_presence::{Intent, ListChanges, ListKind, PartitionId, UserId, partition_of};
use rollcall_testkit::network::LinkFault;
use std::{ops::Range, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// The fault number of the cut and of the thin link.
const FAULT: u64 = 4_000;
/// The writes that the node misses for each user, and the ids in each.
const WRITES: usize = 15;
const IDS: usize = 40;
const ID_BYTES: usize = 120;
/// The bandwidth. A partition's backlog takes one to three seconds.
const BYTES_PER_S: Range<u64> = 48_000..144_000;
/// The delay in each direction, ms.
const DELAYS_MS: [u64; 4] = [0, 40, 110, 150];
/// How long the link is thin: over twice the longest time that the backlog needs.
const LASTS: Duration = Duration::from_secs(30);
/// How long a write may take: a failover.
const WRITE_MAX: Duration = Duration::from_secs(5);
/// How often a term may rise: leaders are balanced when the node returns, and again when it counts as slow. Each may fail once.
const ELECTIONS_MAX: u64 = 4;

/// Whether a consensus seed ends with this scenario. These seeds have equal timeouts, and no repair.
pub(crate) fn is_drawn(seed: u64) -> bool {
    seed % 8 == 3
}

/// Runs the scenario on a cluster that has settled.
pub(crate) async fn catch_up(world: &Arc<World>, users: &[UserId]) {
    let (all, client) = (world.all(), Client::new(world, 0, Vec::new()));
    let Some((slow, _, node)) = world.rng.one(&world.running()).filter(|_| all.len() >= 3) else { return };
    degrade_links(world, FAULT, &all, slow, LinkFault::CUT);
    // Split votes can prolong the failover, which is not the subject here.
    sleep(WRITE_MAX).await;
    for user in users.iter().cycle().take(users.len() * WRITES) {
        write(&client, user, IDS).await;
    }
    let (before, sent_before) = (reports(world), world.net.entry_bytes_to(&name(slow)));
    let (bytes_per_s, delay_ms) = (Some(world.rng.within(BYTES_PER_S)), world.rng.one(&DELAYS_MS).unwrap_or(0));
    let thin = LinkFault { bytes_per_s, delay_ms, ..LinkFault::default() };
    world.note(format_args!("n{slow} returns with {thin:?}"));
    world.net.heal(FAULT);
    degrade_links(world, FAULT, &all, slow, thin);
    let began = Instant::now();
    for user in users.iter().cycle().take_while(|_| began.elapsed() < LASTS) {
        write(&client, user, 1).await;
        sleep(Duration::from_millis(500)).await;
    }
    for (before, after) in before.iter().zip(reports(world)) {
        let (id, elections) = (before.id, after.term.saturating_sub(before.term));
        if node.partition(id).status().is_some_and(|own| own.applied < before.committed) {
            world.record_violation("slow-node-catches-up", format!("n{slow} lacks the backlog of {id}"));
        }
        if elections > ELECTIONS_MAX {
            world.record_violation("leaders-stable", format!("{id} had {elections} elections while n{slow} was slow"));
        }
    }
    // A node without a replica still gets the placement's entries.
    let hosted = users.iter().filter(|user| node.partition(partition_of(user, world.partitions)).is_hosted());
    let backlog = hosted.count().max(1) * WRITES * IDS * ID_BYTES;
    let sent = world.net.entry_bytes_to(&name(slow)) - sent_before;
    let summary = format!("n{slow} was sent {sent} bytes of entries for a backlog of {backlog}");
    world.note(format_args!("{summary}"));
    if sent > backlog * 3 / 2 {
        world.record_violation("backlog-sent-once", summary);
    }
    world.net.heal(FAULT);
}

/// The report of the most advanced replica of each partition.
fn reports(world: &World) -> Vec<PartitionReport> {
    let newest = |id| {
        let reports = world.running().into_iter().filter_map(|(_, _, node)| node.partition(PartitionId(id)).status());
        reports.max_by_key(|report| (report.committed, report.term))
    };
    (0..world.partitions).filter_map(newest).collect()
}

/// Commits an entry with this many `ids`. They are always the same, so the log grows and the state does not.
async fn write(client: &Client, user: &UserId, ids: usize) {
    let add = (0..ids).filter_map(|n| UserId::new(&format!("{n:x<ID_BYTES$}")).ok()).collect();
    let intent = Intent::ChangeList(ListChanges { list: ListKind::Contacts, add, remove: Vec::new() });
    let acknowledged = async {
        while !client.write_now(user, intent.clone()).await {
            sleep(Duration::from_millis(100)).await;
        }
    };
    if timeout(WRITE_MAX, acknowledged).await.is_err() {
        client.world.record_violation("serves-with-a-slow-node", format!("a write for {user} took over {WRITE_MAX:?}"));
    }
}
