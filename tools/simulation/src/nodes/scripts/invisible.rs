//! A member of a room of its own, whose user turns invisible and visible throughout a run.

use crate::nodes::workload::{ClientState, Server, Workload};
use rollcall_api::{
    rooms::RoomEntry,
    service::{ConnectRequest, Connection, Delivery, GroupScope, NewSession},
};
use rollcall_presence::{Activity, Device, Intent, ManualStatus, Meta, RoomId, StatusWrite, UserId, Viewer};
use std::{future::poll_fn, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

/// The number of its client, after all others.
const CLIENT: usize = 100;

fn names() -> Option<(UserId, RoomId)> {
    UserId::new("shy").ok().zip(RoomId::new("lounge").ok())
}

fn status(is_invisible: bool) -> Intent {
    let status = if is_invisible { ManualStatus::Invisible } else { ManualStatus::Online };
    Intent::PutStatus(StatusWrite::new(status, None, Meta::empty(), None))
}

/// Stays in the room, from one connection to the next.
pub(in crate::nodes) async fn run(workload: Arc<Workload>) -> Option<()> {
    let ((user, room), mut resume) = (names()?, None);
    loop {
        workload.set_state(CLIENT, ClientState::Connecting);
        workload.pause(50..1_500).await;
        let Some(server) = workload.any_server() else { continue };
        let (viewer, session) = (
            Viewer { user: user.clone(), service: false },
            Some(NewSession::new(Device::new("web").ok()?, Activity::Active, resume.clone())),
        );
        let request = ConnectRequest {
            token: None,
            viewer,
            session,
            group_scope: GroupScope::All,
            watch_contacts: false,
            setting: true,
        };
        let Some(Ok((welcome, mut connection))) = server.call(server.service().connect(request)).await else {
            continue;
        };
        resume = welcome.resume;
        let entry = RoomEntry { state: Meta::empty(), is_listed: true };
        if let Some(Ok(_)) = server.call(connection.join_room(room.clone(), Some(entry))).await {
            workload.set_state(CLIENT, ClientState::Heartbeating(welcome.session?));
            server.call(serve(&workload, &user, &mut *connection)).await;
        }
        if !server.incarnation.is_alive() {
            std::mem::forget(connection);
        }
    }
}

async fn serve(workload: &Workload, user: &UserId, connection: &mut dyn Connection) {
    let rng = &workload.world.rng;
    loop {
        match timeout(Duration::from_secs(1), poll_fn(|cx| connection.poll_delivery(cx))).await {
            Ok(Delivery::Goodbye { .. }) => return,
            Err(_) if !workload.is_quiet() && rng.percent(10) => return,
            Err(_) if !workload.is_quiet() => _ = workload.write(user, status(rng.percent(50))).await,
            _ => {}
        }
    }
}

/// How many members a read has without the invisible ones, and with them.
async fn totals(server: &Server, room: &RoomId) -> Option<(u64, u64)> {
    let total =
        async |with_invisible| Some(server.service().room_members(room, None, 10, with_invisible).await.ok()?.total);
    total(false).await.zip(total(true).await)
}

/// Checks that the room still follows each change of the user within `most`.
pub(in crate::nodes) async fn check(workload: &Workload, most: Duration) -> Option<()> {
    let (user, room) = names()?;
    for is_invisible in [true, false, true] {
        workload.write_with_retry(&user, status(is_invisible)).await;
        let (server, expected, deadline) =
            (workload.any_server()?, Some((u64::from(!is_invisible), 1)), Instant::now() + most);
        while let found = totals(&server, &room).await
            && found != expected
        {
            if Instant::now() >= deadline {
                workload
                    .world
                    .record_violation("invisible-members", format!("{room} has {found:?} members, not {expected:?}"));
                return None;
            }
            workload.pause(100..200).await;
        }
    }
    Some(())
}
