//! The adapter for the conformance suite. `clients/conformance/README.md` defines its protocol.

mod backend;
mod request;
mod user;

use request::Request;
use std::collections::HashMap;
use tokio::{runtime::Runtime, sync::mpsc};

fn main() -> std::io::Result<()> {
    let runtime = Runtime::new()?;
    let mut instances = HashMap::new();
    for line in std::io::stdin().lines() {
        let request: Request = serde_json::from_str(&line?)?;
        let instance = instances.entry(request.client.clone()).or_insert_with(|| {
            let (sender, requests) = mpsc::unbounded_channel();
            match request.op.as_str() {
                "connect" => runtime.spawn(user::serve(requests)),
                _ => runtime.spawn(backend::serve(requests)),
            };
            sender
        });
        instance.send(request).map_err(std::io::Error::other)?;
    }
    Ok(())
}
