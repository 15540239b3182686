//! Starting a node with a directory that is in use, a damaged database, or a wrong configuration.
//!
//! The node either serves everything that was acknowledged, or refuses to start and says what to do.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Client, FailedStart, Launch, Piped, Server};
use serde_json::{Value, json};
use std::{fs, io::Write, path::Path, sync::OnceLock};

const PLACES: u64 = 10;
const USERS: usize = 8;

/// A launch with fewer partitions, since these tests start a node forty times.
fn small() -> Launch {
    Server::launch().set("cluster.partitions", 2)
}

/// Directories of nodes with the same data, and what must be read from them.
struct Written {
    /// Everything is in its database.
    stopped: Server,
    /// The latest changes are in its journal.
    killed: Server,
    reads: Vec<(String, Value)>,
}

const READS: [&str; 4] = ["status", "contacts", "profile", "history"];

fn written() -> &'static Written {
    static WRITTEN: OnceLock<Written> = OnceLock::new();
    WRITTEN.get_or_init(|| {
        let mut server = small().start();
        let address = server.address.clone();
        let clients: Vec<Client> = (0..USERS).map(|n| server.client(&format!("user-{n}"), "user")).collect();
        let filling = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(fill(&clients))
        });
        let reads = filling.join().unwrap_or_else(|_| panic!("the node at {address} could not be filled"));
        server.kill9();
        let mut stopped = small().start_on_copy(&server.data, |_| {}).expect("a node that was killed starts again");
        assert!(stopped.terminate().success());
        Written { stopped, killed: server, reads }
    })
}

async fn fill(clients: &[Client]) -> Vec<(String, Value)> {
    for (number, client) in clients.iter().enumerate() {
        for write in 0..6 {
            let add: Vec<String> = (0..40).map(|c| format!("contact-{number}-{write}-{c}")).collect();
            let _ = client.post("/v1/users/me/contacts", json!({"add": add})).await.must(200);
            let text = format!("{write} {}", "t".repeat(300));
            client.set_status(json!({"status": "dnd", "text": text, "meta": {"n": write}})).await;
        }
        let _ = client.put("/v1/users/me/profile", json!({"name": client.id})).await.must(200);
    }
    read(clients).await
}

async fn read(clients: &[Client]) -> Vec<(String, Value)> {
    let mut reads = Vec::new();
    for client in clients {
        for read in READS {
            let path = format!("/v1/users/me/{read}");
            let query = if read == "contacts" { "?limit=1000" } else { "" };
            let answer = client.get(&format!("{path}{query}")).await.must(200);
            reads.push((format!("{} {read}", client.id), answer));
        }
    }
    reads
}

/// Checks that the node refused properly or serves everything that was acknowledged. Returns whether it serves.
async fn check(place: &str, started: Result<Server, FailedStart>) -> bool {
    match started {
        Ok(server) => {
            let clients: Vec<Client> = (0..USERS).map(|n| server.client(&format!("user-{n}"), "user")).collect();
            assert_eq!(read(&clients).await, written().reads, "{place}: it started, but has lost something");
            true
        }
        Err(refusal) => {
            assert_eq!(refusal.status.code(), Some(1), "{place}: {}", refusal.printed);
            says_what_to_do(place, &refusal.printed);
            false
        }
    }
}

/// The message must name the directory and a way to go on.
fn says_what_to_do(place: &str, printed: &str) {
    assert!(printed.contains("data"), "{place}: it does not name the directory:\n{printed}");
    let ways = ["restore", "rejoin", "move", "remove", "delete", "copy", "empty directory", "backup", "stop"];
    let text = printed.to_lowercase();
    assert!(ways.iter().any(|w| text.contains(w)), "{place}: it does not say what to do:\n{printed}");
}

#[tokio::test]
async fn an_undamaged_copy_serves_everything() {
    let started = small().start_on_copy(&written().killed.data, |_| {});
    assert!(check("undamaged", started).await, "it must start");
}

/// Damages the database of a node that was stopped, and the journal of one that was killed. Either may serve everything or refuse to start.
async fn check_damaged(what: &str, damage: impl Fn(&Path, u64)) {
    let Written { stopped, killed, .. } = written();
    for (server, file) in [(stopped, "store/db"), (killed, "store/journal.0")] {
        let mut served = 0;
        for place in 0..PLACES {
            let started = small().start_on_copy(&server.data, |copy| damage(&copy.join(file), place));
            served += u64::from(check(&format!("{file} {what} at {place}/{PLACES}"), started).await);
        }
        assert!(served < PLACES, "{file} {what}: not everything can be harmless");
    }
}

