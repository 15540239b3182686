//! Turns recorded messages into the script of a replay.
//!
//! Owns the file format and the rule that derives sessions from messages. A line is `source<TAB>target<TAB>seconds`; spaces, commas or
//! semicolons may replace the tabs, and a header line may come first. Times may be in milliseconds if the column's name says so, or
//! if they would be thousands of years ahead in seconds. Everything here is a pure function of the text.

use super::script::{Action, Friends, Script, Step, UserIx};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

/// How long a session lasts after its last message, s.
pub(crate) const SESSION_TAIL_S: u64 = 300;
/// A gap between messages longer than this starts a new session, s.
pub(crate) const GAP_MAX_S: u64 = 900;
/// Maximum number of messages in a trace. Limits the memory to about a gigabyte.
const MESSAGES_MAX: usize = 20_000_000;

/// What a column of times is called.
const TIMES: [&str; 6] = ["time", "timestamp", "seconds", "at", "date", "ts"];
/// How the name of a column of milliseconds ends.
const MILLISECONDS: [&str; 4] = ["ms", "millis", "milliseconds", "msec"];
/// Later times than this count milliseconds since 1970, or even smaller units: in seconds they would lie after the year 5000.
const SECONDS_MAX: u64 = 100_000_000_000;
/// The error values of spreadsheets.
const SPREADSHEET_ERRORS: [&str; 8] = ["#REF!", "#N/A", "#VALUE!", "#NAME?", "#DIV/0!", "#NUM!", "#NULL!", "#SPILL!"];

/// One recorded message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message<'a> {
    pub(crate) source: &'a str,
    pub(crate) target: &'a str,
    pub(crate) at_s: u64,
}

/// Why a trace cannot be played. Nothing was sent.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum TraceError {
    #[error("line {line}: {rule}")]
    Line { line: usize, rule: &'static str },
    #[error("the trace contains no messages")]
    Empty,
    #[error("the trace contains more than {MESSAGES_MAX} messages")]
    TooLong,
}

/// Parses the messages of a trace.
pub(crate) fn messages(text: &str) -> Result<Vec<Message<'_>>, TraceError> {
    let mut messages = Vec::new();
    let (mut is_first, mut in_ms) = (true, false);
    // Old editors end lines with `\r` alone.
    let ends = if text.contains('\n') { '\n' } else { '\r' };
    for (index, line) in text.split(ends).enumerate() {
        // Spreadsheets add columns without a value.
        let line = line.trim_end().trim_end_matches([',', ';']).trim_end();
        // Excel may declare the separator in the first line.
        if index == 0 && line.to_ascii_lowercase().starts_with("sep=") {
            continue;
        }
        if line.is_empty() || line.starts_with('#') && !SPREADSHEET_ERRORS.iter().any(|cell| line.starts_with(cell)) {
            continue;
        }
        if std::mem::take(&mut is_first) && is_header(line) {
            let names = fields(line);
            in_ms = MILLISECONDS.iter().any(|unit| names[2].to_ascii_lowercase().ends_with(unit));
            if names[..2].iter().any(|name| TIMES.iter().any(|time| time.eq_ignore_ascii_case(name))) {
                return Err(TraceError::Line {
                    line: index + 1,
                    rule: "the time must be the last column: source, target, seconds",
                });
            }
            continue;
        }
        messages.push(message(line, in_ms).map_err(|rule| TraceError::Line { line: index + 1, rule })?);
        if messages.len() > MESSAGES_MAX {
            return Err(TraceError::TooLong);
        }
    }
    if messages.is_empty() { Err(TraceError::Empty) } else { Ok(messages) }
}

/// The columns of a line, as text files and spreadsheets separate them.
fn fields(line: &str) -> Vec<&str> {
    match ['\t', ',', ';'].into_iter().find(|separator| line.contains(*separator)) {
        Some(separator) => line.split(separator).map(|field| field.trim().trim_matches('"')).collect(),
        None => line.split_whitespace().collect(),
    }
}

