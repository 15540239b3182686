//! Explains why a viewer may see a user, or not.

use super::presences::Reads;
use crate::{
    edge::node::Node,
    requests::{
        presences::CheckViewer,
        users::{ReadList, ReadStatus},
    },
    wire::error::HomeError,
};
use futures::future::try_join4;
use rollcall_api::service::{Caller, Explanation, GroupScope, ServiceError, VisibilityReason};
use rollcall_presence::{ListKind, ManualStatus, UserId, Visibility, limits::PAGE_MAX};

/// Needs the homes of both users, since an explanation cannot be marked as stale.
pub(crate) async fn explain(
    node: &Node,
    user: &UserId,
    viewer: &UserId,
    scope: &GroupScope,
) -> Result<Explanation, ServiceError> {
    let reads = Reads::of(node, &Caller::EXEMPT);
    let check =
        |viewer: &UserId, subject: &UserId| CheckViewer { viewer: viewer.clone(), subjects: vec![subject.clone()] };
    let ((by_user, mut groups, _), (by_viewer, of_viewer, _), (setting, ..), is_contact) = try_join4(
        reads.request_fresh(user, check(user, viewer), |(.., stale)| *stale),
        reads.request_fresh(viewer, check(viewer, user), |(.., stale)| *stale),
        reads.request_fresh(user, ReadStatus { user: user.clone() }, |(.., stale)| *stale),
        has_contact(&reads, user, viewer),
    )
    .await?;
    let partition = node.homes.partition(node.homes.partition_of(user)).ok_or(ServiceError::Internal)?;
    if !partition.reads.knows_visibility() {
        return Err(HomeError::NoHome.into());
    }
    groups.retain(|group| scope.includes(group) && of_viewer.contains(group));
    let reasons = [
        (user == viewer, VisibilityReason::Own),
        (by_user == [true], VisibilityReason::BlockedByUser),
        (by_viewer == [true], VisibilityReason::BlockedByViewer),
        (partition.reads.visibility() == Visibility::Everyone, VisibilityReason::Everyone),
        (is_contact, VisibilityReason::Contact),
        (!groups.is_empty(), VisibilityReason::Group),
    ];
    let reason = reasons.into_iter().find_map(|(applies, reason)| applies.then_some(reason));
    let is_invisible = setting.status == ManualStatus::Invisible;
    Ok(Explanation { reason: reason.unwrap_or(VisibilityReason::NotAContact), groups, is_invisible })
}

async fn has_contact(reads: &Reads<'_>, user: &UserId, other: &UserId) -> Result<bool, ServiceError> {
    let mut after = None;
    loop {
        let page = reads
            .request(user, ReadList { user: user.clone(), list: ListKind::Contacts, after, limit: PAGE_MAX as u32 })
            .await?;
        match page.get(PAGE_MAX - 1) {
            Some((last, _)) if last < other => after = Some(last.clone()),
            _ => return Ok(page.iter().any(|(contact, _)| contact == other)),
        }
    }
}
