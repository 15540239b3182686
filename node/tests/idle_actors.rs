//! When the actor of a user with sessions stops.

use crate::single_home::{DEADLINE, SingleHome, open, status, write};
use rollcall_node::{
    home::partition::HomeConfig,
    requests::{connections::Open, request::serve, sessions::ReadSessions, watches::ReadContacts, writes::Heartbeat},
    wire::requested_session::RequestedSession,
};
use rollcall_presence::{
    Activity, ConnectionRef, Device, NodeInstance, NodeName, SessionId, UserId, Visibility, command::HISTORY_AGE_NEVER,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_actor_stops_once_a_new_connection_has_its_contacts() {
    let rules = HomeConfig {
        visibility: Some(Visibility::Contacts),
        session_ttl_ms: 1_000,
        grace_ms: 1_000,
        history_age_ms: HISTORY_AGE_NEVER,
        room_members: 1,
    };
    // Its clock stands still, so no actor is ever idle for long.
    let single_home = SingleHome::start(rules).await;
    let (home, user) = (&single_home.home, UserId::new("alice").unwrap());
    write(home, &user, status(60)).await;
    let at = ConnectionRef { instance: NodeInstance { node: NodeName::new("n1").unwrap(), generation: 1 }, number: 1 };
    let (session, device) = (SessionId::new("a-session").unwrap(), Device::new("web").unwrap());
    let wanted = Some(RequestedSession {
        session,
        device,
        resume_hash: [1; 32],
        resume: None,
        conditions: Default::default(),
        activity: rollcall_presence::Activity::Active,
    });
    let open = Open { user: user.clone(), at, wanted, follow: false, track: false, intent: None };
    serve(home, None, open).await.unwrap();
    serve(home, None, ReadContacts { user: user.clone() }).await.unwrap();
    let stopped = async {
        while home.user_actors() > 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(DEADLINE, stopped).await.unwrap();
    let sessions = serve(home, None, ReadSessions { user }).await.unwrap();
    assert_eq!(sessions.len(), 1);
    single_home.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_http_session_lives_on_heartbeats_without_an_actor() {
    let config = HomeConfig {
        visibility: Some(Visibility::Contacts),
        session_ttl_ms: 10_000,
        grace_ms: 1_000,
        history_age_ms: HISTORY_AGE_NEVER,
        room_members: 1,
    };
    let single_home = SingleHome::start(config).await;
    let (home, alice) = (&single_home.home, UserId::new("alice").unwrap());
    let heartbeat = async |user: &str, activity| {
        let (user, session) = (UserId::new(user).unwrap(), SessionId::new("a-session").unwrap());
        serve(
            home,
            None,
            Heartbeat {
                user,
                session,
                update: rollcall_presence::SessionUpdate { activity, ..Default::default() },
                key: None,
            },
        )
        .await
    };
    let pass = |seconds| {
        for _ in 0..seconds {
            single_home.advance(1_000);
            home.tick();
        }
    };
    let record =
        || single_home.cluster.partition(home.id()).read(|view| view.record(&alice)).unwrap().unwrap().unwrap();
    let until = async |condition: &dyn Fn() -> bool| {
        let holds = async {
            while !condition() {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(DEADLINE, holds).await.unwrap();
    };
    write(home, &alice, open()).await;
    until(&|| home.leader_term().is_some()).await;
    pass(5);
    until(&|| home.user_actors() == 0).await;
    for activity in [None, Some(Activity::Active), None, None] {
        assert!(matches!(heartbeat("alice", activity).await, Ok(())));
        assert_eq!(home.user_actors(), 0);
        pass(4);
    }
    assert!(heartbeat("bob", None).await.is_err(), "the session is not his");
    heartbeat("alice", Some(Activity::Idle)).await.unwrap();
    assert_eq!(record().sessions[0].activity, Activity::Idle);
    until(&|| {
        pass(1);
        record().sessions.is_empty()
    })
    .await;
    single_home.stop().await;
}
