//! A setting is cleared when it expires, unless another one has replaced it.

use crate::{
    step::{Step, Wish, any_history},
    world::World,
};
use proptest::prelude::*;
use rollcall_presence::{Intent, StatusSetting, StatusWrite};

proptest! {
    #[test]
    fn an_expiry_clears_only_the_manual_status_that_it_was_set_for(history in any_history(), late in any::<bool>()) {
        let mut world = World::new();
        for step in &history {
            let done = world.act(step);
            let set = done.after.known().setting;
            if let (Intent::PutStatus(StatusWrite { expires_in_s, .. }), None) = (&done.command.intent, &done.command.key) {
                prop_assert_eq!(set.expires_at, expires_in_s.map(|s| done.outcome.at + s * 1_000));
            }
            let expire = |world: &World, due| {
                let mut world = world.clone();
                world.act(&Step { user: step.user, after_ms: i64::from(late), key: None, wish: Wish::Expire { due } })
            };
            prop_assert_eq!(expire(&world, false).after, done.after.clone(), "replaced meanwhile");
            let expired = expire(&world, true).after.known().setting;
            prop_assert_eq!(expired, if set.expires_at.is_some() { StatusSetting::automatic() } else { set });
        }
    }
}
