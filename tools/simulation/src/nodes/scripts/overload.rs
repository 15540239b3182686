//! A reconnect storm: all connections break, and the nodes reject every resume for longer than the grace period.

use crate::lock;
use crate::nodes::{CONNECTS_IN_FLIGHT, GRACE_MS, workload::Workload};
use rollcall_api::service::{ConnectRequest, GroupScope};
use rollcall_presence::{UserId, Viewer};
use std::sync::atomic::Ordering;

/// Occupies every opening with a connection that never takes its snapshot.
pub(in crate::nodes) async fn storm(workload: &Workload) {
    let (world, mut flood) = (&workload.world, Vec::new());
    let until = world.now() + world.rng.within(GRACE_MS + 6_000..2 * GRACE_MS) * 1_000;
    world.note(format_args!("overload until {until} µs"));
    for server in workload.servers() {
        for user in (0..CONNECTS_IN_FLIGHT).filter_map(|n| UserId::new(&format!("flood{n}")).ok()) {
            let viewer = Viewer { user, service: false };
            let request = ConnectRequest {
                token: None,
                viewer,
                session: None,
                group_scope: GroupScope::All,
                watch_contacts: true,
                setting: false,
            };
            while world.now() < until {
                if let Ok(connection) = server.service().connect(request.clone()).await {
                    flood.push(connection);
                    break;
                }
                workload.pause(10..50).await;
            }
        }
    }
    workload.is_overloaded.store(true, Ordering::SeqCst);
    while world.now() < until {
        workload.pause(100..200).await;
        lock(&workload.liveness).pause(world.now());
    }
    workload.is_overloaded.store(false, Ordering::SeqCst);
    workload.count("storms");
}
