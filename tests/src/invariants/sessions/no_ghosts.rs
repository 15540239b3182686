//! No ghost sessions remain after recovery.
//!
//! Once everything has come to rest, every node shows dead users as offline and living users as not offline.

use crate::{
    history::{History, Sign},
    invariants::Verdict,
};
use std::collections::BTreeSet;

/// Checks all final reads of users with recorded signs of life. Living users are left out if they made themselves invisible.
#[must_use]
pub fn no_ghosts(history: &History) -> Verdict {
    let mut verdict = Verdict::of("no ghost sessions remain after recovery");
    let lives = history.lives_by_user();
    let hidden: BTreeSet<&str> =
        history.ops.iter().filter(|op| op.status.as_deref() == Some("invisible")).map(|op| op.user.as_str()).collect();
    for read in history.reads.iter().filter(|read| read.presence.version > 0) {
        let (user, at) = (read.user.as_str(), read.at);
        let signs = lives.get(user).map_or(&[] as &[_], Vec::as_slice);
        let Some(last) = signs.iter().rev().find(|life| life.at <= at) else {
            verdict.unchecked += 1;
            continue;
        };
        let dead = last.sign != Sign::Alive && at > last.at + history.guarantees.death_us();
        let alive = last.sign == Sign::Alive && at < last.at.saturating_add(last.lasts_us) && !hidden.contains(user);
        let shown = read.presence.is_offline();
        match (dead, alive) {
            (true, _) => verdict.check((!shown).then(|| {
                format!(
                    "{} reports {user} as {} at the end, but the session ended at {} µs",
                    read.node, read.presence.status, last.at
                )
            })),
            (_, true) => verdict.check(shown.then(|| {
                format!(
                    "{} reports {user} as offline at the end, but the user was last seen at {} µs",
                    read.node, last.at
                )
            })),
            _ => verdict.unchecked += 1,
        }
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::{broken_by, holding};

    #[test]
    fn a_valid_history_passes() {
        let verdict = no_ghosts(&holding());
        assert!(verdict.holds() && verdict.checked == 9 && verdict.unchecked == 0, "{verdict:?}");
    }

    #[test]
    fn a_ghost_on_one_node_is_detected() {
        let told = broken_by(no_ghosts, |h| {
            let ghost = h.reads.iter_mut().find(|r| r.user == "carol" && r.node == "n3").expect("one");
            ghost.presence.status = "online".into();
        });
        assert!(told.contains("n3 reports carol as online"), "{told}");
    }

    #[test]
    fn a_live_user_shown_offline_at_the_end_is_detected() {
        let told = broken_by(no_ghosts, |h| h.reads[0].presence.status = "offline".into());
        assert!(told.contains("alice as offline"), "{told}");
    }

    #[test]
    fn a_user_who_just_went_silent_may_be_online_or_offline() {
        let mut history = holding();
        history.lives.iter_mut().filter(|l| l.sign == Sign::Silent).for_each(|l| l.at = 34_000_000);
        history.lives.sort_by_key(|l| l.at);
        let verdict = no_ghosts(&history);
        assert!(verdict.holds() && verdict.unchecked == 3, "{verdict:?}");
    }
}
