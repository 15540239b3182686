//! Who is whose friend, for Rollcall and the references alike.

use std::{collections::HashMap, fmt::Write as _, fs, path::Path};
use tempfile::NamedTempFile;

/// People, counted from 0, and their friends.
pub(crate) struct FriendGraph {
    pub(crate) friends: Vec<Vec<usize>>,
    /// The pairs, in the form that `rollcall bench --graph` reads.
    pub(crate) file: NamedTempFile,
}

impl FriendGraph {
    /// A ring on which each person is a friend of the nearest `friends`.
    pub(crate) fn ring(people: usize, friends: usize) -> Self {
        let pairs = (0..people).flat_map(|a| (1..=friends / 2).map(move |n| (a, (a + n) % people)));
        Self::of(pairs)
    }

    /// The pairs in a file. Lines that start with `#` are skipped.
    pub(crate) fn read(file: &Path) -> Self {
        let text = fs::read_to_string(file).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
        let mut numbers: HashMap<&str, usize> = HashMap::new();
        let mut number = |name| {
            let next = numbers.len();
            *numbers.entry(name).or_insert(next)
        };
        let lines = text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty());
        Self::of(lines.map(|line| {
            let mut names = line.split_whitespace();
            let mut next = || number(names.next().expect("two names on each line"));
            (next(), next())
        }))
    }

    fn of(pairs: impl Iterator<Item = (usize, usize)>) -> Self {
        let mut friends: Vec<Vec<usize>> = Vec::new();
        let mut text = String::new();
        for (a, b) in pairs.filter(|(a, b)| a != b) {
            friends.resize_with(friends.len().max(a.max(b) + 1), Vec::new);
            friends[a].push(b);
            friends[b].push(a);
            writeln!(text, "{a} {b}").expect("a string takes everything");
        }
        for of in &mut friends {
            of.sort_unstable();
            of.dedup();
        }
        let file = NamedTempFile::new().expect("a file for the graph");
        fs::write(file.path(), text).expect("a file for the graph");
        Self { friends, file }
    }

    pub(crate) fn people(&self) -> usize {
        self.friends.len()
    }
}
