//! Room frames converge to the actual members.
//!
//! No frame contradicts an earlier one, and at the end every user holds the same members, states and total as the room's home.

use crate::{
    history::{RoomHistory, RoomList},
    invariants::Verdict,
};

/// Checks every client of a room by its frames, and by its list at the end if it was connected then.
#[must_use]
pub fn room_convergence(history: &RoomHistory) -> Verdict {
    let mut verdict = Verdict::of("room frames converge to the actual members");
    for view in &history.views {
        let (watcher, room) = (&view.watcher, &view.room);
        for broken in &view.broken {
            verdict.check(Some(format!("{watcher} in {room}: {broken}")));
        }
        match (&view.list, history.lists.get(room)) {
            (Some(held), Some(home)) => {
                verdict.check(difference(held, home).map(|how| format!("{watcher} in {room} {how}")));
            }
            _ => verdict.unchecked += 1,
        }
    }
    verdict
}

/// The first difference between the list that a client holds and the one of the home.
fn difference(held: &RoomList, home: &RoomList) -> Option<String> {
    if held == home {
        return None;
    }
    let ghost = held.members.keys().find(|member| !home.members.contains_key(*member));
    let missing = home.members.keys().find(|member| !held.members.contains_key(*member));
    let other = held.members.iter().find(|(member, shown)| home.members.get(*member) != Some(*shown));
    Some(match (ghost, missing, other) {
        (Some(ghost), ..) => format!("still lists {}", held.members[ghost]),
        (None, Some(missing), _) => format!("does not list {}", home.members[missing]),
        (None, None, Some((member, shown))) => format!("has {shown}, but the home has {}", home.members[member]),
        (None, None, None) => format!("has the total {}, but the home has {}", held.total, home.total),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::room_sample::{broken_by, holding};
    use serde_json::json;

    /// Breaks a list.
    type Mutation = fn(&mut RoomList);

    #[test]
    fn a_valid_history_passes() {
        let verdict = room_convergence(&holding());
        assert!(verdict.holds() && verdict.checked == 2 && verdict.unchecked == 1, "{verdict:?}");
    }

    #[test]
    fn a_frame_that_contradicts_an_earlier_one_is_detected() {
        let told = broken_by(room_convergence, |h| h.views[0].broken.push("joined twice".into()));
        assert!(told.contains("alice in lobby: joined twice"), "{told}");
    }

    #[test]
    fn every_difference_from_the_home_is_detected() {
        let faults: [(Mutation, &str); 4] = [
            (|held| drop(held.members.insert("m-carol".into(), json!({"user": "carol"}))), "still lists"),
            (|held| drop(held.members.remove("m-bob")), "does not list"),
            (|held| drop(held.members.insert("m-bob".into(), json!({"user": "bob", "state": {}}))), "but the home"),
            (|held| held.total = 3, "the total 3"),
        ];
        for (mutate, said) in faults {
            let told = broken_by(room_convergence, |h| mutate(h.views[0].list.as_mut().expect("a list")));
            assert!(told.contains(said), "{told}");
        }
    }
}
