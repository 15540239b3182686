//! Bans and revoked tokens over time, and their encoding.

use crate::{encoding::golden_bytes::golden, step::user, world::World};
use rollcall_presence::{
    CommandReply, Intent, Meta, Rejection,
    profile_claim::{MissingClaims, ProfileClaim},
    restrictions::{
        Denial,
        RestrictionChange::{Ban, Restore, Revoke, Unban},
        Restrictions, Revocation, UserToken,
    },
};

fn check(world: &World, issued_at: Option<u64>) -> Result<(), Denial> {
    world.users[0].restrictions.check(&UserToken { user: user(0), issued_at }, world.clock)
}

#[test]
fn restrictions_outlast_a_deletion_and_leave_nothing_once_they_expire() {
    let mut world = World::new();
    let cutoff = world.clock + 1_000;
    world.put(0, Intent::Restrict(Ban(Some(5))));
    world.put(0, Intent::Restrict(Revoke { issued_before: None, keep_s: 10 }));
    assert_eq!(world.ledger.users, 0);
    world.put(0, Intent::ImportLastSeen(1));
    assert!(world.put(0, Intent::DeleteUser).outcome.deleted);
    world.put(0, Intent::Restrict(Revoke { issued_before: Some(1), keep_s: 1 }));
    world.put(0, Intent::Restrict(Restore(Restrictions::default())));
    world.clock += 4_999;
    assert_eq!(check(&world, Some(cutoff)), Err(Denial::Banned));
    world.clock += 1;
    let checked = [None, Some(cutoff - 1), Some(cutoff)].map(|issued_at| check(&world, issued_at));
    assert_eq!(checked, [Err(Denial::Undated), Err(Denial::Revoked), Ok(())]);
    world.clock += 5_000;
    assert_eq!(check(&world, None), Ok(()));
    assert_eq!(world.put(0, Intent::DropExpired).after.restrictions, Restrictions::default());
}

#[test]
fn a_cutoff_from_a_wrong_clock_is_corrected() {
    let mut world = World::new();
    let present = world.clock;
    world.clock += 3_600_000;
    world.put(0, Intent::Restrict(Revoke { issued_before: None, keep_s: 10 }));
    world.clock = present;
    world.correct(present);
    world.put(0, Intent::DropExpired);
    assert_eq!([present, present + 1_000].map(|at| check(&world, Some(at))), [Err(Denial::Revoked), Ok(())]);
}

#[test]
fn the_commands_for_backends_keep_their_bytes() {
    let both = Restrictions { banned_until: Some(5), revocation: Some(Revocation { issued_before: 6, until: 7 }) };
    golden(&Intent::Restrict(Ban(Some(5))), "1e 00 0105");
    golden(&Intent::Restrict(Unban), "1e 01");
    golden(&Intent::Restrict(Revoke { issued_before: Some(6), keep_s: 7 }), "1e 02 0106 07");
    golden(&Intent::Restrict(Restore(both)), "1e 03 0105 010607");
    golden(&Intent::ImportLastSeen(9), "1f 09");
    let claim = ProfileClaim { name: None, meta: Meta::empty(), issued_at_s: 9 };
    golden(&Intent::ClaimProfile(claim, Some(MissingClaims { name: true, keys: Vec::new() })), "20 00 027b7d 09 01 00");
    golden(&CommandReply::Restrictions(both), "07 0105 010607");
    golden(&[Denial::Banned, Denial::Revoked, Denial::Undated].map(Rejection::Denied), "0600 0601 0602");
}
