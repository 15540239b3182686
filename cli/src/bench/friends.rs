//! The friend graph of a benchmark.
//!
//! Owns the three shapes: a ring, a graph from a file, and one user with many watchers. Users are numbered from 0. The graph is
//! undirected and has no self-loops.

use std::{
    collections::HashMap,
    fs::File,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
};

/// Maximum number of users in a graph, which is held in memory.
pub(super) const USERS_MAX: usize = 1_000_000;

/// Why a graph file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GraphError {
    #[error("--graph {}: {source}", file.display())]
    Unreadable { file: PathBuf, source: std::io::Error },
    #[error("--graph {}, line {line}: expected two names separated by a space or a tab", file.display())]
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

    /// The pairs in a file. Empty lines and those that start with `#` are skipped.
    pub(super) fn read(file: &Path) -> Result<Self, GraphError> {
        let unreadable = |source| GraphError::Unreadable { file: file.into(), source };
        let mut numbers: HashMap<String, usize> = HashMap::new();
        let mut of: Vec<Vec<usize>> = Vec::new();
        for (at, line) in BufReader::new(File::open(file).map_err(unreadable)?).lines().enumerate() {
            let line = line.map_err(unreadable)?;
            if line.trim().is_empty() || line.starts_with('#') {
                continue;
            }
            let names: Vec<&str> = line.split_whitespace().collect();
            let [a, b] = names[..] else { return Err(GraphError::Line { file: file.into(), line: at + 1 }) };
            let [a, b] = [a, b].map(|name| {
                let next = numbers.len();
                *numbers.entry(name.to_owned()).or_insert(next)
            });
            if numbers.len() > USERS_MAX {
                return Err(GraphError::UserCount { file: file.into(), user_count: numbers.len() });
            }
            of.resize_with(numbers.len(), Vec::new);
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
    fn a_file_of_something_else_is_refused_with_its_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "a b\na b c\n").unwrap();
        let rejected = FriendGraph::read(file.path()).err().unwrap().to_string();
        assert!(rejected.contains("line 2"), "{rejected}");
        std::fs::write(file.path(), "# nobody\n").unwrap();
        assert!(matches!(FriendGraph::read(file.path()), Err(GraphError::UserCount { user_count: 0, .. })));
    }
}
