//! Kills nodes of a cluster while users change, are deleted and return. A receiver of webhooks that fails half of the time and a reader of
//! the change feed must both end with what the homes hold.
//!
//! `just chaos change-feed`
//!
//! Prints a line for each kill, and what both were told. Exits with 1 if one of them lacks something. `--help` lists the options.

mod reader;
mod received;
mod users;

use clap::Args;
use reader::Reader;
use received::{Received, differences};
use rollcall_tests::{Endpoints, FORMING_MAX, ProcessCluster, Receiver};
use std::{collections::BTreeMap, path::Path, process::ExitCode, time::Duration};
use tokio::time::{Instant, sleep};
use users::People;

/// How long both may take to catch up. The pauses between tries of a webhook double, to an hour at most.
const PATIENCE: Duration = Duration::from_secs(900);
/// The pause between two comparisons.
const PAUSE: Duration = Duration::from_secs(2);
/// How many differences are printed at most.
const SHOWN_MAX: usize = 10;

/// Checks that consumers of the change feed miss nothing while nodes are killed.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// How many users there are.
    #[arg(long, default_value_t = 200)]
    users: usize,
    /// How many nodes are killed, one after the other.
    #[arg(long, default_value_t = 12)]
    kills: usize,
    /// The seconds between two kills.
    #[arg(long, default_value_t = 20)]
    every: u64,
}

/// Whether the receiver takes the request with this number: half of them, in an order without a pattern.
fn takes(number: usize) -> bool {
    (number as u64 + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15).count_ones().is_multiple_of(2)
}

/// The setting of nodes that post everything to this receiver. The secret is written to `folder`.
fn webhooks(receiver: &Receiver, folder: &Path) -> String {
    let secret = folder.join("secret");
    std::fs::write(&secret, &receiver.secret).expect("a file");
    format!("[{{name = \"backend\", url = \"{}\", secret_file = \"{}\"}}]", receiver.url, secret.display())
}

/// What the receiver was told by the requests that it took. Each body must have an id of its own.
fn taken(receiver: &Receiver) -> Received {
    let (mut told, mut bodies) = (Received::default(), BTreeMap::new());
    for posted in receiver.posted() {
        let known = bodies.entry(posted.id).or_insert_with(|| posted.body.clone());
        assert_eq!(*known, posted.body, "another body has another id");
        if posted.is_taken {
            told.take(posted.body["type"] == "presence.reset", &posted.body["data"]);
        }
    }
    told
}

pub(crate) async fn run(options: Options) -> ExitCode {
    let receiver = Receiver::start(|number, _| takes(number)).await;
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = ProcessCluster::plan(3).set("webhooks", webhooks(&receiver, folder.path())).start().await;
    let endpoints = Endpoints::of(&cluster);
    let reader = Reader::start(&endpoints);
    let people = People::begin(&endpoints, options.users);

    for number in 0..options.kills {
        sleep(Duration::from_secs(options.every)).await;
        let victim = number % cluster.len();
        cluster.kill9(victim);
        cluster.restart(victim);
        println!("killed {} after {} changes", cluster.name(victim), people.changes());
    }
    cluster.await_formed(FORMING_MAX).await;
    people.rest();
    println!("{}", people.summary());

    let begun = Instant::now();
    let mut lacking = [1, 1];
    while begun.elapsed() < PATIENCE && lacking != [0, 0] {
        sleep(PAUSE).await;
        let held = people.held(&cluster.service(0)).await;
        let now = [taken(&receiver), reader.told()].map(|told| differences(&told, &held).len());
        if now != lacking {
            println!(
                "after {:.0?} the webhook receiver is missing {} users, the feed reader {}",
                begun.elapsed(),
                now[0],
                now[1]
            );
        }
        lacking = now;
    }
    let held = people.held(&cluster.service(0)).await;
    let posted = receiver.posted();
    let failed = posted.iter().filter(|posted| !posted.is_taken).count();
    println!("{} requests were posted, each signed; {failed} were rejected", posted.len());
    println!("the reader reconnected {} times", reader.returns());
    let mut holds = people.is_tried(&held) && failed > 0 && reader.returns() > 0;
    for (name, told) in [("the receiver", taken(&receiver)), ("the reader", reader.told())] {
        let lacking = differences(&told, &held);
        println!("{name} received {} presences, {} resets", told.presences, told.resets);
        lacking.iter().take(SHOWN_MAX).for_each(|difference| println!("  {difference}"));
        holds &= lacking.is_empty();
    }
    println!("{}", if holds { "kept" } else { "FAILED" });
    if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
