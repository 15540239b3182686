//! Serves the subscribes of one node in those partitions where that is possible without waiting.
//!
//! All viewers of a request share one lease check, one message to the actor and one view per partition and time slice.

use crate::{
    base::limits::SUBSCRIBE_SLICE_US,
    home::{partition::HomePartition, reads::public_presence},
    wire::batch::{KnownSubject, PartitionGrants, PartitionSubjects, SubjectGrant, SubscribeBatch},
};
use rollcall_cluster::{ReadError, View};
use rollcall_presence::{NodeInstance, Viewer};
use std::{
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    sync::Arc,
    time::Duration,
};
use tokio::{
    task::{consume_budget, yield_now},
    time::Instant,
};

const SLICE: Duration = Duration::from_micros(SUBSCRIBE_SLICE_US);
/// The parts that are prefetched together, and the most users among them. That is a fraction of a slice, and of the CPU's cache.
const PREFETCHED_PARTS: usize = 16;
const PREFETCHED_USERS: usize = 64;

/// The subjects of one viewer in one partition, and their place in the response.
struct Part<'a> {
    viewer: &'a Viewer,
    wanted: &'a PartitionSubjects,
    /// The leader term that has the watches: from the request, or from an earlier slice.
    registration: Option<u64>,
    grants: &'a mut Option<PartitionGrants>,
}

/// Registers the watches of `requests`, which come from one node, and returns the grants for each partition of each request.
///
/// They are `None` if this node does not hold the lease, the actor must respond first, or the store cannot be read. A
/// [`Subscribe`](crate::requests::watches::Subscribe) handles those cases.
pub(crate) async fn serve_subscribes(
    homes: &[Arc<HomePartition>],
    requests: &[SubscribeBatch],
) -> Vec<Option<PartitionGrants>> {
    let mut response = vec![None; requests.iter().map(|request| request.partitions.len()).sum()];
    let (mut parts, mut slice_end) = (by_partition(requests, &mut response), Instant::now() + SLICE);
    let mut rest = &mut parts[..];
    while let Some(partition) = rest.first().map(|part| part.wanted.partition) {
        let count = rest.partition_point(|part| part.wanted.partition == partition);
        let mut served = None;
        if let Some(home) = homes.get(usize::from(partition.0)) {
            home.guard("subscribing", || served = serve(home, &requests[0].instance, &mut rest[..count], slice_end));
        }
        rest = &mut rest[served.unwrap_or(count)..];
        if Instant::now() < slice_end {
            consume_budget().await;
        } else {
            // A busy worker polls its sockets only every few dozen tasks, which is long enough for Raft groups to lose their leaders.
            yield_now().await;
            slice_end = Instant::now() + SLICE;
        }
    }
    response
}

fn by_partition<'a>(requests: &'a [SubscribeBatch], response: &'a mut [Option<PartitionGrants>]) -> Vec<Part<'a>> {
    let all = requests.iter().flat_map(|of| of.partitions.iter().map(move |wanted| (&of.viewer, wanted)));
    let mut parts = Vec::with_capacity(response.len());
    parts.extend(all.zip(response).map(|((viewer, wanted), grants)| Part {
        viewer,
        wanted,
        registration: wanted.registration,
        grants,
    }));
    parts.sort_by_key(|part| part.wanted.partition);
    parts
}

/// Serves the parts of one partition until `slice_end`, and at least one. Returns how many, or `None` if it can serve none.
fn serve(home: &HomePartition, instance: &NodeInstance, parts: &mut [Part<'_>], slice_end: Instant) -> Option<usize> {
    let can_decide = home.reads.knows_visibility() || parts.iter().all(|part| part.viewer.service);
    if home.is_suspended() || !can_decide || !home.group.is_confirmed() {
        return None;
    }
    // Read before the watch is sent: if the term ends in between, the next subscribe sends the watch again.
    let registration = Some(BuildHasherDefault::<DefaultHasher>::default().hash_one(home.leader_term()?));
    // A watch stays in the table of a leader term for as long as the node watches the user. Most subscribes are for users that other
    // connections of the node watch already.
    let unregistered = parts.iter().filter(|part| part.registration != registration).map(|part| part.wanted);
    let users: Vec<_> = unregistered.flat_map(|wanted| &wanted.subjects).map(|subject| subject.user.clone()).collect();
    // The watch is sent before the read, so that the node gets every change that is applied after the read.
    if !users.is_empty() && !home.mailbox.try_watch(instance, users) {
        return None;
    }
    parts.iter_mut().for_each(|part| part.registration = registration);
    let read = |view: &View<'_>| {
        let (revision, mut served) = (view.ledger().revision, 0_usize);
        while served < parts.len() && (served == 0 || Instant::now() < slice_end) {
            if served.is_multiple_of(PREFETCHED_PARTS) {
                prefetch(view, &parts[served..parts.len().min(served + PREFETCHED_PARTS)]);
            }
            let Part { viewer, wanted, grants, .. } = &mut parts[served];
            let all: Result<_, _> = wanted.subjects.iter().map(|of| subject_grant(home, view, viewer, of)).collect();
            **grants = all.ok().map(|grants| PartitionGrants { revision, registration, grants });
            served += 1;
        }
        served
    };
    home.group.read(read).ok()
}

fn prefetch(view: &View<'_>, parts: &[Part<'_>]) {
    let mut users = Vec::with_capacity(PREFETCHED_USERS);
    users.extend(parts.iter().flat_map(|part| &part.wanted.subjects).take(PREFETCHED_USERS).map(|of| &of.user));
    if users.len() > 2 {
        view.prefetch(&users, &Vec::from_iter(parts.iter().map(|part| &part.viewer.user)));
    }
}

fn subject_grant(
    home: &HomePartition,
    view: &View<'_>,
    viewer: &Viewer,
    KnownSubject { user, version }: &KnownSubject,
) -> Result<SubjectGrant, ReadError> {
    // The usual case: a friend whom another connection of that node watches already.
    if version.is_some_and(|version| view.is_unchanged_for_contact(&viewer.user, user, version)) {
        return Ok(SubjectGrant { allowed: true, presence: None });
    }
    let (allowed, record) = home.reads.check_watch(view, viewer, user)?;
    let record = record.as_deref();
    let is_known = *version == Some(record.map_or(0, |record| record.shown.version));
    Ok(SubjectGrant { allowed, presence: (!is_known).then(|| Box::new(public_presence(user, record))) })
}
