//! Starts the expiry of guests, and holds it while the state of the cluster makes a deletion unsafe.

use crate::{
    admin::cluster_settings::ClusterSettings,
    edge::node::Node,
    home::storage::guests::{GuestPolicy, expire_guests},
};
use rollcall_cluster::{Cluster, spawn_supervised};
use rollcall_config::settings::Retention;
use rollcall_presence::{EventDetail, UnixMs, UserId, limits::PAGE_MAX, protocol::PROTOCOL_WITH_GUESTS};
use std::sync::Arc;
use tokio::task::JoinHandle;

/// Returns the task, if `retention` is configured. A reload cannot enable it, or change its prefix.
pub(super) fn spawn(
    retention: &Retention,
    node: &Node,
    cluster: Arc<Cluster>,
    settings: Arc<ClusterSettings>,
) -> Option<JoinHandle<()>> {
    let prefix = UserId::new(retention.user_prefix.as_deref()?).ok()?;
    let homes = node.homes.clone();
    Some(spawn_supervised("deleting inactive guests", move || {
        let (prefix, cluster, settings, peers) =
            (prefix.clone(), cluster.clone(), settings.clone(), homes.peers().clone());
        let mut finalized_at = None;
        expire_guests(homes.partitions().to_vec(), move || {
            let inactive_ms = settings.guest_retention_s()?.saturating_mul(1_000);
            let may_delete = !peers.placement().awaits_restore
                && settings.all_agree_on(&["retention.user_prefix", "retention.inactive_s"]);
            may_delete.then(|| GuestPolicy {
                prefix: prefix.clone(),
                inactive_ms,
                finalized_at: *finalized_at.get_or_insert_with(|| finalization(&cluster).unwrap_or(UnixMs::MAX)),
            })
        })
    }))
}

/// When the cluster reached protocol version 8, if it still has that event.
fn finalization(cluster: &Cluster) -> Option<UnixMs> {
    let mut events = cluster.events(PAGE_MAX)?.into_iter();
    Some(events.rfind(|event| matches!(event.detail, EventDetail::ProtocolRaised(PROTOCOL_WITH_GUESTS..)))?.at)
}
