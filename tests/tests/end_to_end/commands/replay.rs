//! `rollcall replay` with a trace that is small enough to count by hand.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Piped, Server};
use std::{fs, sync::OnceLock};

fn server() -> &'static Server {
    static SERVER: OnceLock<Server> = OnceLock::new();
    SERVER.get_or_init(|| Server::launch().start())
}

/// Each line has a source, a target and a time in seconds. User 1 has sessions from 0 to 300 and from 2,000 to 2,300. User 2 has one from
/// 100 to 1,200, which 700 s of silence do not end. User 3 has one from 2,100 to 2,400. All three are friends of each other.
const TRACE: &str = "1\t2\t0\n2\t1\t100\n2\t3\t900\n1\t2\t2000\n3\t1\t2100\n";
/// User 2 comes while user 1 is online, and user 1 leaves while user 2 is. The same happens with users 3 and 1.
const NOTIFICATIONS: &str = "4";

fn play(args: &[&str]) -> Piped {
    let url = format!("http://{}", server().address);
    let key = server().data.join("auth.key").display().to_string();
    let mut all = vec!["replay"];
    all.extend(args);
    all.extend(["--url", &url, "--auth-key", &key]);
    Piped::start(&server().directory, &all, &[])
}

/// Whether a line of the report contains this word and this figure.
fn reports(printed: &str, word: &str, figure: &str) -> bool {
    let figures = |line: &str| line.split(|c: char| !c.is_ascii_alphanumeric()).any(|part| part == figure);
    printed.lines().any(|line| line.to_lowercase().contains(word) && figures(line))
}

#[test]
fn a_small_trace_is_replayed_without_mismatches() {
    let file = server().directory.join("trace.tsv");
    fs::write(&file, TRACE).expect("a trace");
    let file = file.display().to_string();
    for mode in [["--lockstep"].as_slice(), &["--fast"], &["--speed", "2000"], &[]] {
        let mut args = vec![file.as_str()];
        args.extend(mode);
        let mut replay = play(&args);
        assert_eq!(replay.finish().code(), Some(0), "{mode:?}: {}", replay.output);
        let printed = replay.output.to_string();
        for (word, figure) in
            [("sessions", "4"), ("transitions", "8"), ("missing", "0"), ("duplicated", "0"), ("out of order", "0")]
        {
            assert!(reports(&printed, word, figure), "{mode:?}: no {word} {figure} in\n{printed}");
        }
        if mode.first().is_none_or(|m| *m == "--lockstep") {
            assert!(reports(&printed, "expected", NOTIFICATIONS), "{mode:?}:\n{printed}");
            assert!(reports(&printed, "received", NOTIFICATIONS), "{mode:?}:\n{printed}");
        }
    }
}

#[test]
fn a_malformed_trace_is_rejected_with_the_line_number() {
    let file = server().directory.join("broken.tsv");
    fs::write(&file, "1\t2\t0\n1\t2\tnoon\n").expect("a trace");
    let mut replay = play(&[&file.display().to_string()]);
    let code = replay.finish().code();
    assert!(matches!(code, Some(1 | 2)), "{}", replay.output);
    assert!(replay.output.err().contains('2'), "the line's number: {}", replay.output);
    let mut missing = play(&["no-such-file.tsv"]);
    assert!(matches!(missing.end().code(), Some(1 | 2)), "{}", missing.output);
    assert!(missing.output.err().contains("no-such-file.tsv"), "{}", missing.output);
}

#[test]
fn a_synthetic_trace_is_written_and_replayed_without_mismatches() {
    let file = server().directory.join("synthetic.tsv").display().to_string();
    let mut writing = play(&["--synthetic", "60", "--seed", "7", "--write", &file]);
    assert_eq!(writing.finish().code(), Some(0), "{}", writing.output);
    for mode in ["--lockstep", "--fast"] {
        let mut replay = play(&[&file, mode]);
        assert_eq!(replay.finish().code(), Some(0), "{mode}: {}", replay.output);
        assert!(reports(&replay.output.to_string(), "missing", "0"), "{mode}: {}", replay.output);
    }
}
