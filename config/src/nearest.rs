//! Suggests the setting that a misspelled name probably refers to.

use crate::{
    load::{CLIENT_VARIABLES, Origin, PREFIX},
    table::table,
};

/// The minimum similarity for a suggestion. Below half, two names have too little in common.
const SIMILARITY_MIN: f64 = 0.5;

/// The settings that correspond to the flags of `rollcall serve`.
const OPTIONS: [(&str, &str); 8] = [
    ("allow_origin", "http.allowed_origins"),
    ("cluster_key", "cluster.key_file"),
    ("data_dir", "node.data_dir"),
    ("http", "http.listen"),
    ("http_addr", "http.listen"),
    ("join", "cluster.join"),
    ("name", "node.name"),
    ("peer", "peer.listen"),
];

/// The known name that is most similar to `key`, written the way it must be at that `origin`. `None` when no name is
/// similar enough.
pub(crate) fn nearest(key: &str, origin: &Origin) -> Option<String> {
    let in_environment = matches!(origin, Origin::Environment(_));
    let spelled = |key: &str| if in_environment { variable(key) } else { key.to_owned() };
    if let Some((_, setting)) = OPTIONS.iter().find(|(option, _)| in_environment && key.eq_ignore_ascii_case(option)) {
        return Some(variable(setting));
    }
    // A name without its section may also mean the setting, but counts slightly less.
    let settings = table().map(|row| {
        let alone = row.key.strip_prefix(row.section).filter(|name| !name.is_empty()).unwrap_or(row.key);
        (similarity(key, row.key).max(similarity(key, alone) * 0.99), spelled(row.key))
    });
    let variables = CLIENT_VARIABLES.iter().filter(|_| in_environment);
    let variables = variables.map(|name| (similarity(key, name.trim_start_matches(PREFIX)), (*name).to_owned()));
    let sections = table().map(|row| row.section).filter(|_| !in_environment && !key.contains('.'));
    let sections = sections.map(|section| (similarity(key, section), format!("[{section}]")));
    let all = settings.chain(variables).chain(sections).filter(|(score, _)| *score > SIMILARITY_MIN);
    all.max_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, name)| name)
}

/// The environment variable of a setting: `ROLLCALL_PRESENCE__GRACE_MS`.
fn variable(key: &str) -> String {
    format!("{PREFIX}{}", key.replace('.', "__").to_uppercase())
}

/// How similar two names are, from 0 to 1. Only letters and digits count.
fn similarity(one: &str, other: &str) -> f64 {
    let letters = |text: &str| text.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_lowercase();
    strsim::normalized_damerau_levenshtein(&letters(one), &letters(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelled_setting_is_matched_to_the_nearest_name() {
        let file = Origin::File("f".into());
        let environment = Origin::Environment("v".into());
        for (given, meant) in [
            ("presence.grace", "presence.grace_ms"),
            ("grace_ms", "presence.grace_ms"),
            ("presence.gracems", "presence.grace_ms"),
            ("http.listn", "http.listen"),
            ("peer.listn", "peer.listen"),
            ("presense", "[presence]"),
            ("logs", "[log]"),
        ] {
            assert_eq!(nearest(given, &file).as_deref(), Some(meant), "{given}");
        }
        for (given, meant) in [
            ("presence_grace_ms", "ROLLCALL_PRESENCE__GRACE_MS"),
            ("cluster_join", "ROLLCALL_CLUSTER__JOIN"),
            ("node_name", "ROLLCALL_NODE__NAME"),
            ("allow_origin", "ROLLCALL_HTTP__ALLOWED_ORIGINS"),
            ("http", "ROLLCALL_HTTP__LISTEN"),
            ("tokn", "ROLLCALL_TOKEN"),
            ("cafile", "ROLLCALL_CA_FILE"),
        ] {
            assert_eq!(nearest(given, &environment).as_deref(), Some(meant), "{given}");
        }
        assert_eq!(nearest("qqqq", &file), None);
        assert_eq!(nearest("", &environment), None);
    }
}
