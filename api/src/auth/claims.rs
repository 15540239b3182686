//! Checks the claims of a token whose signature is valid.
//!
//! The functions are pure; the caller passes the time. A rejection names the claim and the problem, but never contains the claim's
//! value.

use super::permitted_rooms::{PermittedRooms, RoomsClaimError};
use crate::http::truncated_char::{CUT, is_truncated_char};
use rollcall_config::Auth;
use rollcall_presence::{UnixMs, UserId, limits::ISSUED_AHEAD_MAX_S};
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::{Value, value::RawValue};
use std::{collections::BTreeMap, fmt};

/// The largest difference between clocks that is tolerated, seconds.
const LEEWAY_S: u64 = 10;
/// How long a token is accepted after its `exp`, seconds: the leeway, and the whole last second.
pub(crate) const VALID_AFTER_EXP_S: u64 = LEEWAY_S + 1;
/// The member of `events` that marks a logout token (OpenID Connect Back-Channel Logout 1.0, section 2.4).
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";
/// The only application in v1.
const APP: &str = "main";
/// Detects a time in a wrong unit. If the time divided by 1,000, 10^6 or 10^9 falls into this range of seconds (the years 2001 to
/// 2128), it was meant as ms, µs or ns. Far larger numbers mean "never" and are accepted.
pub(crate) const PLAUSIBLE_S: std::ops::Range<f64> = 1e9..5e9;

/// The claims of a token by name. A value is parsed only when its claim is checked, so unchecked claims may hold anything.
#[derive(Debug)]
pub(crate) struct ClaimMap<'a>(BTreeMap<String, &'a RawValue>);

/// The claim that caused the rejection, and why.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{claim}: {rule}")]
pub(crate) struct ClaimError {
    claim: String,
    rule: &'static str,
}

/// What the settings require of every token that a key from a file has signed.
#[derive(Debug, Default)]
pub(crate) struct ClaimRules {
    issuer: Option<String>,
    audience: Option<String>,
    refuse_unconfigured_audience: bool,
}

/// The result of valid claims.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ValidClaims {
    pub(crate) user: UserId,
    /// The words of the `scope` claim.
    pub(crate) scope: Vec<String>,
    /// The first ms at which the token is expired, leeway included.
    pub(crate) until: UnixMs,
}

impl<'a> ClaimMap<'a> {
    /// Finds the claims in the payload of a token.
    ///
    /// # Errors
    /// The payload is not a JSON object in UTF-8.
    pub(crate) fn parse(payload: &'a [u8]) -> Result<Self, ClaimError> {
        serde_json::from_slice(payload).or_else(|_| reject("claims", "must be a JSON object in UTF-8"))
    }