/// Whether a line names the columns: a message ends in a number.
fn is_header(line: &str) -> bool {
    let is_name = |field: &str| field.contains(|c: char| c.is_ascii_alphabetic());
    matches!(fields(line)[..], [source, _, at] if is_name(source) && !at.contains(|c: char| c.is_ascii_digit()))
}

fn message(line: &str, in_ms: bool) -> Result<Message<'_>, &'static str> {
    let &[source, target, seconds] = &fields(line)[..] else {
        return Err("expected source, target and seconds, separated by tabs, spaces, commas or semicolons");
    };
    for id in [source, target] {
        // Checked with a letter before it, because a run puts its prefix there.
        if SPREADSHEET_ERRORS.contains(&id) {
            return Err("contains a spreadsheet error value: fix the cell or delete the line");
        }
        if rollcall_presence::UserId::new(&format!("x{id}")).is_err() || id.is_empty() {
            return Err("user names must be 1 to 127 bytes of A-Z a-z 0-9 . _ ~ : @ + - | =");
        }
    }
    // The limit keeps every later sum of milliseconds within 64 bits.
    if SPREADSHEET_ERRORS.contains(&seconds) {
        return Err("contains a spreadsheet error value: fix the cell or delete the line");
    }
    let at = seconds.parse::<u64>().map(|at| in_seconds(if in_ms { at / 1_000 } else { at }));
    match at {
        Ok(at_s) if at_s <= 1 << 40 => Ok(Message { source, target, at_s }),
        _ => Err("the last column must be a whole number of seconds"),
    }
}

/// A time since 1970 in seconds, whatever its unit is.
fn in_seconds(mut at: u64) -> u64 {
    while at > SECONDS_MAX {
        at /= 1_000;
    }
    at
}

