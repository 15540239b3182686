//! Other users cannot distinguish turning invisible from signing off, and see nothing of what an invisible user does.

use crate::{
    step::{Step, Wish, hidden, history_of, living, put_privacy, user},
    world::World,
};
use proptest::{collection::vec, prelude::*};
use rollcall_presence::{
    EndCause, Intent, ManualStatus, Meta, PublicPresence, Rejection, SessionId, StatusSetting, StatusWrite, codec,
};

pub(crate) const ALICE: usize = 0;

pub(crate) fn step(wish: Wish) -> Step {
    Step { user: ALICE, after_ms: 0, key: None, wish }
}

pub(crate) fn shown(world: &World) -> Vec<u8> {
    codec::encode(&PublicPresence::of(&user(ALICE), &world.users[ALICE].known()))
}

fn turn_invisible(world: &mut World) {
    let intent = Intent::PutStatus(StatusWrite::new(ManualStatus::Invisible, None, Meta::empty(), None));
    world.act(&step(Wish::Plain(intent)));
}

/// Closes every session now. The last one gets the version that turning invisible would get.
pub(crate) fn sign_off(world: &mut World) {
    let sessions: Vec<SessionId> = world.users[ALICE].known().sessions.iter().map(|s| s.id.clone()).collect();
    let (revision, version) = (world.ledger.revision, world.users[ALICE].known().shown.version);
    for session in sessions {
        world.ledger.revision = revision;
        world.users[ALICE].record.as_mut().unwrap().shown.version = version;
        let intent = Intent::EndSession { session, attachment: None, cause: EndCause::Closed, last_contact: 0 };
        world.act(&step(Wish::Plain(intent)));
    }
}

/// What happens next: hidden steps in the world of the invisible user, and changes of privacy in both worlds.
fn afterwards() -> impl Strategy<Value = Vec<(i64, bool, Wish)>> {
    let wish = prop_oneof![
        5 => hidden().prop_map(|wish| (false, wish)),
        1 => put_privacy().prop_map(|intent| (true, Wish::Plain(intent)))
    ];
    vec((0..30_000i64, wish).prop_map(|(after_ms, (both, wish))| (after_ms, both, wish)), 0..30)
}

proptest! {
    #[test]
    fn turning_invisible_is_indistinguishable_from_signing_off(
        before in history_of(living(), false),
        pause_ms in 0..60_000i64,
        after in afterwards(),
    ) {
        let mut invisible = World::new();
        for step in &before {
            invisible.act(step);
        }
        // Clocks that go backwards are tested elsewhere. Here, this moment is later than all before.
        invisible.clock = invisible.clock.max(invisible.ledger.now).saturating_add_signed(pause_ms);
        let mut away = invisible.clone();
        turn_invisible(&mut invisible);
        sign_off(&mut away);
        prop_assert_eq!(shown(&invisible), shown(&away));
        for (after_ms, both, wish) in after {
            let step = Step { after_ms, ..step(wish) };
            let same_revision = invisible.ledger.revision.max(away.ledger.revision);
            (invisible.ledger.revision, away.ledger.revision) = (same_revision, same_revision);
            let done = invisible.act(&step);
            if both {
                away.act(&step);
            } else {
                away.clock = invisible.clock;
                prop_assert_eq!(&done.outcome.presence, &None, "{:?} shows", done.command);
            }
            prop_assert_eq!(shown(&invisible), shown(&away), "after {:?}", done.command);
        }
    }

    #[test]
    fn turning_invisible_changes_nothing_for_a_user_shown_offline(before in history_of(living(), false)) {
        let mut world = World::new();
        for step in &before {
            world.act(step);
        }
        sign_off(&mut world);
        let before = shown(&world);
        world.clock += 60_000;
        turn_invisible(&mut world);
        prop_assert_eq!(before, shown(&world));
    }
}

#[test]
fn a_write_that_names_a_replaced_status_does_not_undo_invisibility() {
    let mut world = World::new();
    let write = |status, replaces: &StatusSetting| {
        let write = StatusWrite::new(status, None, Meta::empty(), None);
        Intent::PutStatus(StatusWrite { replaces: Some(replaces.fingerprint()), ..write })
    };
    let invisible = world.put(ALICE, write(ManualStatus::Invisible, &StatusSetting::automatic())).after.known().setting;
    let late = world.put(ALICE, write(ManualStatus::Away, &StatusSetting::automatic()));
    assert_eq!((late.outcome.reply, late.after), (Err(Rejection::StatusChanged), late.before));
    assert!(world.put(ALICE, write(ManualStatus::Away, &invisible)).outcome.reply.is_ok());
    // Log entries contain fingerprints, so they never change.
    assert_eq!(invisible.fingerprint(), 0xf29e_a2bc_47a0_ccbf);
}
