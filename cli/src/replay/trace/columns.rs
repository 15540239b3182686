//! Finds the source, target and time columns of a trace, by the names in its header or by position.

use super::{
    rows::{Row, quote},
    times::is_number,
};

/// The names of the source, the target and the time column. The first of each is its standard name.
const NAMES: [&[&str]; 3] = [
    &["source", "src", "from", "sender", "author"],
    &["target", "dst", "dest", "destination", "to", "recipient", "receiver"],
    &["seconds", "secs", "time", "timestamp", "ts", "at", "date", "unixts", "epoch", "millis", "milliseconds"],
];
const SOURCE: usize = 0;
const TARGET: usize = 1;
const TIME: usize = 2;
/// How the name of a column of milliseconds ends.
const MILLISECONDS: [&str; 4] = ["ms", "millis", "milliseconds", "msec"];

/// How well a column's name matches, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Standard,
    Synonym,
    /// One word of the name matches, as in `sender_id`.
    Word,
}

/// The layout of a trace's rows.
#[derive(Debug)]
pub(super) struct Columns {
    /// The positions of the source, the target and the time.
    positions: [usize; 3],
    count: usize,
    /// The header's separator.
    pub(super) separator: Option<char>,
    pub(super) in_ms: bool,
}

impl Default for Columns {
    fn default() -> Self {
        Self { positions: [0, 1, 2], count: 3, separator: None, in_ms: false }
    }
}

impl Columns {
    /// The layout that the first row declares, or `None` if it is not a header.
    pub(super) fn of_header(row: Row<'_>) -> Result<Option<Self>, String> {
        let (names, separator) = row.cells(None);
        let [first, _, third, ..] = names[..] else { return Ok(None) };
        let is_text =
            first.contains(|c: char| c.is_ascii_alphabetic()) && !third.contains(|c: char| c.is_ascii_digit());
        let names_time = names.iter().any(|name| matches!(role(name), Some((TIME, _))));
        if is_number(third) || !(is_text || names_time) {
            return Ok(None);
        }
        Self::named(&names, separator).map(Some)
    }

    /// The layout that a comment above the first message declares. Three columns are positional whatever a comment says.
    pub(super) fn of_comment(comment: Row<'_>, first: Row<'_>) -> Option<Self> {
        let (names, separator) = comment.uncommented().cells(None);
        let count = first.cells(separator).0.len();
        if count > 3 && count == names.len() { Self::named(&names, separator).ok() } else { None }
    }

    fn named(names: &[&str], separator: Option<char>) -> Result<Self, String> {
        let positions = if names.len() == 3 { order_of_three(names) } else { find_all(names)? };
        let time = names[positions[TIME]].to_ascii_lowercase();
        let in_ms = MILLISECONDS.iter().any(|unit| time.ends_with(unit));
        Ok(Self { positions, count: names.len(), separator, in_ms })
    }

    /// Whether a row that starts with `#` is a message after all: the sign is in an extra first column, as in `#general`.
    pub(super) fn is_message(&self, comment: Row<'_>) -> bool {
        let (cells, separator) = comment.cells(self.separator);
        separator.is_some()
            && separator == self.separator
            && self.positions.iter().all(|position| (1..cells.len()).contains(position))
    }

    /// The source, the target and the time among the cells of a row.
    pub(super) fn select<'a>(&self, cells: &[&'a str]) -> Result<[&'a str; 3], String> {
        if self.positions.iter().any(|position| *position >= cells.len()) {
            return Err(if self.count > 3 {
                format!(
                    "the header has {} columns, but this line has {}: fill it in or delete it",
                    self.count,
                    cells.len()
                )
            } else {
                "expected source, target and seconds, separated by tabs, spaces, commas or semicolons; to skip a \
                 title or a note, start the line with #"
                    .into()
            });
        }
        // It may be the time after a weight, or the rest of a time that contains a comma.
        if let Some(number) = cells.iter().skip(self.count).find(|cell| is_number(cell)) {
            return Err(format!(
                "the number {} is in a column without a name, so the time is ambiguous: name every column in a \
                 header line, such as source,target,seconds,length",
                quote(number)
            ));
        }
        Ok(self.positions.map(|position| cells[position]))
    }
}

/// Which column `name` stands for, as an index into [`NAMES`]. The time comes first, because of names like `seconds_from_start`.
fn role(name: &str) -> Option<(usize, Match)> {
    let mut spaced = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() && spaced.ends_with(|last: char| last.is_ascii_lowercase()) {
            spaced.push(' ');
        }
        spaced.push(c);
    }
    let words: Vec<&str> = spaced.split(|c: char| !c.is_alphanumeric()).collect();
    [TIME, SOURCE, TARGET].into_iter().find_map(|role| {
        let position = |text: &str| NAMES[role].iter().position(|known| known.eq_ignore_ascii_case(text));
        match position(name) {
            Some(0) => Some((role, Match::Standard)),
            Some(_) => Some((role, Match::Synonym)),
            None => words.iter().any(|word| position(word).is_some()).then_some((role, Match::Word)),
        }
    })
}

/// Three columns may have any names. They are source, target and time unless the names say otherwise.
fn order_of_three(names: &[&str]) -> [usize; 3] {
    let roles: Vec<_> = names.iter().copied().map(role).collect();
    let is = |position: usize, wanted: usize| roles[position].is_some_and(|(role, _)| role == wanted);
    // A word such as `at` alone is too little to move the time.
    let is_time =
        |position: &usize| is(*position, TIME) && (roles[2].is_some() || roles[*position] != Some((TIME, Match::Word)));
    let (first, second, time) = match [2, 0, 1].into_iter().find(is_time) {
        Some(0) => (1, 2, 0),
        Some(1) => (0, 2, 1),
        _ => (0, 1, 2),
    };
    let is_reversed = is(first, TARGET) && !is(second, TARGET) || is(second, SOURCE) && !is(first, SOURCE);
    if is_reversed { [second, first, time] } else { [first, second, time] }
}

/// Among more than three columns, each needs a known name.
fn find_all(names: &[&str]) -> Result<[usize; 3], String> {
    let has_user_name = names.iter().any(|name| matches!(role(name), Some((SOURCE | TARGET, _))));
    let stem = |name: &str| name.char_indices().last().map(|(last, _)| name[..last].to_owned());
    // The exception is a leading pair such as `user1` and `user2`.
    if !has_user_name && stem(names[0]).is_some() && stem(names[0]) == stem(names[1]) {
        return Ok([0, 1, 2 + find(&names[2..], TIME)?]);
    }
    Ok([find(names, SOURCE)?, find(names, TARGET)?, find(names, TIME)?])
}

fn find(names: &[&str], wanted: usize) -> Result<usize, String> {
    let candidates = names.iter().enumerate().filter_map(|(position, name)| {
        role(name).filter(|(role, _)| *role == wanted).map(|(_, quality)| (quality, position))
    });
    let mut candidates: Vec<(Match, usize)> = candidates.collect();
    candidates.sort_unstable();
    let standard = NAMES[wanted][0];
    match candidates[..] {
        [] => Err(format!("the header has no column for the {standard}: name it `{standard}`")),
        [(best, one), (next, other), ..] if best == next => Err(format!(
            "both {} and {} could be the {standard} column: rename the right one to `{standard}`, and no other",
            quote(names[one]),
            quote(names[other])
        )),
        [(_, position), ..] => Ok(position),
    }
}
