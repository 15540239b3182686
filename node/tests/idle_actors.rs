//! When the actor of a connected user stops.

use crate::single_home::{DEADLINE, SingleHome, status, write};
use rollcall_node::{
    home::partition::HomeConfig,
    messages::request::{HomeReply, HomeRequest, RequestedSession},
};
use rollcall_presence::{
    ConnectionRef, Device, NodeInstance, NodeName, SessionId, UserId, Visibility, command::HISTORY_AGE_NEVER,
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
    let wanted = Some(RequestedSession { session, device, resume_hash: [1; 32], resume: None });
    home.serve(HomeRequest::Connect { user: user.clone(), at: at.clone(), wanted }).await.unwrap();
    home.serve(HomeRequest::Follow { user: user.clone(), at }).await.unwrap();
    let stopped = async {
        while home.user_actors() > 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(DEADLINE, stopped).await.unwrap();
    let sessions = home.serve(HomeRequest::Sessions(user)).await.unwrap();
    assert!(matches!(sessions, HomeReply::Sessions(live) if live.len() == 1));
    single_home.stop().await;
}
