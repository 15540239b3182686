//! Makes a gateway with one stream behave like that user's own socket, so that the same tests and checks apply to both.

use crate::clients::token::claims_of;
use futures::StreamExt as _;
use serde_json::{Value, json};
use std::collections::{HashMap, VecDeque};
use tokio::net::TcpStream;
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{Error, Message},
};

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

    pub(super) fn new(token: &str, query: HashMap<&str, &str>) -> Self {
        let mut entry = json!({"stream": STREAM, "user": claims_of(token)["sub"], "setting": query.get("setting") == Some(&"true")});
        for (name, value) in query.into_iter().filter(|(name, _)| matches!(*name, "device" | "watch")) {
            entry[name] = value.into();
        }
        Self { entry, received: VecDeque::new() }
    }

    pub(super) async fn next(&mut self, socket: &mut WebSocketStream<TcpStream>) -> Option<Result<Message, Error>> {
        loop {
            match self.received.pop_front() {
                Some(frame) if frame["type"] == "closed" => return None,
                Some(frame) => return Some(Ok(Message::text(frame.to_string()))),
                None => match socket.next().await {
                    Some(Ok(Message::Text(text))) => self.unwrap(serde_json::from_str(&text).expect("JSON")),
                    other => return other,
                },
            }
        }
    }
}
