//! Checks what clients saw of one user by the committed history.
//!
//! Every status text is set only once, so the committed history gives the order of all writes. Given that order, the reads and writes of a
//! user are linearizable exactly if none of the checks below fails.

use std::collections::BTreeMap;

/// What a client knows about the outcome of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    /// It was acknowledged at this time, in microseconds.
    Acknowledged(u64),
    /// There was no response. It may have taken effect, or may still do so.
    Unknown,
    /// It was rejected and has no effect.
    Rejected,
}

/// A status that a client has tried to set.
#[derive(Debug, Clone)]
pub(crate) struct Write {
    pub(crate) text: String,
    /// When it was first sent, in microseconds.
    pub(crate) began: u64,
    pub(crate) outcome: WriteOutcome,
}

/// A read that was confirmed by the home.
#[derive(Debug, Clone)]
pub(crate) struct Read {
    pub(crate) text: String,
    pub(crate) began: u64,
    pub(crate) ended: u64,
}

/// A violation: the name of the check, and the details.
pub(crate) type Violation = (&'static str, String);

/// Checks `writes` and `reads` by `committed`, which lists the texts in the order in which they were committed.
pub(crate) fn check_history(committed: &[String], writes: &[Write], reads: &[Read]) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut place: BTreeMap<&str, usize> = BTreeMap::new();
    for (at, text) in committed.iter().enumerate() {
        if place.insert(text, at).is_some() {
            violations.push(("once", format!("{text} was committed twice")));
        }
    }
    let by_text: BTreeMap<&str, &Write> = writes.iter().map(|write| (write.text.as_str(), write)).collect();
    for write in writes {
        match (write.outcome, place.get(write.text.as_str())) {
            (WriteOutcome::Acknowledged(_), None) => {
                violations.push(("acknowledged-is-kept", format!("{} was acknowledged and is lost", write.text)));
            }
            (WriteOutcome::Rejected, Some(_)) => {
                violations.push(("once", format!("{} was rejected but took effect", write.text)))
            }
            _ => {}
        }
    }
    for text in committed.iter().filter(|text| !by_text.contains_key(text.as_str())) {
        violations.push(("once", format!("{text} was committed but never requested")));
    }
    // For each time, the positions in the history that were certainly reached by then. Everything that starts later must not be at an
    // earlier position.
    let mut passed: Vec<(u64, usize, &str)> = Vec::new();
    for write in writes {
        if let (WriteOutcome::Acknowledged(at), Some(place)) = (write.outcome, place.get(write.text.as_str())) {
            passed.push((at, *place, &write.text));
        }
    }
    for read in reads {
        match place.get(read.text.as_str()) {
            Some(place) => passed.push((read.ended, *place, &read.text)),
            None => violations.push(("published-is-committed", format!("{} was read and is not committed", read.text))),
        }
    }
    let latest = |before: u64| passed.iter().filter(|(at, ..)| *at < before).max_by_key(|(_, place, _)| *place);
    for write in writes {
        if let (Some(place), Some((at, later, text))) = (place.get(write.text.as_str()), latest(write.began))
            && place < later
        {
            let text = format!("{} began at {} µs, after {text} was visible at {at} µs", write.text, write.began);
            violations.push(("linearizable", format!("{text}, and was committed before it")));
        }
    }
    for read in reads {
        let Some(place) = place.get(read.text.as_str()) else { continue };
        if let Some((at, later, text)) = latest(read.began)
            && place < later
        {
            let seen = format!("{} was read from {} to {} µs", read.text, read.began, read.ended);
            violations.push(("linearizable", format!("{seen}, after {text} was visible at {at} µs")));
        }
        if by_text.get(read.text.as_str()).is_some_and(|write| write.began > read.ended) {
            violations.push(("linearizable", format!("{} was read before its write began", read.text)));
        }
    }
    violations
}

/// Tests that every check finds the violations it is there for.
pub(crate) fn self_test() -> Result<(), String> {
    let write = |text: &str, began, outcome| Write { text: text.into(), began, outcome };
    let read = |text: &str, began, ended| Read { text: text.into(), began, ended };
    let texts = |all: &[&str]| all.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let writes = [
        write("a", 0, WriteOutcome::Acknowledged(10)),
        write("b", 20, WriteOutcome::Acknowledged(30)),
        write("c", 25, WriteOutcome::Unknown),
        write("d", 40, WriteOutcome::Rejected),
    ];
    let good = [read("a", 11, 19), read("b", 31, 32), read("a", 12, 50)];
    let cases: [(&str, Vec<String>, Vec<Read>); 8] = [
        ("", texts(&["a", "b"]), good.to_vec()),
        ("", texts(&["a", "c", "b"]), good.to_vec()),
        ("acknowledged-is-kept", texts(&["a"]), vec![]),
        ("once", texts(&["a", "b", "c", "c"]), vec![]),
        ("once", texts(&["a", "b", "d"]), vec![]),
        ("linearizable", texts(&["b", "a"]), vec![]),
        ("linearizable", texts(&["a", "b"]), vec![read("a", 31, 32)]),
        ("published-is-committed", texts(&["a", "b"]), vec![read("c", 31, 32)]),
    ];
    for (wanted, committed, reads) in cases {
        let found = check_history(&committed, &writes, &reads);
        let fits = if wanted.is_empty() { found.is_empty() } else { found.iter().any(|(name, _)| *name == wanted) };
        if !fits {
            return Err(format!("{committed:?} {reads:?}: expected {wanted:?}, found {found:?}"));
        }
    }
    Ok(())
}
