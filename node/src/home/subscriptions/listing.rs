//! Reads the online members of groups, in pages.

use super::{
    rows::StoredRows,
    views::{ResponseBudget, view_with_blocks},
};
use crate::{
    base::limits::{LISTING_BYTES, LISTING_READS},
    wire::subscription::{MemberPage, PageQuestion},
};
use rollcall_cluster::ReadError;
use rollcall_presence::Status;

/// The pages for the first `questions`, and at least one. Only the last page can end before its group does.
pub(crate) fn read_pages(rows: &StoredRows<'_>, questions: &[PageQuestion]) -> Result<Vec<MemberPage>, ReadError> {
    let (view, mut pages) = (rows.view, Vec::new());
    let (mut budget, mut reads_left) = (ResponseBudget(LISTING_BYTES), LISTING_READS);
    for PageQuestion { group, after } in questions {
        let mut page = MemberPage { revision: view.ledger().revision, online: Vec::new(), last: None };
        for user in view.group_members(group, after.as_ref(), reads_left)? {
            // This loads nobody into memory: most members of a large group are offline, and would evict active users.
            if let Some(record) = view.record(&user)?.filter(|record| record.shown.status != Status::Offline) {
                let member = view_with_blocks(rows, &user, Some(&record))?;
                budget.count_with_blocks(&member);
                page.online.push(member);
            }
            reads_left -= 1;
            if reads_left == 0 || budget.is_spent() {
                page.last = Some(user);
                break;
            }
        }
        pages.push(page);
        reads_left = reads_left.saturating_sub(1);
        if reads_left == 0 || budget.is_spent() {
            break;
        }
    }
    Ok(pages)
}
