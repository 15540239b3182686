//! The command line without a server: what it accepts, what it rejects, and its exit codes.
//!
//! Cargo builds a package's binary only together with its integration tests, and with the features of the whole run. Other tests in the
//! workspace start this binary, and find it because this file exists.

use std::process::{Command, Output};

fn rollcall(args: &[&str]) -> Output {
    let run = Command::new(env!("CARGO_BIN_EXE_rollcall")).args(args).output();
    run.unwrap_or_else(|e| panic!("rollcall {args:?}: {e}"))
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn the_version_is_that_of_the_package() {
    let output = rollcall(&["--version"]);
    assert_eq!(output.status.code(), Some(0));
    let commit = Some(env!("BUILD_COMMIT")).filter(|commit| !commit.is_empty()).unwrap_or("unknown");
    assert_eq!(
        printed(&output).trim(),
        format!("rollcall {} (commit {commit}, protocol 11)", env!("CARGO_PKG_VERSION"))
    );
}

#[test]
fn help_names_every_command_that_works() {
    let help = printed(&rollcall(&["--help"]));
    for command in ["serve", "connect", "watch", "token", "config", "replay"] {
        assert!(help.contains(command), "no {command} in:\n{help}");
    }
}

#[test]
fn unknown_arguments_are_a_usage_error() {
    for args in [["--no-such-option"].as_slice(), &["dance"], &["serve", "--partitions", "8"], &["token"]] {
        let output = rollcall(args);
        assert_eq!(output.status.code(), Some(2), "{args:?}: {output:?}");
        assert!(output.stdout.is_empty() && !output.stderr.is_empty(), "{args:?}: {output:?}");
    }
}

#[test]
fn bad_settings_are_a_usage_error_for_every_client() {
    let clients: [&[&str]; 8] = [
        &["token", "bob"],
        &["status"],
        &["watch", "bob"],
        &["connect", "bob"],
        &["backup", "no-such-backup"],
        &["restore", "no-such-backup"],
        &["replay", "--synthetic", "10"],
        &["bench"],
    ];
    for client in clients {
        for (option, file, code) in [("--config", "no-such.toml", 2), ("--auth-key", "no-such.key", 1)] {
            let output = rollcall(&[client, &[option, file]].concat());
            assert_eq!(output.status.code(), Some(code), "{client:?} {option}: {output:?}");
            assert!(String::from_utf8_lossy(&output.stderr).contains(file), "{client:?} {option}: {output:?}");
        }
    }
}
