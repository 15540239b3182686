//! The answer of `GET /v1/cluster/status`.
//!
//! This file defines when a cluster counts as formed. It can say what is missing, and wait until nothing is.

use crate::{
    clients::client::Client,
    wait::{OnPanic, eventually_within, looked_for},
};
use rollcall_presence::{RoomId, partition_of_room};
use serde_json::Value;
use std::{
    cell::RefCell,
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// The fewest replicas that a partition has if there are enough nodes.
const REPLICATION: usize = 3;
/// The pause between two checks of a forming cluster. Each status makes every node report, which takes CPU time from other tests.
const FORMING_PAUSE: Duration = Duration::from_millis(60);

/// One answer, as JSON.
#[derive(Debug, Clone)]
pub struct StatusAnswer(pub Value);

impl StatusAnswer {
    /// Asks a node for its status. `None` if the node cannot answer.
    pub async fn ask(admin: &Client) -> Option<Self> {
        let answer = admin.try_send("GET", "/v1/cluster/status", &[], None).await.ok()?;
        (answer.status == 200).then(|| Self(answer.json()))
    }

    /// Waits until a node's status fulfils `wanted`.
    ///
    /// # Panics
    /// If it does not within the deadline; prints the last status.
    pub async fn until(admin: &Client, deadline: Duration, what: &str, wanted: impl Fn(&Self) -> bool) -> Self {
        let last = RefCell::new(None);
        let _say = OnPanic(|| eprintln!("{what}; the last status at {}: {:?}", admin.address, last.borrow()));
        eventually_within(deadline, what, async || {
            let status = Self::ask(admin).await?;
            let found = wanted(&status).then(|| status.clone());
            last.replace(Some(status));
            found
        })
        .await
    }

    /// Waits until each of these nodes reports that `members` have [formed](Self::formed_after_faults) a cluster.
    ///
    /// # Panics
    /// If this does not happen within `deadline`. The message says what is missing, since when, and what each node reports.
    pub async fn until_formed(admins: &[Client], members: &[&str], disturbed: &[&str], deadline: Duration) {
        let (mut missing, mut since) = (String::new(), Instant::now());
        let formed = looked_for(deadline, async || {
            for admin in admins {
                let formed = match Self::ask(admin).await {
                    Some(status) => status.formed_after_faults(members, disturbed),
                    None => Err("no status".into()),
                };
                if let Err(why) = formed {
                    let now_missing = format!("{} says {why}", admin.address);
                    if now_missing != missing {
                        (missing, since) = (now_missing, Instant::now());
                    }
                    tokio::time::sleep(FORMING_PAUSE).await;
                    return None;
                }
            }
            Some(())
        });
        if formed.await.is_some() {
            return;
        }
        let mut lines = vec![format!("for the last {:.1?}, {missing}", since.elapsed())];
        for admin in admins {
            let summary = Self::ask(admin).await.map_or_else(|| "no status".into(), |status| status.summary());
            lines.push(format!("{}: {summary}", admin.address));
        }
        panic!("the cluster did not form within {deadline:?}: {}", lines.join("\n"));
    }

    /// One line that shows an outdated placement, repeated elections, and replicas that are behind.
    fn summary(&self) -> String {
        let partition = |row: &Value| {
            let [id, leader, term, committed, applied] =
                ["id", "leader", "term", "committed", "applied"].map(|field| &row[field]);
            format!("{id}: {leader} in term {term}, committed {committed}, applied {applied}").replace('"', "")
        };
        let partitions: Vec<String> = self.partitions().iter().map(partition).collect();
        format!("epoch {}; warnings {}; {}", self.0["ring"]["epoch"], self.0["warnings"], partitions.join("; "))
    }

    /// Whether the node reports the cluster as healthy.
    #[must_use]
    pub fn healthy(&self) -> bool {
        self.0["healthy"] == true
    }

    /// The warnings with this code.
    pub fn warnings(&self, code: &str) -> impl Iterator<Item = &Value> {
        self.0["warnings"].as_array().into_iter().flatten().filter(move |warning| warning["code"] == code)
    }

    /// Whether a node avoids leadership because it is or was slow.
    #[must_use]
    pub fn has_slow_node(&self) -> bool {
        self.slow_nodes().next().is_some()
    }

    fn slow_nodes(&self) -> impl Iterator<Item = &str> {
        let warnings = self.warnings("slow_node").chain(self.warnings("node_recovering"));
        warnings.filter_map(|warning| warning["nodes"].as_array()).flatten().filter_map(Value::as_str)
    }

    /// The sum of the terms of all partitions, if each has a leader. Every election and every leadership transfer raises it.
    #[must_use]
    pub fn terms(&self) -> Option<u64> {
        self.partitions().iter().map(|row| row["term"].as_u64()).sum()
    }

    /// The row of a node, or `null` if there is none.
    #[must_use]
    pub fn node(&self, name: &str) -> &Value {
        self.nodes().iter().find(|n| n["name"] == name).unwrap_or(&Value::Null)
    }

    /// The state of a node, or an empty string if the node is not listed.
    #[must_use]
    pub fn state(&self, name: &str) -> &str {
        self.node(name)["state"].as_str().unwrap_or_default()
    }

    /// The rows of all nodes.
    #[must_use]
    pub fn nodes(&self) -> &[Value] {
        self.0["nodes"].as_array().map_or(&[], Vec::as_slice)
    }

    /// The rows of all partitions.
    #[must_use]
    pub fn partitions(&self) -> &[Value] {
        self.0["partitions"].as_array().map_or(&[], Vec::as_slice)
    }

    /// The name of the node that is the home of a room.
    #[must_use]
    pub fn home_of_room(&self, room: &str) -> Option<&str> {
        let partitions = u16::try_from(self.partitions().len()).ok()?;
        let partition = partition_of_room(&RoomId::new(room).ok()?, partitions);
        self.partitions().iter().find(|row| row["id"] == partition.0)?["leader"].as_str()
    }

    /// How many partitions each node leads.
    #[must_use]
    pub fn led(&self) -> BTreeMap<String, usize> {
        let mut led = BTreeMap::new();
        for leader in self.partitions().iter().filter_map(|p| p["leader"].as_str()) {
            *led.entry(leader.to_owned()).or_insert(0) += 1;
        }
        led
    }

    /// How many partitions have a replica on each node.
    #[must_use]
    pub fn held(&self) -> BTreeMap<String, usize> {
        let mut held = BTreeMap::new();
        for name in self.partitions().iter().flat_map(replicas) {
            *held.entry(name.to_owned()).or_insert(0) += 1;
        }
        held
    }

    /// The partitions whose replicas have not all applied the same log index, with the index of each replica. An unknown index counts as
    /// different. Empty if all are equal.
    #[must_use]
    pub fn unequal(&self) -> String {
        let differing = self.partitions().iter().filter(|row| {
            let applied: Vec<&Value> = replicas(row).map(|name| &row["applied"][name]).collect();
            applied.iter().any(|index| !index.is_u64() || *index != applied[0])
        });
        differing.map(|row| format!("{}: {} ", row["id"], row["applied"])).collect()
    }

    /// Whether the cluster has reached its final shape: every partition is healthy and has all its replicas on `members` (one or two if there
    /// are fewer than three nodes), leaders are spread evenly, no node counts as slow, and no replica is being moved.
    ///
    /// # Errors
    /// What is missing.
    pub fn formed(&self, members: &[&str]) -> Result<(), String> {
        self.formed_after_faults(members, &[])
    }

    /// Like [`formed`](Self::formed), but the nodes that the test has `disturbed` may count as slow, and then need not lead.
    ///
    /// # Errors
    /// What is missing.
    pub fn formed_after_faults(&self, members: &[&str], disturbed: &[&str]) -> Result<(), String> {
        if let Some(name) = self.slow_nodes().find(|name| !disturbed.contains(name)) {
            return Err(format!("{name} counts as slow, although the test has not disturbed it"));
        }
        if members.iter().all(|member| self.slow_nodes().any(|name| name == *member)) {
            return Err("every node counts as slow".into());
        }
        for name in members {
            if self.state(name) != "up" {
                return Err(format!("{name} is {:?}", self.state(name)));
            }
        }
        let target = if self.0["ring"]["replication"] == 5 { 5 } else { REPLICATION };
        let of_few = if self.0["ring"]["replication"] == 1 { 1 } else { members.len() };
        let wanted = if members.len() >= REPLICATION { target } else { of_few };
        for partition in self.partitions() {
            let held: Vec<&str> = replicas(partition).collect();
            let outside = held.iter().find(|name| !members.contains(name));
            if partition["healthy"] != true || held.len() != wanted || outside.is_some() {
                return Err(format!("not {wanted} healthy replicas on {members:?}: {partition}"));
            }
        }
        if self.partitions().is_empty() {
            return Err("no partitions are known".into());
        }
        if self.0["moves"].as_array().is_none_or(|moves| !moves.is_empty()) {
            return Err(format!("moves: {}", self.0["moves"]));
        }
        self.even(members)?;
        if self.healthy() { Ok(()) } else { Err("the cluster is not healthy".into()) }
    }

    /// Checks that the number of partitions each member leads differs from the average by at most one. Any other member may
    /// take the share of a slow one.
    fn even(&self, members: &[&str]) -> Result<(), String> {
        let led = self.led();
        let partitions = self.partitions().len();
        for name in members.iter().filter(|name| !self.slow_nodes().any(|slow| slow == **name)) {
            // |count - partitions / members| <= 1, without fractions.
            let scaled = led.get(*name).copied().unwrap_or(0) * members.len();
            if scaled.abs_diff(partitions) > members.len() && (scaled < partitions || !self.has_slow_node()) {
                return Err(format!("leaders are not even: {led:?}"));
            }
        }
        Ok(())
    }
}

fn replicas(partition: &Value) -> impl Iterator<Item = &str> {
    partition["replicas"].as_array().into_iter().flatten().filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn cluster(leaders: &[&str]) -> Value {
        let nodes: Vec<Value> = ["n1", "n2", "n3"].iter().map(|n| json!({"name": n, "state": "up"})).collect();
        let row = |leader: &&str| json!({"leader": leader, "replicas": ["n1", "n2", "n3"], "healthy": true});
        let partitions: Vec<Value> = leaders.iter().map(row).collect();
        json!({"healthy": true, "nodes": nodes, "partitions": partitions, "moves": []})
    }

    fn verdict(cluster: Value) -> Result<(), String> {
        StatusAnswer(cluster).formed(&["n1", "n2", "n3"])
    }

    #[test]
    fn a_balanced_cluster_of_three_counts_as_formed() {
        assert_eq!(verdict(cluster(&["n1", "n1", "n1", "n2", "n2", "n2", "n3", "n3"])), Ok(()));
    }

    #[test]
    fn only_a_disturbed_node_may_be_slow_and_the_others_still_lead() {
        let is_formed = |code: &str, leaders: [&str; 2], disturbed: &[&str]| {
            let mut cluster = cluster(&leaders.repeat(4));
            cluster["warnings"] = json!([{"code": code, "nodes": ["n3"]}]);
            StatusAnswer(cluster).formed_after_faults(&["n1", "n2", "n3"], disturbed).is_ok()
        };
        for code in ["slow_node", "node_recovering"] {
            assert!(is_formed(code, ["n1", "n2"], &["n3"]));
            assert!(!is_formed(code, ["n1", "n2"], &[]));
            assert!(!is_formed(code, ["n1", "n2"], &["n2"]));
            assert!(!is_formed(code, ["n1", "n1"], &["n3"]));
        }
        assert!(!is_formed("another", ["n1", "n2"], &["n3"]));
    }

    #[test]
    fn a_replica_that_lags_or_reports_no_applied_index_is_detected() {
        let applied = |third: Value| {
            let mut cluster = cluster(&["n1", "n2"]);
            for row in cluster["partitions"].as_array_mut().expect("rows") {
                row["applied"] = json!({"n1": 7, "n2": 7, "n3": 7});
            }
            cluster["partitions"][1]["applied"]["n3"] = third;
            StatusAnswer(cluster).unequal()
        };
        assert_eq!(applied(json!(7)), "");
        assert!(applied(json!(6)).contains("\"n3\":6"));
        assert!(applied(Value::Null).contains("\"n3\":null"));
    }

    #[test]
    fn the_summary_has_the_epoch_and_the_progress_of_each_replica() {
        let row = json!({"id": 0, "leader": "n2", "term": 3, "committed": 90, "applied": {"n2": 90, "n3": 7}});
        let status = StatusAnswer(json!({"ring": {"epoch": 34}, "warnings": [], "partitions": [row]}));
        assert_eq!(status.summary(), "epoch 34; warnings []; 0: n2 in term 3, committed 90, applied {n2:90,n3:7}");
    }

    #[test]
    fn each_defect_in_the_cluster_status_is_detected() {
        let even = ["n1", "n2", "n3", "n1", "n2", "n3"];
        assert!(verdict(cluster(&["n1", "n1", "n1", "n1", "n2", "n3"])).is_err(), "four of six");
        let mutations: [fn(&mut Value); 6] = [
            |c| c["healthy"] = json!(false),
            |c| c["moves"] = json!([{"partition": 1}]),
            |c| c["nodes"][2]["state"] = json!("joining"),
            |c| c["partitions"][5]["replicas"] = json!(["n1", "n2"]),
            |c| c["partitions"][0]["replicas"] = json!(["n1", "n2", "n9"]),
            |c| c["partitions"][3]["healthy"] = json!(false),
        ];
        for (number, mutate) in mutations.into_iter().enumerate() {
            let mut ill = cluster(&even);
            assert_eq!(verdict(ill.clone()), Ok(()));
            mutate(&mut ill);
            assert!(verdict(ill).is_err(), "{number}");
        }
    }
}
