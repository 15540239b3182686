//! `rollcall bench` with a few users: its figures add up, and it deletes the users that it created.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use rollcall_tests::{Piped, ProcessCluster, Server, eventually};
use serde_json::{Value, json};
use std::sync::OnceLock;

fn server() -> &'static Server {
    static SERVER: OnceLock<Server> = OnceLock::new();
    SERVER.get_or_init(|| Server::launch().start())
}

fn bench(args: &[&str]) -> Piped {
    let url = format!("http://{}", server().address);
    let key = server().data.join("auth.key").display().to_string();
    let mut all = vec!["bench", "--url", &url, "--auth-key", &key];
    all.extend(args);
    Piped::start(&server().directory, &all, &[])
}

/// The number before `word` on the line that starts with `line`.
fn figure(printed: &str, line: &str, word: &str) -> u64 {
    let line = printed.lines().find(|l| l.starts_with(line)).expect("the line");
    let words: Vec<&str> = line.split([' ', ',', ';']).filter(|w| !w.is_empty()).collect();
    let at = words.iter().position(|w| *w == word).expect("the word");
    words[at - 1].parse().expect("a number")
}

#[tokio::test]
async fn a_bench_measures_and_leaves_no_users_behind() {
    let args = ["--users", "30", "--friends", "4", "--changes-per-s", "100", "--duration", "2s", "--prefix", "crowd-"];
    let mut run = bench(&args);
    assert_eq!(run.finish().code(), Some(0), "{}", run.output);
    let printed = run.output.to_string();
    assert!(printed.contains("all users received the latest acknowledged state"), "{printed}");
    let changes = figure(&printed, "changes", "acknowledged");
    assert!(changes > 0 && figure(&printed, "changes", "rejected") == 0, "{printed}");
    let told = figure(&printed, "notifications", "received") + figure(&printed, "notifications", "superseded");
    assert_eq!(told, changes * 4, "every change is told to four friends, or covered by a later one:\n{printed}");
    let service = server().service();
    for person in ["crowd-000000", "crowd-000029"] {
        assert_eq!(service.sees(person).await["version"], 0, "{person} is left");
        assert_eq!(service.get(&format!("/v1/users/{person}/contacts")).await.must(200)["contacts"], json!([]));
    }
}

#[test]
fn every_change_on_a_gateway_reaches_each_friend_or_is_superseded() {
    let mut run = bench(&[
        "--load",
        "gateways",
        "--gateways",
        "2",
        "--users",
        "30",
        "--friends",
        "4",
        "--duration",
        "1s",
        "--prefix",
        "stream-",
    ]);
    assert_eq!(run.finish().code(), Some(0), "{}", run.output);
    let printed = run.output.to_string();
    let [received, superseded] = ["received", "superseded"].map(|word| figure(&printed, "notifications", word));
    assert!(received > 0 && received + superseded == 4 * figure(&printed, "changes", "acknowledged"), "{printed}");
}

#[tokio::test]
async fn a_bench_continues_when_a_node_is_lost() {
    let mut cluster = ProcessCluster::of(3).await;
    let urls: Vec<String> = cluster.addresses().iter().map(|address| format!("http://{address}")).collect();
    let (nodes, key) = (urls.join(","), cluster.keys.join("auth.key").display().to_string());
    let args = ["bench", "--url", &urls[0], "--nodes", &nodes, "--auth-key", &key, "--users", "30", "--friends", "4"];
    let mut run = Piped::start(&cluster.keys, &[&args[..], &["--duration", "5s", "--prefix", "lost-"]].concat(), &[]);
    let writes = ["--load", "writes", "--connections", "6", "--duration", "5s", "--prefix", "writing-"];
    let mut writing = Piped::start(&cluster.keys, &[&args[..7], &writes].concat(), &[]);
    for output in [&run.output, &writing.output] {
        eventually("people change", async || output.err().contains("changing").then_some(())).await;
    }
    cluster.kill9(1);
    assert_eq!(writing.finish().code(), Some(0), "{}", writing.output);
    assert_eq!(run.finish().code(), Some(0), "{}", run.output);
    assert!(run.output.to_string().contains("all users received the latest acknowledged state"), "{}", run.output);
}

/// Runs a bench with `--json`. Returns what it measured.
fn measured(args: &[&str]) -> Value {
    let mut run = bench(&[&["--duration", "1s", "--json"], args].concat());
    assert_eq!(run.finish().code(), Some(0), "{}", run.output);
    serde_json::from_str(&run.output.out()[0]).expect("JSON")
}

