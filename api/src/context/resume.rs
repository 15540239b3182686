//! Remembers what each event stream has sent, so that a client that reconnects with `Last-Event-ID` receives only what
//! is newer.
//!
//! The records stay in this node's memory for a limited time and number. A client with an unknown id receives a full
//! snapshot.

use crate::model::wire::EncodedPresence;
use parking_lot::Mutex;
use rollcall_presence::{UserId, Viewer};
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    fmt,
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// How long an ended stream is remembered. When a node restarts, its clients reconnect sooner than this.
const RETENTION: Duration = Duration::from_secs(300);
/// The largest number of users that is remembered for all ended streams together: about 16 MiB.
const USERS_MAX: usize = 250_000;
/// How many users that are no longer watched are remembered for one stream.
const GONE_MAX: usize = 10_000;

/// The id of an event: its stream, and its number in the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EventId {
    pub(crate) stream: u64,
    pub(crate) seq: u64,
}

impl EventId {
    /// Parses the id that a client sent. Only the exact format of our ids is accepted.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (stream, seq) = text.split_once('-')?;
        let id = Self { stream: u64::from_str_radix(stream, 16).ok()?, seq: seq.parse().ok()? };
        (id.to_string() == text).then_some(id)
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.stream, self.seq)
    }
}

/// The last event about one user.
#[derive(Debug, Clone, Copy)]
struct Last {
    /// The version and whether it was `stale`; `None` if the event said that the user is no longer watched.
    presence: Option<(u64, bool)>,
    seq: u64,
}

/// What one stream has sent to its client.
#[derive(Debug)]
pub(crate) struct SentEvents {
    viewer: Viewer,
    users: BTreeMap<UserId, Last>,
    gone: usize,
    /// The number of the last event.
    seq: u64,
}

impl SentEvents {
    /// Records that event `seq` is sent.
    pub(crate) fn event(&mut self, seq: u64) {
        self.seq = self.seq.max(seq);
    }

    pub(crate) fn presences(&mut self, seq: u64, presences: &[Arc<EncodedPresence>]) {
        self.event(seq);
        for presence in presences {
            let last = Last { presence: Some((presence.version, presence.stale)), seq };
            self.users.insert(presence.user.clone(), last);
        }
    }

    /// Records that the client may show these users as `stale`, so that its next stream sends them again.
    pub(crate) fn mark_stale(&mut self, users: &[UserId]) {
        for user in users {
            if let Some(Last { presence: Some((_, stale)), .. }) = self.users.get_mut(user) {
                *stale = true;
            }
        }
    }

    pub(crate) fn unwatched(&mut self, seq: u64, users: &[UserId]) {
        self.event(seq);
        for user in users {
            self.users.insert(user.clone(), Last { presence: None, seq });
            self.gone += 1;
        }
        if self.gone > GONE_MAX {
            // A client that missed these events keeps the users until its next full snapshot.
            self.users.retain(|_, last| last.presence.is_some());
            self.gone = 0;
        }
    }
}

/// What a reconnecting client knows about each user: the version and whether it was `stale`, or `None` if the client
/// may have missed the last event.
#[derive(Debug, Default, Clone)]
pub(crate) struct KnownPresences(BTreeMap<UserId, Option<(u64, bool)>>);

impl KnownPresences {
    /// The version that the client knows. This is `None` for a `stale` presence too, because that must be sent again.
    pub(crate) fn version(&self, user: &UserId) -> Option<u64> {
        self.0.get(user).copied().flatten().filter(|(_, stale)| !stale).map(|(version, _)| version)
    }

    /// Whether the client lacks `presence`: it is newer, its `stale` flag changed, or the user is hidden now
    /// although the client knows a version.
    pub(crate) fn lacks(&self, presence: &EncodedPresence) -> bool {
        let is_update = |(version, stale)| match presence.version {
            0 => (version, stale) != (0, presence.stale),
            newer => newer > version || (newer == version && presence.stale != stale),
        };
        self.0.get(&presence.user).copied().flatten().is_none_or(is_update)
    }

    /// The users that the client may still show although they are not in `watched`.
    pub(crate) fn missing_from(&self, watched: &[Arc<EncodedPresence>]) -> Vec<UserId> {
        let watched: std::collections::BTreeSet<&UserId> = watched.iter().map(|p| &p.user).collect();
        self.0.keys().filter(|user| !watched.contains(user)).cloned().collect()
    }
}

#[derive(Debug, Default)]
struct Inner {
    streams: HashMap<u64, Arc<Mutex<SentEvents>>>,
    /// Ended streams with their number of users, oldest first.
    ended: VecDeque<(Instant, u64, usize)>,
    users: usize,
}

/// All open streams of this node, and those that ended recently.
#[derive(Debug, Clone, Default)]
pub(crate) struct Streams(Arc<Mutex<Inner>>);

impl Streams {
    /// Returns the presences that a client knows after the event `last`. The result is empty if the id is unknown or belongs to
    /// another viewer.
    pub(crate) fn known(&self, viewer: &Viewer, last: EventId) -> KnownPresences {
        let Some(sent) = self.0.lock().streams.get(&last.stream).cloned() else { return KnownPresences::default() };
        let sent = sent.lock();
        if sent.viewer != *viewer || last.seq > sent.seq {
            return KnownPresences::default();
        }
        let read = |(user, at): (&UserId, &Last)| match at.presence {
            None if at.seq <= last.seq => None, // the client has read that the user is gone
            presence => Some((user.clone(), presence.filter(|_| at.seq <= last.seq))),
        };
        KnownPresences(sent.users.iter().filter_map(read).collect())
    }

