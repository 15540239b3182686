//! Starts a whole node in the simulation, with the code that starts the server's.

use super::{CONNECTS_IN_FLIGHT, GRACE_MS, TTL_MS, room_webhook, scripts::guests};
use crate::{incarnation::Incarnation, world::World};
use rollcall_api::Keys;
use rollcall_cluster::{Cluster, Environment, Observer, Options};
use rollcall_config::Settings;
use rollcall_node::process::{
    serve::{Instruments, NodeCore, ServeError},
    service::NodeService,
};
use std::sync::Arc;

/// The signing key of all nodes. No token is verified, but nodes compare their keys.
const SIGNING_KEY: &[u8] = b"the-signing-key-of-all-simulated-nodes";

/// The layers above the cluster in one incarnation of a node.
pub(crate) struct WholeNode {
    pub(crate) core: NodeCore,
    pub(super) service: NodeService,
}

/// Starts a node, and returns its cluster layer. The node admits clients later, once it is ready.
pub(crate) async fn start(
    world: &Arc<World>,
    incarnation: &Arc<Incarnation>,
    options: Options,
    observer: Arc<dyn Observer>,
    environment: Environment,
) -> Result<Arc<Cluster>, ServeError> {
    let mut settings = Settings::default();
    settings.node.data_dir.clone_from(&options.data_dir);
    settings.presence.grace_ms = GRACE_MS;
    settings.presence.session_ttl_ms = TTL_MS;
    settings.presence.heartbeat_ms = TTL_MS / 3;
    settings.limits.connects_in_flight = CONNECTS_IN_FLIGHT;
    settings.limits.roster = world.roster_limit;
    if world.features.guests {
        settings.retention.user_prefix = Some(guests::PREFIX.into());
        settings.retention.inactive_s = Some(guests::INACTIVE_S);
    }
    let keys = Keys::load(&settings.auth, Some(SIGNING_KEY))?;
    let webhooks = room_webhook::webhooks(world, incarnation);
    let (world, own) = (Arc::clone(world), Arc::clone(incarnation));
    let monotonic_clock = Arc::new(move || own.monotonic_us(world.now()) / 1_000);
    let instruments = Instruments { observer: Some(observer), monotonic_clock: Some(monotonic_clock) };
    let core = NodeCore::start(&settings, Default::default(), options, keys, environment, instruments).await?;
    let (cluster, service) = (Arc::clone(core.cluster()), core.service());
    let node = Arc::clone(incarnation.node.get_or_init(|| Arc::new(WholeNode { core, service })));
    let incarnation = Arc::clone(incarnation);
    tokio::spawn(async move {
        if node.core.wait_ready().await.is_err() || !incarnation.is_alive() {
            return;
        }
        if let Some(webhooks) = &webhooks {
            // Nothing would stop the tasks that a dead node starts.
            tokio::select! {
                biased;
                () = incarnation.ended() => return,
                () = node.core.start_webhooks(webhooks) => {}
            }
        }
        node.core.admit_clients();
    });
    Ok(cluster)
}
