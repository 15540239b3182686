//! An intent is encoded with the oldest tag that can carry it, so old entries keep their bytes.

use super::golden_bytes::golden;
use base16ct::lower::decode_vec as unhex;
use rollcall_presence::{
    Activity::Idle,
    Audience, Device, GatewayId, Intent, ManualStatus, Meta, SessionId, SessionSpec, SessionStatus, SessionUpdate,
    StatusWrite, codec,
    dnd::QuietWindow,
    gateway::{OpenStream, StreamCommand, StreamRef},
    profile_claim::{MissingClaims, ProfileClaim},
};

const STREAM: StreamRef = StreamRef { gateway: GatewayId(5), epoch: 2, number: 0 };

fn id() -> SessionId {
    SessionId::new("s").unwrap()
}

fn open(update: SessionUpdate) -> Intent {
    SessionSpec::Http(id(), Device::new("d").unwrap(), update).into()
}

fn decode(hex: &str) -> Option<Intent> {
    codec::decode(&unhex(hex.replace(' ', "")).unwrap()).ok()
}

#[test]
fn each_form_has_its_tag() {
    let with_status = SessionUpdate { session_status: Some(SessionStatus::default()), ..Idle.into() };
    let with_meta = SessionUpdate { meta: Some(Meta::empty()), ..Idle.into() };
    let with_window = |mut intent: Intent| {
        intent.make_opening().unwrap().quiet_window = Some(QuietWindow { schedule_digest: 1, span: 2..3 });
        intent
    };
    let stream = |command| Intent::Stream(STREAM, Box::new(command));
    let open_stream = stream(StreamCommand::Open(OpenStream { session: id(), device: None, activity: None }));
    let plain = StatusWrite::new(ManualStatus::Away, None, Meta::empty(), Some(7));
    let lasting = StatusWrite { show_offline: true, ..plain.clone() };
    let dismissing = StatusWrite { dismiss: Some(Vec::new()), ..plain.clone() };
    let clearing = StatusWrite { clear_offline_text: true, ..plain.clone() };
    let claim = ProfileClaim { name: None, meta: Meta::empty(), issued_at_s: 9 };
    for (intent, bytes) in [
        (open(Idle.into()), "00 0173 0164 01 000000"),
        (open(with_status.clone()), "0f 0173 0164 01 0000"),
        (open(with_meta.clone()), "18 0173 0164 0101 00 01027b7d"),
        (with_window(open(Idle.into())), "27 00 0173 0164 01 000000 00 010203"),
        (with_window(open_stream), "27 03 050200 0173 0000 00 010203"),
        (Intent::UpdateSession(id(), Idle.into()), "02 0173 01"),
        (Intent::UpdateSession(id(), with_status), "10 0173 0101 0000"),
        (Intent::UpdateSession(id(), with_meta), "19 0173 0101 00 01027b7d"),
        (Intent::PutStatus(plain.clone()), "04 01 00 027b7d 0107"),
        (Intent::PutStatus(lasting.clone()), "24 01 00 027b7d 0107"),
        (Intent::PutStatus(dismissing.clone()), "2f 01 00 027b7d 0107 00 00"),
        (Intent::PutStatus(StatusWrite { replaces: Some(9), ..plain.clone() }), "33 01 00 027b7d 0107 00 00 00 0109"),
        (Intent::PutStatus(clearing.clone()), "33 01 00 027b7d 0107 00 00 01 00"),
        (stream(StreamCommand::PutStatus(clearing)), "1c 050200 09 01 00 027b7d 0107 00 00 01 00"),
        (stream(StreamCommand::PutStatus(plain)), "1c 050200 04 01 00 027b7d 0107"),
        (stream(StreamCommand::PutStatus(lasting)), "1c 050200 07 01 00 027b7d 0107"),
        (stream(StreamCommand::PutStatus(dismissing)), "1c 050200 08 01 00 027b7d 0107 00 00"),
        (Intent::ClaimProfile(claim.clone(), None), "1a 00 027b7d 09"),
        (Intent::ClaimProfile(claim, Some(MissingClaims::default())), "20 00 027b7d 09 0000"),
        (Intent::RaiseRevision, "28"),
        (Intent::PutPrivacy { last_seen: None, devices: Some(Audience::Nobody) }, "32 00 0101"),
    ] {
        golden(&intent, bytes);
    }
}

#[test]
fn a_newer_tag_decodes_to_the_same_value_and_an_unknown_one_fails() {
    for bytes in ["18 0173 0164 0101 00 00", "1d 00 0173 0164 01 000000 00"] {
        assert_eq!(decode(bytes), Some(open(Idle.into())));
    }
    assert_eq!(decode("19 0173 0101 00 00"), Some(Intent::UpdateSession(id(), Idle.into())));
    assert_eq!(decode("fa"), None);
}
