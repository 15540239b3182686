//! Validates identity providers, and the token rules of providers and keys.

use crate::{
    printable::redact_url,
    provider_url,
    room_patterns::KeyRooms,
    settings::{Auth, AuthProvider},
    token_rules::{ClaimCondition, GroupsMode, TokenRules},
};
use rollcall_presence::{GroupId, UserId};

/// The maximum number of providers. Each has a task that refreshes its keys, and its own metrics.
const PROVIDERS_MAX: usize = 16;
/// The longest issuer, bytes. It is a metric label.
const ISSUER_MAX_BYTES: usize = 256;
/// The longest prefix, bytes. It leaves most of an id's 128 bytes to the provider.
const PREFIX_MAX_BYTES: usize = 32;
/// The most claims in `require` or `reject`. Each is parsed whenever a token is verified.
const CONDITIONS_MAX: usize = 64;
/// The most entries in `groups_allow`. Each claimed group is compared with all of them.
const GROUPS_ALLOW_MAX: usize = 1_000;
/// The most `profile_claims`: more than the standard claims of OpenID Connect. Each is read from every token.
const PROFILE_CLAIMS_MAX: usize = 32;
/// The longest `groups_keep_s`: ten years. A larger value is probably in the wrong unit.
const GROUPS_KEEP_MAX_S: u64 = 315_360_000;
/// The claims that can name the recipient of a token.
const AUDIENCE_CLAIMS: [&str; 3] = ["aud", "azp", "client_id"];

/// The broken rules, each with the setting that it is about.
pub(crate) fn violations(auth: &Auth) -> Vec<(&'static str, String)> {
    let mut rules = Vec::new();
    let count = auth.providers.len();
    if count > PROVIDERS_MAX {
        rules.push(format!("auth.providers has {count} entries, but must have at most {PROVIDERS_MAX}"));
    }
    for (i, provider) in auth.providers.iter().enumerate() {
        let broken = [
            bad_urls(provider),
            bad_claims(provider),
            bad_token_rules(&provider.token_rules()),
            bad_prefix(provider),
            conflicts(&auth.providers, i),
        ];
        rules.extend(broken.into_iter().flatten().map(|rule| format!("auth.providers[{i}].{rule}")));
    }
    let mut violations: Vec<_> = rules.into_iter().map(|rule| ("auth.providers", rule)).collect();
    for (i, key) in auth.keys.iter().enumerate() {
        let broken = bad_token_rules(&key.token_rules()).into_iter();
        violations.extend(broken.map(|rule| ("auth.keys", format!("auth.keys[{i}].{rule}"))));
    }
    violations.extend(bad_rooms(auth));
    violations
}

fn bad_urls(AuthProvider { issuer, jwks_url, ca_file, .. }: &AuthProvider) -> Vec<String> {
    let mut rules = Vec::new();
    if ca_file.as_ref().is_some_and(|file| file.as_os_str().is_empty()) {
        rules.push("ca_file (\"\") must be a path".into());
    }
    let is_plain = |b: u8| b.is_ascii_graphic() && !b"\"\\".contains(&b);
    if !(1..=ISSUER_MAX_BYTES).contains(&issuer.len()) || !issuer.bytes().all(is_plain) {
        rules.push(format!(
            "issuer ({issuer:?}) must be the iss claim of the provider's tokens: 1 to {ISSUER_MAX_BYTES} visible ASCII \
             characters, without quotes or backslashes"
        ));
    } else if jwks_url.is_none() || issuer.starts_with("http:") {
        // With `jwks_url`, nothing is fetched from the issuer, so it may be a plain name.
        rules.extend(provider_url::parse(issuer).err().map(|rule| format!("issuer ({issuer:?}) {rule}")));
    }
    if let Some(url) = jwks_url {
        rules.extend(provider_url::parse(url).err().map(|rule| format!("jwks_url ({:?}) {rule}", redact_url(url))));
    }
    rules
}

fn bad_claims(provider: &AuthProvider) -> Vec<String> {
    let mut rules = Vec::new();
    let AuthProvider { audience, audience_claim, .. } = provider;
    if audience.is_empty() || audience.iter().any(String::is_empty) {
        rules.push(format!(
            "audience ({audience:?}) must list one or more non-empty values, so that tokens for other applications are rejected"
        ));
    }
    if !AUDIENCE_CLAIMS.contains(&audience_claim.as_str()) {
        rules.push(format!("audience_claim ({audience_claim:?}) must be \"aud\", \"azp\" or \"client_id\""));
    }
    for (field, claim) in [("user_claim", &provider.user_claim), ("scope_claim", &provider.scope_claim)] {
        if claim.is_empty() {
            rules.push(format!("{field} (\"\") must be the name of a claim"));
        }
    }
    if provider.scopes.is_empty() {
        rules.push("scopes ([]) must name at least one scope".into());
    }
    rules
}

