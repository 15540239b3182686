//! The tags of intents on disk and on the wire. A tag and its fields never change, and golden-bytes tests check them.

use super::Intent;
use crate::status_write::StatusWrite;
use crate::{
    displacement::Displace,
    enum_codec,
    gateway::StreamCommand,
    opening::{Opening, SessionSpec},
    record::{SessionKind, SessionUpdate},
};
use alloc::{boxed::Box, vec::Vec};
use bincode::{
    Decode, Encode,
    de::Decoder,
    enc::Encoder,
    error::{DecodeError, EncodeError},
};

enum_codec! {
    Intent {
        1 => AttachSession { session, resume_hash, held_by },
        2 => UpdateSession(session, SessionUpdate { activity: Some(activity), session_status: None, meta: None }),
        16 => UpdateSession(session, SessionUpdate { activity, session_status: Some(status), meta: None }),
        25 => UpdateSession(session, update),
        3 => EndSession { session, attachment, cause, last_contact },
        4 => PutStatus(StatusWrite {
            status, text, meta, expires_in_s, show_offline: false, dismiss: None, clear_offline_text: false, replaces: None
        }),
        36 => PutStatus(StatusWrite {
            status, text, meta, expires_in_s, show_offline: true, dismiss: None, clear_offline_text: false, replaces: None
        }),
        47 => PutStatus(StatusWrite {
            status, text, meta, expires_in_s, show_offline, dismiss: Some(ids), clear_offline_text: false, replaces: None
        }),
        51 => PutStatus(write),
        5 => ClearStatus,
        6 => ExpireStatus { expires_at },
        7 => ChangeList(changes),
        8 => PutPrivacy { last_seen: Some(last_seen), devices: Some(devices) },
        50 => PutPrivacy { last_seen, devices },
        9 => PutProfile(profile),
        10 => DeleteProfile,
        11 => DeleteUser,
        12 => EndByConnection { held_by, last_contact },
        13 => DropExpired,
        14 => Restore(part, None),
        52 => Restore(part, Some(terms)),
        17 => SaveWebhookProgress { webhook, revision },
        18 => UpdateWebhook { webhook, update },
        19 => ConvertRows { rows },
        20 => ChangeGroups { add, remove, max },
        21 => SetGroups { groups, issued_at_s, max },
        22 => UpdateOccupancy(update),
        23 => UseGroups { claim, max },
        26 => ClaimProfile(claim, None),
        32 => ClaimProfile(claim, Some(missing)),
        27 => Lease(command),
        28 => Stream(stream, command),
        30 => Restrict(change),
        31 => ImportLastSeen(at),
        33 => DropRemains,
        34 => DeleteInactive { cutoff },
        35 => BackfillLastSession { finalized_at },
        37 => ChangeDnd(change, window),
        38 => AdvanceDnd(window),
        40 => RaiseRevision,
        41 => RemoveFromRoom(room),
        42 => ClearRoomRemoval(session, number),
        43 => PutScheduledStatus { content, starts_at },
        44 => DeleteScheduledStatus(id),
        45 => AdvanceScheduledStatuses,
        46 => EndLostSession { session, attachment, cause, last_contact, reported },
        49 => SyncCalendar(calendar),
        53 => DeleteAndRevoke,
        54 => RemoveDeletedContact { contact, backed_up_at },
        55 => RestoreDeletions(marks),
    }
    encode(encoder) {
        Self::OpenSession(opening) => opening.encode_with_tag(encoder),
    }
    decode(decoder) {
        tag @ (PLAIN | WITH_STATUS | WITH_META | DISPLACING | WITH_WINDOW | DISPLACING_IDLE) => {
            Self::OpenSession(Box::new(Opening::decode_after_tag(tag, decoder)?))
        }
    }
}

enum_codec! {
    StreamCommand {
        0 => Open(open),
        1 => Update(update),
        2 => End,
        3 => Release,
        4 => PutStatus(StatusWrite {
            status, text, meta, expires_in_s, show_offline: false, dismiss: None, clear_offline_text: false, replaces: None
        }),
        7 => PutStatus(StatusWrite {
            status, text, meta, expires_in_s, show_offline: true, dismiss: None, clear_offline_text: false, replaces: None
        }),
        8 => PutStatus(StatusWrite {
            status, text, meta, expires_in_s, show_offline, dismiss: Some(ids), clear_offline_text: false, replaces: None
        }),
        9 => PutStatus(write),
        5 => ClearStatus,
        6 => Expire(named_in),
    }
}

