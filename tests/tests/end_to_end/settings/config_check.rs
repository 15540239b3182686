//! `rollcall config --check` rejects a wrong path in every setting that names a file.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_config::table::{Constraint, table};
use rollcall_tests::Piped;
use std::fs;

/// Each setting that names a file has a file of its own name.
const SETTINGS: &str = r#"
node.data_dir = "data"
http.certificate = "http.certificate"
http.private_key = "http.private_key"
peer.certificate = "peer.certificate"
peer.private_key = "peer.private_key"
peer.authorities = "peer.authorities"
cluster.key_file = "cluster.key_file"
cluster.old_key_file = "cluster.old_key_file"
auth.key_file = "auth.key_file"
auth.keys = [{ kid = "backend", algorithm = "HS256", file = "auth.keys" }]
webhooks = [{ name = "crm", url = "http://127.0.0.1:1/", secret_file = "webhooks", ca_file = "crm.authorities" }]
auth.providers = [{ issuer = "https://login.example/", audience = ["app"], ca_file = "login.authorities" }]
"#;

#[test]
fn a_mistyped_path_fails_the_check_in_every_setting() {
    let folder = tempfile::tempdir().expect("a directory");
    let made = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).expect("a certificate");
    let names_a_file =
        |constraint| matches!(constraint, Constraint::OptionalPath { .. } | Constraint::Keys | Constraint::Webhooks);
    let names: Vec<&str> = table()
        .filter(|row| names_a_file(row.constraint))
        .map(|row| row.key)
        .chain(["crm.authorities", "login.authorities"])
        .collect();
    for name in &names {
        let content = match name.rsplit('.').next() {
            Some("certificate" | "authorities") => made.cert.pem(),
            Some("private_key") => made.signing_key.serialize_pem(),
            _ => format!("whsec_{}", "A".repeat(32)),
        };
        fs::write(folder.path().join(name), content).expect("a file");
    }
    fs::create_dir(folder.path().join("a-directory")).expect("a directory");
    let check = |path: &str, instead: &str| {
        let settings = SETTINGS.replace(&format!("{path:?}"), &format!("{instead:?}"));
        fs::write(folder.path().join("rollcall.toml"), settings).expect("a configuration");
        let mut check = Piped::start(folder.path(), &["config", "--check", "--config", "rollcall.toml"], &[]);
        (check.finish().code(), check.output.err())
    };
    assert_eq!(check("data", "not/created/yet"), (Some(0), String::new()));
    let files = names.iter().flat_map(|name| [(*name, "mistyped"), (*name, "a-directory")]);
    for (path, instead) in files.chain([
        ("login.authorities", "http.private_key"),
        ("data", "rollcall.toml"),
        ("data", "rollcall.toml/data"),
    ]) {
        let (code, error) = check(path, instead);
        assert!(code == Some(2) && error.contains(instead), "{instead} for {path}: {code:?} {error}");
        assert!(!folder.path().join("mistyped").exists(), "the check creates nothing");
    }
}
