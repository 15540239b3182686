//! Connected members never leave a room.
//!
//! Other members are told that a member left only if its user had no connection for the whole grace, no matter what happens to nodes and
//! homes. So a home that moves makes nobody leave and return.

use crate::{
    history::{Absence, RoomHistory, RoomSighting},
    invariants::Verdict,
};
use std::collections::BTreeMap;

/// Checks every user that a client was shown, by the first departure without a cause.
#[must_use]
pub fn no_false_exit(history: &RoomHistory) -> Verdict {
    let mut verdict = Verdict::of("connected members never leave a room");
    let absences = history.absences();
    for view in &history.views {
        let mut shown: BTreeMap<&str, Option<&RoomSighting>> = BTreeMap::new();
        for sighting in &view.sightings {
            let first = shown.entry(&sighting.user).or_default();
            let Some(absences) = absences.get(sighting.user.as_str()) else { continue };
            let was_lost = |absence: &Absence| {
                let over = absence.from + history.grace_us;
                over <= absence.to && (over..=absence.to.saturating_add(history.late_us)).contains(&sighting.at)
            };
            if first.is_none() && !sighting.is_there && !absences.iter().any(was_lost) {
                *first = Some(sighting);
            }
        }
        for (user, left) in shown {
            if !absences.contains_key(user) {
                verdict.unchecked += 1; // nobody recorded how this user fared
                continue;
            }
            let (watcher, room) = (&view.watcher, &view.room);
            verdict
                .check(left.map(|left| format!("{watcher} in {room} was notified at {} µs that {user} left", left.at)));
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::room_sample::{MS, broken_by, holding, shows};

    #[test]
    fn a_valid_history_passes() {
        let verdict = no_false_exit(&holding());
        assert!(verdict.holds() && verdict.checked == 9, "{verdict:?}");
    }

    #[test]
    fn a_live_member_shown_leaving_and_rejoining_is_detected() {
        let told = broken_by(no_false_exit, |h| {
            shows(&mut h.views[0], 5_000, "bob", false);
            shows(&mut h.views[0], 5_100, "bob", true);
        });
        assert!(told.contains("alice in lobby was notified at 5000000 µs that bob left"), "{told}");
    }

    #[test]
    fn an_exit_of_a_member_that_reconnected_in_time_is_detected() {
        let away = Absence { from: 4_000 * MS, to: 5_500 * MS };
        broken_by(no_false_exit, |h| {
            h.views[1].absences.push(away);
            shows(&mut h.views[0], 5_200, "bob", false);
        });
    }

    #[test]
    fn a_lost_member_that_leaves_before_its_grace_period_ends_is_detected() {
        broken_by(no_false_exit, |h| {
            let left = h.views[0].sightings.iter_mut().find(|s| !s.is_there).expect("carol leaves");
            left.at = 11_000 * MS;
        });
    }
}
