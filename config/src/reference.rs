//! Generates the reference page and the example file from the table of settings.
//!
//! `cargo run -p rollcall-config --example write_reference` writes both. A test checks that the files in the repository
//! are up to date.

use crate::{
    settings::Settings,
    table::{Constraint, SettingRow, as_toml, table},
};
use std::fmt::Write as _;

const ABOUT: &str = "\
# Settings

This page lists every setting of a Rollcall node. A setting can come from three sources. Later sources override earlier ones:

1. A TOML file: `rollcall serve --config FILE`.
2. An environment variable: `presence.grace_ms` is `ROLLCALL_PRESENCE__GRACE_MS`.
3. A command-line flag, such as `--http`.

`rollcall config` prints the effective values and their sources. `rollcall config --check` only validates them.

- Durations and sizes accept a unit: `\"20s\"`, `\"64MB\"`.
- The time units are `ms`, `s`, `m`, `h` and `d`. `M` also means minutes, but `retention.inactive_s` and `limits.history_age_s` reject it.
- A valid value that is probably a mistake, such as `grace_ms = 15`, is reported in the log and by `rollcall config --check`.
- Relative paths are resolved against the working directory.
- In environment variables, write strings without quotes and lists as `[\"a\", \"b\"]` or `a,b`. An empty value unsets an optional setting.
- An unknown setting is an error. Variables that Kubernetes injects for a Service whose name starts with `rollcall` are ignored.

This page is generated from `config/src/settings/` by `cargo run -p rollcall-config --example write_reference`.
";

const COLUMNS: &str = "| Setting | Default | Allowed values | Description | Notes |\n|---|---|---|---|---|\n";

const KEYS: &str = "\
# Keys that verify tokens. If no key is configured, the node generates one in the data directory.
#   kid        Key id, matched against the token's `kid` header.
#   algorithm  HS256, ES256, EdDSA or RS256.
#   file       For HS256, the secret (at least 32 bytes). Otherwise, a public key in PEM format.
#   scopes     The scopes that this key's tokens can be granted: user (the default), service, admin, monitor.
#   default    Whether this key verifies tokens without a `kid`. At most one key can be the default.
#   groups_claim, rooms  Like `auth.groups_claim` and `auth.rooms`, for this key.
#   rooms_claim  The claim that grants rooms: rooms by default. If it is empty, no claim does.
#   require, reject and the other groups_ fields  As for a provider, below.
#
# [[auth.keys]]
# kid = \"2026-11\"
# algorithm = \"EdDSA\"
# file = \"/etc/rollcall/2026-11.pem\"
# scopes = [\"user\"]
# default = true
";

const PROVIDERS: &str = "\
# OpenID Connect providers whose tokens are accepted. See docs/guides/identity-providers.md.
#   issuer          The exact `iss` claim of the provider's tokens.
#   audience        The accepted values of the audience claim.
#   jwks_url        The URL of the key set. By default, it is read from the issuer's discovery document.
#   audience_claim  aud (the default), azp or client_id.
#   user_claim      The claim with the user id: sub by default.
#   scope_claim     The claim with the scopes: scope by default.
#   scopes          The scopes that the provider's tokens can be granted: user (the default), service, admin, monitor.
#   require         Optional. Claims that a token must have, each true or a list of values: { scp = true, acct = [0] }.
#   reject          Optional. Claims that a token must not have, in the same form.
#   groups_claim    Optional. The claim that lists the user's groups. A token without it has no groups.
#   groups_allow    Optional. Only these claimed groups count. An entry that ends in * is a prefix.
#   groups_escape   Whether bytes that a group id cannot contain are escaped as ~XX: false by default.
#   groups_from_keys  Whether the groups claim may be an object, whose keys are the groups: false by default.
#   groups_mode     all (the default) if the claim lists all groups, or active if it names only those in use.
#   groups_keep_s   In the mode active, how long a group is kept after a token last named it: a day by default.
#   rooms_claim     Optional. The claim that grants rooms. The prefix does not apply to it.
#   name_claim      Optional. The claim that sets the name in the user's profile.
#   profile_claims  Optional. The claims that are copied into the meta of the user's profile.
#   profile_remove_missing  If true, a name or profile claim that is missing or null removes the value.
#   rooms           Optional. Like `auth.rooms`, for this provider.
#   prefix          Precedes the provider's user and group ids. Required if there are several providers.
#   ca_file         Optional. A PEM file with more certificates to trust for this provider.
#
# [[auth.providers]]
# issuer = \"https://login.example.net/\"
# audience = [\"rollcall\"]
# groups_claim = \"org_id\"
# rooms = [\"{group}:*\"]
";

const WEBHOOKS: &str = "\
# Endpoints that receive changes of public presences or of who is in rooms. Configure the same webhooks on every node.
#   name         Identifies the delivery progress. A new name starts with the changes made after it is added.
#   url          The URL to post to.
#   secret_file  The signing secret: `whsec_` followed by base64. During rotation, both secrets, one per line.
#   ca_file      Optional. A PEM file with more certificates to trust for this URL.
#   users        Optional. Limits presence events to user ids with this prefix.
#   events       Optional. \"presence\", \"rooms\" or both. The default is [\"presence\"].
#   rooms        Required for room events. Room ids and patterns, such as [\"call-*\"].
#
# [[webhooks]]
# name = \"crm\"
# url = \"https://crm.example.net/presence\"
# secret_file = \"/etc/rollcall/crm.secret\"
# users = \"customer-\"
";

/// The default of `row`'s setting as TOML writes it; `none` if there is no default.
#[must_use]
pub fn default_of(row: &SettingRow) -> String {
    Settings::default().as_value().find_ref(row.key).map_or_else(|| "none".into(), as_toml)
}

/// The text of `docs/reference/settings.md`.
#[must_use]
pub fn page() -> String {
    let mut page = ABOUT.to_owned();
    let mut section = "";
    for row in table() {
        if row.section != section {
            section = row.section;
            let _ = write!(page, "\n## {section}\n\n{COLUMNS}");
        }
        let (default, rule) = (default_of(row), row.constraint.rule());
        let _ = writeln!(page, "| `{}` | `{default}` | {rule} | {} | {}. |", row.key, row.what.trim(), row.reason);
    }
    page
}

/// The text of `config/rollcall.example.toml`, with every setting at its default. Settings without a default are
/// commented out.
#[must_use]
pub fn example() -> String {
    let mut file = "# Rollcall configuration with every setting at its default. This file is generated.\n# Reference: \
         docs/reference/settings.md\n"
        .to_owned();
    let mut section = "";
    let mut keys = false;
    for row in table() {
        if row.constraint == Constraint::Webhooks {
            let _ = write!(file, "\n{WEBHOOKS}");
            continue;
        }
        if row.section != section {
            if keys {
                let _ = write!(file, "\n{KEYS}\n{PROVIDERS}");
                keys = false;
            }
            section = row.section;
            let _ = write!(file, "\n[{section}]\n");
        }
        if matches!(row.constraint, Constraint::Keys | Constraint::Providers) {
            keys = true; // in TOML, an array of tables must follow the section's plain keys
            continue;
        }
        let name = row.key.trim_start_matches(section).trim_start_matches('.');
        let _ = writeln!(file, "# {}\n# {}.\n# Must be {}.", row.what.trim(), row.reason, row.constraint.rule());
        let _ = match row.constraint.example() {
            Some(example) => writeln!(file, "# {name} = {example:?}"),
            None => writeln!(file, "{name} = {}", default_of(row)),
        };
    }
    file
}
