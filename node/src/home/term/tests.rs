//! The state of a leader term, without a runtime, a store or a network.

use super::*;
use crate::{
    base::limits::{DUE_PER_TICK, TICK_MS, TIMER_RETRY_MS},
    home::nodes::Nodes,
    wire::{
        message::SessionSeen,
        update::{Update, UpdateBatch},
        user_view::{UserUpdate, UserView},
    },
};
use rollcall_presence::{
    Activity, Command, CommandReply, Device, GroupId, Intent, Ledger, NodeName, Outcome, PublicPresence, SessionId,
    SessionStatus, Visibility,
};
use std::sync::Arc;

pub(super) const TTL_MS: u64 = 30_000;
pub(super) const GRACE_MS: u64 = 5_000;
const EPOCH_MS: u64 = 1_700_000_000_000;

pub(super) fn node(name: &str) -> NodeInstance {
    NodeInstance { node: NodeName::new(name).unwrap(), generation: 1 }
}

pub(super) fn alice() -> UserId {
    UserId::new("alice").unwrap()
}

pub(super) fn at(name: &str, number: u64) -> ConnectionRef {
    ConnectionRef { instance: node(name), number }
}

pub(super) fn id() -> SessionId {
    SessionId::new("s").unwrap()
}

/// Alice's record with one session: a WebSocket session if a connection holds it.
pub(super) fn online(held_by: Option<ConnectionRef>, attachment: u32) -> Arc<UserRecord> {
    let session = Session {
        meta: None,
        stream: None,
        room_removals: None,
        id: id(),
        device: Device::new("web").unwrap(),
        activity: Activity::Active,
        session_status: SessionStatus::default(),
        kind: if held_by.is_some() { SessionKind::WebSocket } else { SessionKind::Http },
        opened_at: EPOCH_MS,
        last_contact: EPOCH_MS,
        attachment,
        held_by,
        resume_hash: None,
    };
    Arc::new(UserRecord { sessions: vec![session], ..UserRecord::unknown() })
}

/// An outcome that changes Alice's presence.
pub(super) fn change(revision: u64) -> Outcome {
    let command = Command { user: alice(), term: 1, at: EPOCH_MS, key: None, intent: Intent::ClearStatus };
    let presence = Some(PublicPresence { version: revision, ..PublicPresence::never_seen(alice()) });
    let unchanged = Outcome::unchanged(&Ledger::default(), &command, Ok(CommandReply::Done));
    Outcome { revision, presence, record_changed: true, ..unchanged }
}

/// The update for `outcome`, with which Alice's lists stay as they are.
fn update_of(outcome: &Outcome) -> UserUpdate {
    let presence = outcome.presence.clone().unwrap();
    let view = UserView { presence, revision: outcome.revision, lists_revision: 1, groups: Vec::new() };
    let (edits, left_groups) = Default::default();
    UserUpdate { view, previous_lists_revision: 1, edits, left_groups, blocks: None, private: None }
}

/// Each batch as its node, its number and its updates.
fn batches(effects: Vec<TermEffect>) -> Vec<(NodeInstance, u64, Vec<Update>)> {
    let sent = |effect| match effect {
        TermEffect::Send { to, batch } => (to, batch.number, batch.updates),
        other => panic!("{other:?}"),
    };
    effects.into_iter().map(sent).collect()
}

/// The live nodes. The first is the home.
pub(super) struct Members(pub(super) Vec<NodeInstance>);

impl Nodes for Members {
    fn this(&self) -> &NodeInstance {
        &self.0[0]
    }

    fn send(&self, _: &NodeInstance, _: UpdateBatch) {
        panic!("sending is an effect");
    }

    fn replicate(&self, _: PartitionId, _: Vec<SessionSeen>) {
        panic!("sending is an effect");
    }

    fn reachable(&self) -> Vec<NodeInstance> {
        self.live()
    }

    fn live(&self) -> Vec<NodeInstance> {
        self.0.clone()
    }

    fn is_live(&self, instance: &NodeInstance) -> bool {
        self.0.contains(instance)
    }

