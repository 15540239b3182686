//! A service that removes a member from a room, preferably while the member's node is paused or has no majority.
//!
//! Each round has a new user and a new room, which no delayed request of an earlier round can affect.

use crate::nodes::{CONVERGENCE_MAX, socket::Socket, workload::Workload, writes::RETRY_MS};
use rollcall_api::{rooms::RoomEntry, service::ServiceError};
use rollcall_presence::{Meta, RoomId, UserId, partition_of_room};
use std::{ops::Range, sync::Arc};

/// How long the service waits for a fault of the member's node, ms.
const WAIT_MS: Range<u64> = 3_000..15_000;
/// How often the room is read after the removal, not counting reads during a fault of that node.
const READS: usize = 8;
/// The pause before each read, ms.
const READ_MS: Range<u64> = 200..800;

fn entry() -> Option<RoomEntry> {
    Some(RoomEntry { state: Meta::empty(), is_listed: true })
}

/// Removes one member after the other, until the faults are over.
pub(in crate::nodes) async fn run(workload: Arc<Workload>) -> Option<()> {
    while !workload.is_quiet() {
        workload.pause(RETRY_MS).await;
        let id = format!("heckler{}", workload.unique());
        let (user, room) = (UserId::new(&id).ok()?, RoomId::new(&id).ok()?);
        let Ok(mut socket) = Socket::open(workload.ready_server(), &user, None, None).await else { continue };
        let server = socket.server.clone();
        if !matches!(server.call(socket.connection().join_room(room.clone(), entry())).await, Some(Ok(_))) {
            socket.close();
            continue;
        }
        workload.world.note(format_args!("{user} is in its room at n{}", server.incarnation.number));
        let term = || workload.home_term(partition_of_room(&room, workload.world.partitions));
        let first_term = term();
        workload.pause_unless(WAIT_MS, || server.is_troubled()).await;
        remove(&workload, &room, &user).await?;
        let mut reads = 0;
        while reads < READS {
            workload.pause(READ_MS).await;
            check_read(&workload, &room, || first_term.is_none() || term() != first_term).await;
            reads += usize::from(workload.is_quiet() || !server.incarnation.is_alive() || !server.is_troubled());
        }
        check_rejoin(&workload, &room, &user, socket).await;
    }
    Some(())
}

/// Repeats the removal until it is acknowledged. `None` after a violation.
async fn remove(workload: &Workload, room: &RoomId, user: &UserId) -> Option<()> {
    loop {
        if let Some(server) = workload.ready_server()
            && server.call(server.service().remove_from_room(room, user)).await == Some(Ok(()))
        {
            workload.world.note(format_args!("{user} was removed at n{}", server.incarnation.number));
            workload.count("room_removals");
            return Some(());
        }
        if workload.is_overdue(CONVERGENCE_MAX) {
            workload.world.record_violation("heals-without-help", format!("{user} cannot be removed from {room}"));
            return None;
        }
        workload.pause(RETRY_MS).await;
    }
}

/// Checks that the room is empty. A known limit: a new home may take over an outdated list, until it has heard from the member's node.
async fn check_read(workload: &Workload, room: &RoomId, has_new_home: impl Fn() -> bool) -> Option<()> {
    let server = workload.any_server()?;
    let page = server.call(server.service().room_members(room, None, 10, true)).await?.ok()?;
    if page.total > 0 && page.stale && has_new_home() {
        workload.count("relisted_at_new_home");
    } else if page.total > 0 {
        let n = server.incarnation.number;
        workload.world.record_violation("removal-holds", format!("n{n} reads {page:?} in {room} after a removal"));
    }
    Some(())
}

/// Resumes the session, and checks that only a plain join undoes the removal.
async fn check_rejoin(workload: &Workload, room: &RoomId, user: &UserId, old: Socket) -> Option<()> {
    let Ok(mut socket) = Socket::open(workload.ready_server(), user, None, old.resume.clone()).await else {
        old.close();
        return None;
    };
    let (world, server) = (&workload.world, socket.server.clone());
    if socket.session == old.session {
        match server.call(socket.connection().recreate_member(room.clone(), entry())).await {
            Some(Ok(_)) => world.record_violation("removal-holds", format!("{user} has rejoined after a removal")),
            Some(Err(ServiceError::Conflict(_))) => workload.count("rejected_rejoins"),
            _ => {}
        }
        let joined = server.call(socket.connection().join_room(room.clone(), entry())).await;
        if matches!(joined, Some(Err(ServiceError::Conflict(_)))) {
            world.record_violation("removal-holds", format!("a removal prevents a plain join of {user}"));
        }
    }
    socket.close();
    Some(())
}
