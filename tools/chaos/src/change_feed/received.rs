//! The presences that a consumer of all changes received, and how they differ from the homes' state.

use serde_json::Value;
use std::collections::BTreeMap;

/// The latest presence of each user that was named since the last reset.
#[derive(Debug, Clone, Default)]
pub(crate) struct Received {
    latest: BTreeMap<String, Value>,
    /// How many presences came, and how many resets.
    pub(crate) presences: usize,
    pub(crate) resets: usize,
}

impl Received {
    /// Takes what is in `data`. After a reset, a user that is not named is offline.
    pub(crate) fn take(&mut self, is_reset: bool, data: &Value) {
        if is_reset {
            self.resets += 1;
            self.latest.clear();
        }
        for presence in data["presences"].as_array().into_iter().flatten() {
            self.presences += 1;
            let held = self.latest.entry(presence["user"].as_str().expect("a user").into()).or_default();
            // What was given up on may still arrive late.
            if held["version"].as_u64() <= presence["version"].as_u64() {
                *held = presence.clone();
            }
        }
    }
}

/// The users whose presence in `told` differs from what their homes hold.
pub(crate) fn differences(told: &Received, held: &BTreeMap<String, Value>) -> Vec<String> {
    let differs = |(user, is): (&String, &Value)| {
        let told = told.latest.get(user);
        let is_same = match told {
            Some(told) if is["version"] == 0 => without_version(told) == without_version(is),
            Some(told) => told == is,
            None => is["status"] == "offline",
        };
        (!is_same).then(|| format!("{user} is {is}, but was delivered as {}", told.unwrap_or(&Value::Null)))
    };
    held.iter().filter_map(differs).collect()
}

/// Reading a deleted user gives no version, but followers are told that of the deletion.
fn without_version(presence: &Value) -> Value {
    let mut presence = presence.clone();
    presence["version"] = Value::Null;
    presence
}
