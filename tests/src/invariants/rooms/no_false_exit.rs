//! Nobody alive leaves a room.
//!
//! Other members are told that a member left only if its user had no connection for the whole grace, no matter what happens to nodes and
//! homes. So a home that moves makes nobody leave and return.

use super::Verdict;
use crate::history::{Absence, RoomHistory, RoomSighting};
use std::collections::BTreeMap;

/// Judges every user that a client was shown, by the first departure without a cause.
#[must_use]
pub fn nobody_alive_leaves_a_room(history: &RoomHistory) -> Verdict {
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
                verdict.unjudged += 1; // nobody recorded how this user fared
                continue;
            }
            let (watcher, room) = (&view.watcher, &view.room);
            verdict
                .judge(left.map(|left| format!("{watcher} in {room} was notified at {} µs that {user} left", left.at)));
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::planted_rooms::{MS, broken_by, holding, shows};

    #[test]
    fn a_history_that_holds_passes() {
        let verdict = nobody_alive_leaves_a_room(&holding());
        assert!(verdict.holds() && verdict.judged == 9, "{verdict:?}");
    }

    #[test]
    fn one_who_lives_and_seems_to_leave_and_return_is_seen() {
        let told = broken_by(nobody_alive_leaves_a_room, |h| {
            shows(&mut h.views[0], 5_000, "bob", false);
            shows(&mut h.views[0], 5_100, "bob", true);
        });
        assert!(told.contains("alice in lobby was notified at 5000000 µs that bob left"), "{told}");
    }

    #[test]
    fn one_who_came_back_in_time_has_not_left() {
        let away = Absence { from: 4_000 * MS, to: 5_500 * MS };
        broken_by(nobody_alive_leaves_a_room, |h| {
            h.views[1].absences.push(away);
            shows(&mut h.views[0], 5_200, "bob", false);
        });
    }

    #[test]
    fn one_who_is_lost_leaves_after_the_grace_and_not_before() {
        broken_by(nobody_alive_leaves_a_room, |h| {
            let left = h.views[0].sightings.iter_mut().find(|s| !s.is_there).expect("carol leaves");
            left.at = 11_000 * MS;
        });
    }
}