    /// Registers a new stream. `known` is what its client already knows.
    pub(crate) fn begin(&self, stream: u64, viewer: Viewer, known: KnownPresences) -> Arc<Mutex<SentEvents>> {
        let before =
            |(user, presence): (UserId, Option<(u64, bool)>)| presence.map(|_| (user, Last { presence, seq: 0 }));
        let users = known.0.into_iter().filter_map(before).collect();
        let sent = Arc::new(Mutex::new(SentEvents { viewer, users, gone: 0, seq: 0 }));
        self.0.lock().streams.insert(stream, sent.clone());
        sent
    }

    /// Marks the stream as ended. It is remembered for a while.
    pub(crate) fn end(&self, stream: u64) {
        let mut inner = self.0.lock();
        // The extra one is for the stream itself, which takes memory even if it sent nothing.
        let Some(users) = inner.streams.get(&stream).map(|sent| sent.lock().users.len() + 1) else { return };
        inner.users += users;
        inner.ended.push_back((Instant::now(), stream, users));
        while let Some((at, oldest, users)) = inner.ended.front().copied()
            && (at.elapsed() > RETENTION || inner.users > USERS_MAX)
        {
            inner.ended.pop_front();
            inner.streams.remove(&oldest);
            inner.users -= users;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str) -> UserId {
        UserId::new(name).unwrap()
    }

    fn presence(name: &str, version: u64) -> Arc<EncodedPresence> {
        Arc::new(EncodedPresence { user: user(name), version, stale: false, json: "{}".into() })
    }

    fn viewer(name: &str) -> Viewer {
        Viewer { user: user(name), service: false }
    }

    #[test]
    fn events_after_the_last_event_id_do_not_count_as_received() {
        let streams = Streams::default();
        let sent = streams.begin(7, viewer("alice"), KnownPresences::default());
        sent.lock().presences(1, &[presence("b", 5), presence("c", 6), presence("d", 7)]);
        sent.lock().presences(2, &[presence("c", 8)]);
        sent.lock().unwatched(3, &[user("d")]);
        streams.end(7);
        let known = streams.known(&viewer("alice"), EventId { stream: 7, seq: 1 });
        assert!(!known.lacks(&presence("b", 5)));
        assert!(known.lacks(&presence("b", 6)) && known.lacks(&presence("b", 0)));
        assert!(known.lacks(&presence("c", 8)), "sent, but not read");
        assert_eq!(known.missing_from(&[presence("b", 5), presence("c", 8)]), [user("d")]);
        let later = streams.known(&viewer("alice"), EventId { stream: 7, seq: 3 });
        assert_eq!(later.missing_from(&[presence("b", 5), presence("c", 8)]), []);
    }

    #[test]
    fn a_presence_sent_as_stale_is_sent_again_once_it_is_fresh() {
        let streams = Streams::default();
        let of = |version, stale| EncodedPresence { user: user("b"), version, stale, json: "{}".into() };
        let sent = streams.begin(7, viewer("alice"), KnownPresences::default());
        sent.lock().presences(1, &[Arc::new(of(5, true))]);
        let known = streams.known(&viewer("alice"), EventId { stream: 7, seq: 1 });
        assert_eq!(known.version(&user("b")), None, "it is requested again");
        let update =
            [of(5, true), of(5, false), of(4, false), of(6, true), of(0, false)].map(|held| known.lacks(&held));
        assert_eq!(update, [false, true, false, true, true]);
    }

    #[test]
    fn an_unknown_or_another_users_event_id_resumes_with_no_known_presences() {
        let streams = Streams::default();
        streams.begin(7, viewer("alice"), KnownPresences::default()).lock().presences(1, &[presence("b", 5)]);
        for (who, stream) in [("bob", 7), ("alice", 8)] {
            assert!(streams.known(&viewer(who), EventId { stream, seq: 1 }).lacks(&presence("b", 5)));
        }
        for bad in ["", "x", "7", "zz-1", "7-x", "7-1-1"] {
            assert_eq!(EventId::parse(bad), None, "{bad}");
        }
        let id = EventId { stream: 255, seq: 3 };
        assert_eq!(EventId::parse(&id.to_string()), Some(id));
    }

    #[tokio::test(start_paused = true)]
    async fn ended_streams_that_sent_nothing_also_count_toward_the_limit() {
        let streams = Streams::default();
        for n in 0..USERS_MAX as u64 + 100 {
            streams.begin(n, viewer("alice"), KnownPresences::default());
            streams.end(n);
        }
        assert_eq!(streams.0.lock().streams.len(), USERS_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn ended_streams_are_evicted_by_age_and_by_count() {
        let streams = Streams::default();
        for n in 0..4 {
            let many: Vec<_> = (0..100_000).map(|u| presence(&u.to_string(), 1)).collect();
            streams.begin(n, viewer("alice"), KnownPresences::default()).lock().presences(1, &many);
            streams.end(n);
        }
        assert_eq!(streams.0.lock().streams.len(), 2);
        tokio::time::advance(RETENTION * 2).await;
        streams.begin(9, viewer("alice"), KnownPresences::default());
        streams.end(9);
        assert_eq!(streams.0.lock().streams.len(), 1);
    }
}
