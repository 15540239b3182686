//! Reads and changes the members of a group over all partitions. A group has no home: each partition indexes its own members.

use crate::{
    base::limits::{MEMBER_SCAN_CONCURRENCY, MEMBER_SCAN_STEP, MEMBER_WRITE_CONCURRENCY},
    routing::homes::Homes,
    wire::{call, group_members::ScannedMembers, request::HomeError},
};
use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use rollcall_api::{
    service::{ServiceError, UserPosition},
    wire::GroupSize,
};
use rollcall_presence::{GroupId, Intent, PartitionId, Rejection, Status, UserId};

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
        let partitions: Vec<_> = homes.partition_ids().skip(first.0.into()).take(self.concurrency + 1).collect();
        let requests = partitions.iter().take(self.concurrency).map(|partition| {
            homes.scan_members(*partition, group, after.clone().filter(|_| *partition == first), limit, statuses)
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

impl Homes {
    /// Adds and removes members, each with a write at their own home.
    ///
    /// # Errors
    /// `TooManyGroups` names the first user who could not be added; all other changes are durable then. After `Unavailable` any of them
    /// may be.
    pub(crate) async fn change_members(
        &self,
        group: &GroupId,
        add: Vec<UserId>,
        remove: Vec<UserId>,
        max: u32,
    ) -> Result<(), ServiceError> {
        let removal = Intent::ChangeGroups { add: Vec::new(), remove: vec![group.clone()], max };
        let addition = Intent::ChangeGroups { add: vec![group.clone()], remove: Vec::new(), max };
        let mut changes: Vec<_> = remove.into_iter().map(|user| (user, removal.clone())).collect();
        changes.extend(add.into_iter().map(|user| (user, addition.clone())));
        // Writes to one partition that are in flight together share log entries.
        changes.sort_by_cached_key(|(user, _)| self.partition_of(user));
        let writes = stream::iter(changes).map(|(user, intent)| async move {
            match self.request(&user, call::write(user.clone(), intent, None)).await {
                Ok(_) => Ok(None),
                Err(HomeError::Rejected(Rejection::LimitExceeded { .. })) => Ok(Some(user)),
                Err(error) => Err(error),
            }
        });
        let rejected: Vec<Option<UserId>> = writes.buffer_unordered(MEMBER_WRITE_CONCURRENCY).try_collect().await?;
        rejected.into_iter().flatten().min().map_or(Ok(()), |user| Err(ServiceError::TooManyGroups { user, max }))
    }

    /// Removes all members. One who is added meanwhile may stay.
    ///
    /// # Errors
    /// `Unavailable`; some members may be removed then.
    pub(crate) async fn delete_group(&self, group: &GroupId, max: u32) -> Result<(), ServiceError> {
        let mut scan = MemberScan::new(self, group, None, None);
        while scan.position.is_some() {
            let members = scan.step(MEMBER_SCAN_STEP).await?;
            self.change_members(group, Vec::new(), members, max).await?;
        }
        Ok(())
    }

    /// Counts the members, and those who are not shown offline.
    ///
    /// # Errors
    /// [`HomeError`] if a home does not respond.
    pub(crate) async fn group_size(&self, group: &GroupId) -> Result<GroupSize, HomeError> {
        let partitions: Vec<_> = self.partition_ids().collect();
        let counting = stream::iter(partitions).map(|partition| self.count_members(partition, group));
        let counts: Vec<(u64, u64)> = counting.buffer_unordered(MEMBER_SCAN_CONCURRENCY).try_collect().await?;
        let (members, online) = counts.into_iter().fold((0, 0), |sum, count| (sum.0 + count.0, sum.1 + count.1));
        Ok(GroupSize { group: group.clone(), members, online })
    }

    async fn count_members(&self, partition: PartitionId, group: &GroupId) -> Result<(u64, u64), HomeError> {
        const NOT_OFFLINE: &[Status] = &[Status::Online, Status::Away, Status::Dnd];
        let (mut members, mut online, mut after) = (0, 0, None);
        loop {
            let step = self.scan_members(partition, group, after, MEMBER_SCAN_STEP, Some(NOT_OFFLINE)).await?;
            members += u64::from(step.scanned);
            online += step.matching.len() as u64;
            after = step.last;
            if after.is_none() {
                return Ok((members, online));
            }
        }
    }

    async fn scan_members(
        &self,
        partition: PartitionId,
        group: &GroupId,
        after: Option<UserId>,
        limit: usize,
        statuses: Option<&[Status]>,
    ) -> Result<ScannedMembers, HomeError> {
        let limit = u32::try_from(limit).unwrap_or(u32::MAX);
        let call = call::scan_members(group.clone(), after, limit, statuses.map(<[_]>::to_vec));
        let scanned = self.request_partition(partition, call).await?;
        if scanned.last.is_some() {
            tokio::task::yield_now().await; // a local home responds without yielding
        }
        Ok(scanned)
    }

    fn partition_ids(&self) -> impl Iterator<Item = PartitionId> + use<> {
        (0..u16::try_from(self.partitions().len()).unwrap_or(u16::MAX)).map(PartitionId)
    }
}
