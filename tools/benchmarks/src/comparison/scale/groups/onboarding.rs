//! The time and disk space that it takes to add the members of a new group.

use super::{
    super::{
        super::Plan,
        cluster::time_until,
        results::{Results, Target::AtMost},
    },
    settle, start_cluster,
    workload::{MEMBERS_PER_REQUEST, additions},
};
use serde_json::Value;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The target is 2 s and 2 MB for 2,000 members, and linear.
const MEMBERS_PER_S_AND_MB: f64 = 1_000.0;

pub(super) async fn measure(plan: &Plan, members: usize, results: &mut Results) {
    let name = format!("onboarding {members} members");
    let cluster = start_cluster(plan, &name).await;
    let body = |first| {
        let users = first..members.min(first + MEMBERS_PER_REQUEST);
        serde_json::from_str::<Value>(&additions(users)).expect("JSON")
    };
    let bodies: Vec<Value> = (0..members).step_by(MEMBERS_PER_REQUEST).map(body).collect();
    settle(&cluster).await;
    let (service, before, started) = (cluster.nodes.service(0), cluster.mean_disk_kb(), Instant::now());
    for body in &bodies {
        let is_added = async || {
            let reply = service.send("POST", "/v1/groups/acme/members", &[], Some(body)).await;
            assert!(matches!(reply.status, 204 | 503), "{reply:?}");
            reply.status == 204
        };
        time_until(Instant::now(), cluster.deadline(), is_added).await.expect("a request keeps failing");
    }
    let target = AtMost(members as f64 / MEMBERS_PER_S_AND_MB);
    results.add_time(&name, Some(started.elapsed()), target);
    assert_eq!(service.get("/v1/groups/acme").await.must(200)["members"], members);
    settle(&cluster).await;
    sleep(Duration::from_secs(plan.scale.groups.onboarded_rest_seconds)).await;
    results.add(format!("{name}: disk per replica"), Some((cluster.mean_disk_kb() - before) / 1_000.0), "MB", target);
}
