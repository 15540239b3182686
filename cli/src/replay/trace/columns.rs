//! Finds the source, target and time columns of a trace, by the names in its header or by position.

use super::times::{decimal, is_number};
use crate::table::{Row, Separator, quote, words};
use std::ops::Range;

/// The names of the source, the target and the time column. The first of each is its standard name.
const NAMES: [&[&str]; 3] = [
    &["source", "src", "from", "sender", "author"],
    &["target", "dst", "dest", "destination", "to", "recipient", "receiver"],
    &["seconds", "secs", "time", "timestamp", "ts", "at", "date", "unixts", "epoch", "millis", "milliseconds"],
];
/// These may name the time too, but only as a whole name among more than three columns: `sent_to` is no time.
const TIME_HINTS: [&str; 6] = ["sent", "received", "created", "posted", "when", "datetime"];
/// The dates of 1927 to 2173 as a spreadsheet stores them, in days since 1900.
const SERIAL_DATES: Range<f64> = 10_000.0..100_000.0;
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
    /// One of [`TIME_HINTS`].
    Hint,
    /// One word of the name matches, as in `sender_id`.
    Word,
}

/// The layout of a trace's rows.
#[derive(Debug)]
pub(super) struct Columns {
    /// The positions of the source, the target and the time.
    positions: [usize; 3],
    count: usize,
    /// The header's names; empty without one.
    names: Vec<String>,
    /// The positions of other columns whose names suggest a time.
    other_times: Vec<usize>,
    /// Whether the name of the time column says that it is a date.
    is_date: bool,
    /// The header's separator.
    separator: Separator,
    pub(super) in_ms: bool,
}

impl Default for Columns {
    fn default() -> Self {
        Self {
            positions: [0, 1, 2],
            count: 3,
            names: Vec::new(),
            other_times: Vec::new(),
            is_date: false,
            separator: Separator::Spaces,
            in_ms: false,
        }
    }
}

