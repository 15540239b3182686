//! Requests to open a session whose outcome is unknown. The session, if it opened, ends after its grace period, and no other session
//! does.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

use crate::standalone::{NoLinks, OnlyNode};
use rollcall_api::service::{
    Caller, ConnectRequest, Connection, GroupScope, HistoryQuery, NewSession, ServiceError, Welcome, prelude::*,
};
use rollcall_cluster::{Cluster, Environment, NoPresence, Observer, Options, Role};
use rollcall_config::Settings;
use rollcall_node::{
    admin::status::ClusterView,
    home::{effective_settings::EffectiveSettings, raft_group::RaftGroup, subscriptions::fanout::Fanout},
    process::{
        assembly::{AssembledNode, NodeParts},
        service::NodeService,
    },
    time::clock::{Clock, SystemClock},
};
use rollcall_presence::{
    Activity, Device, NodeInstance, NodeName, Outcome, PartitionId, Reason, SessionId, SessionSpec, UserId, Viewer,
    Visibility,
};
use rollcall_testkit::disk::{self, Stall};
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, time::timeout};

const DEADLINE: Duration = Duration::from_secs(30);
/// Longer than the client's own retry takes on a busy machine.
const GRACE_MS: u64 = 3_000;

/// Counts the applied entries, and can hold them up.
struct Counted {
    fanout: Arc<Fanout>,
    applied: watch::Sender<u64>,
    slow: Arc<Stall>,
}

impl Observer for Counted {
    fn applied(&self, partition: PartitionId, term: u64, outcomes: &[Arc<Outcome>]) {
        self.slow.pass();
        self.fanout.applied(partition, term, outcomes);
        self.applied.send_modify(|count| *count += 1);
    }
}

/// A node with one partition, on a disk that can be blocked.
struct Stage {
    service: NodeService,
    cluster: Arc<Cluster>,
    assembled: AssembledNode,
    stall: Arc<Stall>,
    slow: Arc<Stall>,
    applied: watch::Sender<u64>,
    alice: UserId,
    _folder: tempfile::TempDir,
}

