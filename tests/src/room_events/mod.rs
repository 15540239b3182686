//! Room webhooks as a backend sees them: a reference receiver, and a checker that compares events with what users did.

mod checker;
#[cfg(test)]
mod checker_tests;
mod model;

pub use checker::{CheckReport, Delivery, RoomEventHistory, Stay, Violation, ViolationKind, check};
pub use model::{RoomChange, RoomModel, Seat};

use crate::clients::receiver::Receiver;
use std::path::Path;

/// The value of the setting `webhooks` for one webhook to `receiver`, with these further TOML fields. Writes the secret to `folder`.
///
/// # Panics
/// If the secret cannot be written.
#[must_use]
pub fn webhook_setting(receiver: &Receiver, folder: &Path, fields: &[&str]) -> String {
    let secret = folder.join("secret");
    std::fs::write(&secret, &receiver.secret).expect("a file");
    let common = format!(r#"name = "calls", url = "{}", secret_file = "{}""#, receiver.url, secret.display());
    format!("[{{{}}}]", [&[common.as_str()], fields].concat().join(", "))
}
