//! The leases of gateways, and the commands for them and their streams.
//!
//! A gateway has one lease in each partition, which keeps the sessions of its streams alive. A resume only raises the lease's epoch. Every
//! command names the epoch of its connection, so that of a replaced connection has no effect.

use crate::{
    UnixMs,
    id::{Device, GatewayId, SessionId},
    meta::Meta,
    record::{Activity, ConnectionRef, Session, SessionKind, SessionUpdate, UserRecord},
    status::ManualStatus,
};
use alloc::boxed::Box;
use bincode::{Decode, Encode};

/// What a partition stores about a gateway.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Lease {
    /// The gateway.
    pub gateway: GatewayId,
    /// Counts the gateway's connections, from 1.
    pub epoch: u32,
    /// The current one.
    pub held_by: ConnectionRef,
    /// When that one began.
    pub attached_at: UnixMs,
    /// The first resume after which the gateway has not named all its streams again. Only that of partition 0 is maintained.
    pub unsynced_since: Option<UnixMs>,
}

impl Lease {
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
    /// Creates it.
    Create(ConnectionRef),
    /// Moves it to a connection with this epoch, or with the next one.
    Attach(ConnectionRef, Option<u32>),
    /// The connection with this epoch has named all its streams.
    Synced(u32),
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

/// What a stream does for its user. Tags on disk are pinned by their order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum StreamCommand {
    /// Opens its session, unless it has one.
    Open(OpenStream),
    /// Changes its session.
    Update(SessionUpdate),
    /// Ends its session.
    End,
    /// Starts the grace period of its session.
    Release,
    /// Like [`Intent::PutStatus`](crate::Intent::PutStatus), with the same fields.
    PutStatus(ManualStatus, Option<Box<str>>, Meta, Option<u64>),
    /// Like [`Intent::ClearStatus`](crate::Intent::ClearStatus).
    ClearStatus,
}
