//! Reads the members of a group over all partitions.

use crate::{
    base::limits::MEMBER_SCAN_CONCURRENCY,
    requests::groups::{ScanMembers, ScannedMembers},
    routing::homes::Homes,
    wire::error::HomeError,
};
use futures::future::try_join_all;
use rollcall_api::service::UserPosition;
use rollcall_presence::{GroupId, PartitionId, Status, UserId};

/// Goes through the members of a group in the order of partitions, and then of ids.
///
/// Where a step ends depends only on who is a member, never on a status. A position therefore reveals nothing about a hidden user.
pub(crate) struct MemberScan<'a> {
    homes: &'a Homes,
    group: &'a GroupId,
    /// If given, only members with one of these public statuses are returned.
    statuses: Option<&'a [Status]>,
    /// Where the next step begins; `None` at the end.
    pub(crate) position: Option<UserPosition>,
    /// How many members were passed so far.
    pub(crate) scanned: usize,
    /// How many partitions the next step reads.
    concurrency: usize,
}

impl<'a> MemberScan<'a> {
    /// A scan that begins at `position`, or else with the first member.
    pub(crate) fn new(
        homes: &'a Homes,
        group: &'a GroupId,
        statuses: Option<&'a [Status]>,
        position: Option<UserPosition>,
    ) -> Self {
        let position = Some(position.unwrap_or(UserPosition { partition: PartitionId(0), after: None }));
        Self { homes, group, statuses, position, scanned: 0, concurrency: 1 }
    }

    /// The next members. The step looks at up to `limit` in each partition that it reads.
    ///
    /// # Errors
    /// [`HomeError`] if a home does not respond.
    pub(crate) async fn step(&mut self, limit: usize) -> Result<Vec<UserId>, HomeError> {
        let Some(UserPosition { partition: first, after }) = self.position.take() else { return Ok(Vec::new()) };
        let (homes, group, statuses) = (self.homes, self.group, self.statuses);
        let partitions: Vec<_> = partition_ids(homes).skip(first.0.into()).take(self.concurrency + 1).collect();
        let requests = partitions.iter().take(self.concurrency).map(|partition| {
            scan_members(homes, *partition, group, after.clone().filter(|_| *partition == first), limit, statuses)
        });
        let replies = try_join_all(requests).await?;
        let mut members = Vec::new();
        for (at, ScannedMembers { matching, scanned, last }) in replies.into_iter().enumerate() {
            members.extend(matching);
            self.scanned += scanned as usize;
            if last.is_some() {
                // The group is large. What later partitions return is not next in the order, and would be thrown away again.
                (self.position, self.concurrency) = (Some(UserPosition { partition: partitions[at], after: last }), 1);
                return Ok(members);
            }
        }
        self.position = partitions.get(self.concurrency).map(|next| UserPosition { partition: *next, after: None });
        self.concurrency = (self.concurrency * 4).min(MEMBER_SCAN_CONCURRENCY);
        Ok(members)
    }
}

pub(super) async fn scan_members(
    homes: &Homes,
    partition: PartitionId,
    group: &GroupId,
    after: Option<UserId>,
    limit: usize,
    statuses: Option<&[Status]>,
) -> Result<ScannedMembers, HomeError> {
    let limit = u32::try_from(limit).unwrap_or(u32::MAX);
    let request = ScanMembers { group: group.clone(), after, limit, statuses: statuses.map(<[_]>::to_vec) };
    let scanned = homes.request_partition(partition, request).await?;
    if scanned.last.is_some() {
        tokio::task::yield_now().await; // a local home responds without yielding
    }
    Ok(scanned)
}

pub(super) fn partition_ids(homes: &Homes) -> impl Iterator<Item = PartitionId> + use<> {
    (0..u16::try_from(homes.partitions().len()).unwrap_or(u16::MAX)).map(PartitionId)
}