// The tags of `Intent::OpenSession`, oldest first. The first three imply the layout of the session, and the others are followed by it.
const PLAIN: u32 = 0;
const WITH_STATUS: u32 = 15;
const WITH_META: u32 = 24;
const DISPLACING: u32 = 29;
const WITH_WINDOW: u32 = 39;
const DISPLACING_IDLE: u32 = 48;

/// Which fields of a [`SessionSpec`] are encoded.
#[derive(Encode, Decode)]
enum Layout {
    Plain,
    WithStatus,
    WithMeta,
    Stream,
}

impl Opening {
    /// The oldest tag and layout that can carry it.
    fn format(&self) -> (u32, Layout) {
        let alone = match &self.session {
            SessionSpec::WebSocket(..)
            | SessionSpec::Http(.., SessionUpdate { activity: Some(_), session_status: None, meta: None }) => {
                (PLAIN, Layout::Plain)
            }
            SessionSpec::Http(.., SessionUpdate { activity: Some(_), meta: None, .. }) => {
                (WITH_STATUS, Layout::WithStatus)
            }
            SessionSpec::Http(..) => (WITH_META, Layout::WithMeta),
            SessionSpec::Stream(..) => (DISPLACING, Layout::Stream),
        };
        match (&self.displace, &self.quiet_window) {
            (Displace::InGrace(sessions), None) if sessions.is_empty() => alone,
            (Displace::InGrace(_), None) => (DISPLACING, alone.1),
            (Displace::InGrace(_), Some(_)) => (WITH_WINDOW, alone.1),
            (Displace::Idle, _) => (DISPLACING_IDLE, alone.1),
        }
    }

    fn encode_with_tag<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let (tag, layout) = self.format();
        if tag < DISPLACING { tag.encode(encoder) } else { (tag, &layout).encode(encoder) }?;
        match &self.session {
            SessionSpec::Http(id, device, update) => match (layout, update.activity, &update.session_status) {
                (Layout::Plain, Some(activity), _) => {
                    (id, device, activity, SessionKind::Http, None::<()>, None::<()>).encode(encoder)
                }
                (Layout::WithStatus, Some(activity), Some(status)) => (id, device, activity, status).encode(encoder),
                _ => (id, device, update).encode(encoder),
            },
            SessionSpec::WebSocket(id, device, activity, held_by, resume_hash) => {
                (id, device, activity, SessionKind::WebSocket, held_by, resume_hash).encode(encoder)
            }
            SessionSpec::Stream(stream, open) => (stream, open).encode(encoder),
        }?;
        match (&self.displace, &self.quiet_window) {
            _ if tag < DISPLACING => Ok(()),
            (Displace::InGrace(sessions), None) => sessions.encode(encoder),
            (Displace::InGrace(sessions), Some(window)) => (sessions, window).encode(encoder),
            (Displace::Idle, window) => window.clone().unwrap_or_default().encode(encoder),
        }
    }

    fn decode_after_tag<D: Decoder>(tag: u32, decoder: &mut D) -> Result<Self, DecodeError> {
        let layout = match tag {
            PLAIN => Layout::Plain,
            WITH_STATUS => Layout::WithStatus,
            WITH_META => Layout::WithMeta,
            _ => Layout::decode(decoder)?,
        };
        let session = match layout {
            Layout::Plain => match Decode::decode(decoder)? {
                (id, device, activity, SessionKind::WebSocket, held_by, resume_hash) => {
                    SessionSpec::WebSocket(id, device, activity, held_by, resume_hash)
                }
                (id, device, activity, SessionKind::Http, None, None) => SessionSpec::Http(id, device, activity.into()),
                _ => return Err(DecodeError::Other("no release opens such a session")),
            },
            Layout::WithStatus => {
                let (id, device, activity, status) = Decode::decode(decoder)?;
                let update = SessionUpdate { activity: Some(activity), session_status: Some(status), meta: None };
                SessionSpec::Http(id, device, update)
            }
            Layout::WithMeta => {
                Decode::decode(decoder).map(|(id, device, update)| SessionSpec::Http(id, device, update))?
            }
            Layout::Stream => SessionSpec::Stream(Decode::decode(decoder)?, Decode::decode(decoder)?),
        };
        let displace = match tag {
            DISPLACING | WITH_WINDOW => Displace::InGrace(Decode::decode(decoder)?),
            DISPLACING_IDLE => Displace::Idle,
            _ => Displace::InGrace(Vec::new()),
        };
        let quiet_window = if tag < WITH_WINDOW { None } else { Some(Decode::decode(decoder)?) };
        Ok(Self { session, displace, quiet_window })
    }
}
