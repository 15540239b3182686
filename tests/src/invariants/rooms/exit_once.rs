//! Disconnected members leave a room in time, exactly once.
//!
//! If a user loses the last connection for good, whether it closed or its node died, every user in the room is shown once that the member
//! left. This happens after the grace, and within a bound after that.

use crate::{
    history::{Absence, Micros, RoomHistory, RoomSighting, RoomView},
    invariants::Verdict,
};

/// Checks every client that was shown a user who was lost for good early enough before the end.
#[must_use]
pub fn exit_once(history: &RoomHistory) -> Verdict {
    let mut verdict = Verdict::of("disconnected members leave a room in time, exactly once");
    for dead in &history.views {
        let Some(death) = dead.absences.iter().find(|absence| absence.to == Micros::MAX) else { continue };
        let deadline = death.from + history.grace_us + history.late_us;
        for view in history.views.iter().filter(|view| view.room == dead.room && view.watcher != dead.watcher) {
            let sightings: Vec<&RoomSighting> = view.sightings.iter().filter(|s| s.user == dead.watcher).collect();
            let was_shown = sightings.iter().rfind(|s| s.at <= death.from).is_some_and(|s| s.is_there);
            // Who is away cannot be told.
            let was_away = |absence: &Absence| absence.from <= deadline && absence.to >= death.from;
            if !was_shown || deadline > history.end || view.absences.iter().any(|a| a.to == Micros::MAX) {
                verdict.unchecked += 1;
                continue;
            }
            let is_in_time = |at: Micros| at <= deadline || view.absences.iter().any(was_away);
            let broken = told_wrongly(view, &sightings, death.from, is_in_time);
            let (watcher, room, user) = (&view.watcher, &view.room, &dead.watcher);
            verdict.check(broken.map(|how| format!("{watcher} in {room} saw {user}, {how}")));
        }
    }
    verdict
}

/// How a client was shown a death wrongly.
fn told_wrongly(
    view: &RoomView,
    sightings: &[&RoomSighting],
    death: Micros,
    is_in_time: impl Fn(Micros) -> bool,
) -> Option<String> {
    let after: Vec<&&RoomSighting> = sightings.iter().filter(|s| s.at > death).collect();
    let left: Vec<Micros> = after.iter().filter(|s| !s.is_there).map(|s| s.at).collect();
    let back = after.iter().find(|s| s.is_there);
    match (&left[..], back) {
        (_, Some(back)) => Some(format!("disconnected since {death} µs, again at {} µs", back.at)),
        ([], None) => Some(format!("disconnected since {death} µs, until the end, after {} frames", view.frames)),
        ([at], None) if is_in_time(*at) => None,
        ([at], None) => Some(format!("disconnected since {death} µs, until {at} µs")),
        (times, None) => Some(format!("disconnected since {death} µs, leaving more than once: {times:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::room_sample::{MS, broken_by, holding, shows};

    #[test]
    fn a_valid_history_passes() {
        let verdict = exit_once(&holding());
        assert!(verdict.holds() && verdict.checked == 2, "{verdict:?}");
    }

    #[test]
    fn a_dead_member_that_leaves_late_or_never_is_detected() {
        let told = broken_by(exit_once, |h| h.views[0].sightings.retain(|s| s.is_there));
        assert!(told.contains("alice in lobby saw carol, disconnected since 10000000 µs, until the end"), "{told}");
        let told = broken_by(exit_once, |h| {
            let left = h.views[0].sightings.iter_mut().find(|s| !s.is_there).expect("carol leaves");
            left.at = 15_000 * MS;
        });
        assert!(told.contains("until 15000000 µs"), "{told}");
    }

    #[test]
    fn a_dead_member_that_reappears_or_leaves_twice_is_detected() {
        let told = broken_by(exit_once, |h| shows(&mut h.views[0], 14_000, "carol", true));
        assert!(told.contains("again at 14000000 µs"), "{told}");
        let told = broken_by(exit_once, |h| shows(&mut h.views[0], 14_000, "carol", false));
        assert!(told.contains("more than once"), "{told}");
    }

    #[test]
    fn a_disconnected_client_may_be_notified_later() {
        let mut history = holding();
        let left = history.views[0].sightings.iter_mut().find(|s| !s.is_there).expect("carol leaves");
        left.at = 15_000 * MS;
        history.views[0].absences.push(Absence { from: 11_000 * MS, to: 14_900 * MS });
        assert!(exit_once(&history).holds());
    }
}
