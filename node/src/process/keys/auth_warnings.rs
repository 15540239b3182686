//! Warnings about `auth` settings that are valid, but probably not intended.

use rollcall_config::Auth;

/// A warning if a provider's users are kept apart by a prefix, but its tokens can grant the rooms of others by default.
pub(crate) fn rooms_claim_unset(auth: &Auth) -> Option<String> {
    let prefixed = auth.providers.iter().filter(|of| of.prefix.as_ref().is_some_and(|prefix| !prefix.is_empty()));
    let issuers: Vec<&str> = prefixed.filter(|of| of.rooms_claim.is_none()).map(|of| of.issuer.as_str()).collect();
    (!issuers.is_empty()).then(|| {
        format!(
            "a rooms claim in tokens of {} can grant any room, because prefix does not apply to it: in auth.providers, set \
             rooms_claim = \"\" to ignore the claim, or rooms_claim = \"rooms\" to trust it",
            issuers.join(", ")
        )
    })
}
