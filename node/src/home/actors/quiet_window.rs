//! Adds the window of a user's quiet hours to the intents that need one, just before they are proposed.

use crate::time::quiet_hours;
use rollcall_presence::{
    Intent, UnixMs, UserRecord,
    dnd::{DndChange, DndRules},
};

/// `record` may lack a schedule that is in flight. That command has its own window, and `apply` ignores the outdated one.
pub(super) fn with_quiet_window(mut intent: Intent, record: &UserRecord, now: UnixMs) -> Intent {
    let window_of = |rules: &DndRules| quiet_hours::window(rules, now);
    match (&mut intent, record.dnd_rules()) {
        (Intent::ChangeDnd(change, window), _) => {
            if let DndChange::PutSchedule(schedule) = &**change {
                *window = window_of(&DndRules { schedule: Some(schedule.clone()), ..DndRules::default() });
            }
        }
        (Intent::Restore(part, _), _) => {
            if let Some(kept) = part.last.as_mut().filter(|kept| kept.extension.dnd.schedule.is_some()) {
                kept.extension.window = window_of(&kept.extension.dnd);
            }
        }
        (_, None) => {}
        (Intent::AdvanceDnd(window), Some(rules)) => *window = window_of(rules),
        (other, Some(rules)) => {
            if let Some(opening) = other.make_opening() {
                opening.quiet_window = Some(window_of(rules));
            }
        }
    }
    intent
}
