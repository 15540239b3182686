//! Measures whether response times reveal what the responses hide: whether a user is unknown, has blocked the viewer, is blocked by the
//! viewer, or has not added the viewer as a contact.
//!
//! `just compare timing [SAMPLES [RESIDENT_BYTES]]`
//!
//! One connection reads or watches users of each kind in turn, first on a single node, and then through a node that is not the users' home. The
//! median time of each kind is compared with that of unknown users. The interval of each difference is computed from the order statistics
//! of both medians (95 % each, so it is rather too wide).
//!
//! Exits with 1 if an interval reaches 20 µs. Fails if an answer differs in any byte.

use crate::comparison::Socket;
use rollcall_tests::{Client, FORMING_MAX, ProcessCluster, Server};
use serde_json::json;
use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpStream,
    process::ExitCode,
    time::Instant,
};

/// How many samples are taken of each kind and question.
pub(crate) const SAMPLES: usize = 10_000;
/// How many users of each kind there are. With several, none is read so often that only its data is in a cache.
const USERS_PER_KIND: usize = 50;
/// How many changes the history of each existing user has.
const CHANGES: usize = 20;
/// How many contacts each existing user has apart from the viewer. A list takes time to read, and an unknown user has none.
const CONTACTS: usize = 44;
/// The limit for differences between medians, in microseconds. The guarantee is 50 µs. On the loopback interface an injected early return saves
/// about that much, and it must be found.
const LIMIT_US: f64 = 20.0;
const KINDS: [&str; 4] = ["unknown", "blocks the viewer", "blocked by the viewer", "not a contact"];

/// The viewer's connections, which stay open.
struct Asker {
    stream: BufReader<TcpStream>,
    socket: Socket,
    token: String,
}

impl Asker {
    async fn new(viewer: &Client) -> Self {
        let stream = TcpStream::connect(&viewer.address).expect("a connection");
        stream.set_nodelay(true).expect("a socket");
        let socket = Socket::open(&viewer.address, "/v1/connect?watch=none", Some(&viewer.token)).await;
        Self { stream: BufReader::new(stream), socket: socket.expect("a WebSocket"), token: viewer.token.clone() }
    }

