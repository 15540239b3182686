//! A gateway needs only most partitions, and its newest connection wins in all of them.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use futures::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use rollcall_presence::{UserId, partition_of};
use rollcall_tests::{Client, Cut, HttpCluster, ProcessCluster, Socket, StatusAnswer, eventually};
use serde_json::{Value, json};
use tokio::sync::Mutex;

/// Several clusters of five nodes that start at once overload two cores.
static FIVE_NODES: Mutex<()> = Mutex::const_new(());

/// Two of five nodes, without which fewer than half of the partitions have no quorum.
struct Loss {
    nodes: [usize; 2],
    survivor: usize,
    /// Streams whose users are in one of those partitions: in partition 0, if possible.
    lost: [u64; 3],
    healthy: [u64; 2],
}

impl Loss {
    async fn plan(admin: &Client) -> Self {
        let status = eventually("the status", async || StatusAnswer::ask(admin).await).await;
        let partitions = status.partitions();
        let lost_without = |nodes: &[usize; 2]| {
            let hosts =
                |id: usize, at: usize| partitions[id]["replicas"].to_string().contains(&format!("\"n{}\"", at + 1));
            Vec::from_iter((0..partitions.len()).filter(|id| nodes.iter().all(|at| hosts(*id, *at))))
        };
        let pairs = (0..5).flat_map(|one| (0..one).map(move |other| [one, other]));
        let fitting = pairs.filter(|nodes| (1..partitions.len() / 2).contains(&lost_without(nodes).len()));
        let nodes = fitting.min_by_key(lost_without).expect("two nodes");
        let ids = lost_without(&nodes);
        let id = |stream: &u64| {
            usize::from(partition_of(&UserId::new(&format!("u{stream}")).expect("an id"), partitions.len() as u16).0)
        };
        let (mut lost, mut healthy) = ((0..).filter(|n| id(n) == ids[0]), (0..).filter(|n| !ids.contains(&id(n))));
        Self {
            nodes,
            survivor: (0..5).find(|at| !nodes.contains(at)).expect("a third node"),
            lost: std::array::from_fn(|_| lost.next().expect("a user")),
            healthy: std::array::from_fn(|_| healthy.next().expect("a user")),
        }
    }
}

async fn try_open(gateway: &mut Socket, stream: u64) -> Value {
    gateway
        .ask(json!({"type": "open", "streams": [{"stream": stream, "user": format!("u{stream}"), "watch": "none"}]}))
        .await
}

/// Opens a stream as soon as that is possible. Returns whether its session is new.
async fn open(gateway: &mut Socket, stream: u64) -> bool {
    let attempt = async || Some(try_open(gateway, stream).await).filter(|opened| opened["failed"] == json!([]));
    eventually("the stream opens", attempt).await["new"] != json!([])
}

async fn gateway_with(service: &Client, streams: &[u64]) -> Socket {
    let mut gateway = service.gateway("").await;
    for stream in streams {
        assert!(open(&mut gateway, *stream).await);
    }
    gateway
}

async fn try_resume(service: Client, token: &str) -> Option<Socket> {
    let gateway = Socket::try_gateway(&service.address, &service.token, &format!("resume={token}")).await.ok()?;
    assert_eq!(gateway.welcome["resumed"], true);
    Some(gateway)
}

async fn resume(service: &Client, token: &str) -> Socket {
    eventually("the gateway resumes", async || try_resume(service.clone(), token).await).await
}