fn bad_token_rules(of: &TokenRules) -> Vec<String> {
    let mut rules = Vec::new();
    for (field, opposite, conditions) in [("require", "reject", &of.require), ("reject", "require", &of.reject)] {
        if conditions.len() > CONDITIONS_MAX {
            rules.push(format!("{field} has {} entries, but must have at most {CONDITIONS_MAX}", conditions.len()));
        }
        for (claim, condition) in conditions {
            rules.push(match condition {
                _ if claim.is_empty() => format!("{field} has an entry without the name of a claim"),
                ClaimCondition::IsSet(false) => format!(
                    "{field}.{claim:?} (false) must be true or a list: write [false] to match that value, or set it to true in {opposite}"
                ),
                ClaimCondition::OneOf(values) if values.is_empty() => {
                    format!("{field}.{claim:?} ([]) must list one or more values")
                }
                _ => continue,
            });
        }
    }
    match of.groups_claim.as_deref() {
        Some("") => rules.push("groups_claim (\"\") must be the name of a claim".into()),
        None if of.groups_mode == GroupsMode::Active => {
            rules.push("groups_mode (\"active\") has no effect; set groups_claim, or remove it".into());
        }
        _ => {}
    }
    if of.groups_allow.as_ref().is_some_and(|all| all.len() > GROUPS_ALLOW_MAX || all.iter().any(String::is_empty)) {
        rules.push(format!(
            "groups_allow must list at most {GROUPS_ALLOW_MAX} non-empty names or prefixes, such as \"ws-*\""
        ));
    }
    if of.name_claim.as_deref() == Some("") {
        rules.push("name_claim (\"\") must be the name of a claim".into());
    }
    if of.profile_claims.len() > PROFILE_CLAIMS_MAX || of.profile_claims.iter().any(String::is_empty) {
        rules.push(format!("profile_claims must list at most {PROFILE_CLAIMS_MAX} names of claims"));
    }
    if let Some(keep_s) = of.groups_keep_s.filter(|keep_s| !(1..=GROUPS_KEEP_MAX_S).contains(keep_s)) {
        rules.push(format!("groups_keep_s ({keep_s}) must be 1 to {GROUPS_KEEP_MAX_S} s"));
    }
    rules
}

fn bad_prefix(provider: &AuthProvider) -> Vec<String> {
    let Some(prefix) = &provider.prefix else { return Vec::new() };
    let id = format!("{prefix}x");
    if prefix.len() > PREFIX_MAX_BYTES || UserId::new(&id).is_err() {
        vec![format!("prefix ({prefix:?}) must be at most {PREFIX_MAX_BYTES} bytes of A-Z a-z 0-9 . _ ~ : @ + - | =")]
    } else if provider.groups_claim.is_some() && GroupId::new(&id).is_err() {
        vec![format!("prefix ({prefix:?}) must not contain a colon if groups_claim is set, because group ids cannot")]
    } else {
        Vec::new()
    }
}

/// The rules that the provider at `at` breaks together with another one.
fn conflicts(providers: &[AuthProvider], at: usize) -> Vec<String> {
    let AuthProvider { issuer, prefix, .. } = &providers[at];
    let mut rules = Vec::new();
    if providers[..at].iter().any(|earlier| earlier.issuer == *issuer) {
        rules.push(format!("issuer ({issuer:?}) must be unique; an earlier provider uses it"));
    }
    let mut prefixes = providers.iter().filter_map(|other| other.prefix.as_deref());
    match prefix {
        None if providers.len() > 1 => rules.push(
            "prefix (none) must be set if there are several providers, so that one cannot sign in as another's users; \
             use equal prefixes to share ids on purpose"
                .into(),
        ),
        None => {}
        Some(prefix) => rules.extend(prefixes.find(|other| extends(other, prefix)).map(|other| {
            format!("prefix ({prefix:?}) must not be the beginning of another provider's prefix ({other:?})")
        })),
    }
    rules
}

/// Whether `text` is `start` followed by something.
fn extends(text: &str, start: &str) -> bool {
    text.len() > start.len() && text.starts_with(start)
}

