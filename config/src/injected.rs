//! Recognizes environment variables that start with `ROLLCALL_` but are not settings: Kubernetes and Docker set them.
//!
//! Kubernetes describes every Service to every container, in variables that start with the Service's name. `docker
//! --link` does the same for linked containers. If such a name starts with `rollcall`, the variables look like
//! settings. Neither a setting nor a misspelled setting is ever mistaken for one of these variables.

/// What can follow the port number in such a variable, as in `7700_TCP_ADDR`.
const PORT_SUFFIXES: [&str; 8] = ["", "PROTO", "PORT", "ADDR", "START", "END", "PORT_START", "PORT_END"];

/// Whether a variable describes a service whose name starts with `rollcall`. `name` starts with `ROLLCALL_`.
pub(crate) fn is_injected(name: &str, value: &str) -> bool {
    // The service's name ends before one of the underscores. It never ends with an underscore itself: a double one is
    // part of a setting's name.
    name.match_indices('_').any(|(at, _)| !name[..at].ends_with('_') && is_service_suffix(&name[at + 1..], value))
}

/// Whether `suffix`, the part after the service's name, is something that describes a service.
fn is_service_suffix(suffix: &str, value: &str) -> bool {
    match suffix {
        "SERVICE_HOST" | "SERVICE_PORT" => true,
        // A user may have meant these two as settings. The values that describe a service look different.
        "PORT" => value.contains("://"),
        "NAME" => value.starts_with('/'),
        _ => suffix.starts_with("SERVICE_PORT_") || suffix.starts_with("ENV_") || is_port_suffix(suffix),
    }
}

fn is_port_suffix(suffix: &str) -> bool {
    let Some((port, rest)) = suffix.strip_prefix("PORT_").and_then(|rest| rest.split_once('_')) else { return false };
    let (protocol, suffix) = rest.split_once('_').unwrap_or((rest, ""));
    port.parse::<u16>().is_ok() && matches!(protocol, "TCP" | "UDP" | "SCTP") && PORT_SUFFIXES.contains(&suffix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn injected_container_variables_are_recognized_for_any_rollcall_service_name() {
        for service in
            ["ROLLCALL", "ROLLCALL_PEERS", "ROLLCALL_HTTP", "ROLLCALL__TWO", "ROLLCALL_SERVICE", "ROLLCALL_7"]
        {
            for (suffix, value) in [
                ("SERVICE_HOST", "10.96.0.12"),
                ("SERVICE_PORT", "7700"),
                ("SERVICE_PORT_HTTP_OPS", "7700"),
                ("PORT", "tcp://10.96.0.12:7700"),
                ("PORT", "udp://[fd00::1]:7700"),
                ("PORT_7700_TCP", "tcp://10.96.0.12:7700"),
                ("PORT_7700_TCP_PROTO", "tcp"),
                ("PORT_7700_SCTP_PORT", "7700"),
                ("PORT_7700_UDP_ADDR", "10.96.0.12"),
                ("PORT_7700_TCP_PORT_START", "7700"),
                ("NAME", "/web/rollcall"),
                ("ENV_ROLLCALL_PRESENCE__GRACE_MS", "5"),
            ] {
                assert!(is_injected(&format!("{service}_{suffix}"), value), "{service}_{suffix}={value}");
            }
        }
    }

    #[test]
    fn settings_and_their_misspellings_are_not_treated_as_injected() {
        for (name, value) in [
            ("ROLLCALL_PRESENCE_GRACE_MS", "5"),
            ("ROLLCALL_PRESENCE__GRACE_MS", "5"),
            ("ROLLCALL_HTTP__PORT", "tcp://10.96.0.12:7700"),
            ("ROLLCALL_HTTP__SERVICE_PORT", "7700"),
            ("ROLLCALL_PORT", "7700"),
            ("ROLLCALL_HTTP_PORT", "7700"),
            ("ROLLCALL_NODE_NAME", "n2"),
            ("ROLLCALL_PORT_HTTP_TCP", "7700"),
            ("ROLLCALL_PORT_7700_TCP_FLAG", "7700"),
            ("ROLLCALL_PORT_7700", "7700"),
            ("ROLLCALL_", "7700"),
        ] {
            assert!(!is_injected(name, value), "{name}={value}");
        }
    }
}