/// Writes messages in the format that [`messages`] reads.
pub(crate) fn write(messages: &[Message<'_>]) -> String {
    let mut text = String::from("# source\ttarget\tseconds\n");
    for m in messages {
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{}\t{}\t{}", m.source, m.target, m.at_s);
    }
    text
}

/// The script for `messages`. Two users who exchanged a message are contacts. Each session of a sender lasts from its
/// first message until [`SESSION_TAIL_S`] after its last one.
pub(crate) fn script(messages: &[Message<'_>]) -> Script {
    let names: BTreeSet<&str> = messages.iter().flat_map(|m| [m.source, m.target]).collect();
    let index: BTreeMap<&str, UserIx> = names.iter().copied().zip(0..).collect();
    let mut sent: BTreeMap<UserIx, Vec<u64>> = BTreeMap::new();
    let mut pairs = Vec::new();
    for m in messages {
        let (source, target) = (index[m.source], index[m.target]);
        sent.entry(source).or_default().push(m.at_s);
        pairs.push((source, target));
    }
    let mut steps = Vec::new();
    for (user, times) in &mut sent {
        times.sort_unstable();
        for (opened_s, ended_s) in sessions(times) {
            steps.push(Step { at_ms: opened_s * 1_000, user: *user, action: Action::Open });
            steps.push(Step { at_ms: ended_s * 1_000, user: *user, action: Action::End });
        }
    }
    let users = names.into_iter().map(str::to_owned).collect::<Vec<_>>();
    let friends = Friends::of_pairs(users.len(), &pairs);
    Script::new(users, friends, steps)
}

/// The start and end of each of a sender's sessions. `times` must be sorted.
fn sessions(times: &[u64]) -> Vec<(u64, u64)> {
    let mut sessions: Vec<(u64, u64)> = Vec::new();
    for &at in times {
        match sessions.last_mut() {
            Some((_, ended)) if at - (*ended - SESSION_TAIL_S) <= GAP_MAX_S => *ended = at + SESSION_TAIL_S,
            _ => sessions.push((at, at + SESSION_TAIL_S)),
        }
    }
    sessions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_of_more_than_900_seconds_starts_a_new_session() {
        assert_eq!(sessions(&[0, 900, 1_801]), [(0, 1_200), (1_801, 2_101)]);
        assert_eq!(sessions(&[5]), [(5, 305)]);
    }

    #[test]
    fn comments_and_line_ends_are_skipped_and_errors_name_their_line() {
        let read = messages("# a\tb\tc\n\n1\t2\t0\r\n2\t1\t3\n").unwrap();
        assert_eq!(read.len(), 2);
        assert_eq!(read[1], Message { source: "2", target: "1", at_s: 3 });
        assert_eq!(messages("1\t2\t0\r2\t1\t3\r").map(|read| read.len()), Ok(2));
        for bad in ["1\t2", "1\t2\tx", "1\t2\t3\t4", "a b\t2\t3", "\t2\t3", "1\t2\t-3"] {
            assert!(matches!(messages(&format!("# c\n{bad}\n")), Err(TraceError::Line { line: 2, .. })), "{bad:?}");
        }
        assert_eq!(messages("# nothing\n"), Err(TraceError::Empty));
    }

    #[test]
    fn published_traces_and_spreadsheets_are_read_as_they_are() {
        let wanted = [Message { source: "1", target: "2", at_s: 0 }, Message { source: "2", target: "ann", at_s: 30 }];
        for text in [
            "1 2 0\n2 ann 30\n",
            "1  2 0  \r\n\r\n2 ann 30 \r\n",
            "user1, user2, time\r\n1, 2, 0\r\n2, ann, 30",
            "sep=;\r\nSource;Target;Seconds;;\r\n1;2;0;;\r\n2;ann;30;;\r\n",
            "Source;Target;Seconds\n1;2;0\n2;ann;30\n",
            "\"from\",\"to\",\"at\"\n\"1\",\"2\",0\n2,\"ann\",\"30\"\n",
        ] {
            assert_eq!(messages(text).as_deref(), Ok(&wanted[..]), "{text:?}");
        }
        for text in ["from,to,time_ms\n1,2,999\n2,ann,30500\n", "1 2 999\n2 ann 30000\n"] {
            assert_eq!(messages(text).unwrap()[0].at_s, if text.starts_with("from") { 0 } else { 999 }, "{text:?}");
        }
        assert_eq!(messages("1 2 1700000000123\n").unwrap()[0].at_s, 1_700_000_000, "no trace is of the year 55,000");
        assert_eq!(messages("1 2 1700000000123456\n").unwrap()[0].at_s, 1_700_000_000, "nor one of microseconds");
        for broken in ["#REF!,2,0", "1,2,#N/A"] {
            let said = messages(broken).unwrap_err().to_string();
            assert!(said.contains("spreadsheet error value"), "{said}");
        }
        assert!(
            matches!(messages("a,b,0\nfrom,to,at\n"), Err(TraceError::Line { line: 2, .. })),
            "only the first line"
        );
        assert!(
            matches!(messages("Time,source,target\n5,1,2\n"), Err(TraceError::Line { line: 1, .. })),
            "another order"
        );
    }

    #[test]
    fn endings_come_before_openings_within_a_second() {
        // b's session opens in the second in which a's ends.
        let script = script(&messages("a\tb\t0\nb\ta\t300\n").unwrap());
        let order: Vec<_> = script.steps.iter().map(|s| (s.at_ms, s.user, s.action)).collect();
        let wanted =
            [(0, 0, Action::Open), (300_000, 0, Action::End), (300_000, 1, Action::Open), (600_000, 1, Action::End)];
        assert_eq!(order, wanted);
        assert_eq!(script.sessions(), 2);
        assert_eq!(script.friends.pairs(), 1);
        assert_eq!(script.expected(), 0, "they were never online together");
    }

    #[test]
    fn what_is_written_is_read_back() {
        let text = "# source\ttarget\tseconds\n1\t2\t0\n2\t1\t7\n";
        assert_eq!(write(&messages(text).unwrap()), text);
    }
}
