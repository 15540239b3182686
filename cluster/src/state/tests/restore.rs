//! Tests what a restore does to versions and webhooks under each protocol version.

use super::{Replica, id};
use rollcall_presence::{
    BackupRecord, Command, Correction, Entry, Intent, Policy, RestorePart, UnixMs, UserGroups, UserRecord,
    limits::RESTORED_VERSION_GAP, webhook::WebhookUpdate,
};

const NOW: UnixMs = 1_800_000_000_000;
const FLOOR: u64 = 222_163_200_000_000;

fn restore(version: u64) -> Intent {
    let mut record = UserRecord::unknown();
    record.shown.version = version;
    Intent::Restore(
        Box::new(RestorePart {
            backup: 1,
            part: 0,
            overwrite: false,
            history_first: 0,
            history_next: 0,
            contacts: Vec::new(),
            blocks: Vec::new(),
            history: Vec::new(),
            groups: UserGroups::default(),
            last: Some(Box::new(BackupRecord::of(&record, None))),
        }),
        None,
    )
}

#[test]
fn entries_of_version_8_keep_the_gap_and_reset_webhooks_for_a_skipped_user() {
    for (protocol_version, version, raised_to, resets) in
        [(8, 5, 5 + RESTORED_VERSION_GAP, 2), (9, 5, FLOOR, 1), (9, FLOOR + 5, FLOOR + 5 + RESTORED_VERSION_GAP, 1)]
    {
        let (mut replica, update) = (Replica::new(1 << 20), WebhookUpdate::Register { is_new_cluster: false });
        for intent in [Intent::UpdateWebhook { webhook: "crm".into(), update }, restore(version), restore(version)] {
            let commands = vec![Command { user: id("alice"), term: 1, at: NOW, key: None, intent }];
            replica.apply(&Entry {
                protocol_version,
                policy: Policy::default(),
                correction: Correction::None,
                commands,
            });
        }
        replica.state.read(|view| {
            assert_eq!(view.ledger().revision, raised_to + 1);
            assert_eq!(view.webhook_state("crm").unwrap().reports.pending(), Some(resets));
        });
    }
}
