//! The generator's connections to Rollcall: a WebSocket with a session for each user.

use super::{
    generator::{Action, Connection, Received, connect_all},
    socket::Socket,
    workload::{Workload, name, state},
};
use rollcall_tests::Endpoints;
use serde_json::json;
use std::io;

pub(super) struct User {
    socket: Socket,
    room: Option<String>,
}

/// Stores the contacts, and connects all users.
pub(super) async fn connect(nodes: &Endpoints, workload: Workload<'_>) -> Vec<User> {
    if matches!(workload, Workload::Friends(_)) {
        let service = nodes.client(0, "importer", "service");
        let import = async |user| {
            for friends in workload.friends(user).chunks(1_000) {
                let path = format!("/v1/users/{}/contacts", name(user));
                let _ = service.post(&path, json!({ "add": friends })).await.must(200);
            }
            Ok(())
        };
        connect_all(workload.users(), import).await;
    }
    let connect = async |user| {
        let (room, token) = (workload.room(user), nodes.room_token(&name(user)));
        let path = if room.is_some() { "/v1/connect?watch=none" } else { "/v1/connect?watch=contacts" };
        let mut socket = Socket::open(&nodes.address(user), path, Some(&token)).await?;
        if let Some(room) = &room {
            socket.send(join(room)).await?;
        }
        socket.skip_past(if room.is_some() { r#""type":"members""# } else { r#""type":"snapshot""# }).await?;
        Ok(User { socket, room })
    };
    connect_all(workload.users(), connect).await
}

fn join(room: &str) -> String {
    format!(r#"{{"type":"join","id":1,"room":"{room}"}}"#)
}

impl Connection for User {
    async fn send(&mut self, action: Action) -> io::Result<()> {
        let frame = match (action, &self.room) {
            (Action::Change(stamp), None) => format!(r#"{{"type":"status","id":2,"status":"away","text":"{stamp}"}}"#),
            (Action::Change(stamp), Some(room)) => {
                format!(r#"{{"type":"state","id":2,"room":"{room}","state":{}}}"#, state(stamp))
            }
            (Action::Rejoin, None) => return Ok(()),
            (Action::Rejoin, Some(room)) => {
                self.socket.send(format!(r#"{{"type":"leave","id":3,"room":"{room}"}}"#)).await?;
                join(room)
            }
        };
        self.socket.send(frame).await
    }

    async fn receive(&mut self, received: &Received) -> io::Result<()> {
        let frame = self.socket.receive().await?;
        // The response to a join repeats earlier states.
        if !frame.starts_with(r#"{"type":"members""#) {
            received.record(&frame);
        }
        Ok(())
    }
}
