//! What partitions store about a webhook whose reset changes hands, or that was removed.

use super::{
    client::{Client, Services},
    stage::{PARTITIONS, node_name},
    whole_nodes::WholeNodes,
};
use futures::{FutureExt as _, future::ready};
use rollcall_api::service::{Caller, prelude::*};
use rollcall_cluster::View;
use rollcall_config::{Webhook, WebhookEvents};
use rollcall_node::webhooks::Webhooks;
use rollcall_presence::{
    Intent, PartitionId, UserId, partition_of,
    webhook::{RejectedUser, WebhookUpdate},
};
use rollcall_testkit::time::until;
use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

const NAME: &str = "crm";
const FIRST: PartitionId = PartitionId(0);

fn user_of_first() -> UserId {
    (0..).map(|n| UserId::new(&format!("user{n}")).unwrap()).find(|it| partition_of(it, PARTITIONS) == FIRST).unwrap()
}

async fn update(nodes: &WholeNodes, update: WebhookUpdate) {
    let intent = Intent::UpdateWebhook { webhook: NAME.into(), update };
    nodes.service(0).write(&Caller::EXEMPT, &user_of_first(), intent, None).await.unwrap();
}

fn read<T>(nodes: &WholeNodes, read: impl FnOnce(&View<'_>) -> T) -> T {
    let home = nodes.cluster.home(FIRST).unwrap().0;
    let index = (0..3).find(|index| node_name(*index) == home).unwrap();
    nodes.core(index).cluster().partition(FIRST).read(read).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_previous_sender_of_a_reset_cannot_finish_its_repetition() {
    let (nodes, is_posted) = (WholeNodes::new().await, Arc::new(AtomicBool::new(false)));
    update(&nodes, WebhookUpdate::ScheduleReset).await;
    let settings = Webhook {
        name: NAME.into(),
        url: String::new(),
        secret_file: PathBuf::new(),
        ca_file: None,
        users: None,
        events: vec![WebhookEvents::Presence],
        rooms: Vec::new(),
    };
    let posted = is_posted.clone();
    let times_out = move |_| {
        posted.store(true, Ordering::Relaxed);
        ready(None).boxed()
    };
    nodes.core(0).start_webhooks(&Webhooks::in_process(&settings, Arc::new(times_out))).await;
    until("the reset is posted", || is_posted.load(Ordering::Relaxed)).await;
    update(&nodes, WebhookUpdate::FinishReset(1)).await;
    assert!(read(&nodes, |view| view.webhook_state(NAME).unwrap()).resets.pending().is_some());
    nodes.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_removed_webhook_forgets_a_deleted_user_and_returns_with_a_reset() {
    let (nodes, user) = (WholeNodes::new().await, user_of_first());
    for index in 0..3 {
        nodes.core(index).start_webhooks(&Webhooks::default()).await;
    }
    let _client = Client::connect(&nodes, 0, &user).await;
    let rejected = Some(vec![RejectedUser { user: user.clone(), since: 0 }]);
    update(&nodes, WebhookUpdate::SaveProgress { revision: 1, rejected }).await;
    nodes.service(0).write(&Caller::EXEMPT, &user, Intent::DeleteUser, None).await.unwrap();
    until("the id is gone", || read(&nodes, |view| view.rejected_users(NAME).unwrap()).is_empty()).await;
    assert!(read(&nodes, |view| view.webhook_state(NAME).unwrap()).reports.pending().is_some());
    nodes.end().await;
}