#[tokio::test]
async fn a_truncated_store_is_rejected_or_complete() {
    let truncate = |path: &Path, place| {
        let file = fs::OpenOptions::new().write(true).open(path).expect("a file of the store");
        let length = file.metadata().expect("its length").len();
        file.set_len(length * place / PLACES).expect("truncated");
    };
    check_damaged("truncated", truncate).await;
}

#[tokio::test]
async fn a_flipped_bit_in_the_store_is_rejected_or_harmless() {
    check_damaged("with a flipped bit", flip).await;
}

/// Flips one bit in a byte that is in use. `place` says how far into the file it is.
fn flip(path: &Path, place: u64) {
    let mut bytes = fs::read(path).expect("the database");
    let used: Vec<usize> = bytes.iter().enumerate().filter(|(_, b)| **b != 0).map(|(i, _)| i).collect();
    let at = used[used.len() * usize::try_from(place).expect("a place") / usize::try_from(PLACES).expect("places")];
    bytes[at] ^= 1 << (place % 8);
    fs::write(path, bytes).expect("written back");
}

#[tokio::test]
async fn a_directory_locked_by_another_process_is_rejected() {
    let holder = small().start();
    let refusal = small().start_on(&holder.data).expect_err("it is held");
    assert_eq!(refusal.status.code(), Some(1), "{}", refusal.printed);
    assert!(refusal.printed.contains(&holder.data.display().to_string()), "{}", refusal.printed);
    says_what_to_do("held", &refusal.printed);
    let [alice] = holder.people(["alice"]);
    alice.set_status(json!({"status": "dnd"})).await; // the first node still works
}

#[tokio::test]
async fn an_address_in_use_fails_startup_and_is_named() {
    let holder = small().start();
    let folder = tempfile::tempdir().expect("a directory");
    let args = ["serve", "--http", &holder.address, "--peer", "127.0.0.1:0"];
    let mut second = Piped::start(folder.path(), &args, &[]);
    assert_eq!(second.end().code(), Some(1), "{}", second.output);
    assert!(second.output.err().contains(&holder.address), "{}", second.output);
}

#[tokio::test]
async fn a_different_partition_count_is_rejected_on_an_existing_directory() {
    let mut node = small().start();
    node.kill9();
    let refusal = Server::launch().set("cluster.partitions", 4).start_on(&node.data).expect_err("it is fixed");
    assert!(matches!(refusal.status.code(), Some(1 | 2)), "{refusal:?}");
    assert!(refusal.printed.contains('2') && refusal.printed.contains('4'), "both values: {}", refusal.printed);
    assert!(refusal.printed.contains("partitions"), "{}", refusal.printed);
}

/// Starts a node with this environment and configuration file, and returns the standard error of its refusal.
fn misconfigured(env: &[(&str, &str)], config: Option<&str>) -> String {
    let folder = tempfile::tempdir().expect("a directory");
    let mut args = vec!["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0"];
    if let Some(config) = config {
        let mut file = fs::File::create(folder.path().join("rollcall.toml")).expect("a file");
        file.write_all(config.as_bytes()).expect("written");
        args.extend(["--config", "rollcall.toml"]);
    }
    let mut node = Piped::start(folder.path(), &args, env);
    let status = node.end();
    assert_eq!(status.code(), Some(2), "{env:?} {config:?}: {}", node.output);
    assert!(!folder.path().join("rollcall-data").exists(), "nothing is made before the settings are good");
    node.output.err()
}

#[test]
fn settings_that_contradict_each_other_exit_2_and_are_both_named() {
    for (env, named) in [
        (
            [("ROLLCALL_CLUSTER__ELECTION_MS", "300"), ("ROLLCALL_CLUSTER__HEARTBEAT_MS", "200")],
            ["election_ms", "300", "heartbeat_ms", "200"],
        ),
        (
            [("ROLLCALL_PRESENCE__SESSION_TTL_MS", "60000"), ("ROLLCALL_PRESENCE__HEARTBEAT_MS", "50000")],
            ["session_ttl_ms", "60000", "heartbeat_ms", "50000"],
        ),
    ] {
        let error = misconfigured(&env, None);
        for name in named {
            assert!(error.contains(name), "{error} does not name {name}");
        }
    }
}

