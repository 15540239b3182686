//! The friend graph of a benchmark.
//!
//! Owns the three shapes: a ring, a graph from a file, and one user with many watchers. Users are numbered from 0. The graph is
//! undirected and has no self-loops.

use crate::table::{self, Dialect, FirstRow, Ids, ReadOptions, Row, Separator, Table, TableError};
use std::path::{Path, PathBuf};

/// Maximum number of users in a graph, which is held in memory.
pub(super) const USERS_MAX: usize = 1_000_000;

/// Why a graph file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GraphError {
    #[error("--graph {}: {source}", file.display())]
    Unreadable { file: PathBuf, source: TableError },
    #[error("--graph {}, line {line}: expected two names in UTF-8, separated by a space, a tab, a comma or a semicolon", file.display())]
    Line { file: PathBuf, line: usize },
    #[error("--graph {}: the graph has {user_count} users, but must have 2 to {USERS_MAX}", file.display())]
    UserCount { file: PathBuf, user_count: usize },
}

/// The friends of each user, and which users change their status.
pub(super) struct FriendGraph {
    of: Vec<Vec<usize>>,
    /// Users with an index below this change their status.
    pub(super) changing: usize,
}

impl FriendGraph {
    /// Neighbors on a ring, half of them on each side.
    pub(super) fn ring(user_count: usize, friends: usize) -> Self {
        let neighbors = |user: usize| {
            (1..=friends / 2).flat_map(|n| [(user + n) % user_count, (user + user_count - n) % user_count]).collect()
        };
        Self { of: (0..user_count).map(neighbors).collect(), changing: user_count }
    }

    /// One user who changes status, and the friends who watch.
    pub(super) fn star(watchers: usize) -> Self {
        let mut of = vec![vec![0]; watchers + 1];
        of[0] = (1..=watchers).collect();
        Self { of, changing: 1 }
    }

    /// The pairs in a file. A first row that may be either a header or a pair counts as a pair.
    pub(super) fn read(file: &Path) -> Result<Self, GraphError> {
        let unreadable = |source| GraphError::Unreadable { file: file.into(), source };
        let input = table::open(file).map_err(|error| unreadable(error.into()))?;
        let mut table = Table::new(input, Dialect::Dataset(2), ReadOptions::default()).map_err(unreadable)?;
        let header = if table.first_row == FirstRow::Header { table.next_record().map_err(unreadable)? } else { None };
        let (mut ids, mut of) = (Ids::default(), Vec::<Vec<usize>>::new());
        while let Some(row) = table.next_record().map_err(unreadable)? {
            if header.as_ref().is_some_and(|header| row.repeats(header)) {
                continue;
            }
            let names = pair(&row).ok_or_else(|| GraphError::Line { file: file.into(), line: row.line })?;
            let [a, b] = names.map(|name| ids.number(name) as usize);
            if ids.count() > USERS_MAX {
                return Err(GraphError::UserCount { file: file.into(), user_count: ids.count() });
            }
            of.resize_with(ids.count(), Vec::new);
            if a != b {
                of[a].push(b);
                of[b].push(a);
            }
        }
        for friends in &mut of {
            friends.sort_unstable();
            friends.dedup();
        }
        if of.len() < 2 {
            return Err(GraphError::UserCount { file: file.into(), user_count: of.len() });
        }
        Ok(Self { changing: of.len(), of })
    }

    pub(super) fn user_count(&self) -> usize {
        self.of.len()
    }

    pub(super) fn of(&self, user: usize) -> &[usize] {
        &self.of[user]
    }

    /// The mean number of friends per user, to one decimal place.
    pub(super) fn mean_degree(&self) -> f64 {
        let all: usize = self.of.iter().map(Vec::len).sum();
        (all as f64 / self.user_count().max(1) as f64 * 10.0).round() / 10.0
    }
}

/// The two names in a row.
fn pair(row: &Row) -> Option<[&str; 2]> {
    let (cells, words) = (Vec::from_iter(row.filled()), Vec::from_iter(row.source.split_whitespace()));
    let is_odd = row.separator != Separator::Json && cells.iter().any(|cell| cell.contains(char::is_whitespace));
    match (&cells[..], &words[..]) {
        _ if row.source.contains(char::REPLACEMENT_CHARACTER) => None,
        ([a, b], _) => Some([a, b]),
        // The names may contain commas, as in the grid `0,0 0,1`.
        (_, [a, b]) if is_odd && a.matches(',').count() == b.matches(',').count() => Some([a, b]),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn friendship_is_mutual_in_every_shape() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "# who\twhom\n0\t1\n\n1 0\n1 1\n2 0\n").unwrap();
        for (friends, pairs) in
            [(FriendGraph::ring(9, 4), 36), (FriendGraph::star(5), 10), (FriendGraph::read(file.path()).unwrap(), 4)]
        {
            let all = (0..friends.user_count()).flat_map(|a| friends.of(a).iter().map(move |b| (a, *b)));
            let all: Vec<(usize, usize)> = all.collect();
            assert_eq!(all.len(), pairs);
            assert!(all.iter().all(|(a, b)| a != b && friends.of(*b).contains(a)), "{all:?}");
        }
    }

    #[test]
    fn separators_and_headers_do_not_become_users() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in [
            "a, b\nb, c\n",
            "source target\na b\nb c\n",
            "\u{feff}node_1,node_2\r\n0,1\r\n1,2\r\n",
            "u v\n1 2\n2 3\n",
            "user1 user2\nuser2 user3\n",
            "0,0 0,1\n0,1 1,1\n",
            "x|1 x|2\nx|2\tx|3\n",
            "[1, 2]\n[2, 3]\n",
        ] {
            std::fs::write(file.path(), text).unwrap();
            assert_eq!(FriendGraph::read(file.path()).unwrap().of, [vec![1], vec![0, 2], vec![1]], "{text:?}");
        }
    }

    #[test]
    fn a_file_in_another_format_is_rejected_with_the_line_number() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "a b\na b c\n").unwrap();
        let rejected = FriendGraph::read(file.path()).err().unwrap().to_string();
        assert!(rejected.contains("line 2"), "{rejected}");
        std::fs::write(file.path(), "# nobody\n").unwrap();
        assert!(matches!(FriendGraph::read(file.path()), Err(GraphError::UserCount { user_count: 0, .. })));
    }
}
