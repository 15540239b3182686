//! Generates random histories with few users, sessions and devices, so that the steps affect each other.

use proptest::{collection::vec, option, prelude::*};
use rollcall_presence::{
    Activity, Audience, ConnectionRef, Device, EndCause, GroupId, Intent, ListChanges, ListKind, ManualStatus, Meta,
    NodeInstance, NodeName, Profile, RequestKey, SessionId, SessionSpec, SessionStatus, SessionStatusKind,
    SessionUpdate, StatusWrite, UserId, groups::ActiveGroups,
};

/// One step of a history. Its times are relative to the moment when it happens.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    /// Index of the user.
    pub(crate) user: usize,
    /// How far the home's clock moves before this step. It can go backwards.
    pub(crate) after_ms: i64,
    /// The idempotency key and the digest of the request, if there is a key.
    pub(crate) key: Option<(u8, u8)>,
    /// What the step does.
    pub(crate) wish: Wish,
}

/// An intent. Some of its details depend on the state when the step happens.
#[derive(Debug, Clone)]
pub(crate) enum Wish {
    /// An intent that is the same in every state.
    Plain(Intent),
    /// Ends a session.
    End { session: SessionId, attachment: Attachment, cause: EndCause, heard_ago_ms: i64 },
    /// Ends the setting as expired: with the setting's own time if `due`, otherwise with another time.
    Expire { due: bool },
}

/// Which attachment a report names when a session ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attachment {
    /// None, so that any attachment fits.
    Any,
    /// The current one.
    Current,
    /// The previous one.
    Older,
}

/// The users of a history.
pub(crate) const USERS: [&str; 3] = ["alice", "bob", "carol"];

pub(crate) fn user(index: usize) -> UserId {
    UserId::new(USERS[index]).unwrap()
}

pub(crate) fn session(index: u8) -> SessionId {
    SessionId::new(&format!("s{index}")).unwrap()
}

pub(crate) fn device(index: u8) -> Device {
    Device::new(["web", "mobile", "bot"][usize::from(index)]).unwrap()
}

pub(crate) fn connection(index: u8) -> ConnectionRef {
    let instance = NodeInstance { node: NodeName::new(&format!("n{index}")).unwrap(), generation: u64::from(index) };
    ConnectionRef { instance, number: u64::from(index) }
}

/// The resume hash of a session. Each session has its own, because each has its own token.
pub(crate) fn resume_hash(index: u8) -> [u8; 32] {
    [index; 32]
}

pub(crate) fn key((name, digest): (u8, u8)) -> RequestKey {
    RequestKey::new(format!("key{name}"), [digest; 32])
}

pub(crate) fn meta(json: &str) -> Meta {
    Meta::from_compact_json(json.to_owned(), 2_048).unwrap()
}

fn activity() -> impl Strategy<Value = Activity> {
    prop_oneof![Just(Activity::Active), Just(Activity::Idle)]
}

/// The id of the session that `intent` opens.
pub(crate) fn opened_session(intent: &Intent) -> Option<&SessionId> {
    let Intent::OpenSession(opening) = intent else { return None };
    match &opening.session {
        SessionSpec::Http(id, ..) | SessionSpec::WebSocket(id, ..) => Some(id),
        SessionSpec::Stream(..) => None,
    }
}

pub(crate) fn open_session() -> impl Strategy<Value = Intent> {
    (0..5u8, 0..3u8, activity(), any::<bool>()).prop_map(|(id, on, activity, socket)| {
        Intent::from(match socket {
            true => {
                SessionSpec::WebSocket(session(id), device(on), activity, Some(connection(on)), Some(resume_hash(id)))
            }
            false => SessionSpec::Http(session(id), device(on), activity.into()),
        })
    })
}

fn attach_session() -> impl Strategy<Value = Intent> {
    (0..5u8, 0..5u8, 0..3u8).prop_map(|(id, hash, by)| Intent::AttachSession {
        session: session(id),
        resume_hash: resume_hash(if hash == 0 { 9 } else { id }),
        held_by: connection(by),
    })
}

