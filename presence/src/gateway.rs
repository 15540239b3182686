//! The leases of gateways, and the commands for them and their streams.
//!
//! A gateway has one lease in each partition, which keeps the sessions of its streams alive. A resume only raises the lease's epoch. Every
//! command names the epoch of its connection, so that of a replaced connection has no effect.

use crate::{
    UnixMs,
    codec::ExtendedFlag,
    id::{Device, GatewayId, SessionId},
    limits::LEASE_RESUMES_MAX,
    record::{Activity, ConnectionRef, Session, SessionKind, SessionUpdate, UserRecord},
    status_write::StatusWrite,
};
use alloc::vec::Vec;
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};

/// The time from which epochs count seconds: the start of 2020.
const EPOCH_ORIGIN: UnixMs = 1_577_836_800_000;

/// What a partition stores about a gateway. Without `resumes`, its encoding is that of protocol version 6.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// The gateway.
    pub gateway: GatewayId,
    /// 1 for the gateway's first connection, and higher for each later one.
    pub epoch: u32,
    /// The current one.
    pub held_by: ConnectionRef,
    /// When that one began.
    pub attached_at: UnixMs,
    /// The first resume after which the gateway has not named all its streams again. Release 0.2.0 maintains it only in partition 0.
    pub unsynced_since: Option<UnixMs>,
    /// That resume and the later ones. They are kept after `synced`, for the sessions that it ends.
    pub resumes: Vec<Resume>,
}

/// A resume of a gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Resume {
    /// The epoch that it began.
    pub epoch: u32,
    /// The gateway's last sign of life before it.
    pub last_seen: UnixMs,
}

impl Encode for Lease {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let Self { gateway, epoch, held_by, attached_at, unsynced_since, resumes } = self;
        let flag = ExtendedFlag(unsynced_since.is_some(), (!resumes.is_empty()).then_some(resumes));
        (gateway, epoch, held_by, attached_at, flag).encode(encoder)?;
        unsynced_since.map_or(Ok(()), |since| since.encode(encoder))
    }
}

impl<C> Decode<C> for Lease {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let (gateway, epoch, held_by, attached_at) = Decode::decode(decoder)?;
        let ExtendedFlag(is_unsynced, resumes) = ExtendedFlag::<Vec<Resume>>::decode(decoder)?;
        let unsynced_since = is_unsynced.then(|| Decode::decode(decoder)).transpose()?;
        Ok(Self { gateway, epoch, held_by, attached_at, unsynced_since, resumes: resumes.unwrap_or_default() })
    }
}

bincode::impl_borrow_decode!(Lease);

/// The fields of a [`Lease`] that a connection writes to every partition.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Grant {
    /// [`Lease::epoch`].
    pub epoch: u32,
    /// [`Lease::unsynced_since`].
    pub unsynced_since: Option<UnixMs>,
    /// [`Lease::resumes`].
    pub resumes: Vec<Resume>,
}

impl Grant {
    /// That of a new gateway.
    pub const FIRST: Self = Self { epoch: 1, unsynced_since: None, resumes: Vec::new() };
}

impl Lease {
    /// The most recent of a gateway's leases in several partitions.
    pub fn newest<'a>(leases: impl IntoIterator<Item = &'a Self>) -> Option<&'a Self> {
        leases.into_iter().max_by_key(|lease| (lease.epoch, lease.unsynced_since.is_none()))
    }

    /// What a connection claims that resumes this lease `now`.
    #[must_use]
    pub fn resume(&self, last_seen: UnixMs, now: UnixMs) -> Grant {
        // The time keeps the epoch above those of leases that have expired. A wrong clock leaves half of the range for counting.
        let seconds = (now.saturating_sub(EPOCH_ORIGIN) / 1_000).min(u64::from(u32::MAX / 2)) as u32;
        let epoch = self.epoch.saturating_add(1).max(seconds);
        let since = self.unsynced_since.filter(|_| !self.resumes.is_empty());
        let kept = if since.is_some() { LEASE_RESUMES_MAX - 1 } else { 0 };
        let resumes = self.resumes.iter().copied().take(kept).chain([Resume { epoch, last_seen }]).collect();
        Grant { epoch, unsynced_since: since.or(Some(now)), resumes }
    }

    /// The lease as the session of a WebSocket, which is how its home times it.
    #[must_use]
    pub fn as_session(&self) -> Session {
        let session =
            Session::new(self.gateway.lease_id(), Device::unknown(), SessionKind::WebSocket, self.attached_at);
        Session { attachment: self.epoch, held_by: Some(self.held_by.clone()), ..session }
    }

    /// The record of the [lease holder](GatewayId::lease_holder).
    #[must_use]
    pub fn as_record(&self) -> UserRecord {
        UserRecord { sessions: [self.as_session()].into(), ..UserRecord::unknown() }
    }
}

/// A change of a lease. Tags on disk are pinned by their order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum LeaseCommand {
    /// Protocol 6: creates it.
    Create(ConnectionRef),
    /// Protocol 6: moves it to a connection with this epoch, or with the next one.
    Attach(ConnectionRef, Option<u32>),
    /// The connection with this epoch has named all its streams.
    Synced(u32),
    /// Creates it, or replaces one with a lower epoch. The epoch is granted once a majority of the partitions has accepted this.
    Claim(ConnectionRef, Grant),
    /// The same for an epoch that was granted. It also replaces a claim to that epoch that has lost.
    Install(ConnectionRef, Grant),
}

/// A stream on one connection of its gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StreamRef {
    /// The gateway.
    pub gateway: GatewayId,
    /// The epoch of the connection.
    pub epoch: u32,
    /// The stream's number.
    pub number: i64,
}

impl StreamRef {
    /// Whether `session` is that of this stream.
    #[must_use]
    pub fn owns(&self, session: &Session) -> bool {
        session.stream.is_some_and(|stream| stream.number == self.number) && session.id.gateway() == Some(self.gateway)
    }
}

/// Opens a stream, or opens it again.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OpenStream {
    /// The id for a new session.
    pub session: SessionId,
    /// `None` keeps the device of an existing session.
    pub device: Option<Device>,
    /// `None` keeps its activity.
    pub activity: Option<Activity>,
}

impl OpenStream {
    /// Whether it would change the existing `session`.
    #[must_use]
    pub fn changes(&self, session: &Session) -> bool {
        session.stream.is_none_or(|stream| stream.is_closed)
            || self.device.as_ref().is_some_and(|device| *device != session.device)
            || self.activity.is_some_and(|activity| activity != session.activity)
    }
}

/// What a stream does for its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamCommand {
    /// Opens its session, unless it has one.
    Open(OpenStream),
    /// Changes its session.
    Update(SessionUpdate),
    /// Ends its session.
    End,
    /// Starts the grace period of its session.
    Release,
    /// Like [`Intent::PutStatus`](crate::Intent::PutStatus).
    PutStatus(StatusWrite),
    /// Like [`Intent::ClearStatus`](crate::Intent::ClearStatus).
    ClearStatus,
    /// Ends its session, which the gateway has not named again. The home sets the epoch in which it last did, or 0 if that is unknown.
    Expire(u32),
}
