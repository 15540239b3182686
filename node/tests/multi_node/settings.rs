//! A connection is sent its user's own manual status, even if links lose batches or the home moves.

use super::{
    client::{Client, Services},
    stage::{PARTITIONS, Stage, node_name},
};
use rollcall_presence::partition_of;

fn last_is(client: &Client, text: &str) -> bool {
    client.settings.last().is_some_and(|last| last.as_deref() == Some(text))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manual_status_is_sent_on_every_node_wherever_its_home_moves() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut pickers = Vec::new();
    for at in [0, 1, 2, 2] {
        let mut picker = Client::picker(&stage, at, &alice).await;
        picker.until("the setting as it is", |c| c.settings == [None]).await;
        pickers.push(picker);
    }
    for (round, home) in [1, 2, 0, 2].into_iter().enumerate() {
        stage.make_home(partition_of(&alice, PARTITIONS), home);
        let text = format!("round {round}");
        stage.put(round % 3, &alice, &text).await;
        for picker in &mut pickers {
            picker.until(&text, |c| last_is(c, &text)).await;
        }
    }
    assert!(pickers.iter().all(|picker| picker.settings.len() == 5), "each change once");
    drop(pickers);
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_manual_status_from_a_lost_batch_is_sent_once_the_loss_is_detected() {
    let stage = Stage::new().await;
    let alice = Stage::user_at(0, 0);
    let mut picker = Client::picker(&stage, 2, &alice).await;
    stage.put(0, &alice, "before").await;
    picker.until("the first change", |c| last_is(c, "before")).await;
    stage.net.lose_notifications(&node_name(0), &node_name(2), 1);
    stage.put(0, &alice, "lost").await;
    stage.nodes[2].assembled.home_sync.compare_soon();
    picker.until("what was lost", |c| last_is(c, "lost")).await;
    drop(picker);
    stage.end().await;
}
