//! Reads the frames of a connection, and reports them to the checker.
//!
//! Owns the reading of snapshots, changes and goodbyes. Every frame is reported in the order of arrival.

use super::{judge::ConnectionId, script::UserIx, stage::Stage, verdict::Fault};
use rollcall_client::{ClientError, Frame, Socket, SocketError, SocketEvent};
use serde::Serialize;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::timeout;

/// How long a notification may take before it is missing, and a snapshot before the connection has failed.
pub(crate) const SIGHT_MAX: Duration = Duration::from_secs(10);
/// Goodbyes that no injected fault explains: no session is revoked here, and every client reads at once.
const GOODBYES_OF_NO_FAULT: [&str; 2] = ["revoked", "slow"];

/// Requests what is newer than the versions that `connection` knows. Returns how many snapshots to expect.
pub(crate) async fn ask_for_newer(
    stage: &Stage,
    connection: ConnectionId,
    socket: &mut Socket,
) -> Result<usize, SocketError> {
    let known = stage.judge().known(connection);
    let frames = known.chunks(rollcall_presence::limits::WATCH_FRAME_MAX_IDS);
    let count = frames.len();
    for known in frames {
        socket.send(watch(stage, known)).await?;
    }
    Ok(count)
}

fn watch(stage: &Stage, known: &[(UserIx, u64)]) -> String {
    #[derive(Serialize)]
    struct Watch<'a> {
        #[serde(rename = "type")]
        kind: &'a str,
        id: u64,
        users: BTreeMap<&'a str, u64>,
    }
    let users = known.iter().map(|(user, version)| (stage.name(*user), *version)).collect();
    // A map of strings and numbers always serializes.
    serde_json::to_string(&Watch { kind: "watch", id: 1, users }).unwrap_or_default()
}

/// Reads until `count` snapshots are complete.
pub(crate) async fn take_snapshot(
    stage: &Stage,
    connection: ConnectionId,
    socket: &mut Socket,
    count: usize,
) -> Result<(), SocketError> {
    let broken =
        |detail: String| SocketError::Broken { url: stage.api_client.first().server().url().to_owned(), detail };
    let mut complete = 0;
    let taken = timeout(SIGHT_MAX, async {
        while complete < count {
            match socket.recv().await {
                SocketEvent::Text(text) if take(stage, connection, &text, count - complete > 1)? => complete += 1,
                SocketEvent::Text(_) | SocketEvent::Ping => {}
                SocketEvent::Over(code) => return Err(broken(format!("closed with {code:?} before the snapshot"))),
            }
        }
        Ok(())
    });
    taken.await.unwrap_or_else(|_| Err(broken("timed out waiting for the snapshot".into())))
}

/// Reports one frame to the checker. Returns whether it completed a snapshot. `others` means that further snapshots follow.
pub(crate) fn take(stage: &Stage, connection: ConnectionId, text: &str, others: bool) -> Result<bool, SocketError> {
    let frame = Frame::read(text)?;
    let mut seen = Vec::with_capacity(frame.presences.len());
    for raw in &frame.presences {
        match stage.frames(raw)? {
            Some(frames) => seen.push(frames),
            None => stage
                .judge()
                .report(Fault::Wrong, || format!("user #{} received the presence of an unknown user", connection.user)),
        }
    }
    match &*frame.kind {
        "snapshot" => {
            stage.judge().snapshot(connection, &seen, frame.more || others);
            return Ok(!frame.more);
        }
        "presence" => {
            let now_us = stage.now_us();
            if stage.judge().change(connection, &seen, now_us) {
                stage.seen.notify_waiters();
            }
        }
        "error" => {
            let code = frame.code.unwrap_or_default();
            let detail = frame.detail.unwrap_or_default();
            return Err(ClientError::Refused { status: 0, code, detail }.into());
        }
        "goodbye" => {
            let reason = frame.reason.unwrap_or_default();
            if stage.through_faults() && !GOODBYES_OF_NO_FAULT.contains(&&*reason) {
                return Ok(false);
            }
            stage.judge().report(Fault::Lost, || format!("user #{}: goodbye, {reason}", connection.user));
        }
        // Other frame types are for newer clients.
        _ => {}
    }
    Ok(false)
}
