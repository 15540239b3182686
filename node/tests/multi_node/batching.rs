//! A connection subscribes with one request for each node, and its end is one message for each node. Concurrent ones share requests.

use super::{
    client::{Client, Services},
    links::Sent,
    stage::{DEADLINE, PARTITIONS, Stage, batches, node_name},
};
use futures::{FutureExt as _, future::join_all};
use rollcall_api::service::{ConnectRequest, GroupScope, ServiceError, prelude::*};
use rollcall_cluster::{Peer, PresenceLane};
use rollcall_config::Settings;
use rollcall_node::{
    base::limits::{LISTS_QUESTION_WEIGHT, PEER_SUBJECTS_MAX, SUBJECTS_PER_REQUEST},
    requests::table::AnyHomeRequest,
    routing::watch_requests::SubscribeMany,
    wire::{
        batch::{PartitionQuestions, SubscribeBatch},
        message::PeerMessage,
        peer::{PeerRequest as _, decode_reply, encode_request},
        subscription::{Answers, Question, ViewStamp},
    },
};
use rollcall_presence::{ListKind, NodeInstance, NodeName, PartitionId, UserId, Viewer, partition_of};
use std::{pin::pin, sync::atomic::Ordering};
use tokio::{task::unconstrained, time::timeout};

/// The node of the connections in these tests.
const HERE: usize = 2;

/// The `nth` user of a partition.
pub(super) fn user_in(partition: u16, nth: usize) -> UserId {
    let users = (0..).map(|n| UserId::new(&format!("user{n}")).unwrap());
    users.filter(|user| partition_of(user, PARTITIONS).0 == partition).nth(nth).unwrap()
}

/// A cluster whose homes hold leases and know [`HERE`] as a watching node, and the connection that keeps it so.
async fn stage(change: impl FnOnce(&mut Settings)) -> (Stage, Client) {
    let stage = Stage::with(change).await;
    stage.nodes.iter().flat_map(|node| &node.groups).for_each(|group| group.has_lease.store(true, Ordering::Relaxed));
    let others: Vec<UserId> = (0..PARTITIONS).map(|partition| user_in(partition, 9)).collect();
    let mut first = Client::connect(&stage, HERE, &others[HERE]).await;
    first.watch(&others.iter().collect::<Vec<_>>()).await;
    take_sent(&stage);
    (stage, first)
}

/// A viewer whose home is node 0, and two mutual contacts in every partition.
async fn viewer_with_contacts(stage: &Stage) -> (UserId, Vec<UserId>) {
    let viewer = user_in(0, 5);
    let contacts: Vec<UserId> = (0..PARTITIONS).flat_map(|p| [user_in(p, 0), user_in(p, 1)]).collect();
    stage.list(0, &viewer, ListKind::Contacts, &contacts.iter().collect::<Vec<_>>(), &[]).await;
    for contact in &contacts {
        stage.list(0, contact, ListKind::Contacts, &[&viewer], &[]).await;
    }
    (viewer, contacts)
}

/// The subscribes, unsubscribes and disconnects that [`HERE`] has sent since the last call.
fn take_sent(stage: &Stage) -> Vec<(NodeName, Sent)> {
    let is_of_watches = |(_, sent): &(NodeName, Sent)| match sent {
        Sent::Request(_) => {
            sent.request::<SubscribeMany>().is_some()
                || matches!(sent.home_request(), Some(AnyHomeRequest::Subscribe(_)))
        }
        Sent::Message(message) => matches!(**message, PeerMessage::ToHomes(_)),
    };
    stage.nodes[HERE].links.sent.lock().unwrap().drain(..).filter(is_of_watches).collect()
}

/// How many of `sent` went to node 0 and to node 1.
fn per_node(sent: &[(NodeName, Sent)]) -> [usize; 2] {
    [0, 1].map(|index| sent.iter().filter(|(to, _)| *to == node_name(index)).count())
}

fn subscribe_batches(sent: &[(NodeName, Sent)]) -> Vec<SubscribeBatch> {
    sent.iter().filter_map(|(_, sent)| sent.request::<SubscribeMany>()).flat_map(|request| request.batches).collect()
}

