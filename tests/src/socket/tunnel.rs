//! Makes a gateway with one stream behave like that user's own socket, so that the same tests and checks apply to both.

use super::Socket;
use crate::token::claims_of;
use futures::StreamExt as _;
use serde_json::{Value, json};
use std::collections::{HashMap, VecDeque};
use tokio_tungstenite::tungstenite::{Error, Message};

const STREAM: u64 = 17;

#[derive(Debug)]
pub(super) struct Tunnel {
    /// The stream's entry of an `open` frame, without its rooms.
    entry: Value,
    received: VecDeque<Value>,
}

impl Tunnel {
    /// A stream has no token. Its gateway opens it again with other rooms.
    pub(super) fn wrap(&self, frame: &Value) -> Value {
        let Some(token) = frame["token"].as_str() else {
            return json!({"type": "send", "frames": [{"stream": STREAM, "frame": frame}]});
        };
        let mut entry = self.entry.clone();
        entry["rooms"] = claims_of(token).get("rooms").map_or(json!([]), Value::clone);
        json!({"type": "open", "id": frame["id"], "streams": [entry]})
    }

    fn unwrap(&mut self, frame: Value) {
        match frame["type"].as_str() {
            Some("deliver") => {
                for entry in frame["frames"].as_array().expect("frames") {
                    assert_eq!(entry["to"], json!([STREAM]));
                    self.received.push_back(entry["frame"].clone());
                }
            }
            Some("opened") if frame["failed"] == json!([]) => {
                self.received.push_back(json!({"type": "ok", "id": frame["id"], "new": frame["new"]}))
            }
            _ => self.received.push_back(frame),
        }
    }
}

impl Socket {
    /// Like [`try_connect`](Self::try_connect), through a gateway with `service_token`. A stream always has a session, and its welcome
    /// lacks the session's id.
    ///
    /// # Errors
    /// What happened instead of an open stream.
    pub async fn try_stream(address: &str, service_token: &str, token: &str, query: &str) -> Result<Self, String> {
        let query: HashMap<&str, &str> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
        let resume = query.get("resume").map(|resume| format!("resume={resume}")).unwrap_or_default();
        let mut socket = Self::try_gateway(address, service_token, &resume).await?;
        let mut entry = json!({"stream": STREAM, "user": claims_of(token)["sub"], "setting": query.get("setting") == Some(&"true")});
        for (name, value) in query.into_iter().filter(|(name, _)| matches!(*name, "device" | "watch")) {
            entry[name] = value.into();
        }
        socket.tunnel = Some(Tunnel { entry, received: VecDeque::new() });
        socket.try_send(&json!({"id": 0, "token": token})).await.map_err(|error| error.to_string())?;
        match socket.next_patiently().await {
            super::Delivered::Frame(frame) if frame["type"] == "ok" => {
                socket.welcome["resumed"] = (frame["new"] == json!([])).into()
            }
            other => return Err(format!("{other:?} instead of an open stream")),
        }
        Ok(socket)
    }

    pub(super) async fn next_message(&mut self) -> Option<Result<Message, Error>> {
        let Some(tunnel) = &mut self.tunnel else { return self.stream.next().await };
        loop {
            match tunnel.received.pop_front() {
                Some(frame) if frame["type"] == "closed" => return None,
                Some(frame) => return Some(Ok(Message::text(frame.to_string()))),
                None => match self.stream.next().await {
                    Some(Ok(Message::Text(text))) => tunnel.unwrap(serde_json::from_str(&text).expect("JSON")),
                    other => return other,
                },
            }
        }
    }
}
