//! Passes the current commit to the compiler as `BUILD_COMMIT`. A build without git can set that variable itself, or go without.

use std::{env, path::Path, process::Command};

/// Hex digits of a commit that are shown.
const COMMIT_DIGITS: usize = 8;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}

fn checked_out_commit() -> Option<String> {
    // Unpacked sources may lie inside an unrelated repository.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    let branch = git(&["symbolic-ref", "HEAD"]);
    // A packed branch has no file of its own, but a commit also extends the reflog.
    for name in ["HEAD", "logs/HEAD", "reftable"].into_iter().chain(branch.as_deref()) {
        // Cargo would rebuild every time for a path that does not exist.
        if let Some(path) = git(&["rev-parse", "--git-path", name]).filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn main() {
    println!("cargo::rerun-if-env-changed=BUILD_COMMIT");
    let given = env::var("BUILD_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = given.or_else(checked_out_commit).unwrap_or_default();
    if commit.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        println!("cargo::rustc-env=BUILD_COMMIT={commit:.COMMIT_DIGITS$}");
    } else {
        println!("cargo::error=BUILD_COMMIT must be a commit hash in hex, not {commit:?}");
    }
}
