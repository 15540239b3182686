//! Bulk calls wait for each other, and no other call waits for them.

use crate::stage::{DEADLINE, Stage};
use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use tokio::time::timeout;

async fn waiting(stage: &Stage) -> usize {
    let metrics = stage.by("ops@admin", Method::GET, "/metrics").send().await.unwrap().text().await.unwrap();
    metrics.lines().find_map(|line| line.strip_prefix("rollcall_admission_bulk_waiting ")).unwrap().parse().unwrap()
}

#[tokio::test]
async fn a_job_waits_without_errors_and_the_small_calls_of_its_subject_overtake_it() {
    const JOB: &str = "nightly@service";
    let (stage, ids) = (Stage::new().await, Vec::from_iter((0..1_000).map(|n| format!("u{n}"))));
    let held = stage.fake.hold_writes();
    let job = join_all((0..100).map(|_| stage.post(JOB, "/v1/users/held/contacts", json!({"remove": ids}))));
    let others = async {
        let queued = async { while waiting(&stage).await < 50 {} };
        timeout(DEADLINE, queued).await.expect("the job waits");
        assert_eq!(stage.put(JOB, "/v1/users/urgent/status", json!({"status": "dnd"})).await.status(), 200);
        assert_eq!(stage.put(JOB, "/v1/users/urgent/blocks/alice", json!({})).await.status(), 204);
        assert_eq!(stage.post(JOB, "/v1/users/urgent/blocks", json!({"add": ["bob"]})).await.status(), 200);
        assert_eq!(stage.post(JOB, "/v1/presence/query", json!({"users": ["bob"]})).await.status(), 200);
        assert!(waiting(&stage).await > 0);
        drop(held);
    };
    let (responses, ()) = tokio::join!(job, others);
    assert!(responses.iter().all(|response| response.status() == 200));
}
