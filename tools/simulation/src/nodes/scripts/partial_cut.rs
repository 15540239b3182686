//! Checks that during a lasting cut of single links, every node of a connected majority serves every partition that has a quorum there.
//!
//! The partition's home may be outside of that majority. Other nodes then relay requests but not changes, so a watch may be stale.

use crate::nodes::{
    DELIVERY_MAX, RETRY,
    socket::Socket,
    workload::{Server, Workload},
};
use crate::{run::placement, world::name};
use futures::future::join_all;
use rollcall_api::{rooms::RoomEntry, service::Delivery};
use rollcall_presence::{CommandReply, Meta, PartitionId, RoomId, UserId, partition_of, partition_of_room};
use rollcall_testkit::reach::Reach;
use std::{fmt::Debug, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// For how long a failed probe is repeated. Leaders may still move during a cut.
const RETRY_FOR: Duration = Duration::from_secs(5);

/// Probes all nodes and partitions that must be served.
pub(in crate::nodes) async fn check(workload: &Workload, reach: &Reach) {
    if !workload.world.features.cut_probes {
        return;
    }
    let mut probes = Vec::new();
    for (partition, at) in placement(&workload.world).assignments() {
        let voters: Vec<u64> = reach.nodes.iter().copied().filter(|n| at.voters.contains(&name(*n))).collect();
        let servers = workload.servers().into_iter();
        let serving = servers.filter(|server| must_serve(reach, server.incarnation.number, &voters));
        probes.extend(serving.map(|server| probe_with_retry(workload, reach, server, partition)));
    }
    join_all(probes).await;
}

/// Whether `node` is in a majority of nodes that all reach each other, and that includes a majority of `voters`.
fn must_serve(reach: &Reach, node: u64, voters: &[u64]) -> bool {
    (0..1_u32 << reach.nodes.len()).any(|set| {
        let chosen = reach.nodes.iter().enumerate().filter(|(index, _)| set >> index & 1 == 1);
        let group: Vec<u64> = chosen.map(|(_, n)| *n).collect();
        let has_majority_of = |all: &[u64]| all.iter().filter(|n| group.contains(n)).count() * 2 > all.len();
        group.contains(&node)
            && has_majority_of(&reach.nodes)
            && has_majority_of(voters)
            && group.iter().all(|one| group.iter().all(|other| reach.joins(*one, *other)))
    })
}

async fn probe_with_retry(workload: &Workload, reach: &Reach, server: Server, partition: PartitionId) {
    let (world, n, deadline) = (&workload.world, server.incarnation.number, Instant::now() + RETRY_FOR);
    while let Err(failure) = probe(workload, reach, &server, partition).await {
        let reason = format!("n{n} does not serve {partition}: {failure}");
        if Instant::now() >= deadline {
            return world.record_violation("majority-serves", format!("{reason}, in {reach:?}"));
        }
        world.note(format_args!("{reason}"));
        workload.count("cut_probe_retries");
        sleep(RETRY).await;
    }
    workload.count("cut_probes");
}

fn failed<E: Debug>(what: &str) -> impl Fn(E) -> String {
    move |error| format!("{what} failed with {error:?}")
}

/// Connects a new user of the partition, who watches, writes, and joins a room of the partition.
async fn probe(workload: &Workload, reach: &Reach, server: &Server, partition: PartitionId) -> Result<(), String> {
    let (count, number) = (workload.world.partitions, workload.unique());
    let names = || (0..1_000).map(|n| format!("probe{number}-{n}"));
    let user = names().filter_map(|id| UserId::new(&id).ok()).find(|user| partition_of(user, count) == partition);
    let room = names().filter_map(|id| RoomId::new(&id).ok()).find(|room| partition_of_room(room, count) == partition);
    let (user, room) = user.zip(room).ok_or("no id belongs to the partition")?;
    let mut socket = Socket::open(Some(server.clone()), &user, None, None).await.map_err(failed("a connect"))?;
    let home = workload.home(partition);
    let is_relayed = home.is_some_and(|home| !reach.joins(home.incarnation.number, server.incarnation.number));
    let mut result = watch_and_write(workload, &mut socket, &user, is_relayed).await;
    if result.is_ok() {
        result = join_and_read(&mut socket, &room).await;
    }
    socket.close();
    result
}

async fn watch_and_write(
    workload: &Workload,
    socket: &mut Socket,
    user: &UserId,
    is_relayed: bool,
) -> Result<(), String> {
    let mut shown = socket.connection().watch(vec![(user.clone(), None)]).await.map_err(failed("a watch"))?.pop();
    let reply = workload.write_at(Some(socket.server.clone()), user, workload.new_status(), None).await;
    let Some(CommandReply::Status { presence: written, .. }) = reply else { return Err("a write failed".into()) };
    if is_relayed && shown.as_ref().is_some_and(|shown| shown.stale) {
        workload.count("relayed_watches");
        return Ok(());
    }
    while !shown.as_ref().is_some_and(|shown| shown.version >= written.version && !shown.stale) {
        match timeout(DELIVERY_MAX, socket.next()).await {
            Ok(Some(Delivery::Presences(mut presences))) => shown = presences.pop(),
            other => {
                return Err(format!("a watch has {shown:?} after version {}, and gets {other:?}", written.version));
            }
        }
    }
    Ok(())
}

async fn join_and_read(socket: &mut Socket, room: &RoomId) -> Result<(), String> {
    let entry = RoomEntry { state: Meta::empty(), is_listed: true };
    let list = socket.connection().join_room(room.clone(), Some(entry)).await.map_err(failed("a join"))?;
    let page = socket.server.service().room_members(room, None, 10, false).await.map_err(failed("a room read"))?;
    let is_listed = page.members.iter().any(|member| list.me.as_ref() == Some(&member.member));
    is_listed.then_some(()).ok_or_else(|| format!("a read of {room} lacks the member {:?}", list.me))
}

/// Tests which nodes must serve, where the first of five nodes reaches only the fourth, and the fifth is dead.
pub(in crate::nodes) fn self_test() -> Result<(), String> {
    let reach = Reach { nodes: (1..=5).collect(), dead: Some(5), cut: [(1, 2), (1, 3)].into() };
    let serving = |voters: [u64; 3]| Vec::from_iter((1..=5).filter(|n| must_serve(&reach, *n, &voters)));
    match (&serving([1, 2, 3])[..], &serving([1, 4, 5])[..]) {
        ([2, 3, 4], []) => Ok(()),
        found => Err(format!("partial cut: {found:?}")),
    }
}