    /// Watches a user until the snapshot arrives.
    async fn watch(&mut self, user: &str) -> io::Result<(f64, Vec<u8>)> {
        let frame = |kind| format!(r#"{{"type":"{kind}","id":1,"users":["{user}"]}}"#);
        let (watch, begun) = (frame("watch"), Instant::now());
        self.socket.send(watch).await?;
        let snapshot = loop {
            let frame = self.socket.receive().await?;
            if frame.contains(r#""type":"snapshot""#) {
                break frame;
            }
        };
        let time = begun.elapsed().as_secs_f64() * 1e6;
        self.socket.send(frame("unwatch")).await?;
        self.socket.skip_past(r#""type":"ok""#).await?;
        Ok((time, snapshot.as_bytes().to_vec()))
    }

    /// Sends a question. Returns the time until the whole answer was received, in microseconds, and the answer.
    async fn ask(&mut self, question: &str, user: &str) -> (f64, Vec<u8>) {
        let (head, body) = match question {
            "watch" => return self.watch(user).await.expect("a snapshot"),
            "query" => ("POST /v1/presence/query".to_owned(), format!(r#"{{"users":["{user}"]}}"#)),
            what => (format!("GET /v1/users/{user}/{what}"), String::new()),
        };
        let request = format!(
            "{head} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            self.token,
            body.len()
        );
        let begun = Instant::now();
        self.stream.get_mut().write_all(request.as_bytes()).expect("a request");
        let mut length = 0;
        let mut line = String::new();
        loop {
            line.clear();
            self.stream.read_line(&mut line).expect("a line");
            assert!(!line.is_empty(), "the server closed the connection");
            match line.trim_end().to_ascii_lowercase().split_once(':') {
                Some(("content-length", n)) => length = n.trim().parse().expect("a length"),
                None if line.trim_end().is_empty() => break,
                None => assert!(line.starts_with("HTTP/1.1 200"), "{line}"),
                Some(_) => {}
            }
        }
        let mut answer = vec![0; length];
        self.stream.read_exact(&mut answer).expect("a body");
        (begun.elapsed().as_secs_f64() * 1e6, answer)
    }
}

/// Prepares a user of this kind. All except the unknown ones get a profile, contacts, a status and a history.
async fn furnish(viewer: &Client, subject: &Client, kind: usize) {
    if kind == 0 {
        return;
    }
    let session = subject.open("web", "active").await;
    let _ = subject.put("/v1/users/me/profile", json!({"name": "Somebody", "meta": {"a": "b"}})).await.must(200);
    let contacts = Vec::from_iter((0..CONTACTS).map(|n| format!("friend-{n}")));
    let _ = subject.post("/v1/users/me/contacts", json!({"add": contacts})).await.must(200);
    for n in 0..CHANGES {
        let _ = subject.set_status(json!({"status": if n % 2 == 0 { "away" } else { "dnd" }, "text": "busy"})).await;
    }
    match kind {
        1 => {
            subject.adds(viewer).await;
            let _ = subject.put_bare(&format!("/v1/users/me/blocks/{}", viewer.id)).await.must(204);
        }
        2 => {
            subject.adds(viewer).await;
            let _ = viewer.put_bare(&format!("/v1/users/me/blocks/{}", subject.id)).await.must(204);
        }
        _ => {}
    }
    // Half of the users stay online.
    if subject.id.ends_with(['0', '2', '4', '6', '8']) {
        subject.close(&session).await;
    }
}

/// The median and its 95 % interval from order statistics.
fn median(times: &mut [f64]) -> [f64; 3] {
    times.sort_by(f64::total_cmp);
    let n = times.len() as f64;
    let at = |place: f64| times[(place.max(0.0) as usize).min(times.len() - 1)];
    [at(n / 2.0), at((n / 2.0 - 0.98 * n.sqrt()).floor()), at((n / 2.0 + 0.98 * n.sqrt()).ceil())]
}

/// Measures and prints the differences. Returns whether all are within the limit.
async fn measured(title: &str, viewer: &Client, subjects: &[Vec<Client>], samples: usize) -> bool {
    let mut held = true;
    for question in ["presence", "query", "profile", "watch"] {
        let mut asker = Asker::new(viewer).await;
        let mut times = vec![Vec::with_capacity(samples); KINDS.len()];
        let warming = samples / 10;
        for round in 0..samples + warming {
            // Each kind comes at every position equally often.
            for turn in 0..KINDS.len() {
                let kind = (turn + round) % KINDS.len();
                let subject = &subjects[kind][(round * 7) % USERS_PER_KIND].id;
                let (time, answer) = asker.ask(question, subject).await;
                if round >= warming {
                    times[kind].push(time);
                    continue;
                }
                let nobody = &subjects[0][0].id;
                let unseen =
                    String::from_utf8(asker.ask(question, nobody).await.1).expect("text").replace(nobody, subject);
                assert_eq!(String::from_utf8_lossy(&answer), unseen, "{}: the response differs", KINDS[kind]);
            }
        }
        let base = median(&mut times[0]);
        println!("{title}, {question}: unknown {:.1} µs", base[0]);
        for (kind, times) in times.iter_mut().enumerate().skip(1) {
            let of = median(times);
            let (low, high) = (of[1] - base[2], of[2] - base[1]);
            let within = low > -LIMIT_US && high < LIMIT_US;
            held &= within;
            let verdict = if within { "" } else { "   TELLS" };
            println!("  {:<22} {:+.1} µs, between {low:+.1} and {high:+.1}{verdict}", KINDS[kind], of[0] - base[0]);
        }
    }
    held
}

pub(crate) async fn run(samples: usize, budget: String) -> ExitCode {
    // The rate limits are off, since the viewer asks as fast as one connection can.
    let server = Server::launch()
        .set("limits.user_requests_per_s", 0)
        .set("limits.user_ids_per_s", 0)
        .set("limits.resident_bytes", &budget)
        .start();
    let [viewer] = server.people(["viewer"]);
    let mut subjects = Vec::new();
    for kind in 0..KINDS.len() {
        let mut of = Vec::new();
        for _ in 0..USERS_PER_KIND {
            let [subject] = server.people(["subject"]);
            furnish(&viewer, &subject, kind).await;
            of.push(subject);
        }
        subjects.push(of);
    }
    let mut held = measured("one node", &viewer, &subjects, samples).await;
    drop(server);

    let unlimited = ProcessCluster::plan(3)
        .set("limits.user_requests_per_s", 0)
        .set("limits.user_ids_per_s", 0)
        .set("limits.resident_bytes", &budget);
    let cluster = unlimited.start().await;
    cluster.await_formed(FORMING_MAX).await;
    let viewer = cluster.person_at_home(0, "viewer", 0).await;
    let mut subjects = Vec::new();
    for kind in 0..KINDS.len() {
        let mut of = Vec::new();
        for _ in 0..USERS_PER_KIND {
            let subject = cluster.person_at_home(0, "subject", 1).await;
            furnish(&viewer, &subject, kind).await;
            of.push(subject);
        }
        subjects.push(of);
    }
    held &= measured("three nodes, home elsewhere", &viewer, &subjects, samples).await;
    if held { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