/// Whether the home of `user` notifies [`HERE`] when the user connects. A change is published before the response to its write.
async fn is_published_here(stage: &Stage, user: &UserId) -> (bool, Client) {
    let count = || batches(stage).get(&node_name(HERE)).copied();
    let before = count();
    let online = Client::connect(stage, 0, user).await;
    (count() > before, online)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_and_its_end_take_one_message_for_each_node() {
    let (stage, first) = stage(|_| ()).await;
    let (viewer, contacts) = viewer_with_contacts(&stage).await;
    let mut client = Client::connect(&stage, HERE, &viewer).await;
    client.follow().await;
    assert_eq!(client.held.len(), contacts.len());
    assert_eq!(per_node(&take_sent(&stage)), [1, 1]);
    let (is_published, online) = is_published_here(&stage, &contacts[0]).await;
    assert!(is_published);
    client.until("a change", |c| c.sees(&contacts[0], "status", "online")).await;

    drop(client);
    assert_eq!(per_node(&take_sent(&stage)), [1, 1]);
    // This write follows the unsubscribes on the same lane.
    stage.put(HERE, &contacts[1], "later").await;
    assert!(!is_published_here(&stage, &contacts[1]).await.0, "the home has dropped the watch");
    drop((first, online));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subjects_beyond_the_size_of_a_batch_take_another_one() {
    let (stage, first) = stage(|_| ()).await;
    let users = (0..).map(|n| UserId::new(&format!("other{n}")).unwrap());
    let users = users.filter(|user| partition_of(user, PARTITIONS).0.is_multiple_of(3));
    let users: Vec<UserId> = users.take(SUBJECTS_PER_REQUEST + 1).collect();
    let mut client = Client::connect(&stage, HERE, &user_in(2, 0)).await;
    client.watch(&users.iter().collect::<Vec<_>>()).await;
    assert_eq!((client.held.len(), per_node(&take_sent(&stage))), (users.len(), [2, 0]));
    client.connection.unwatch(users).await.unwrap();
    assert_eq!(per_node(&take_sent(&stage)), [2, 0]);
    drop((first, client));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queued_unsubscribe_is_sent_before_a_later_subscribe() {
    let (stage, first) = stage(|_| ()).await;
    let (viewer, contacts) = viewer_with_contacts(&stage).await;
    let mut client = Client::connect(&stage, HERE, &viewer).await;
    // As if another thread had removed the last watcher, and were preempted before it sends the queue.
    let homes = &stage.nodes[HERE].assembled.node.homes;
    homes.queue_unsubscribe(&contacts[0]);
    client.watch(&[&contacts[0]]).await;
    homes.flush_unsubscribes();
    let sent = take_sent(&stage);
    assert!(matches!(sent[..], [(_, Sent::Message(_)), (_, Sent::Request(_))]), "{sent:?}");
    let online = Client::connect(&stage, HERE, &contacts[0]).await;
    client.until("the change", |c| c.sees(&contacts[0], "status", "online")).await;
    drop((first, client, online));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_that_moved_or_has_no_lease_does_not_affect_the_others_of_its_batch() {
    let (stage, first) = stage(|_| ()).await;
    let (viewer, contacts) = viewer_with_contacts(&stage).await;
    let mut client = Client::connect(&stage, HERE, &viewer).await;
    let (moved, unconfirmed) = (user_in(3, 0), user_in(4, 0));
    stage.make_home(PartitionId(3), 1);
    stage.set_known_leader(PartitionId(3), HERE, Some(0));
    let group = stage.group(1, &unconfirmed);
    group.has_lease.store(false, Ordering::Relaxed);
    group.confirms.store(false, Ordering::Relaxed);
    client.follow().await;
    assert!(client.sees(&moved, "stale", false), "{:?}", client.held);
    for contact in &contacts {
        assert!(client.sees(contact, "stale", partition_of(contact, PARTITIONS).0 == 4), "{:?}", client.held);
    }
    // The two batches, the partition without a lease, and the moved one at its old home and at its new one.
    assert_eq!(per_node(&take_sent(&stage)), [2, 3]);
    drop((first, client));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscribes_are_relayed_around_a_cut_link_and_marked_stale() {
    let (stage, first) = stage(|_| ()).await;
    let (viewer, contacts) = viewer_with_contacts(&stage).await;
    let mut client = Client::connect(&stage, HERE, &viewer).await;
    // Without replicas here, the presences can only come from their homes.
    [1, 4].into_iter().for_each(|p| stage.nodes[HERE].groups[p].held.store(false, Ordering::Relaxed));
    stage.net.cut(&node_name(HERE), &node_name(1));
    client.follow().await;
    for contact in &contacts {
        assert!(client.sees(contact, "stale", partition_of(contact, PARTITIONS).0 % 3 == 1), "{:?}", client.held);
    }
    drop((first, client));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contacts_whose_views_the_node_has_need_only_barriers_whatever_they_permit() {
    let (stage, first) = stage(|_| ()).await;
    let (viewer, mut contacts) = viewer_with_contacts(&stage).await;
    let [friend, blocker, stranger] = [0, 1, 2].map(|at| contacts[at].clone());
    contacts.push(user_in(1, 7)); // unknown
    stage.list(0, &viewer, ListKind::Contacts, &[&user_in(1, 7)], &[]).await;
    stage.list(0, &blocker, ListKind::Blocks, &[&viewer], &[]).await;
    stage.list(0, &stranger, ListKind::Contacts, &[], &[&viewer]).await;
    let online = join_all([&friend, &blocker, &stranger].map(|user| Client::connect(&stage, 0, user))).await;
    let mut other = Client::connect(&stage, HERE, &user_in(2, 7)).await;
    other.watch(&Vec::from_iter(&contacts)).await;
    let mut client = Client::connect(&stage, HERE, &viewer).await;
    take_sent(&stage);
    client.follow().await;
    let asked = Vec::from_iter(subscribe_batches(&take_sent(&stage)).into_iter().flat_map(|batch| batch.partitions));
    assert!(!asked.is_empty() && asked.iter().all(|of| of.questions.is_empty()), "{asked:?}");
    for contact in &contacts {
        let is_shown = !client.sees(contact, "version", 0);
        assert!(is_shown == (*contact == friend) && client.sees(contact, "stale", false), "{:?}", client.held);
    }
    stage.list(0, &blocker, ListKind::Blocks, &[], &[&viewer]).await;
    client.until("the end of the block", |client| client.sees(&blocker, "status", "online")).await;
    drop((first, online, other, client));
    stage.end().await;
}

#[test]
fn questions_for_whole_lists_count_by_the_size_of_their_answers() {
    let in_flight = |wants_lists| {
        let question = Question { user: user_in(0, 0), known: None, is_subscribed: true, wants_lists };
        let partitions = vec![PartitionQuestions { partition: PartitionId(0), questions: vec![question; 2] }];
        let instance = NodeInstance { node: node_name(0), generation: 1 };
        SubscribeMany { batches: vec![SubscribeBatch { instance, viewer: None, partitions }] }.subscribed_users()
    };
    assert_eq!([in_flight(false), in_flight(true)], [2, 2 * LISTS_QUESTION_WEIGHT]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_presence_that_the_node_has_is_shown_only_to_viewers_that_the_home_allows() {
    let (stage, first) = stage(|_| ()).await;
    let (viewer, contacts) = viewer_with_contacts(&stage).await;
    let (subject, online) = (&contacts[0], Client::connect(&stage, 0, &contacts[0]).await);
    let mut clients = Vec::new();
    for (user, status) in [(&viewer, "online"), (&user_in(1, 5), "offline"), (&viewer, "online")] {
        let mut client = Client::connect(&stage, HERE, user).await;
        client.watch(&[subject]).await;
        assert!(client.sees(subject, "status", status), "{user}: {:?}", client.held);
        clients.push(client);
    }
    let sent = take_sent(&stage);
    let is_known = |of: &PartitionQuestions| (of.questions[0].is_subscribed, of.questions[0].known.is_some());
    let known: Vec<_> = subscribe_batches(&sent).iter().map(|batch| is_known(&batch.partitions[0])).collect();
    assert_eq!(known, [(false, false), (true, true), (true, true)]);
    stage.list(0, subject, ListKind::Blocks, &[&viewer], &[]).await;
    clients[2].until("the block", |c| c.sees(subject, "version", 0)).await;
    drop((first, online, clients));
    stage.end().await;
}

fn question(user: UserId) -> Question {
    Question { user, known: None, is_subscribed: false, wants_lists: false }
}

/// Sends node 0 a question from [`HERE`] about a user of partition 0.
async fn subscribe(stage: &Stage, question: Question) -> Answers {
    let partitions = vec![PartitionQuestions { partition: PartitionId(0), questions: vec![question] }];
    let batches = vec![SubscribeBatch { instance: stage.nodes[HERE].instance.clone(), viewer: None, partitions }];
    let from = Peer { name: node_name(HERE), raft_id: 0, generation: 1 };
    let reply = stage.lane(0).on_request(&from, encode_request(&SubscribeMany { batches })).await.unwrap();
    let mut replies: Vec<Option<Answers>> = decode_reply(&reply).unwrap();
    replies.remove(0).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_home_leaves_out_known_views_and_registered_subscriptions() {
    let (stage, first) = stage(|_| ()).await;
    let known = |version| Some(ViewStamp { version, lists_revision: 0 });
    let outdated = subscribe(&stage, Question { known: known(7), ..question(user_in(0, 0)) }).await;
    let current = subscribe(&stage, Question { known: known(0), is_subscribed: true, ..question(user_in(0, 1)) }).await;
    assert_eq!([outdated, current].map(|reply| reply.answers[0].view.is_some()), [true, false]);
    let (is_published, unregistered) = is_published_here(&stage, &user_in(0, 1)).await;
    assert!(!is_published, "the actor was not sent this watch");
    drop((first, unregistered));
    stage.end().await;
}

/// A cluster in which [`HERE`] has the views of a viewer's contacts, and a second connection of that viewer that follows none yet.
async fn second_connection() -> (Stage, [Client; 2], Client, Vec<UserId>) {
    let (stage, first) = stage(|_| ()).await;
    let (viewer, contacts) = viewer_with_contacts(&stage).await;
    for contact in &contacts {
        drop(Client::connect(&stage, 0, contact).await);
    }
    let mut earlier = Client::connect(&stage, HERE, &viewer).await;
    earlier.follow().await;
    let client = Client::connect(&stage, HERE, &viewer).await;
    take_sent(&stage);
    (stage, [first, earlier], client, contacts)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contacts_whose_views_the_node_has_need_only_barriers() {
    let (stage, others, mut client, contacts) = second_connection().await;
    client.follow().await;
    assert!(contacts.iter().all(|contact| client.sees(contact, "status", "online")), "{:?}", client.held);
    let batches = subscribe_batches(&take_sent(&stage));
    assert!(batches.len() == 2 && batches.iter().flat_map(|batch| &batch.partitions).all(|of| of.questions.is_empty()));
    drop((others, client));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_barrier_keeps_a_change_whose_batch_was_lost_in_the_next_snapshot() {
    let (stage, others, mut client, contacts) = second_connection().await;
    stage.net.lose_notifications(&node_name(0), &node_name(HERE), 1);
    stage.put(0, &contacts[0], "acknowledged").await;
    client.follow().await;
    assert!(client.sees(&contacts[0], "text", "acknowledged"), "{:?}", client.held);
    drop((others, client));
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_opening_lasts_until_the_contacts_are_watched() {
    let (stage, first) = stage(|settings| settings.limits.connects_in_flight = 1).await;
    let viewer = Viewer { user: user_in(0, 0), service: false };
    let request = ConnectRequest {
        token: None,
        viewer,
        session: None,
        group_scope: GroupScope::All,
        watch_contacts: true,
        setting: false,
    };
    let connect = async || stage.service(HERE).connect(request.clone()).await.map(|(_, connection)| connection);
    let mut opening = connect().await.unwrap();
    assert!(matches!(connect().await, Err(ServiceError::Unavailable { .. })));
    opening.contacts_snapshot().await.unwrap();
    drop(connect().await.unwrap());
    assert!(connect().await.is_ok(), "a connection that ends early frees its place");
    drop((first, opening));
    stage.end().await;
}

/// On one thread, so that no response arrives between the polls.
#[tokio::test(start_paused = true)]
async fn subscribes_beyond_the_limit_of_a_peer_wait_for_their_turn() {
    let (stage, first) = stage(|_| ()).await;
    let users = (0..).map(|n| UserId::new(&format!("other{n}")).unwrap());
    let users = users.filter(|user| partition_of(user, PARTITIONS).0 == 0);
    let users: Vec<_> = users.take(SUBJECTS_PER_REQUEST).map(|user| (user, None)).collect();
    let admitted = PEER_SUBJECTS_MAX / SUBJECTS_PER_REQUEST;
    let mut clients = Vec::new();
    for nth in 0..admitted + 2 {
        clients.push(Client::connect(&stage, HERE, &user_in(2, nth)).await);
    }
    {
        let watches = clients.iter_mut().map(|client| client.connection.watch(users.clone()));
        let mut watches = pin!(unconstrained(join_all(watches)));
        assert!(futures::poll!(&mut watches).is_pending());
        assert_eq!(per_node(&take_sent(&stage)), [admitted, 0]);
        assert!(watches.await.into_iter().all(|snapshot| snapshot.unwrap().len() == users.len()));
    }
    drop((first, clients));
    stage.end().await;
}

/// How many subscribes are sent at once before the next ones share a round.
const UNSHARED: usize = 3;
const CROWD: usize = 12;

/// Connections whose users are at home on [`HERE`], so that a subscribe is the first thing that their watches wait for.
async fn crowd(stage: &Stage) -> Vec<Client> {
    let mut clients = Vec::new();
    for nth in 0..CROWD {
        clients.push(Client::connect(stage, HERE, &user_in(2, 10 + nth)).await);
    }
    clients
}

#[tokio::test(start_paused = true)]
async fn concurrent_subscribes_share_requests_and_keep_their_own_permissions() {
    let (stage, first) = stage(|_| ()).await;
    let mut clients = crowd(&stage).await;
    let subjects = Vec::from_iter((0..PARTITIONS).map(|partition| user_in(partition, 0)));
    let (subjects, mut online) = (Vec::from_iter(&subjects), Vec::new());
    // Each subject allows one viewer.
    for (index, subject) in subjects.iter().enumerate() {
        stage.list(0, subject, ListKind::Contacts, &[&user_in(2, 10 + UNSHARED + index)], &[]).await;
        online.push(Client::connect(&stage, 0, subject).await);
    }
    take_sent(&stage);
    unconstrained(join_all(clients.iter_mut().map(|client| client.watch(&subjects)))).await;
    assert_eq!(per_node(&take_sent(&stage)), [UNSHARED + 1; 2]);
    for (index, subject) in subjects.iter().enumerate() {
        let seeing = Vec::from_iter((0..CROWD).filter(|at| clients[*at].sees(subject, "status", "online")));
        assert_eq!(seeing, [UNSHARED + index]);
    }
    drop((first, online, clients));
    stage.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_round_waits_neither_for_a_partition_without_a_quorum_nor_for_the_connection_that_began_it() {
    let (stage, first) = stage(|_| ()).await;
    let mut clients = crowd(&stage).await;
    // Both are at home on node 0.
    let (stuck, healthy) = (user_in(0, 0), user_in(3, 0));
    stage.list(0, &healthy, ListKind::Contacts, &[&user_in(2, 10 + CROWD - 1)], &[]).await;
    let (mut last, group) = (clients.pop().unwrap(), stage.group(0, &stuck));
    {
        group.has_lease.store(false, Ordering::Relaxed);
        let _no_quorum = group.confirming.lock().await;
        let watches = clients.iter_mut().map(|client| client.connection.watch(vec![(stuck.clone(), None)]));
        let mut watches = Vec::from_iter(watches.map(unconstrained));
        assert!(watches.iter_mut().all(|watch| watch.now_or_never().is_none()));
        drop(watches.remove(UNSHARED));
        timeout(DEADLINE, unconstrained(last.watch(&[&healthy]))).await.unwrap();
        assert!(last.sees(&healthy, "stale", false), "{:?}", last.held);
        assert_eq!(per_node(&take_sent(&stage)), [UNSHARED + 1, 0]);
    }
    let online = Client::connect(&stage, 0, &healthy).await;
    last.until("a change", |c| c.sees(&healthy, "status", "online")).await;
    drop((first, clients, last, online));
    stage.end().await;
}

#[tokio::test]
async fn the_viewers_of_a_request_share_one_lease_check_and_one_view_per_partition() {
    let (stage, first) = stage(|_| ()).await;
    let part = |partition, nth| PartitionQuestions {
        partition: PartitionId(partition),
        questions: vec![question(user_in(partition, nth))],
    };
    let mut batches = Vec::from_iter((0..CROWD).map(|nth| SubscribeBatch {
        instance: stage.nodes[HERE].instance.clone(),
        viewer: Some(user_in(2, nth)),
        partitions: vec![part(0, nth), part(3, nth)],
    }));
    let from = Peer { name: node_name(HERE), raft_id: 0, generation: 1 };
    let serve = |batches| {
        let request = encode_request(&SubscribeMany { batches });
        unconstrained(stage.lane(0).on_request(&from, request)).now_or_never().unwrap()
    };
    let groups = [0, 3].map(|partition| &stage.nodes[0].groups[partition]);
    let take_counts = || groups.map(|of| [&of.lease_checks, &of.views].map(|count| count.swap(0, Ordering::Relaxed)));
    take_counts();
    tokio::time::pause(); // no time slice ends
    let reply = serve(batches.clone()).unwrap();
    tokio::time::resume();
    assert_eq!(take_counts(), [[1, 1]; 2]);
    let replies: Vec<Option<Answers>> = decode_reply(&reply).unwrap();
    let served = replies.into_iter().map(|of| of.unwrap().answers.remove(0).view.unwrap().presence.user);
    assert!(served.eq((0..CROWD).flat_map(|nth| [user_in(0, nth), user_in(3, nth)])));

    batches[1].instance = stage.nodes[1].instance.clone();
    assert_eq!(serve(batches), None, "a node subscribes only for itself");
    drop(first);
    stage.end().await;
}