    fn is_member(&self, _: &NodeInstance) -> bool {
        true
    }

    fn is_current_incarnation(&self, _: &NodeInstance) -> bool {
        true
    }

    fn term_started(&self, _: PartitionId, _: &LeaderTerm) {
        panic!("sending is an effect");
    }
}

/// A home on `n1`, with `n2` and `n3` beside it.
pub(super) struct Home {
    pub(super) state: TermState,
    pub(super) members: Members,
    pub(super) now: Moment,
}

impl Home {
    pub(super) fn new() -> Self {
        let config = HomeConfig {
            visibility: Some(Visibility::Contacts),
            session_ttl_ms: TTL_MS,
            grace_ms: GRACE_MS,
            history_age_ms: 0,
            room_members: 1,
        };
        let leader_term = LeaderTerm { instance: node("n1"), term: 1, number: 1 };
        let now = Moment { unix_ms: EPOCH_MS + 100_000, monotonic_ms: 100_000 };
        let state = TermState::new(PartitionId(0), leader_term, config, 0, now);
        Self { state, members: Members(["n1", "n2", "n3"].map(node).into()), now }
    }

    pub(super) fn with<R>(&mut self, work: impl FnOnce(&mut TermState, Context<'_>) -> R) -> R {
        work(&mut self.state, Context { now: self.now, nodes: &self.members })
    }

    pub(super) fn on(&mut self, event: TermEvent) -> Vec<TermEffect> {
        self.with(|state, cx| state.on(event, cx))
    }

    fn watch(&mut self, name: &str) {
        assert!(self.with(|state, cx| state.watch(&node(name), vec![alice()], cx)));
    }

    pub(super) fn apply(&mut self, outcome: Outcome, record: &Arc<UserRecord>) -> Vec<TermEffect> {
        let update = update_of(&outcome);
        self.publish(outcome, record, update)
    }

    fn publish(&mut self, outcome: Outcome, record: &Arc<UserRecord>, update: UserUpdate) -> Vec<TermEffect> {
        let (outcome, record, update) = (Arc::new(outcome), Some(record.clone()), Some(Box::new(update)));
        self.on(TermEvent::Applied(vec![AppliedCommand { outcome, record, update }]))
    }

    pub(super) fn connect(&mut self, at: ConnectionRef, attachment: u32, record: &Arc<UserRecord>) -> Vec<TermEffect> {
        let held = HeldSession { id: id(), attachment };
        self.on(TermEvent::Connected { user: alice(), at, held, record: record.clone() })
    }

    pub(super) fn tick(&mut self) -> Vec<TermEffect> {
        self.now = Moment { unix_ms: self.now.unix_ms + TICK_MS, monotonic_ms: self.now.monotonic_ms + TICK_MS };
        self.on(TermEvent::Tick { is_clock_trusted: true, may_end: DUE_PER_TICK })
    }

    /// Ticks for at most `ms`, while the store holds `record`. Returns the first intent that is proposed, and after how long.
    pub(super) fn run(&mut self, ms: u64, record: &Arc<UserRecord>) -> Option<(u64, Intent)> {
        for passed in (1..=ms / TICK_MS).map(|tick| tick * TICK_MS) {
            for effect in self.tick().into_iter().filter(|effect| !matches!(effect, TermEffect::Replicate(_))) {
                let TermEffect::ReadRecord { user, timer } = effect else { panic!("{effect:?}") };
                let fired = self.on(TermEvent::TimerFired { user, timer, record: record.clone() });
                if let Some(TermEffect::Propose { intent, .. }) = fired.into_iter().next() {
                    return Some((passed, *intent));
                }
            }
        }
        None
    }

    /// After how long Alice's session is ended, and why.
    pub(super) fn end_of_session(&mut self, record: &Arc<UserRecord>) -> Option<(u64, EndCause)> {
        self.run(3 * TTL_MS, record).map(|(passed, intent)| match intent {
            Intent::EndSession { cause, .. } => (passed, cause),
            other => panic!("{other:?}"),
        })
    }
}

#[test]
fn an_entry_is_one_numbered_batch_per_watching_node() {
    let (mut home, record) = (Home::new(), online(None, 0));
    let updates = |revision| vec![Update::User(Box::new(update_of(&change(revision))))];
    home.watch("n1");
    home.watch("n2");
    assert_eq!(batches(home.apply(change(1), &record)), [(node("n1"), 1, updates(1)), (node("n2"), 1, updates(1))]);
    home.state.unwatch(&node("n1"), &[alice()]);
    assert_eq!(batches(home.apply(change(3), &record)), [(node("n2"), 2, updates(3))]);
}

#[test]
fn a_node_that_watches_a_user_and_follows_her_group_gets_one_update_with_her_blocks() {
    let (mut home, groups) = (Home::new(), vec![GroupId::new("acme").unwrap()]);
    home.watch("n1");
    home.watch("n2");
    assert!(home.state.subscriptions.add_groups(&node("n2"), groups.clone()));
    let mut update = UserUpdate { blocks: Some(vec![7]), ..update_of(&change(1)) };
    update.view.groups = groups;
    let [plain, whole] =
        [UserUpdate { blocks: None, ..update.clone() }, update.clone()].map(Box::new).map(Update::User);
    let sent = batches(home.publish(change(1), &online(None, 0), update));
    assert_eq!(sent, [(node("n1"), 1, vec![plain]), (node("n2"), 1, vec![whole])]);
}

#[test]
fn an_announcement_keeps_only_the_entries_it_lists_and_those_added_during_it() {
    let mut home = Home::new();
    let announce = |home: &mut Home, during: fn(&mut Home)| {
        home.with(|state, cx| state.begin_announcement(&node("n2"), cx)).unwrap();
        during(home);
        assert!(home.state.end_announcement(&node("n2"), 8));
        let (subjects, connections) = (home.state.subscriptions.count(), home.state.connections.of(&alice()));
        let mut digest = BucketDigest::default();
        connections.iter().for_each(|c| digest.connection(c.at.number, None));
        assert_eq!(home.state.digest(&node("n2")).0, digest);
        (subjects, connections.len())
    };
    for number in [7, 8] {
        assert_eq!(home.on(TermEvent::Observing { user: alice(), at: at("n2", number) }), []);
    }
    assert_eq!(announce(&mut home, |home| home.watch("n2")), (1, 1), "connection 8 is newer than the announcement");
    assert_eq!(announce(&mut home, |_| ()), (0, 1));
    assert!(!home.state.end_announcement(&node("n2"), 8), "none is in flight");
}

#[test]
fn an_http_session_ends_one_ttl_after_its_last_heartbeat() {
    let (mut home, record) = (Home::new(), online(None, 0));
    home.apply(change(1), &record);
    assert_eq!(home.run(TTL_MS - 1_000, &record), None);
    assert!(!home.state.sessions.heartbeat(&UserId::new("bob").unwrap(), &id(), home.now), "it is not his");
    assert!(home.state.sessions.heartbeat(&alice(), &id(), home.now));
    let end = Intent::EndSession {
        session: id(),
        attachment: None,
        cause: EndCause::Expired,
        last_contact: home.now.unix_ms,
    };
    assert_eq!(home.run(2 * TTL_MS, &record), Some((TTL_MS, end.clone())));
    home.on(TermEvent::TimerFailed { user: alice(), timer: UserTimer::Session(id()) });
    assert_eq!(home.run(TTL_MS, &record), Some((TIMER_RETRY_MS, end)));
}

#[test]
fn a_session_that_is_found_before_its_entry_arrives_gets_a_timer() {
    let (mut home, record) = (Home::new(), online(None, 0));
    home.on(TermEvent::Found { user: alice(), session: Box::new(record.sessions[0].clone()) });
    home.apply(change(1), &record);
    assert_eq!(home.end_of_session(&record), Some((TTL_MS, EndCause::Expired)));
}

#[test]
fn time_without_a_quorum_does_not_count_toward_session_expiry() {
    let (mut home, record) = (Home::new(), online(None, 0));
    home.apply(change(1), &record);
    home.on(TermEvent::QuorumChecked { has_quorum: false });
    assert_eq!(home.end_of_session(&record), None);
    home.on(TermEvent::QuorumChecked { has_quorum: true });
    assert_eq!(home.end_of_session(&record), Some((TTL_MS, EndCause::Expired)));
}

#[test]
fn a_recovered_session_has_a_full_ttl_unless_it_was_transferred() {
    for (is_transfer, left_ms) in [(false, TTL_MS), (true, TTL_MS - 10_000)] {
        let (mut home, record, mut reported) = (Home::new(), online(None, 0), ReportedLastSeen::default());
        let seen = SessionSeen { user: alice(), session: id(), at: home.now.unix_ms - 10_000, ago_ms: 10_000 };
        reported.merge(std::slice::from_ref(&seen), is_transfer, home.now);
        home.with(|state, cx| state.recover(&alice(), &record, &mut reported, cx));
        assert_eq!(home.state.sessions.shown_last_seen(&alice(), &record.sessions[0], home.now), seen.at);
        assert_eq!(home.end_of_session(&record), Some((left_ms, EndCause::Expired)));
    }
}

#[test]
fn a_transferred_session_has_a_full_ttl_after_a_later_heartbeat_at_the_previous_home() {
    for is_report_late in [false, true] {
        let (mut home, record, mut reported) = (Home::new(), online(None, 0), ReportedLastSeen::default());
        let seen = |ago_ms| SessionSeen { user: alice(), session: id(), at: home.now.unix_ms - ago_ms, ago_ms };
        let (transferred, heartbeat) = (vec![seen(10_000)], vec![seen(0)]);
        reported.merge(&transferred, true, home.now);
        if !is_report_late {
            reported.merge(&heartbeat, false, home.now);
        }
        home.with(|state, cx| state.recover(&alice(), &record, &mut reported, cx));
        if is_report_late {
            home.on(TermEvent::Reported(heartbeat));
        }
        assert_eq!(home.end_of_session(&record), Some((TTL_MS, EndCause::Expired)), "{is_report_late}");
    }
}

#[test]
fn a_websocket_session_is_timed_only_when_no_node_will_end_it() {
    let record = online(Some(at("n3", 1)), 1);
    let after = |happens: fn(&mut Home)| {
        let mut home = Home::new();
        home.apply(change(1), &record);
        happens(&mut home);
        home.on(TermEvent::Sweep);
        home.end_of_session(&record)
    };
    assert_eq!(after(|_| ()), None);
    assert_eq!(after(|home| home.members.0.truncate(2)), Some((GRACE_MS, EndCause::NodeLost)));
    let omitted = after(|home| {
        home.with(|state, cx| state.begin_announcement(&node("n3"), cx));
        home.state.end_announcement(&node("n3"), 2);
    });
    assert_eq!(omitted, Some((GRACE_MS, EndCause::Expired)));
}

#[test]
fn a_session_that_is_resumed_during_its_grace_period_stays() {
    let mut home = Home::new();
    home.members.0.truncate(2);
    home.apply(change(1), &online(Some(at("n3", 1)), 1));
    assert!(home.state.sessions.has_timers());
    assert_eq!(home.end_of_session(&online(Some(at("n2", 1)), 2)), None);
}

#[test]
fn the_older_connection_is_replaced_in_whichever_order_two_are_reported() {
    let record = online(Some(at("n3", 9)), 2);
    let mut connections = [(at("n2", 4), 1), (at("n3", 9), 2)];
    for _ in 0..2 {
        let mut home = Home::new();
        let effects = connections.iter().flat_map(|(at, attachment)| home.connect(at.clone(), *attachment, &record));
        assert_eq!(batches(effects.collect()), [(node("n2"), 1, vec![Update::Replaced { number: 4 }])]);
        connections.reverse();
    }
}

#[test]
fn the_end_of_a_session_closes_its_connection_and_forgets_it() {
    let (mut home, record) = (Home::new(), online(Some(at("n2", 4)), 1));
    home.apply(change(1), &record);
    home.connect(at("n2", 4), 1, &record);
    let end = Outcome { ended: vec![id()], end_cause: EndCause::NodeLost, ..change(2) };
    let sent = batches(home.apply(end, &Arc::new(UserRecord::unknown())));
    assert_eq!(sent, [(node("n2"), 1, vec![Update::Lost { number: 4 }])]);
    assert!(home.state.size() == 0 && home.state.digest(&node("n2")).0 == BucketDigest::default());
}

#[test]
fn the_nodes_of_a_users_own_connections_get_only_her_list_changes() {
    let (mut home, record) = (Home::new(), Arc::new(UserRecord::unknown()));
    let mut edited = UserUpdate { blocks: Some(Vec::new()), ..update_of(&change(2)) };
    edited.view.lists_revision = 2;
    home.on(TermEvent::Observing { user: alice(), at: at("n3", 1) });
    assert_eq!(home.apply(change(1), &record), []);
    let sent = batches(home.publish(change(2), &record, edited.clone()));
    assert_eq!(sent, [(node("n3"), 1, vec![Update::User(Box::new(edited))])]);
}

#[test]
fn only_a_home_with_a_lease_closes_an_announced_connection() {
    let session = Some(HeldSession { id: id(), attachment: 1 });
    let entry = ConnectionEntry { number: 4, user: alice(), session, lists_revision: None, last_contact: EPOCH_MS };
    let verdict = |record: Option<&UserRecord>, stale| {
        Home::new().with(|state, cx| state.announce_connection(&node("n2"), &entry, record, stale, cx).0)
    };
    let (held, resumed, ended) = (online(Some(at("n2", 4)), 1), online(Some(at("n3", 1)), 2), UserRecord::unknown());
    let records = [Some(&*held), Some(&*resumed), Some(&ended), None];
    let (replaced, closed) = (Verdict::Close(ConnectionFix::Replaced), Verdict::Ended);
    assert_eq!(records.map(|record| verdict(record, false)), [Verdict::Keep, replaced, closed, Verdict::Deleted]);
    assert_eq!(records.map(|record| verdict(record, true)), [Verdict::Keep; 4]);
}

#[test]
fn a_manual_status_expires_by_the_wall_clock_only_while_that_is_trusted() {
    let (mut home, mut record) = (Home::new(), UserRecord::unknown());
    let expires_at = home.now.unix_ms + 60_000;
    record.setting.expires_at = Some(expires_at);
    let record = Arc::new(record);
    home.apply(change(1), &record);
    home.now.unix_ms = expires_at;
    assert_eq!(home.on(TermEvent::Tick { is_clock_trusted: false, may_end: DUE_PER_TICK }), []);
    assert_eq!(home.run(TTL_MS, &record), Some((TICK_MS, Intent::ExpireStatus { expires_at })));
}

#[test]
fn a_disconnect_starts_the_grace_period_and_a_resume_cancels_it() {
    let (first, resumed) = (online(Some(at("n2", 1)), 1), online(Some(at("n3", 1)), 2));
    let lost = LostConnection { user: alice(), at: at("n2", 1), last_contact: EPOCH_MS };
    let disconnected = || {
        let mut home = Home::new();
        home.connect(at("n2", 1), 1, &first);
        home.on(TermEvent::Disconnected { user: alice(), at: at("n2", 1), cause: None });
        home
    };
    assert_eq!(disconnected().end_of_session(&first), Some((GRACE_MS, EndCause::Expired)));
    assert_eq!(disconnected().end_of_session(&resumed), None, "the store has the resume before the actor");
    let mut home = disconnected();
    home.connect(at("n3", 1), 2, &resumed);
    home.with(|state, cx| state.lost(&lost, None, &resumed, cx));
    assert_eq!((home.end_of_session(&resumed), home.state.sessions.in_grace()), (None, 0));

    let mut next = Home::new();
    next.with(|state, cx| state.lost(&lost, None, &first, cx));
    assert_eq!(next.end_of_session(&first), Some((TICK_MS, EndCause::Expired)), "a new home does not start over");
}