#[test]
fn a_wrong_setting_exits_2_and_is_named() {
    for (env, named) in [
        (("ROLLCALL_PRESENCE__GRACE_MS", "soon"), ["grace_ms", "soon"]),
        (("ROLLCALL_PRESENCE__GRACE_MS", "-5"), ["grace_ms", "-5"]),
        (("ROLLCALL_PRESENCE__VISIBILITY", "nobody"), ["visibility", "nobody"]),
        (("ROLLCALL_CLUSTER__PARTITIONS", "2000"), ["partitions", "2000"]),
        (("ROLLCALL_CLUSTER__REPLICATION", "2"), ["replication", "2"]),
        (("ROLLCALL_PRESENCE__GRACEMS", "5"), ["gracems", "presence"]),
    ] {
        let error = misconfigured(&[env], None).to_lowercase();
        for name in named {
            assert!(error.contains(name), "{error} does not name {name}");
        }
    }
    for (config, named) in [
        ("[presence]\ngrace = 5\n", "grace"),
        ("[presense]\n", "presense"),
        ("[presence\n", "rollcall.toml"),
        ("[presence]\ngrace_ms = \"x\"\n", "grace_ms"),
    ] {
        let error = misconfigured(&[], Some(config));
        assert!(error.contains(named), "{error} does not name {named}");
    }
}

#[test]
fn an_empty_cluster_key_fails_startup() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("empty.key"), "\n").expect("a key");
    for args in [
        &["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--cluster-key", "empty.key"][..],
        &["config", "--check", "--cluster-key", "empty.key"],
    ] {
        let mut node = Piped::start(folder.path(), args, &[]);
        assert_eq!(node.end().code(), Some(2), "{}", node.output);
        let error = node.output.err();
        assert!(error.contains("cluster key empty.key is empty"), "{error}");
    }
}

#[test]
fn an_unusable_peer_certificate_is_named_in_the_error() {
    let folder = tempfile::tempdir().expect("a directory");
    let made = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).expect("a certificate");
    let write = |name: &str, text: &[u8]| fs::write(folder.path().join(name), text).expect("a file");
    write("certificate.pem", made.cert.pem().as_bytes());
    write("key.pem", made.signing_key.serialize_pem().as_bytes());
    let end = |wrong: Option<&str>, args: &[&str]| {
        let files =
            [("certificate", "certificate.pem"), ("private_key", "key.pem"), ("authorities", "certificate.pem")];
        let named = files.map(|(setting, file)| {
            let other = if file == "key.pem" { "certificate.pem" } else { "key.pem" };
            (format!("ROLLCALL_PEER__{}", setting.to_uppercase()), if wrong == Some(setting) { other } else { file })
        });
        let env: Vec<(&str, &str)> = named.iter().map(|(name, file)| (name.as_str(), *file)).collect();
        let mut node = Piped::start(folder.path(), args, &env);
        (node.finish().code(), node.output.err())
    };
    assert_eq!(end(None, &["config", "--check"]).0, Some(0));
    for wrong in ["certificate", "private_key", "authorities"] {
        for args in [&["config", "--check"][..], &["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0"]] {
            let (code, said) = end(Some(wrong), args);
            assert_eq!(code, Some(2), "{wrong} {args:?}: {said}");
            assert!(said.contains(&format!("peer.{wrong}")) && said.contains(".pem"), "{wrong} {args:?}: {said}");
        }
    }
}

#[test]
fn a_short_hmac_key_fails_startup() {
    let config = "[[auth.keys]]\nkid = \"short\"\nalgorithm = \"HS256\"\nfile = \"rollcall.toml\"\ndefault = true\n";
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("short.key"), "thirty-one bytes are too few...\n").expect("a key");
    fs::write(folder.path().join("rollcall.toml"), config.replace("rollcall.toml", "short.key")).expect("a file");
    let args = ["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--config", "rollcall.toml"];
    let mut node = Piped::start(folder.path(), &args, &[]);
    assert_eq!(node.end().code(), Some(2), "{}", node.output);
    let error = node.output.err();
    assert!(error.contains("32") && error.contains("short"), "{error}");
}