impl Stage {
    async fn new() -> Self {
        let (folder, stall) = (tempfile::tempdir().unwrap(), Arc::new(Stall::default()));
        let slow = Arc::new(Stall::default());
        let name = NodeName::new("n1").unwrap();
        let options = Options { partitions: 1, ..Options::new(folder.path().join("data"), name.clone()) };
        let surroundings = Environment { disk: Some(disk::open_with(stall.clone())), ..Environment::default() };
        let fanout = Arc::new(Fanout::default());
        let applied = watch::Sender::new(0);
        let counted = Arc::new(Counted { fanout: fanout.clone(), applied: applied.clone(), slow: slow.clone() });
        let cluster = Cluster::start_with(options, counted, Arc::new(NoPresence), surroundings).await.unwrap();
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::default());
        let instance = NodeInstance { node: name.clone(), generation: 1 };
        let mut settings = Settings::default();
        settings.presence.visibility = Visibility::Everyone;
        settings.presence.grace_ms = GRACE_MS;
        settings.presence.session_ttl_ms = GRACE_MS;
        let groups = vec![cluster.partition(PartitionId(0)).clone() as Arc<dyn RaftGroup>];
        let parts = NodeParts {
            instance,
            groups,
            fanout,
            lane: Arc::default(),
            links: Arc::new(NoLinks::default()),
            clock,
            effective: EffectiveSettings {
                history_max: u32::MAX,
                visibility: Some(settings.presence.visibility),
                history_age_ms: settings.limits.history_age_s * 1_000,
            },
            presence: settings.presence,
            limits: settings.limits,
            last_seen: Vec::new(),
            on_fatal: Arc::new(|why: &str| panic!("{why}")),
            alive_until: Default::default(),
        };
        let assembled = AssembledNode::new(parts).await.unwrap();
        let view =
            ClusterView::new(assembled.reporter.clone(), cluster.identity().cluster_id.clone(), "-".into(), "-".into());
        let service = NodeService::new(assembled.node.clone(), view, Arc::new(OnlyNode(name)));
        let alice = UserId::new("alice").unwrap();
        let stage = Self { service, cluster, assembled, stall, slow, applied, alice, _folder: folder };
        stage.is_home().await;
        stage
    }

    async fn connect(&self, resume: Option<String>) -> Result<(Welcome, Box<dyn Connection>), ServiceError> {
        let viewer = Viewer { user: self.alice.clone(), service: false };
        let session = Some(NewSession::new(Device::new("web").unwrap(), Activity::Active, resume));
        self.service
            .connect(ConnectRequest {
                token: None,
                viewer,
                session,
                group_scope: GroupScope::All,
                watch_contacts: false,
                setting: false,
            })
            .await
    }

    /// Connects while the disk is blocked, so that the outcome is unknown.
    async fn connect_into_the_unknown(&self, resume: Option<String>) {
        self.stall.set(true);
        let rejected = self.connect(resume).await.map(|(welcome, _)| welcome);
        assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
        self.stall.set(false);
    }

    async fn sessions(&self) -> Vec<SessionId> {
        self.service.sessions(&Caller::EXEMPT, &self.alice).await.unwrap().into_iter().map(|s| s.session).collect()
    }

    /// Checks `condition` whenever an entry was applied, until it holds.
    async fn until_applied(&self, condition: impl AsyncFn() -> bool) {
        let mut applied = self.applied.subscribe();
        let met = async {
            while !condition().await {
                applied.changed().await.unwrap();
            }
        };
        timeout(DEADLINE, met).await.unwrap();
    }

    /// Waits until this node is the home. While its disk is blocked it is not.
    async fn is_home(&self) {
        let mut role = self.cluster.partition(PartitionId(0)).role();
        let home = role.wait_for(|role| matches!(role, Role::Leader { .. }));
        drop(timeout(DEADLINE, home).await.unwrap().unwrap());
    }

    /// Why the user's presence changed, newest first. Empty while the disk is blocked.
    async fn reasons(&self) -> Vec<Reason> {
        let all = HistoryQuery { from: 0, to: u64::MAX, limit: 10, before: None };
        let history = self.service.history(&Caller::EXEMPT, &self.alice, all).await;
        history.map(|page| page.items.into_iter().map(|entry| entry.reason).collect()).unwrap_or_default()
    }

    async fn end(self) {
        self.assembled.stop();
        self.cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_opened_with_an_unknown_outcome_ends_after_its_grace_period() {
    let stage = Stage::new().await;
    stage.connect_into_the_unknown(None).await;
    // The history shows that the session opened, and that it ended.
    stage.until_applied(async || stage.reasons().await == [Reason::Expired, Reason::Connected]).await;
    // The user's actor learns of an applied entry a moment later.
    let gone = async {
        while !stage.sessions().await.is_empty() {
            tokio::task::yield_now().await;
        }
    };
    timeout(DEADLINE, gone).await.unwrap();
    stage.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resume_with_an_unknown_outcome_does_not_affect_a_later_resume() {
    let stage = Stage::new().await;
    let (welcome, first) = stage.connect(None).await.unwrap();
    stage.connect_into_the_unknown(welcome.resume.clone()).await;
    stage.is_home().await;
    let (again, second) = stage.connect(welcome.resume.clone()).await.unwrap();
    assert!(again.resumed, "the client's own retry finds its session");
    // A connection that is lost later expires later. Its end is the only further entry.
    drop(stage.connect(None).await.unwrap());
    let retried = *stage.applied.borrow();
    stage.until_applied(async || *stage.applied.borrow() > retried).await;
    assert_eq!(stage.sessions().await, [welcome.session.unwrap()]);
    drop((first, second));
    stage.end().await;
}

/// No client uses this session, so without a timer it would stay forever.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn an_http_session_opened_after_its_client_gave_up_ends_after_its_ttl() {
    let stage = Stage::new().await;
    let intent =
        SessionSpec::Http(SessionId::new("late").unwrap(), Device::new("web").unwrap(), Activity::Active.into()).into();
    stage.slow.set(true);
    let rejected = stage.service.write(&Caller::EXEMPT, &stage.alice, intent, None).await;
    assert!(matches!(rejected, Err(ServiceError::Unavailable { .. })), "{rejected:?}");
    stage.slow.set(false);
    stage.until_applied(async || stage.reasons().await == [Reason::Expired, Reason::Connected]).await;
    stage.end().await;
}