    /// The JSON of a claim. The name is looked up as written, and then as a dotted path.
    fn find(&self, claim: &str) -> Option<&'a RawValue> {
        self.0.get(claim).copied().or_else(|| {
            let (first, path) = claim.split_once('.')?;
            let member = |object: &'a RawValue, name: &str| Self::parse(object.get().as_bytes()).ok()?.0.remove(name);
            path.split('.').try_fold(*self.0.get(first)?, member)
        })
    }

    /// The value of a claim; `None` if it is absent.
    fn value(&self, claim: &str) -> Result<Option<Value>, ClaimError> {
        let Some(json) = self.find(claim) else { return Ok(None) };
        serde_json::from_str(json.get()).map(Some).map_err(|error| {
            let rule = if is_truncated_char(&error) {
                CUT
            } else {
                "contains a number that is too large, or is nested too deeply"
            };
            ClaimError { claim: claim.into(), rule }
        })
    }

    /// The value of a claim; `None` if it is absent or `null`.
    pub(super) fn non_null(&self, claim: &str) -> Result<Option<Value>, ClaimError> {
        Ok(self.value(claim)?.filter(|value| !value.is_null()))
    }

    /// A time in Unix seconds; `None` if the claim is absent or `null`.
    pub(super) fn time(&self, claim: &str) -> Result<Option<u64>, ClaimError> {
        self.non_null(claim)?.map(|time| seconds(claim, &time)).transpose()
    }

    /// When the token was issued. It is rounded down: a token must never count as later than a removal that followed it.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a float's cast to an integer saturates"
    )]
    pub(super) fn issued_at_ms(&self) -> Result<Option<UnixMs>, ClaimError> {
        let exact = self.non_null("iat")?.and_then(|time| time.as_f64());
        Ok(self.time("iat")?.and(exact).map(|s| (s * 1e3) as u64))
    }

    /// The same in whole seconds.
    pub(super) fn issued_at(&self) -> Result<Option<u64>, ClaimError> {
        Ok(self.issued_at_ms()?.map(|ms| ms / 1_000))
    }

    /// The user id in `claim`, after `prefix`.
    pub(super) fn user(&self, claim: &str, prefix: &str) -> Result<UserId, ClaimError> {
        match self.non_null(claim)? {
            None => reject(claim, "is missing; it must be the user id"),
            Some(Value::String(mut id)) => {
                // An empty id stays invalid.
                if !id.is_empty() {
                    id.insert_str(0, prefix);
                }
                UserId::new(&id).or_else(|e| reject(claim, e.rule))
            }
            Some(Value::Number(_)) => reject(claim, "must be a string; put a numeric id in quotes"),
            Some(_) => reject(claim, "must be a string"),
        }
    }

    /// Rejects a logout token. A provider signs it with the same key, issuer and audience as an ID token. `typ` is from the header.
    pub(super) fn reject_logout(&self, typ: Option<&str>) -> Result<(), ClaimError> {
        const RULE: &str = "this is a logout token; send an access token or an ID token";
        let events = self.0.get("events").and_then(|events| Self::parse(events.get().as_bytes()).ok());
        if typ.is_some_and(|typ| ["logout+jwt", "application/logout+jwt"].iter().any(|it| typ.eq_ignore_ascii_case(it)))
        {
            reject("typ", RULE)
        } else if events.is_some_and(|events| events.0.contains_key(LOGOUT_EVENT)) {
            reject("events", RULE)
        } else {
            Ok(())
        }
    }

    /// Checks the claims that all tokens have in common, once the user, the issuer and the audience are valid.
    pub(super) fn validate_for(&self, user: UserId, scope_claim: &str, now: UnixMs) -> Result<ValidClaims, ClaimError> {
        // An explicit `null` is rejected too.
        if self.value("app")?.is_some_and(|app| app != APP) {
            return reject("app", "must be \"main\" or omitted");
        }
        let scope = scope(self, scope_claim)?;
        if self.time("nbf")?.is_some_and(|from| from > now / 1_000 + LEEWAY_S) {
            return reject("nbf", "the token is not valid yet; check the clocks of the issuer and this node");
        }
        // A revocation misses the tokens that are dated after it. An `iat` that is not a number counts as missing.
        let is_dated = self.non_null("iat").is_ok_and(|time| time.is_some_and(|time| time.is_number()));
        if is_dated && self.issued_at()?.is_some_and(|issued| issued > now / 1_000 + ISSUED_AHEAD_MAX_S) {
            return reject("iat", "is more than 300 s in the future; check the clocks of the issuer and this node");
        }
        let Some(until) = self.time("exp")?.map(expiry_ms) else {
            return reject("exp", "is missing; a token must have an expiration time");
        };
        if now >= until {
            return reject("exp", "the token has expired; get a new one");
        }
        Ok(ValidClaims { user, scope, until })
    }

    /// The rooms that `claim` lets the user join. `rooms_limit` is `limits.rooms`.
    pub(crate) fn rooms(&self, claim: &str, rooms_limit: u32) -> PermittedRooms {
        match self.non_null(claim) {
            Ok(None) => PermittedRooms::Absent,
            Ok(Some(claim)) => PermittedRooms::parse(&claim, rooms_limit).unwrap_or_else(PermittedRooms::Invalid),
            Err(_) => PermittedRooms::Invalid(RoomsClaimError::NotAnArray),
        }
    }

    /// Whether there is such a claim that is not `null`. Its value is not parsed.
    fn has(&self, claim: &str) -> bool {
        self.0.get(claim).is_some_and(|json| json.get() != "null")
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for ClaimMap<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ClaimsVisitor;
        impl<'de> Visitor<'de> for ClaimsVisitor {
            type Value = ClaimMap<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut claims = BTreeMap::new();
                while let Some((name, value)) = map.next_entry::<&'de RawValue, &'de RawValue>()? {
                    // A name that cannot be parsed is not the name of a claim that is checked.
                    if let Ok(name) = serde_json::from_str::<String>(name.get()) {
                        claims.insert(name, value);
                    }
                }
                Ok(ClaimMap(claims))
            }
        }
        deserializer.deserialize_map(ClaimsVisitor)
    }
}

