//! Checks a token against the `require` and `reject` of its key or provider.

use super::claims::{ClaimError, ClaimMap, reject};
use rollcall_config::token_rules::{ClaimConditions, TokenRules};
use serde_json::Value;
use std::collections::BTreeSet;

/// One entry of `require` or `reject`.
#[derive(Debug, PartialEq, Eq)]
struct Condition {
    claim: String,
    /// The values that match, in their string form. `None` if any that [is set](is_set) does.
    values: Option<BTreeSet<String>>,
}

impl Condition {
    fn matches(&self, claims: &ClaimMap<'_>) -> Result<bool, ClaimError> {
        let Some(value) = claims.non_null(&self.claim)? else { return Ok(false) };
        let Some(values) = &self.values else { return Ok(is_set(&value)) };
        let is_listed = |one: &Value| match one {
            Value::String(text) => values.contains(text),
            // This writes 1.0 as 1.
            Value::Number(number) if number.is_f64() => {
                number.as_f64().is_some_and(|n| values.contains(&n.to_string()))
            }
            Value::Number(_) | Value::Bool(_) => values.contains(&one.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => false,
        };
        Ok(match &value {
            Value::String(words) if matches!(self.claim.as_str(), "scope" | "scp") => {
                is_listed(&value) || words.split(' ').any(|word| values.contains(word))
            }
            Value::Array(elements) => elements.iter().any(is_listed),
            one => is_listed(one),
        })
    }
}

/// Whether a claim is neither empty nor false. Some providers write booleans as strings.
pub(super) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::String(text) => !matches!(text.as_str(), "" | "false"),
        Value::Array(elements) => !elements.is_empty(),
        Value::Number(_) | Value::Object(_) => true,
    }
}

/// All conditions of one key or provider.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Conditions {
    required: Vec<Condition>,
    rejected: Vec<Condition>,
}

impl Conditions {
    pub(super) fn new(rules: &TokenRules) -> Self {
        let list = |all: &ClaimConditions| {
            all.iter()
                .map(|(claim, condition)| Condition { claim: claim.clone(), values: condition.values() })
                .collect()
        };
        Self { required: list(&rules.require), rejected: list(&rules.reject) }
    }

    /// # Errors
    /// The first claim that fails its condition, or that cannot be parsed.
    pub(super) fn check(&self, claims: &ClaimMap<'_>) -> Result<(), ClaimError> {
        for condition in &self.required {
            if !condition.matches(claims)? {
                return reject(
                    &condition.claim,
                    "is missing or does not match `require` of the token's key or provider",
                );
            }
        }
        for condition in &self.rejected {
            if condition.matches(claims)? {
                return reject(&condition.claim, "matches `reject` of the token's key or provider");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn accepts(rules: Value, claims: &str) -> bool {
        let conditions = Conditions::new(&serde_json::from_value(rules).unwrap());
        conditions.check(&ClaimMap::parse(claims.as_bytes()).unwrap()).is_ok()
    }

    #[test]
    fn require_and_reject_match_the_same_claims() {
        for (claim, condition, matching, other) in [
            ("a", json!(true), json!([true, "x", 0, [false], {}]), json!([null, false, "false", "", []])),
            ("a", json!(["x", "y"]), json!(["y", [7, "x"]]), json!([null, "x y", "X", [["x"]], {"x": true}])),
            ("scp", json!(["x"]), json!(["x", "w x y", ["x"]]), json!(["xy", ""])),
            ("scope", json!(["x"]), json!(["w x"]), json!(["w"])),
            ("a", json!([0]), json!([0, 0.0, "0", [0]]), json!([1, false, "", null])),
            ("a", json!([false]), json!([false, "false"]), json!([true, 0, null])),
        ] {
            for (values, is_match) in [(matching, true), (other, false)] {
                for claims in values.as_array().unwrap().iter().map(|value| json!({claim: value}).to_string()) {
                    assert_eq!(accepts(json!({"require": {claim: condition}}), &claims), is_match, "{claims}");
                    assert_eq!(accepts(json!({"reject": {claim: condition}}), &claims), !is_match, "{claims}");
                }
            }
        }
    }

    #[test]
    fn a_claim_that_cannot_be_parsed_does_not_pass_reject() {
        let rules = || json!({"reject": {"a.b": ["x"]}});
        assert!(accepts(rules(), "{}"));
        assert!(!accepts(rules(), r#"{"a":{"b":["x",1e999]}}"#));
    }
}
