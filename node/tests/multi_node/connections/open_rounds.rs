//! Connections that open at the same time take one request for each partition.

use crate::multi_node::{
    batching::user_in,
    client::{Client, Services},
    links::Sent,
    rooms::fencing::gateway,
    stage::{DEADLINE, Stage},
};
use futures::{future::join_all, poll};
use rollcall_api::service::{
    Caller, ConnectRequest, ConnectedGateway, Connection, GroupScope, NewSession, ServiceError, StreamRequest,
    prelude::*,
};
use rollcall_node::{
    base::limits::OPENS_PER_REQUEST,
    requests::table::AnyHomeRequest,
    routing::to_home::{Opens, ToHome},
};
use rollcall_presence::{
    Activity, Device, Intent, PartitionId, UserId, Viewer,
    restrictions::{Denial, RestrictionChange, UserToken},
};
use tokio::{task::unconstrained, time::timeout};

/// The node of the connections. Partitions 0 and 3 are at home on node 0.
const HERE: usize = 2;
const CROWD: usize = 12;

fn users_in(partition: u16, count: usize) -> Vec<UserId> {
    Vec::from_iter((1..=count).map(|nth| user_in(partition, nth)))
}

/// The partition and the size of each request with opens that [`HERE`] has sent since the last call.
fn take_requests(stage: &Stage) -> Vec<(u16, usize)> {
    let size = |(_, sent): (_, Sent)| match (sent.request::<Opens>(), sent.home_request()) {
        (Some(opens), _) => Some((opens.partition.0, opens.calls.len())),
        (_, Some(AnyHomeRequest::Open(_))) => Some((sent.request::<ToHome>()?.partition.0, 1)),
        _ => None,
    };
    let mut requests = Vec::from_iter(stage.nodes[HERE].links.sent.lock().unwrap().drain(..).filter_map(size));
    requests.sort_unstable();
    requests
}

async fn open(gateway: &ConnectedGateway, number: usize, user: &UserId) -> Result<Box<dyn Connection>, ServiceError> {
    let request =
        StreamRequest { user: user.clone(), device: None, activity: None, watch_contacts: false, setting: false };
    Ok(unconstrained(gateway.streams.clone().open(number as i64, request)).await?.0)
}

/// A gateway that has just confirmed its epoch, so that its opens wait for nothing else.
async fn ready_gateway(stage: &Stage) -> ConnectedGateway {
    let gateway = gateway(stage, HERE, None).await;
    open(&gateway, 1_000, &user_in(1, 0)).await.unwrap();
    take_requests(stage);
    gateway
}

async fn sessions(stage: &Stage, user: &UserId) -> Vec<String> {
    let listed = stage.service(0).sessions(&Caller::EXEMPT, user).await.unwrap();
    Vec::from_iter(listed.iter().map(|session| session.session.to_string()))
}