impl ClaimRules {
    pub(crate) fn new(auth: &Auth) -> Self {
        Self {
            issuer: auth.issuer.clone(),
            audience: auth.audience.clone(),
            refuse_unconfigured_audience: auth.refuse_unconfigured_audience,
        }
    }

    /// Checks `claims` at the time `now`.
    ///
    /// # Errors
    /// The first claim that is missing or wrong. The times are checked last: "expired" is reported only if a new token could help.
    pub(crate) fn validate(&self, claims: &ClaimMap<'_>, now: UnixMs) -> Result<ValidClaims, ClaimError> {
        let user = claims.user("sub", "")?;
        self.check_issuer(claims)?;
        self.check_audience(claims)?;
        claims.validate_for(user, "scope", now)
    }

    fn check_issuer(&self, claims: &ClaimMap<'_>) -> Result<(), ClaimError> {
        let Some(issuer) = &self.issuer else { return Ok(()) };
        match claims.non_null("iss")? {
            None => reject("iss", "is missing; it must match auth.issuer"),
            Some(iss) if matches_name(&iss, issuer) => Ok(()),
            Some(_) => reject("iss", "does not match auth.issuer"),
        }
    }

    fn check_audience(&self, claims: &ClaimMap<'_>) -> Result<(), ClaimError> {
        let Some(audience) = &self.audience else {
            if self.refuse_unconfigured_audience && claims.has("aud") {
                let rule = "the token has an audience, but auth.audience is not set; set it if the token is meant for Rollcall";
                return reject("aud", rule);
            }
            return Ok(());
        };
        match claims.non_null("aud")? {
            None => reject("aud", "is missing; it must match auth.audience"),
            Some(aud) if matches_name(&aud, audience) => Ok(()),
            Some(_) => reject("aud", "does not match auth.audience; the token is for another service"),
        }
    }
}

pub(super) fn reject<T>(claim: &str, rule: &'static str) -> Result<T, ClaimError> {
    Err(ClaimError { claim: claim.into(), rule })
}

/// Whether a claim equals `name` or is a list of strings that contains it.
pub(super) fn matches_name(claim: &Value, name: &str) -> bool {
    match claim {
        Value::Array(all) => all.iter().all(Value::is_string) && all.iter().any(|one| one == name),
        one => one == name,
    }
}

/// The words of the scope claim, which is a space-separated string or an array of strings.
fn scope(claims: &ClaimMap<'_>, claim: &str) -> Result<Vec<String>, ClaimError> {
    match claims.non_null(claim)? {
        None => Ok(Vec::new()),
        Some(Value::String(words)) => Ok(words.split(' ').map(str::to_owned).collect()),
        Some(other) => serde_json::from_value(other)
            .or_else(|_| reject(claim, "must be a space-separated string or an array of strings")),
    }
}

/// A time claim in seconds, rounded to the nearest one.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a float's cast to an integer saturates")]
fn seconds(claim: &str, time: &Value) -> Result<u64, ClaimError> {
    let Some(s) = time.as_f64() else {
        return reject(claim, "must be a number (Unix time in seconds), without quotes");
    };
    let units = [
        (1e3, "is in milliseconds, but must be in seconds"),
        (1e6, "is in microseconds, but must be in seconds"),
        (1e9, "is in nanoseconds, but must be in seconds"),
    ];
    match units.iter().find(|(per_s, _)| PLAUSIBLE_S.contains(&(s / per_s))) {
        Some(&(_, rule)) => reject(claim, rule),
        None => Ok(s.round() as u64),
    }
}