fn end_held() -> impl Strategy<Value = Intent> {
    (0..3u8, 0..40_000u64)
        .prop_map(|(by, last_contact)| Intent::EndByConnection { held_by: connection(by), last_contact })
}

fn set_activity() -> impl Strategy<Value = Intent> {
    (0..5u8, activity()).prop_map(|(id, activity)| Intent::UpdateSession(session(id), activity.into()))
}

fn any_session_status() -> impl Strategy<Value = SessionStatus> {
    let status = prop_oneof![Just(SessionStatusKind::Online), Just(SessionStatusKind::Dnd)];
    let text = option::of(prop_oneof![Just("in a call"), Just("presenting")]);
    (status, text).prop_map(|(status, text)| SessionStatus { status, text: text.map(Into::into) })
}

fn open_carrying() -> impl Strategy<Value = Intent> {
    (0..5u8, 0..3u8, activity(), any_session_status()).prop_map(|(id, on, activity, session_status)| {
        SessionSpec::Http(
            session(id),
            device(on),
            SessionUpdate { session_status: Some(session_status), ..activity.into() },
        )
        .into()
    })
}

fn set_session_status() -> impl Strategy<Value = Intent> {
    (0..5u8, option::of(activity()), any_session_status()).prop_map(|(id, activity, session_status)| {
        Intent::UpdateSession(session(id), SessionUpdate { activity, session_status: Some(session_status), meta: None })
    })
}

