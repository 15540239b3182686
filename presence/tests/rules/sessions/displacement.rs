//! Which idle session gives way at the limit, and for how long a revoked one is remembered.

use crate::{
    encoding::golden_bytes::golden,
    step::{device, session},
    world::World,
};
use rollcall_presence::{
    Activity::{self, Active, Idle},
    EndCause, Intent, Rejection,
    SessionKind::{self, Http, WebSocket},
    SessionSpec, SessionStatus, SessionStatusKind, SessionUpdate, codec,
    displacement::Displace,
    dnd::QuietWindow,
    limits::KEY_LIFETIME_MS,
    opening::Opening,
    outcome::Capacity,
};

fn opening(number: u8, kind: SessionKind, activity: Activity) -> SessionSpec {
    match kind {
        WebSocket => SessionSpec::WebSocket(session(number), device(0), activity, None, None),
        _ => SessionSpec::Http(session(number), device(0), activity.into()),
    }
}

fn displacing(number: u8) -> Intent {
    let session = opening(number, WebSocket, Active);
    Intent::OpenSession(Box::new(Opening { session, displace: Displace::Idle, quiet_window: None }))
}

#[test]
fn only_idle_websockets_without_a_session_status_give_way_and_the_oldest_first() {
    let mut world = World::new();
    world.policy.sessions_max = 6;
    let sessions = [(Http, Idle), (WebSocket, Active), (WebSocket, Idle), (WebSocket, Idle), (WebSocket, Idle)];
    for (number, (kind, activity)) in (0..).zip(sessions) {
        world.put(0, opening(number, kind, activity).into());
    }
    let session_status = SessionStatus { status: SessionStatusKind::Dnd, text: None };
    world.put(
        0,
        Intent::UpdateSession(
            session(2),
            SessionUpdate { activity: None, session_status: Some(session_status), meta: None },
        ),
    );
    for (number, displaced) in [(5, None), (6, Some(3)), (7, Some(4))] {
        let outcome = world.put(0, displacing(number)).outcome;
        assert_eq!(outcome.ended, Vec::from_iter(displaced.map(session)));
        assert_eq!(outcome.has_displaced_idle, displaced.is_some());
    }
    let full = Rejection::LimitExceeded { what: Capacity::Sessions, max: 6 };
    assert_eq!(world.put(0, displacing(8)).outcome.reply, Err(full));
}

#[test]
fn the_intent_keeps_its_bytes() {
    let mut intent = displacing(1);
    assert_eq!(codec::encode(&intent).last_chunk(), Some(&[0; 3]), "it always has a window");
    intent.make_opening().unwrap().quiet_window = Some(QuietWindow { schedule_digest: 1, span: 2..3 });
    golden(&intent, "30 00 027331 03776562 00010000 010203");
}

#[test]
fn a_tombstone_expires_before_the_sweep_drops_it() {
    let mut world = World::new();
    world.put(0, opening(1, WebSocket, Active).into());
    let end = Intent::EndSession { session: session(1), attachment: None, cause: EndCause::Closed, last_contact: 0 };
    let keys = world.put(0, end).after.keys;
    let is_revoked = |after_ms| keys.is_recently_revoked(&session(1), world.clock + after_ms);
    assert_eq!([KEY_LIFETIME_MS - 1, KEY_LIFETIME_MS].map(is_revoked), [true, false]);
}