/// The first ms at which a token is expired. A token stays valid for the whole last second of `exp` plus leeway. Requests and open
/// sockets use this same instant: otherwise a client could be let in and disconnected again in a loop.
fn expiry_ms(exp_s: u64) -> UnixMs {
    exp_s.saturating_add(VALID_AFTER_EXP_S).saturating_mul(1_000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// A time in 2026, ms.
    const NOW: UnixMs = 1_790_000_000_000;
    const EXP: u64 = NOW / 1_000 + 60;

    fn validated(claim_rules: &ClaimRules, changes: Value) -> Result<UnixMs, String> {
        let mut claims = json!({ "sub": "alice", "exp": EXP });
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        validated_json(claim_rules, &claims.to_string())
    }

    fn validated_json(claim_rules: &ClaimRules, claims: &str) -> Result<UnixMs, String> {
        let validated = ClaimMap::parse(claims.as_bytes()).and_then(|claims| claim_rules.validate(&claims, NOW));
        validated.map(|claimed| claimed.until).map_err(|wrong| wrong.to_string())
    }

    #[test]
    fn a_rejection_names_the_claim_and_the_reason() {
        let strict = ClaimRules {
            issuer: Some("id.example".into()),
            audience: Some("rollcall".into()),
            ..ClaimRules::default()
        };
        for (change, said) in [
            (json!({ "sub": null }), "sub: is missing"),
            (json!({ "sub": 4711 }), "sub: must be a string; put a numeric id in quotes"),
            (json!({ "sub": ["alice"] }), "sub: must be a string"),
            (json!({ "sub": "al ice" }), "sub: must be 1 to 128 bytes"),
            (json!({ "exp": null }), "exp: is missing"),
            (json!({ "exp": EXP.to_string() }), "exp: must be a number (Unix time in seconds), without quotes"),
            (json!({ "exp": { "s": 1 } }), "exp: must be a number"),
            (json!({ "exp": EXP * 1_000 }), "exp: is in milliseconds"),
            (json!({ "exp": EXP * 1_000_000 }), "exp: is in microseconds"),
            (json!({ "exp": EXP * 1_000_000_000 }), "exp: is in nanoseconds"),
            (json!({ "exp": EXP - 600 }), "exp: the token has expired"),
            (json!({ "exp": -1 }), "exp: the token has expired"),
            (json!({ "iat": NOW / 1_000 + 301 }), "iat: is more than 300 s in the future"),
            (json!({ "iat": NOW }), "iat: is in milliseconds"),
            (json!({ "nbf": EXP }), "nbf: the token is not valid yet"),
            (json!({ "nbf": "now" }), "nbf: must be a number"),
            (json!({ "nbf": NOW }), "nbf: is in milliseconds"),
            (json!({ "app": "other" }), "app: must be \"main\""),
            (json!({ "app": null }), "app: must be \"main\""),
            (json!({ "scope": ["user", 4711] }), "scope: must be a space-separated string or an array"),
            (json!({ "scope": { "user": true } }), "scope: must be a space-separated string or an array"),
        ] {
            let rejected = validated(&ClaimRules::default(), change.clone()).unwrap_err();
            assert!(rejected.starts_with(said), "{change}: {rejected}");
            assert!(!rejected.contains("4711") && !rejected.contains("al ice"), "its value is in {rejected}");
        }
        for (change, said) in [
            (json!({ "aud": "rollcall" }), "iss: is missing"),
            (json!({ "aud": "rollcall", "iss": "evil.example" }), "iss: does not match auth.issuer"),
            (json!({ "iss": "id.example" }), "aud: is missing"),
            (json!({ "iss": "id.example", "aud": "billing" }), "aud: does not match auth.audience"),
            (json!({ "iss": "id.example", "aud": ["billing", "mail"] }), "aud: does not match auth.audience"),
            (json!({ "iss": "id.example", "aud": ["rollcall", 7] }), "aud: does not match auth.audience"),
        ] {
            let rejected = validated(&strict, change.clone()).unwrap_err();
            assert!(rejected.starts_with(said), "{change}: {rejected}");
            assert!(!rejected.contains("evil") && !rejected.contains("billing"), "its value is in {rejected}");
        }
        let good = json!({ "iss": ["id.example"], "aud": ["mail", "rollcall"], "nbf": null });
        assert!(validated(&strict, good).is_ok());
    }

    #[test]
    fn a_lone_surrogate_is_rejected_only_in_a_validated_claim() {
        let with = |claims: &str| format!(r#"{{"sub":"alice","exp":{EXP},{claims}}}"#);
        for ignored in [
            r#""name":"Ana \ud83d""#,
            r#""\ud83d":1"#,
            r#""iss":"\ud83d","aud":["\ud83d"]"#,
            r#""rooms":["\ud83d"]"#,
            r#""big":1e999"#,
        ] {
            assert!(validated_json(&ClaimRules::default(), &with(ignored)).is_ok(), "{ignored}");
        }
        let strict = ClaimRules { issuer: Some("id.example".into()), ..ClaimRules::default() };
        for (claim_rules, claim, json) in [
            (&ClaimRules::default(), "sub", r#""sub":"Ana \ud83d""#),
            (&ClaimRules::default(), "scope", r#""scope":"\ud83d""#),
            (&strict, "iss", r#""iss":"\ud83d""#),
        ] {
            let rejected = validated_json(claim_rules, &with(json)).unwrap_err();
            assert!(rejected.starts_with(&format!("{claim}: contains a truncated character")), "{rejected}");
        }
        assert!(validated_json(&ClaimRules::default(), "[]").unwrap_err().starts_with("claims: must be a JSON object"));
    }

    #[test]
    fn an_unconfigured_audience_is_rejected_unless_the_option_is_off() {
        let rejecting = ClaimRules::new(&Auth::default());
        for aud in [json!("billing"), json!(["rollcall"]), json!([])] {
            assert!(validated(&ClaimRules::default(), json!({ "aud": aud })).is_ok());
            let rejected = validated(&rejecting, json!({ "aud": aud })).unwrap_err();
            assert!(rejected.starts_with("aud: ") && rejected.contains("auth.audience"), "{rejected}");
        }
        assert!(validated(&rejecting, json!({})).is_ok() && validated(&rejecting, json!({ "aud": null })).is_ok());
        let configured = ClaimRules { audience: Some("rollcall".into()), ..rejecting };
        assert!(validated(&configured, json!({ "aud": "rollcall" })).is_ok());
    }

    #[test]
    fn a_token_is_valid_through_the_last_second_of_its_leeway() {
        let good = |exp: Value| validated(&ClaimRules::default(), json!({ "exp": exp }));
        let second = NOW / 1_000;
        assert_eq!(good(json!(second - 10)), Ok(NOW + 1_000));
        assert!(good(json!(second - 11)).is_err());
        assert_eq!(good(json!(second as f64 + 0.5)), good(json!(second + 1)));
        assert!(validated(&ClaimRules::default(), json!({ "nbf": second + 10, "iat": second + 300 })).is_ok());
        assert!(validated(&ClaimRules::default(), json!({ "nbf": second + 11 })).is_err());
    }

    #[test]
    fn a_token_may_last_for_ever() {
        // The largest integers and dates that common languages use for "never".
        for exp in [json!(9_007_199_254_740_991_u64), json!(i64::MAX), json!(253_402_300_799_u64), json!(1e300)] {
            assert!(validated(&ClaimRules::default(), json!({ "exp": exp })).is_ok(), "{exp}");
        }
    }

    #[test]
    fn a_fractional_issue_time_is_rounded_down() {
        assert_eq!(ClaimMap::parse(br#"{"iat":1798185600.9}"#).unwrap().issued_at(), Ok(Some(1_798_185_600)));
    }
}