async fn until_status(service: &Client, stream: u64, status: &str) {
    eventually(&format!("u{stream} is {status}"), async || {
        let presence = service.get(&format!("/v1/users/u{stream}/presence")).await.json();
        (presence["status"] == status && presence["stale"] == false).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_lost_partition_affects_only_its_own_streams_and_keeps_their_sessions() {
    let _turn = FIVE_NODES.lock().await;
    let mut cluster = ProcessCluster::plan(5).set("presence.grace_ms", "10s").start().await;
    let Loss { nodes, survivor, lost: [waiting, unnamed, closed], healthy: [kept, forgotten] } =
        Loss::plan(&cluster.admin(0)).await;
    let service = cluster.service(survivor);
    let mut old = gateway_with(&service, &[waiting, unnamed, closed, kept, forgotten]).await;
    nodes.into_iter().for_each(|at| cluster.kill9(at));
    old.must(json!({"type": "close", "streams": [closed]})).await;
    let mut new = resume(&service, &old.resume()).await;
    assert!(!open(&mut new, kept).await);
    for stream in [waiting, closed] {
        assert_eq!(try_open(&mut new, stream).await["failed"][0]["code"], "unavailable");
    }
    new.must(json!({"type": "close", "streams": [closed]})).await;
    assert_eq!(try_open(&mut new, closed).await["failed"][0]["code"], "unavailable", "this does not undo the close");
    new.must(json!({"type": "synced"})).await;
    until_status(&service, forgotten, "offline").await;

    // A new gateway connects too. Once it has expired, the outage has outlasted the grace period of the old connection.
    drop(gateway_with(&service, &[forgotten]).await);
    until_status(&service, forgotten, "offline").await;
    new.ask(json!({"type": "ping"})).await;
    cluster.restart(nodes[0]);
    assert!(!open(&mut new, waiting).await);
    for (stream, status) in [(unnamed, "offline"), (closed, "offline"), (waiting, "online"), (kept, "online")] {
        until_status(&service, stream, status).await;
    }
}

#[tokio::test]
async fn an_expired_lease_ends_only_the_sessions_of_its_partition() {
    let _turn = FIVE_NODES.lock().await;
    let mut cluster = ProcessCluster::plan(5).set("presence.grace_ms", "10s").start().await;
    let Loss { nodes, survivor, lost: [waiting, ..], healthy: [expired, _] } = Loss::plan(&cluster.admin(0)).await;
    let service = cluster.service(survivor);
    let old = gateway_with(&service, &[waiting, expired]).await;
    let token = old.resume();
    nodes.into_iter().for_each(|at| cluster.kill9(at));
    drop(old);
    until_status(&service, expired, "offline").await;
    cluster.awake(nodes[0]);
    until_status(&service, waiting, "online").await;
    let mut new = resume(&service, &token).await;
    assert_eq!([open(&mut new, waiting).await, open(&mut new, expired).await], [false, true]);
}

#[tokio::test]
async fn exactly_one_of_concurrent_resumes_wins() {
    let _turn = FIVE_NODES.lock().await;
    let mut cluster = ProcessCluster::plan(5).set("presence.grace_ms", "1m").start().await;
    let Loss { nodes, survivor, healthy, .. } = Loss::plan(&cluster.admin(0)).await;
    let token = gateway_with(&cluster.service(survivor), &healthy).await.resume();
    for round in 0..5 {
        if round == 4 {
            nodes.into_iter().for_each(|at| cluster.kill9(at));
        }
        let welcomed = eventually("a resume succeeds", async || {
            let attempts =
                join_all(cluster.running().into_iter().map(|at| try_resume(cluster.service(at), &token))).await;
            attempts.iter().any(Option::is_some).then_some(attempts)
        });
        let mut all = Vec::from_iter(welcomed.await.into_iter().flatten());
        let losers = all.len() - 1;
        let goodbyes = FuturesUnordered::from_iter(all.iter_mut().enumerate().map(|(at, gateway)| async move {
            assert_eq!(gateway.frame().await["reason"], "replaced");
            at
        }));
        let replaced: Vec<usize> = goodbyes.take(losers).collect().await;
        let winner = (0..=losers).find(|at| !replaced.contains(at)).unwrap();
        for stream in healthy {
            assert!(!open(&mut all[winner], stream).await);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_missed_a_resume_rejects_a_write_or_close_from_the_old_connection() {
    let _turn = FIVE_NODES.lock().await;
    let cluster = HttpCluster::plan(5).with(|s| s.presence.grace_ms = 60_000).start().await;
    let Loss { nodes, survivor, lost: [stream, ..], .. } = Loss::plan(&cluster.admin(0)).await;
    let [minority, majority] = [nodes[0], survivor].map(|at| cluster.client(at, "chat", "service"));
    let (mut old, names) = (gateway_with(&minority, &[stream]).await, cluster.names());
    // The stream's partition keeps its quorum, on the side of the old connection.
    for other in (0..5).filter(|at| !nodes.contains(at)) {
        nodes.into_iter().for_each(|at| cluster.links.cut(&names[at], &names[other], Cut::Broken));
    }
    let mut new = resume(&majority, &old.resume()).await;
    let frames = json!([{"stream": stream, "frame": {"type": "status", "id": 1, "status": "dnd"}}]);
    let _ = old.try_send(&json!({"type": "send", "frames": frames})).await;
    let response = old.frame().await;
    assert!(response["frames"][0]["frame"]["code"] == "unavailable" || response["type"] == "goodbye", "{response}");
    cluster.links.heal();
    old.close(Some(1000)).await;
    assert!(!open(&mut new, stream).await);
    until_status(&majority, stream, "online").await;
    drop(new);
    cluster.stop().await;
}
