//! What the settings grant to the tokens of one key, or of all keys of one identity provider.

use super::{
    conditions::Conditions, groups_claim::GroupRules, profile_claims::ProfileRules, provider_claims::ProviderRules,
};
use rollcall_config::{AuthProvider, Scope, room_patterns::KeyRooms, token_rules::TokenRules};

/// The settings of a key that apply once a token's signature is valid.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyPolicy {
    /// The scopes that its tokens may have.
    pub(super) grants: Vec<Scope>,
    /// The rooms that all its users may join.
    pub(super) rooms: KeyRooms,
    /// The claim that grants more rooms.
    pub(super) rooms_claim: Option<String>,
    pub(super) groups: GroupRules,
    pub(super) profile: ProfileRules,
    pub(super) conditions: Conditions,
    /// `None` for a key from a file.
    pub(super) provider: Option<ProviderRules>,
}

impl KeyPolicy {
    pub(super) fn of_key(grants: &[Scope], rules: &TokenRules) -> Self {
        // The settings were validated, so the patterns parse.
        let rooms = KeyRooms::parse(&rules.rooms).unwrap_or_default();
        Self {
            grants: grants.to_vec(),
            rooms,
            rooms_claim: rules.effective_rooms_claim().map(str::to_owned),
            groups: GroupRules::new(rules),
            profile: ProfileRules::new(rules),
            conditions: Conditions::new(rules),
            provider: None,
        }
    }

    pub(super) fn of_provider(provider: &AuthProvider) -> Self {
        let policy = Self::of_key(&provider.scopes, &provider.token_rules());
        Self { provider: Some(ProviderRules::new(provider)), ..policy }
    }

    /// Whether a token that was verified under `earlier` is certain to be accepted now, with at least the same rooms and groups.
    pub(super) fn covers(&self, earlier: &Self) -> bool {
        self.rooms.includes(&earlier.rooms)
            && self.rooms_claim == earlier.rooms_claim
            && self.conditions == earlier.conditions
            && self.groups.restricts_like(&earlier.groups)
    }
}
