//! A small history of a room that keeps every guarantee. The tests of each checker of rooms break one thing in it.
//!
//! Alice, Bob and Carol are in the lobby. Carol is lost for good after 10 s, and leaves with the grace of 2 s.

use super::Verdict;
use crate::history::{Absence, Micros, RoomHistory, RoomList, RoomSighting, RoomView};
use serde_json::json;

/// Microseconds in a millisecond.
pub(crate) const MS: Micros = 1_000;

/// Changes the history with `mutate`, and returns the first violation that `checker` finds then.
pub(crate) fn broken_by(checker: fn(&RoomHistory) -> Verdict, mutate: impl FnOnce(&mut RoomHistory)) -> String {
    let mut history = holding();
    assert!(checker(&history).holds(), "the invariant holds without the injected bug");
    mutate(&mut history);
    let verdict = checker(&history);
    assert!(!verdict.holds(), "the injected bug is detected: {verdict:?}");
    verdict.violations[0].0.clone()
}

/// Shows a client that `user` came or went.
pub(crate) fn shows(view: &mut RoomView, at_ms: Micros, user: &str, is_there: bool) {
    let member = format!("m-{user}");
    view.sightings.push(RoomSighting { at: at_ms * MS, member, user: user.into(), is_there });
}

/// The history that keeps every guarantee.
pub(crate) fn holding() -> RoomHistory {
    let member = |user: &str| (format!("m-{user}"), json!({"user": user, "state": {"typing": true}}));
    let list = RoomList { members: ["alice", "bob"].map(member).into(), total: 2 };
    let views = ["alice", "bob", "carol"].map(|watcher| {
        let mut view = RoomView { watcher: watcher.into(), room: "lobby".into(), frames: 4, ..RoomView::default() };
        for (at_ms, user) in [(1_000, "alice"), (1_100, "bob"), (1_200, "carol")] {
            shows(&mut view, at_ms, user, true);
        }
        if watcher == "carol" {
            view.absences.push(Absence { from: 10_000 * MS, to: Micros::MAX });
        } else {
            shows(&mut view, 12_500, "carol", false);
            view.list = Some(list.clone());
        }
        view
    });
    RoomHistory {
        grace_us: 2_000 * MS,
        late_us: 1_000 * MS,
        views: views.into(),
        lists: [("lobby".to_owned(), list)].into(),
        end: 20_000 * MS,
    }
}