/// Checks each `rooms` setting, and that the group patterns of one cannot match the rooms of another's groups.
fn bad_rooms(auth: &Auth) -> Vec<(&'static str, String)> {
    let own = [("auth.rooms", "auth.rooms".to_owned(), &auth.rooms)];
    let keys = auth.keys.iter().enumerate().map(|(i, key)| ("auth.keys", format!("auth.keys[{i}].rooms"), &key.rooms));
    let providers = auth.providers.iter().enumerate();
    let providers = providers.map(|(i, of)| ("auth.providers", format!("auth.providers[{i}].rooms"), &of.rooms));
    let (mut violations, mut earlier) = (Vec::new(), Vec::<(String, String)>::new());
    for (setting, name, patterns) in own.into_iter().chain(keys).chain(providers) {
        let rooms = KeyRooms::parse(patterns).unwrap_or_else(|rule| {
            violations.push((setting, format!("{name}{rule}")));
            KeyRooms::default()
        });
        let Some(before) = rooms.before_group() else { continue };
        if let Some((other, text)) = earlier.iter().find(|(_, text)| extends(text, before) || extends(before, text)) {
            let rule = format!("{name} must have the same text before {{group}} ({before:?}) as {other} ({text:?})");
            violations.push((setting, rule));
        }
        earlier.push((name, before.to_owned()));
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "[[providers]]\nissuer = 'https://a.example/'\naudience = ['app']\n";
    const B: &str = "[[providers]]\nissuer = 'https://b.example/'\naudience = ['app']\n";

    fn broken(settings: &str) -> String {
        let rules = violations(&toml::from_str(settings).unwrap());
        rules.into_iter().map(|(_, rule)| rule).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn valid_providers_break_no_rule() {
        for settings in [
            A.to_owned(),
            format!("{A}require = {{ scp = true, 'a.b' = ['x', 0, 1.5, false] }}\nrooms_claim = ''"),
            format!("{A}prefix = 'a:'\n{B}prefix = 'b-'\ngroups_claim = 'org.ids'"),
            format!("{A}prefix = ''\n{B}prefix = ''"),
            format!("rooms = ['team-{{group}}:*']\n{A}rooms = ['org-{{group}}:*']"),
            "[[providers]]\nissuer = 'name'\naudience = ['app']\njwks_url = 'https://a.example/keys'".to_owned(),
        ] {
            assert_eq!(broken(&settings), "", "{settings}");
        }
    }

    #[test]
    fn an_error_names_the_entry_the_value_and_the_rule() {
        for (settings, rule) in [
            (A.replace("https", "http"), "auth.providers[0].issuer (\"http://a.example/\") must be an https URL"),
            (A.replace("a.example", "a\"b"), "without quotes"),
            (A.replace("['app']", "[]"), "audience ([]) must list one or more"),
            (format!("{A}jwks_url = 'http://a.example/keys'"), "jwks_url (\"http://a.example/keys\") must be an https"),
            (format!("{A}audience_claim = 'iss'"), "audience_claim (\"iss\") must be"),
            (format!("{A}user_claim = ''"), "user_claim (\"\") must be"),
            (format!("{A}require = {{ guest = false }}"), "require.\"guest\" (false) must be true or a list"),
            (format!("{A}reject = {{ sts = [] }}"), "reject.\"sts\" ([]) must list"),
            (format!("{A}groups_mode = 'active'"), "set groups_claim"),
            (format!("{A}groups_allow = ['']"), "groups_allow must list"),
            (format!("{A}groups_keep_s = 0"), "groups_keep_s (0) must be 1 to"),
            (format!("{A}ca_file = ''"), "ca_file (\"\") must be a path"),
            (format!("{A}scopes = []"), "scopes ([]) must"),
            (format!("{A}prefix = 'a b'"), "prefix (\"a b\") must be at most 32 bytes of"),
            (format!("{A}prefix = 'a:'\ngroups_claim = 'groups'"), "must not contain a colon"),
            (format!("{A}prefix = 'a-'\n{B}"), "auth.providers[1].prefix (none) must be set"),
            (format!("{A}prefix = 'ab'\n{B}prefix = 'a'"), "[1].prefix (\"a\") must not be the beginning of"),
            (format!("{A}prefix = ''\n{B}prefix = 'b-'"), "[0].prefix (\"\") must not be the beginning of"),
            (format!("{A}prefix = 'a'\n{A}prefix = 'b'"), "[1].issuer (\"https://a.example/\") must be unique"),
            (format!("{A}rooms = ['{{group}}-*']"), "auth.providers[0].rooms[0] (\"{group}-*\") must have a colon"),
            ("rooms = ['a b']".to_owned(), "auth.rooms[0] (\"a b\") is not a valid room id"),
            (format!("rooms = ['{{group}}:*']\n{A}rooms = ['ws:{{group}}:*']"), "(\"ws:\") as auth.rooms (\"\")"),
            (A.repeat(PROVIDERS_MAX + 1), "must have at most 16"),
        ] {
            assert!(broken(&settings).contains(rule), "{settings}\n{}", broken(&settings));
        }
    }
}
