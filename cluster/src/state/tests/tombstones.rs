//! Tests which ends of a session leave a tombstone.

use super::{Replica, id, open};
use rollcall_presence::{
    Activity, Device, EndCause, Intent, SessionId, SessionKind, SessionSpec, restrictions::RestrictionChange,
};

#[test]
fn only_a_revoked_connection_leaves_a_tombstone_and_only_from_version_9() {
    let (user, session) = (id("alice"), SessionId::new("s").unwrap());
    let has_tombstone = |version, of, end: &Intent| {
        let mut replica = Replica::new(1 << 20);
        let opening = match of {
            SessionKind::WebSocket => {
                SessionSpec::WebSocket(session.clone(), Device::unknown(), Activity::Active, None, None).into()
            }
            _ => open("s"),
        };
        replica.run(version, &user, opening);
        replica.run(version, &user, end.clone());
        replica.restart();
        replica.state.read(|view| view.is_revoked(&user, &session)).unwrap()
    };
    let close = |attachment| Intent::EndSession {
        session: session.clone(),
        attachment,
        cause: EndCause::Closed,
        last_contact: 0,
    };
    for end in [close(None), Intent::Restrict(RestrictionChange::Ban(None)), Intent::DeleteUser] {
        assert!(has_tombstone(9, SessionKind::WebSocket, &end));
        assert!(!has_tombstone(8, SessionKind::WebSocket, &end), "an older replica would diverge");
        assert!(!has_tombstone(9, SessionKind::Http, &end));
    }
    assert!(!has_tombstone(9, SessionKind::WebSocket, &close(Some(1))), "its own client has closed it");
}

#[test]
fn an_expired_session_can_be_revoked_from_version_10() {
    let (user, session) = (id("alice"), SessionId::new("s").unwrap());
    for (version, expected) in [(9, [false, false]), (10, [false, true])] {
        let mut replica = Replica::new(1 << 20);
        replica.run(version, &user, open("s"));
        let has_tombstone = [EndCause::Expired, EndCause::Closed].map(|cause| {
            let end = Intent::EndSession { session: session.clone(), attachment: None, cause, last_contact: 0 };
            replica.run(version, &user, end);
            replica.state.read(|view| view.is_revoked(&user, &session)).unwrap()
        });
        assert_eq!(has_tombstone, expected);
    }
}