#[tokio::test]
async fn the_friend_graph_comes_from_a_file_or_is_a_star() {
    let file = server().directory.join("friends.txt");
    std::fs::write(&file, "# three of them\nana ben\nben cem\n").expect("a file");
    let found = measured(&["--graph", file.to_str().expect("a path"), "--changes-per-s", "20"]);
    assert_eq!((&found["people"], &found["complete"]), (&json!(3), &json!(true)), "{found}");
    let found = measured(&["--watchers", "7", "--changes-per-s", "20", "--prefix", "star-"]);
    let count = |name: &str| found[name]["count"].as_u64().expect("a number");
    let told = count("notifications") + found["covered"].as_u64().expect("a number");
    assert!(count("acknowledged") > 0 && told == 7 * count("acknowledged"), "{found}");
    assert_eq!(server().service().sees("star-000000").await["version"], 0, "the watched one is left");
}

#[tokio::test]
async fn a_request_bench_gets_responses_and_leaves_no_users_behind() {
    for load in ["writes", "reads"] {
        let found = measured(&["--load", load, "--connections", "3", "--prefix", "caller-"]);
        assert!(found["answered"]["count"].as_u64() > Some(0) && found["refused"] == 0, "{load}: {found}");
        assert_eq!(server().service().sees("caller-000002").await["version"], 0, "{load}: somebody is left");
    }
    let found = measured(&["--load", "connects", "--users", "9", "--friends", "2"]);
    assert!(found["connected_per_s"].as_f64() > Some(0.0) && found.get("acknowledged").is_none(), "{found}");
}

#[tokio::test]
async fn a_population_is_kept_reused_and_deleted() {
    let server = Server::launch().start();
    let (url, key) = (format!("http://{}", server.address), server.data.join("auth.key").display().to_string());
    let run = |options: &str| -> Value {
        let common = ["bench", "--url", &url, "--auth-key", &key, "--json", "--users", "20", "--connections", "3"];
        let mut run =
            Piped::start(&server.directory, &[&common[..], &options.split(' ').collect::<Vec<_>>()].concat(), &[]);
        assert_eq!(run.finish().code(), Some(0), "{}", run.output);
        serde_json::from_str(&run.output.out()[0]).expect("JSON")
    };
    let online = async || -> u64 {
        let status = server.admin().get("/v1/cluster/status").await.must(200);
        status["partitions"].as_array().expect("rows").iter().filter_map(|row| row["online"].as_u64()).sum()
    };
    let reuse = ["bench", "--url", &url, "--auth-key", &key, "--load", "writes", "--users", "20", "--reuse"];
    let mut early = Piped::start(&server.directory, &reuse, &[]);
    assert_eq!(early.finish().code(), Some(1), "{}", early.output);
    assert!(early.output.to_string().contains("--keep"), "{}", early.output);
    let created = run("--load sessions --contacts 5 --history 7 --keep");
    let requests = ["sessions", "contacts", "history"].map(|step| created[step]["answered"]["count"].clone());
    assert_eq!(requests, [20, 20, 20 * 6], "{created}");
    // The id of the first user, which must not change between builds.
    let (service, user) = (server.service(), "/v1/users/fkzjh6x5xp1eafx912xbghagk");
    let count = async |list: &str, field: &str| {
        service.get(&format!("{user}/{list}")).await.must(200)[field].as_array().expect("a list").len()
    };
    assert_eq!((count("contacts", "contacts").await, count("history", "entries").await), (5, 7));
    let written = run("--load writes --reuse --duration 1s");
    assert!(written["answered"]["count"].as_u64() > Some(0) && written.get("sessions").is_none(), "{written}");
    run("--load sessions");
    run("--load sessions --prefix=");
    eventually("only the kept users are online", async || (online().await == 20).then_some(())).await;
    assert_eq!(count("sessions", "sessions").await, 1);
}

#[test]
fn explicit_watches_need_no_contacts() {
    let server = Server::launch().set("presence.visibility", "everyone").start();
    let (url, key) = (format!("http://{}", server.address), server.data.join("auth.key").display().to_string());
    let args =
        ["bench", "--url", &url, "--auth-key", &key, "--watchers", "3", "--explicit-watches", "--duration", "1s"];
    let mut run = Piped::start(&server.directory, &args, &[]);
    assert_eq!(run.finish().code(), Some(0), "{}", run.output);
    let printed = run.output.to_string();
    assert!(figure(&printed, "notifications", "received") > 0 && !printed.contains("adding contacts"), "{printed}");
}

#[test]
fn impossible_bench_options_are_rejected_before_anything_is_created() {
    for args in [["--users", "30", "--friends", "3"], ["--users", "4", "--friends", "4"]] {
        let mut run = bench(&args);
        assert_eq!(run.finish().code(), Some(2), "{}", run.output);
        assert!(run.output.err().contains("--friends") && run.output.err().contains("--users"), "{}", run.output);
    }
}
