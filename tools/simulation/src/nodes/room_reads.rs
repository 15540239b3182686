//! A backend that reads rooms throughout a run, and relies on each response that is not stale.
//!
//! One user is alone in some rooms, and slow to rejoin them. No other node has a list of those, so a new home lacks the member.

use super::{
    GRACE_MS,
    workload::{ClientState, Server, Workload},
};
use crate::lock;
use rollcall_api::{
    rooms::RoomEntry,
    service::{ConnectRequest, Connection, Delivery, GroupScope, NewSession},
};
use rollcall_presence::{
    Activity, Device, Meta, RoomId, SessionId, UserId, Viewer, occupancy::Occupant, partition_of_room,
};
use std::{future::poll_fn, sync::Arc};

/// The number of that user's client, after all others.
const CLIENT: usize = 101;

/// Reads some room at every node, again and again.
pub(super) async fn run(workload: Arc<Workload>) -> Option<()> {
    let (world, loner) = (&workload.world, UserId::new("loner").ok()?);
    let booth_in = |partition| {
        let mut booths = (0..1_000).filter_map(|n| RoomId::new(&format!("booth{n}")).ok());
        booths.find(|booth| partition_of_room(booth, world.partitions).0 == partition)
    };
    let booths = Vec::from_iter((0..world.partitions).filter_map(booth_in));
    tokio::spawn(stay_alone(Arc::clone(&workload), loner.clone(), booths.clone()));
    loop {
        workload.pause(500..1_500).await;
        for server in workload.servers() {
            let (rooms, users) = if world.rng.percent(50) {
                (&booths, vec![loner.clone()])
            } else {
                (&workload.rooms, workload.users.clone())
            };
            tokio::spawn(read(Arc::clone(&workload), server, world.rng.one(rooms)?, users));
        }
    }
}

async fn read(workload: Arc<Workload>, server: Server, room: RoomId, users: Vec<UserId>) {
    let (world, began) = (&workload.world, workload.world.now());
    let Some(Ok(page)) = server.call(server.service().room_members(&room, None, 100, false)).await else { return };
    workload.count(if page.stale { "stale_room_reads" } else { "fresh_room_reads" });
    let (n, during) = (server.incarnation.number, began..=world.now());
    for user in users {
        let (field, occupant) = (format!(r#""user":"{user}""#), Occupant { room: room.clone(), user });
        if page.members.iter().any(|member| member.json.contains(&field))
            || !lock(&workload.liveness).stayed(&occupant, &during)
        {
            continue;
        }
        workload.count("incomplete_room_reads");
        if !page.stale {
            world.record_violation(
                "fresh-room-reads",
                format!("a fresh read at n{n} in {during:?} µs lacks {occupant}"),
            );
        }
    }
}

async fn stay_alone(workload: Arc<Workload>, user: UserId, rooms: Vec<RoomId>) -> Option<()> {
    let (world, mut resume) = (&workload.world, None);
    loop {
        workload.set_state(CLIENT, ClientState::Connecting);
        workload.pause(50..500).await;
        let Some(server) = workload.any_server() else { continue };
        let session = Some(NewSession::new(Device::unknown(), Activity::Idle, resume.clone()));
        let (viewer, group_scope, sent) = (Viewer { user: user.clone(), service: false }, GroupScope::All, world.now());
        let request =
            ConnectRequest { token: None, viewer, session, group_scope, watch_contacts: false, setting: false };
        let Some(Ok((welcome, mut connection))) = server.call(server.service().connect(request)).await else {
            continue;
        };
        let session = welcome.session?;
        resume = welcome.resume;
        world.note(format_args!("{user} is at n{} with {session}", server.incarnation.number));
        lock(&workload.liveness).connected(&session, &server.incarnation, sent, world.now());
        workload.set_state(CLIENT, ClientState::Heartbeating(session.clone()));
        let serving = async {
            tokio::select! {
                biased;
                () = goodbye(&mut *connection) => return None,
                () = workload.pause(if welcome.resumed { GRACE_MS / 2..GRACE_MS } else { 0..1 }) => {}
            }
            for room in &rooms {
                join(&workload, &mut *connection, &session, Occupant { room: room.clone(), user: user.clone() })
                    .await?;
            }
            goodbye(&mut *connection).await;
            Some(())
        };
        server.call(serving).await;
        lock(&workload.liveness).disconnected(&session);
        if !server.incarnation.is_alive() {
            std::mem::forget(connection);
        }
    }
}

async fn goodbye(connection: &mut dyn Connection) {
    while !matches!(poll_fn(|cx| connection.poll_delivery(cx)).await, Delivery::Goodbye { .. }) {}
}

async fn join(
    workload: &Workload,
    connection: &mut dyn Connection,
    session: &SessionId,
    occupant: Occupant,
) -> Option<()> {
    let (sent, entry) = (workload.world.now(), RoomEntry { state: Meta::empty(), is_listed: true });
    let member = connection.join_room(occupant.room.clone(), Some(entry)).await.ok()?.me?;
    workload.world.note(format_args!("{occupant} is {member}"));
    lock(&workload.liveness).joined(&member, occupant, session, sent, workload.world.now());
    Some(())
}
