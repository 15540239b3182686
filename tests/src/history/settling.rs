//! The end of a run: waits until all nodes and watchers agree or the time is up, and records the final state.

use super::{FinalRead, Pages, Presence, ReadEntry, Record, RecordedWatcher, Recorder};
use crate::{clients::client::Client, servers::endpoints::Endpoints, wait::looked_for};
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};

/// How long nodes and watchers have to agree. If they do not, the run continues, and the checkers report it.
pub(super) const SETTLING_MAX: Duration = Duration::from_secs(30);
/// The time limit for one answer at the end, when no client writes any more.
const ANSWER_MAX: Duration = Duration::from_secs(20);
/// How many users one query may name, according to `docs/reference/http/presence.md`.
const QUERY_MAX: usize = 500;
/// How many entries one page of history may have, according to `docs/reference/http/presence.md`.
const PAGE: usize = 1_000;
/// The service that reads the final state in every run.
pub(crate) const SERVICE: &str = "the-service";

/// Waits until all nodes and watchers agree on every user and nothing is stale. Then records that everything has come to rest, what each
/// node reports, and each user's history.
pub(super) async fn settle(recorder: &Recorder, endpoints: &Endpoints, users: &[String], watchers: &[RecordedWatcher]) {
    let mut eyes = vec![(SERVICE, "service")];
    for viewer in watchers.iter().map(RecordedWatcher::viewer) {
        if !eyes.contains(&viewer) {
            eyes.push(viewer);
        }
    }
    let readers: Vec<Client> = (0..endpoints.count())
        .flat_map(|at| eyes.iter().map(move |(viewer, scope)| endpoints.client(at, viewer, scope)))
        .collect();
    let _ = looked_for(SETTLING_MAX, async || equal(&readers, users, watchers).await.then_some(())).await;
    recorder.quiet();
    for reader in &readers {
        let node = recorder.name_of(&reader.address);
        let Some(read) = looked_for(ANSWER_MAX, async || presences(reader, users).await).await else {
            let what = format!("{node} did not return the final state of all users to {}", reader.id);
            recorder.push(Record::Failure { what });
            continue;
        };
        for (user, presence) in read {
            let (viewer, node, at) = (reader.id.clone(), node.clone(), recorder.now());
            recorder.push(Record::Read(FinalRead { viewer, user, node, at, presence }));
        }
    }
    for (at, user) in users.iter().enumerate() {
        let client = endpoints.client(at, user, "user");
        if let Some(entries) = looked_for(ANSWER_MAX, async || history(recorder, &client).await).await {
            // A user's first entry is a connection or a status. A user without any entries either never had one or has lost them all, so
            // this counts as complete, too.
            let complete = entries.first().is_none_or(|e| matches!(e.reason.as_str(), "connected" | "status_set"));
            let (user, node) = (user.clone(), recorder.name_of(&client.address));
            recorder.push(Record::Pages(Pages { user, node, complete, entries }));
        }
    }
}

/// Whether all nodes give each viewer the same answers, none of them stale, and all watchers agree with them.
async fn equal(readers: &[Client], users: &[String], watchers: &[RecordedWatcher]) -> bool {
    let mut first: BTreeMap<&str, BTreeMap<String, Presence>> = BTreeMap::new();
    for reader in readers {
        let Some(said) = presences(reader, users).await else { return false };
        if said.values().any(|p| p.stale) || *first.entry(&reader.id).or_insert_with(|| said.clone()) != said {
            return false;
        }
    }
    watchers.iter().all(|watcher| {
        let said = first.get(watcher.viewer().0).into_iter().flatten();
        said.filter(|(user, _)| watcher.watches(user))
            .all(|(user, presence)| watcher.holds(user).as_ref() == Some(presence))
    })
}

/// What a node reports of all users.
async fn presences(service: &Client, users: &[String]) -> Option<BTreeMap<String, Presence>> {
    let mut said = BTreeMap::new();
    for part in users.chunks(QUERY_MAX) {
        let body = json!({"users": part});
        let answer = service.try_send("POST", "/v1/presence/query", &[], Some(&body)).await.ok()?;
        if answer.status != 200 {
            return None;
        }
        for presence in answer.json()["presences"].as_array()? {
            said.insert(presence["user"].as_str()?.to_owned(), Presence::of(presence)?);
        }
    }
    Some(said)
}

/// A user's history, oldest entry first. `None` if a page could not be read.
pub(super) async fn history(recorder: &Recorder, user: &Client) -> Option<Vec<ReadEntry>> {
    let mut entries = Vec::new();
    let mut cursor = String::new();
    loop {
        let path = format!("/v1/users/me/history?limit={PAGE}{cursor}");
        let reply = user.try_send("GET", &path, &[], None).await.ok()?;
        if reply.status != 200 {
            return None;
        }
        let page = reply.json();
        entries.extend(page["entries"].as_array()?.iter().filter_map(|of| entry(recorder, of)));
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => break,
        }
    }
    entries.reverse();
    Some(entries)
}

fn entry(recorder: &Recorder, entry: &Value) -> Option<ReadEntry> {
    let word = |name: &str| entry[name].as_str().map(ToOwned::to_owned);
    Some(ReadEntry {
        version: entry["version"].as_u64()?,
        status: word("status")?,
        text: word("text"),
        reason: word("reason")?,
        at: recorder.moment(entry["at"].as_u64()?),
    })
}
