//! Merges the bans of all partitions into pages, in byte order of the users.

use super::homes::Homes;
use crate::requests::bans::{FoundBans, SearchBans};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rollcall_api::service::{Page, ServiceError};
use rollcall_presence::{PartitionId, UnixMs, UserId};

/// The users that all partitions together read for one page, so that its time does not grow with the cluster's users.
const PAGE_USERS: u32 = 65_536;
/// The partitions that are searched at once. Each search keeps a core busy.
const CONCURRENCY: usize = 4;
/// Added to twice a partition's share of a page, so that an uneven spread rarely shortens the page.
const EXTRA_BANS: u32 = 4;

type BanPage = Page<(UserId, UnixMs), UserId>;

impl Homes {
    /// One page of bans. It may be short, or empty, before the end.
    pub(crate) async fn bans(&self, after: Option<UserId>, limit: usize) -> Result<BanPage, ServiceError> {
        let partitions = self.partitions().len() as u16;
        let share = |total: u32| total.div_ceil(partitions.into());
        let search = SearchBans { after, bans: 2 * share(limit as u32) + EXTRA_BANS, users: share(PAGE_USERS) };
        let requests = stream::iter(0..partitions).map(|id| self.request_partition(PartitionId(id), search.clone()));
        Ok(merge(requests.buffer_unordered(CONCURRENCY).try_collect().await?, limit))
    }
}

/// The page ends where the shortest search has ended: beyond that, bans may be missing.
fn merge(found: Vec<FoundBans>, limit: usize) -> BanPage {
    let mut next = found.iter().filter_map(|found| found.last.clone()).min();
    let mut items: Vec<_> = found.into_iter().flat_map(|found| found.bans).collect();
    items.retain(|(user, _)| next.as_ref().is_none_or(|last| user <= last));
    items.sort_unstable();
    if items.len() > limit {
        items.truncate(limit);
        next = items.last().map(|(user, _)| user.clone());
    }
    Page { items, next }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_ends_at_its_limit_or_with_the_shortest_search() {
        let id = |name: char| UserId::new(&name.to_string()).unwrap();
        let bans = |names: &str| Vec::from_iter(names.chars().map(|name| (id(name), 1)));
        for (last, limit, items, next) in [
            (None, 3, "abd", None),
            (None, 2, "ab", Some('b')),
            (Some('b'), 3, "ab", Some('b')),
            (Some('c'), 3, "ab", Some('c')),
        ] {
            let found =
                vec![FoundBans { bans: bans("ad"), last: None }, FoundBans { bans: bans("b"), last: last.map(id) }];
            assert_eq!(merge(found, limit), Page { items: bans(items), next: next.map(id) });
        }
    }
}