#[tokio::test(start_paused = true)]
async fn sockets_share_a_request_and_each_gets_its_own_session() {
    let (stage, users) = (Stage::new().await, users_in(0, CROWD));
    let clients = unconstrained(join_all(users.iter().map(|user| Client::connect(&stage, HERE, user)))).await;
    assert_eq!(take_requests(&stage), [(0, CROWD)]);
    for (user, client) in users.iter().zip(&clients) {
        assert_eq!(sessions(&stage, user).await, [client.welcome.session.as_ref().unwrap().to_string()]);
    }
    drop(clients);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_cannot_commit_holds_no_stream_of_another_one_on_its_node() {
    let stage = Stage::new().await;
    let (gateway, stuck, healthy) = (ready_gateway(&stage).await, users_in(0, CROWD), users_in(3, CROWD));
    let no_quorum = stage.group(0, &stuck[0]).proposals.lock().await;
    let mut waiting = join_all(stuck.iter().enumerate().map(|(n, user)| open(&gateway, n, user)));
    assert!(poll!(&mut waiting).is_pending());
    let opening = join_all(healthy.iter().enumerate().map(|(n, user)| open(&gateway, CROWD + n, user)));
    tokio::select! {
        biased;
        _ = &mut waiting => panic!("opened without a commit"),
        opened = timeout(DEADLINE, opening) => assert!(opened.unwrap().iter().all(Result::is_ok)),
    }
    assert_eq!(take_requests(&stage), [(0, CROWD), (3, CROWD)]);
    drop(no_quorum);
    assert!(waiting.await.iter().all(Result::is_ok));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn every_member_of_a_round_follows_a_redirect() {
    let stage = Stage::new().await;
    let (gateway, users) = (ready_gateway(&stage).await, users_in(0, CROWD));
    stage.set_known_leader(PartitionId(0), HERE, Some(1));
    let opened = join_all(users.iter().enumerate().map(|(n, user)| open(&gateway, n, user))).await;
    assert!(opened.iter().all(Result::is_ok));
    assert_eq!(take_requests(&stage), [(0, CROWD); 2]);
    for user in &users {
        assert_eq!(sessions(&stage, user).await.len(), 1);
    }
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn opens_beyond_the_limit_of_a_request_are_not_lost() {
    let stage = Stage::new().await;
    let (gateway, users) = (ready_gateway(&stage).await, users_in(0, OPENS_PER_REQUEST + 1));
    let mut opens = Vec::from_iter(users.iter().enumerate().map(|(n, user)| Box::pin(open(&gateway, n, user))));
    for opening in &mut opens {
        assert!(poll!(opening).is_pending());
    }
    assert!(join_all(opens).await.iter().all(Result::is_ok));
    assert_eq!(take_requests(&stage), [(0, 1), (0, OPENS_PER_REQUEST)]);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_banned_member_is_rejected_and_the_others_connect() {
    let (stage, users) = (Stage::new().await, users_in(0, 4));
    stage.write(0, &users[1], Intent::Restrict(RestrictionChange::Ban(None))).await.unwrap();
    let connect = |user: &UserId| {
        stage.service(HERE).connect(ConnectRequest {
            token: Some(UserToken { user: user.clone(), issued_at: None }),
            viewer: Viewer { user: user.clone(), service: false },
            session: Some(NewSession::new(Device::unknown(), Activity::Active, None)),
            group_scope: GroupScope::All,
            watch_contacts: false,
            setting: false,
        })
    };
    let connected = unconstrained(join_all(users.iter().map(connect))).await;
    assert_eq!(take_requests(&stage), [(0, users.len())]);
    assert_eq!(Vec::from_iter(connected.iter().map(Result::is_ok)), [true, false, true, true]);
    assert!(matches!(connected[1], Err(ServiceError::Denied(Denial::Banned))));
    drop(connected);
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_canceled_member_is_left_out_of_its_round() {
    let stage = Stage::new().await;
    let (gateway, users) = (ready_gateway(&stage).await, users_in(0, 3));
    let mut opens = Vec::from_iter(users.iter().enumerate().map(|(n, user)| Box::pin(open(&gateway, n, user))));
    for opening in &mut opens {
        assert!(poll!(opening).is_pending());
    }
    drop(opens.remove(1));
    assert!(join_all(opens).await.iter().all(Result::is_ok));
    assert_eq!(take_requests(&stage), [(0, 2)]);
    assert!(sessions(&stage, &users[1]).await.is_empty());
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_canceled_first_member_ends_only_the_round_of_its_own_gateway_connection() {
    let stage = Stage::new().await;
    let (replaced, users) = (ready_gateway(&stage).await, users_in(0, 3));
    let resumed = gateway(&stage, HERE, Some(&replaced.resume)).await;
    open(&resumed, 1_000, &user_in(1, 0)).await.unwrap();
    take_requests(&stage);
    let mut opens = [(&replaced, 0), (&replaced, 1), (&resumed, 2)].map(|(of, n)| Box::pin(open(of, n, &users[n])));
    for opening in &mut opens {
        assert!(poll!(opening).is_pending());
    }
    let [first, second, newer] = opens;
    drop(first);
    assert!(timeout(DEADLINE, second).await.unwrap().is_err());
    newer.await.unwrap();
    assert_eq!(take_requests(&stage), [(0, 1)]);
    assert!(sessions(&stage, &users[1]).await.is_empty());
    stage.end().await;
}
