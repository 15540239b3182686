//! How a partition registers a webhook and steps through a reset, and the bytes of both.

use crate::encoding::golden_bytes::golden;
use rollcall_presence::{
    Intent, UserId,
    limits::RESTORED_VERSION_GAP,
    webhook::{RejectedUser, WebhookState, WebhookUpdate},
};

#[test]
fn a_plain_registration_starts_with_a_reset_only_in_a_new_or_restored_cluster() {
    let register = |is_new_cluster, progress, revision| {
        let mut state = WebhookState::default();
        let progress = WebhookUpdate::Register { is_new_cluster }.apply(&mut state, progress, revision);
        (progress, state.is_paused)
    };
    assert_eq!(register(true, None, 7), (0, true));
    assert_eq!(register(false, None, 7), (7, false));
    assert_eq!(register(false, None, RESTORED_VERSION_GAP), (RESTORED_VERSION_GAP, true));
    assert_eq!(register(true, Some(3), RESTORED_VERSION_GAP), (3, false), "a known webhook is left alone");
}

#[test]
fn a_registration_with_a_reset_pauses_only_an_unknown_webhook() {
    for (progress, expected) in [(None, (7, true, Some(1))), (Some(3), (3, false, None))] {
        let mut state = WebhookState::default();
        let progress = WebhookUpdate::RegisterWithReset.apply(&mut state, progress, 7);
        assert_eq!((progress, state.is_paused, state.reports.pending()), expected);
    }
}

#[test]
fn a_reset_that_is_requested_during_another_one_stays_pending() {
    let mut state = WebhookState::default();
    for update in [WebhookUpdate::ScheduleReset, WebhookUpdate::ScheduleReset, WebhookUpdate::FinishReset(1)] {
        update.apply(&mut state, Some(0), 0);
    }
    assert_eq!(state.resets.pending(), Some(2));
    WebhookUpdate::FinishReset(2).apply(&mut state, Some(0), 0);
    assert_eq!(state.resets.pending(), None);
}

#[test]
fn webhook_updates_and_state_have_pinned_bytes() {
    let rejected = Some(vec![RejectedUser { user: UserId::new("b").unwrap(), since: 9 }]);
    let mut state = WebhookState::default();
    for (update, bytes) in [
        (WebhookUpdate::Register { is_new_cluster: true }, "0001"),
        (WebhookUpdate::SaveProgress { revision: 5, rejected }, "01050101016209"),
        (WebhookUpdate::SetBehind(Some(8)), "020108"),
        (WebhookUpdate::RequireReset, "03"),
        (WebhookUpdate::FinishReport { request: 1, revision: 6 }, "040106"),
        (WebhookUpdate::ScheduleReset, "05"),
        (WebhookUpdate::FinishReset(0), "0600"),
        (WebhookUpdate::ScheduleListing, "07"),
        (WebhookUpdate::FinishListing(0), "0800"),
        (WebhookUpdate::ScheduleSync, "09"),
        (WebhookUpdate::FinishSync(0), "0a00"),
        (WebhookUpdate::RegisterWithReset, "0c"),
    ] {
        update.apply(&mut state, Some(0), 0);
        golden(&Intent::UpdateWebhook { webhook: "w".into(), update }, &format!("120177{bytes}"));
    }
    golden(&state, "0108 00 0101 0100 0100 0100");
}