fn put_status(status: impl Strategy<Value = ManualStatus>) -> impl Strategy<Value = Intent> {
    let text = option::of(prop_oneof![Just("lunch"), Just("in a call")]);
    let meta_of = prop_oneof![Just("{}"), Just(r#"{"game":"chess"}"#)];
    (status, text, meta_of, option::of(1..60u64)).prop_map(|(status, text, json, expires_in_s)| {
        Intent::PutStatus(StatusWrite::new(status, text.map(Into::into), meta(json), expires_in_s))
    })
}

fn any_status() -> impl Strategy<Value = ManualStatus> {
    prop_oneof![
        Just(ManualStatus::Online),
        Just(ManualStatus::Away),
        Just(ManualStatus::Dnd),
        Just(ManualStatus::Invisible)
    ]
}

pub(crate) fn change_list() -> impl Strategy<Value = Intent> {
    // Ids 0 to 2 are the users of the history, the user itself among them. An id is never added and removed at once.
    let sides = vec((0..9u8, any::<bool>()), 0..6);
    (any::<bool>(), sides).prop_map(|(contacts, sides)| {
        let name = |i: u8| UserId::new(USERS.get(usize::from(i)).map_or(&*format!("friend{i}"), |u| u)).unwrap();
        let mut change = ListChanges {
            list: if contacts { ListKind::Contacts } else { ListKind::Blocks },
            add: Vec::new(),
            remove: Vec::new(),
        };
        for (who, add) in sides {
            let (to, other) = if add { (&mut change.add, &change.remove) } else { (&mut change.remove, &change.add) };
            if !other.contains(&name(who)) {
                to.push(name(who)); // duplicates stay, because they must count once
            }
        }
        Intent::ChangeList(change)
    })
}

pub(crate) fn group(number: u8) -> GroupId {
    GroupId::new(&format!("g{number}")).unwrap()
}

/// A service's call, or the claim of a token that was issued at some time of the history.
fn change_groups() -> impl Strategy<Value = Intent> {
    let groups = || vec((0..4u8).prop_map(group), 0..4);
    prop_oneof![
        (groups(), groups()).prop_map(|(add, remove)| Intent::ChangeGroups { add, remove, max: 3 }),
        (groups(), 900..1_900u64).prop_map(|(groups, issued_at_s)| Intent::SetGroups { groups, issued_at_s, max: 3 }),
        (groups(), 900..1_900u64, 1..60u64).prop_map(|(groups, issued_at_s, keep_s)| {
            Intent::UseGroups { claim: ActiveGroups { groups, issued_at_s, keep_s }, max: 3 }
        }),
    ]
}

pub(crate) fn put_privacy() -> impl Strategy<Value = Intent> {
    let audience = || prop_oneof![Just(Audience::Contacts), Just(Audience::Nobody)];
    let field = || proptest::option::of(audience());
    (field(), field()).prop_map(|(last_seen, devices)| Intent::PutPrivacy { last_seen, devices })
}

fn profile() -> impl Strategy<Value = Intent> {
    prop_oneof![
        option::of(Just("A. Lice"))
            .prop_map(|name| Intent::PutProfile(Profile { name: name.map(Into::into), meta: Meta::empty() })),
        Just(Intent::DeleteProfile),
    ]
}

fn end() -> impl Strategy<Value = Wish> {
    let attachment = prop_oneof![
        2 => Just(Attachment::Any),
        2 => Just(Attachment::Current),
        1 => Just(Attachment::Older)
    ];
    let cause = prop_oneof![Just(EndCause::Closed), Just(EndCause::Expired), Just(EndCause::NodeLost)];
    (0..5u8, attachment, cause, -5_000..60_000i64).prop_map(|(id, attachment, cause, heard_ago_ms)| Wish::End {
        session: session(id),
        attachment,
        cause,
        heard_ago_ms,
    })
}

/// Every step except a deletion.
pub(crate) fn living() -> impl Strategy<Value = Wish> {
    prop_oneof![
        6 => open_session().prop_map(Wish::Plain),
        2 => attach_session().prop_map(Wish::Plain),
        1 => end_held().prop_map(Wish::Plain),
        4 => set_activity().prop_map(Wish::Plain),
        2 => open_carrying().prop_map(Wish::Plain),
        3 => set_session_status().prop_map(Wish::Plain),
        5 => end(),
        6 => put_status(any_status()).prop_map(Wish::Plain),
        1 => Just(Wish::Plain(Intent::ClearStatus)),
        1 => Just(Wish::Plain(Intent::DropExpired)),
        2 => any::<bool>().prop_map(|due| Wish::Expire { due }),
        4 => change_list().prop_map(Wish::Plain),
        3 => change_groups().prop_map(Wish::Plain),
        2 => put_privacy().prop_map(Wish::Plain),
        1 => profile().prop_map(Wish::Plain),
    ]
}

/// Steps that leave an invisible user invisible, and that other users must not notice.
pub(crate) fn hidden() -> impl Strategy<Value = Wish> {
    prop_oneof![
        4 => open_session().prop_map(Wish::Plain),
        1 => attach_session().prop_map(Wish::Plain),
        1 => end_held().prop_map(Wish::Plain),
        3 => set_activity().prop_map(Wish::Plain),
        1 => open_carrying().prop_map(Wish::Plain),
        1 => set_session_status().prop_map(Wish::Plain),
        4 => end(),
        2 => put_status(Just(ManualStatus::Invisible)).prop_map(unlimited).prop_map(Wish::Plain),
        1 => Just(Wish::Expire { due: false }),
        1 => change_list().prop_map(Wish::Plain),
        1 => profile().prop_map(Wish::Plain),
    ]
}

fn unlimited(intent: Intent) -> Intent {
    match intent {
        Intent::PutStatus(write) => Intent::PutStatus(StatusWrite { expires_in_s: None, ..write }),
        other => other,
    }
}

/// Every step.
pub(crate) fn wish() -> impl Strategy<Value = Wish> {
    prop_oneof![30 => living(), 1 => Just(Wish::Plain(Intent::DeleteUser))]
}

/// A history of `wishes` by all users. With `keyed`, some have idempotency keys.
pub(crate) fn history_of(wishes: impl Strategy<Value = Wish>, keyed: bool) -> impl Strategy<Value = Vec<Step>> {
    let key = if keyed { option::weighted(0.3, (0..4u8, 0..2u8)).boxed() } else { Just(None).boxed() };
    let step = (0..USERS.len(), -3_000..30_000i64, key, wishes);
    vec(step.prop_map(|(user, after_ms, key, wish)| Step { user, after_ms, key, wish }), 0..60)
}

/// A history of any steps, some with idempotency keys.
pub(crate) fn any_history() -> impl Strategy<Value = Vec<Step>> {
    history_of(wish(), true)
}
