//! Generates the reference page and the example file from the table of settings.
//!
//! `cargo run -p rollcall-config --example write_reference` writes both. A test checks that the files in the repository
//! are up to date.

use crate::{
    settings::Settings,
    table::{Bound, SettingRow, as_toml, table},
};
use std::fmt::Write as _;

const ABOUT: &str = "\
# Settings of a node

Generated from the declarations in `config/src/settings.rs`; change them there, then run
`cargo run -p rollcall-config --example write_reference`.

Each setting may be given in a TOML file (`rollcall serve --config FILE`), by a variable of the environment
(`presence.grace_ms` is `ROLLCALL_PRESENCE__GRACE_MS`) or by an option of the program; the later of these wins. In the
environment a text is written without quotes, a list as `[\"a\", \"b\"]` or `a,b`, and an empty text means none. Relative
paths start at the working directory. Times and sizes may have a unit: `\"20s\"`, `\"64MB\"`. An unknown key is an error; what
Kubernetes sets for a Service whose name begins with `rollcall` is passed over. `rollcall config` prints what is in effect
and where each value came from; `rollcall config --check` only says whether it is valid.
";

const KEYS: &str = "\
# Keys that sign tokens, each with one algorithm: HS256 (the file is the secret, at least 32 bytes), ES256, EdDSA, RS256
# (the file is a public key in PEM). `scopes` is what its tokens may be granted at most; `default = true` marks the one
# that tokens without `kid` are tried against. Without any key, one is generated in the data directory.
#
# [[auth.keys]]
# kid = \"2026-11\"
# algorithm = \"EdDSA\"
# file = \"/etc/rollcall/2026-11.pem\"
# scopes = [\"user\"]
# default = true
";

const WEBHOOKS: &str = "\
# Receivers that are posted each change of a public presence. `secret_file` has the secret (`whsec_` and base64) that signs
# each request; while it is changed, both, each on its line. With `users`, only users whose id begins so are told of. Each
# name has a progress of its own: a new one starts with the changes from then on. Every node needs the same ones.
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
            let _ = write!(page, "\n## {section}\n| key | default | may be | what and why |\n|---|---|---|---|\n");
        }
        let (default, rule) = (default_of(row), row.bound.rule());
        let _ = writeln!(page, "| `{}` | `{default}` | {rule} | {} Why: {}. |", row.key, row.what.trim(), row.reason);
    }
    page
}

/// The text of `config/rollcall.example.toml`, with every setting at its default. Settings without a default are
/// commented out, and so are recommended values that differ from the default.
#[must_use]
pub fn example() -> String {
    let mut file =
        "# Every setting of a Rollcall node at its default. Generated; the reference is docs/reference/settings.md.\n"
            .to_owned();
    let mut section = "";
    let mut keys = false;
    for row in table() {
        if row.bound == Bound::Webhooks {
            let _ = write!(file, "\n{WEBHOOKS}");
            continue;
        }
        if row.section != section {
            if keys {
                let _ = write!(file, "\n{KEYS}");
                keys = false;
            }
            section = row.section;
            let _ = write!(file, "\n[{section}]\n");
        }
        if row.bound == Bound::Keys {
            keys = true; // in TOML, an array of tables must follow the section's plain keys
            continue;
        }
        let name = row.key.trim_start_matches(section).trim_start_matches('.');
        let _ = writeln!(file, "# {}\n# Must be {}. Why: {}.", row.what.trim(), row.bound.rule(), row.reason);
        let _ = match (row.bound, row.bound.example()) {
            (Bound::Flag { recommended: Some(choice) }, _) => writeln!(file, "# Recommended:\n# {name} = {choice}"),
            (_, Some(example)) => writeln!(file, "# {name} = {example:?}"),
            (_, None) => writeln!(file, "{name} = {}", default_of(row)),
        };
    }
    file
}
