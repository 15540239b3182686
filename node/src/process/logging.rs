//! Sets up the log of a node: to standard error, as text or as JSON, with a filter that can be replaced while the node serves.

use super::log_escaping::{EscapedFields, EscapedJson};
use rollcall_api::AUDIT_TARGET;
use rollcall_config::{Log, LogFormat, printable};
use std::sync::OnceLock;
use tracing_subscriber::{EnvFilter, Registry, filter::ParseError, prelude::*, reload};

/// The filter of the process's log. Unset if a program that embeds the node has set up its own log.
static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// The filter in the settings. The audit log is enabled unless the settings name its target.
///
/// # Errors
/// It cannot be parsed.
pub(crate) fn filter(log: &Log) -> Result<EnvFilter, ParseError> {
    // The parser treats a space as part of a name.
    let parts: Vec<&str> = log.filter.split(',').map(str::trim).filter(|part| !part.is_empty()).collect();
    // The directive with the longest target applies, and of two with the same target the later one.
    format!("{AUDIT_TARGET}=info,{}", parts.join(",")).parse()
}

/// Starts to log according to the settings.
///
/// # Errors
/// The filter cannot be parsed. Nothing is logged then.
pub fn begin(log: &Log) -> Result<(), ParseError> {
    let (filter, handle) = reload::Layer::new(filter(log)?);
    let filtered = tracing_subscriber::registry().with(filter);
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let is_terminal = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let installed = match log.format {
        LogFormat::Text => filtered.with(lines.with_ansi(is_terminal).fmt_fields(EscapedFields)).try_init(),
        LogFormat::Json => filtered.with(lines.json().with_writer(|| EscapedJson(std::io::stderr()))).try_init(),
    };
    // In a test, a process may call this twice. The first call counts.
    if installed.is_ok() {
        let _ = FILTER.set(handle);
    }
    Ok(())
}

/// Replaces the filter that [`begin`] installed, if it differs.
pub(crate) fn replace_filter(filter: EnvFilter) {
    let Some(handle) = FILTER.get() else { return };
    let differs = handle.with_current(|current| current.to_string() != filter.to_string());
    if differs.unwrap_or(false) && handle.reload(filter).is_ok() {
        tracing::info!("reloaded the log filter");
    }
}

/// Calls `audit` before `change_filter` if the audit log is on, and otherwise after it. So a change that turns the audit log off or on
/// is recorded.
pub(crate) fn audited_change(change_filter: impl FnOnce(), audit: impl FnOnce()) {
    if tracing::enabled!(target: AUDIT_TARGET, tracing::Level::INFO) {
        audit();
        change_filter();
    } else {
        change_filter();
        audit();
    }
}

/// A line in the form of the log's JSON, for what the filter must not hide.
pub(crate) fn json_line(level: &str, message: &str) -> String {
    let timestamp = format!("{:.6}", jiff::Timestamp::try_from(std::time::SystemTime::now()).unwrap_or_default());
    let fields = serde_json::json!({ "message": printable::message(message) });
    serde_json::json!({"timestamp": timestamp, "level": level, "fields": fields, "target": "rollcall"}).to_string()
}
