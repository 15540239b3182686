//! Sets up the log of a node: to standard error, as text or as JSON.

use rollcall_config::{Log, LogFormat};
use tracing_subscriber::{EnvFilter, filter::ParseError};

/// The filter in the settings.
///
/// # Errors
/// It cannot be parsed.
pub(crate) fn filter(log: &Log) -> Result<EnvFilter, ParseError> {
    // The parser treats a space as part of a name.
    let parts: Vec<&str> = log.filter.split(',').map(str::trim).filter(|part| !part.is_empty()).collect();
    parts.join(",").parse()
}

/// Starts to log according to the settings.
///
/// # Errors
/// The filter cannot be parsed. Nothing is logged then.
pub fn begin(log: &Log) -> Result<(), ParseError> {
    let lines = tracing_subscriber::fmt().with_env_filter(filter(log)?).with_writer(std::io::stderr);
    // In a test, a process may call this twice. The first call counts.
    let _ = match log.format {
        LogFormat::Text => lines.with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr())).try_init(),
        LogFormat::Json => lines.json().try_init(),
    };
    Ok(())
}

/// A line in the form of the log's JSON, for what the filter must not hide.
pub(crate) fn json_line(level: &str, message: &str) -> String {
    let now = chrono::DateTime::<chrono::Utc>::from(std::time::SystemTime::now());
    let timestamp = now.to_rfc3339_opts(chrono::SecondsFormat::Micros, true);
    let fields = serde_json::json!({ "message": message });
    serde_json::json!({"timestamp": timestamp, "level": level, "fields": fields, "target": "rollcall"}).to_string()
}