impl Columns {
    /// The layout that the first row declares, or `None` if it is not a header.
    pub(super) fn of_header(row: &Row) -> Result<Option<Self>, String> {
        let (names, separator) = (Vec::from_iter(row.texts()), row.separator);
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
    pub(super) fn of_comment(comment: &Row, first: &Row) -> Option<Self> {
        let (count, separator) = (first.cells.len(), comment.separator);
        let names = comment.texts().map(|name| name.trim_start_matches('#').trim_start());
        let names: Vec<&str> = names.filter(|name| separator != Separator::Spaces || !name.is_empty()).collect();
        if count > 3 && count == names.len() { Self::named(&names, separator).ok() } else { None }
    }

    fn named(names: &[&str], separator: Separator) -> Result<Self, String> {
        let positions = if names.len() == 3 { order_of_three(names) } else { find_all(names)? };
        let time = names[positions[TIME]];
        // If spaces separate the columns, `Time (ms)` is two names.
        let unit = names
            .get(positions[TIME] + 1)
            .filter(|next| separator == Separator::Spaces && next.starts_with(['(', '[']));
        let in_ms = is_milliseconds(time) || unit.is_some_and(|unit| is_milliseconds(unit));
        let is_date = !in_ms && words(time).iter().any(|word| matches!(word.as_str(), "date" | "datetime"));
        let times = candidates(names, TIME).into_iter().map(|(_, position)| position);
        let other_times = times.filter(|position| !positions.contains(position)).collect();
        let names: Vec<String> = names.iter().copied().map(str::to_owned).collect();
        Ok(Self { positions, count: names.len(), names, other_times, is_date, separator, in_ms })
    }

    /// Says which columns are used, unless they are the first three in order.
    pub(super) fn describe(&self) -> Option<String> {
        if self.is_positional() {
            return None;
        }
        let [source, target, time] = self.positions.map(|at| format!("column {} ({})", at + 1, quote(&self.names[at])));
        Some(format!("reading the source from {source}, the target from {target} and the time from {time}"))
    }

    fn is_positional(&self) -> bool {
        self.positions == [0, 1, 2]
    }

    /// Whether a row that starts with `#` is a message after all: the sign is in an extra first column, as in `#general`.
    pub(super) fn is_message(&self, comment: &Row) -> bool {
        comment.separator != Separator::Spaces
            && comment.separator == self.separator
            && self.positions.iter().all(|position| (1..comment.cells.len()).contains(position))
    }

    /// Whether a row has a source and a target, and an empty cell for its time.
    pub(super) fn has_empty_time(&self, row: &Row, cells: &[&str]) -> bool {
        let [source, target, time] = self.positions.map(|at| cells.get(at).map(|cell| cell.is_empty()));
        source == Some(false) && target == Some(false) && time.unwrap_or(row.has_empty_end)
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
        self.check_time(cells)?;
        Ok(self.positions.map(|position| cells[position]))
    }

    /// Rejects a row whose time may be in another column, or in days.
    fn check_time(&self, cells: &[&str]) -> Result<(), String> {
        let position = self.positions[TIME];
        let time = cells[position];
        let has_number = |at: &usize| cells.get(*at).is_some_and(|cell| is_number(cell));
        if let Some(other) = self.other_times.iter().copied().find(has_number) {
            return Err(format!(
                "both {} and {} could be the time column: rename the wrong one to `ignored` in the header",
                quote(&self.names[position]),
                quote(&self.names[other])
            ));
        }
        if !self.is_date {
            return Ok(());
        }
        // Whole numbers in the third of three columns are seconds under any name.
        let is_plain = self.count == 3 && self.is_positional() && time.parse::<u64>().is_ok();
        if !is_plain && decimal(time).is_some_and(|days| SERIAL_DATES.contains(&days)) {
            return Err(format!(
                "the date {} looks like a spreadsheet's count of days: convert the column to seconds with a formula \
                 such as =(C2-25569)*86400, and name it `seconds`",
                quote(time)
            ));
        }
        Ok(())
    }
}

/// Whether `name` ends in a unit of milliseconds, as `timems` and `Time (ms)` do.
fn is_milliseconds(name: &str) -> bool {
    let (lowercase, last_word) = (name.to_ascii_lowercase(), words(name).pop());
    MILLISECONDS.into_iter().any(|unit| lowercase.ends_with(unit) || last_word.as_deref() == Some(unit))
}

/// Which column `name` stands for, as an index into [`NAMES`]. The time comes first, because of names like `seconds_from_start`.
fn role(name: &str) -> Option<(usize, Match)> {
    let words = words(name);
    [TIME, SOURCE, TARGET].into_iter().find_map(|role| {
        let position = |text: &str| NAMES[role].iter().position(|known| known.eq_ignore_ascii_case(text));
        match position(name) {
            Some(0) => Some((role, Match::Standard)),
            Some(_) => Some((role, Match::Synonym)),
            None => words.iter().any(|word| position(word.as_str()).is_some()).then_some((role, Match::Word)),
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
    // One name is too little: under `commenter,author`, the commenter sends.
    let is_reversed = is(first, TARGET) && is(second, SOURCE);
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

/// The positions of the names that may stand for the column `wanted`, best first.
fn candidates(names: &[&str], wanted: usize) -> Vec<(Match, usize)> {
    let found = names.iter().enumerate().filter_map(|(position, name)| {
        let hint = TIME_HINTS.iter().any(|hint| hint.eq_ignore_ascii_case(name)).then_some((TIME, Match::Hint));
        hint.or_else(|| role(name)).filter(|(role, _)| *role == wanted).map(|(_, quality)| (quality, position))
    });
    let mut found: Vec<(Match, usize)> = found.collect();
    found.sort_unstable();
    found
}

fn find(names: &[&str], wanted: usize) -> Result<usize, String> {
    let candidates = candidates(names, wanted);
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
