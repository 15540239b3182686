//! The configurations in the guide to identity providers, with tokens shaped like those of each provider. Every `jwks_url` is replaced by
//! the mock's, so nothing is fetched from the real issuers.

use super::{
    groups_of, holder,
    mock::{self, Signer},
    rejection, user_of,
};
use jsonwebtoken::Algorithm;
use rollcall_tests::{Claims, Client, now_s};
use serde_json::{Value, json};

const GUIDE: &str = include_str!("../../../../docs/guides/identity-providers.md");
const HEADINGS: [&str; 7] =
    ["Auth0", "Clerk", "Firebase", "Amazon Cognito", "Microsoft Entra ID", "Keycloak", "Supabase"];
const UUID: &str = "7d3f1c52-9a41-4e0b-b6a8-2f5c8e1d9b70";
const TENANT: &str = "aaaabbbb-0000-cccc-1111-dddd2222eeee";

/// The provider under each heading, with a prefix because they share a stage.
pub(super) fn providers() -> Vec<Value> {
    let provider = |(at, heading): (usize, &&str)| {
        let (_, section) = GUIDE.split_once(&format!("\n### {heading}\n")).expect("a section");
        let block = section.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next()).expect("a block");
        let mut provider = toml::from_str::<Value>(block).expect("TOML")["auth"]["providers"][0].take();
        (provider["jwks_url"], provider["prefix"]) = (json!(mock::jwks_url("main")), json!(format!("guide{at}-")));
        provider
    };
    HEADINGS.iter().enumerate().map(provider).collect()
}

/// One configuration of the guide, with the token of a signed-in member.
struct Recipe {
    prefix: String,
    signer: Signer,
    member: Claims,
    user: String,
}

/// `claims` with these changes. `null` removes a claim.
fn changed(claims: Claims, changes: &Value) -> Claims {
    changes.as_object().expect("claims").iter().fold(claims, |all, (name, value)| {
        if value.is_null() { all.without(name) } else { all.with(name, value.clone()) }
    })
}

impl Recipe {
    /// Checks that `member` signs in as `user`, and may join the rooms of `group` but none that a claim names.
    async fn sign_in(heading: &str, member: &Value, user: &str, group: &str) -> Self {
        let prefix = format!("guide{}-", HEADINGS.iter().position(|other| *other == heading).expect("a heading"));
        let signer = if heading == "Supabase" { Signer::p256() } else { Signer::rsa(Algorithm::RS256) };
        let member = changed(Claims::of("").with("iat", now_s() - 100), member);
        let recipe = Self { user: format!("{prefix}{user}"), prefix, signer, member };
        let client = holder(recipe.signer.sign(recipe.member.clone().with("rooms", json!(["*"]))));
        assert_eq!(user_of(&client).await, recipe.user);
        let mut socket = client.connect("watch=none").await;
        socket.join(&format!("{}{group}:general", recipe.prefix), json!({})).await;
        assert_eq!(socket.ask(json!({"type": "join", "room": "main-acme:open:a"})).await["code"], "forbidden");
        recipe
    }

    /// A client with a later token, which differs in `changes`. This key signs faster than RSA.
    fn client(&self, changes: &Value) -> Client {
        holder(super::key().sign(changed(self.member.clone().with("iat", now_s()), changes)))
    }

    /// Checks that the token of `who` is rejected because of `claim`.
    async fn rejects(&self, who: &str, claim: &str, changes: Value) {
        let detail = rejection(&self.client(&changes)).await;
        assert!(detail.starts_with(&format!("{claim}: ")), "{who}: {detail}");
    }

    /// The stored groups after such a token, without the prefix.
    async fn groups_after(&self, changes: Value) -> Vec<String> {
        let groups = groups_of(&user_of(&self.client(&changes)).await).await;
        groups.iter().map(|group| group.strip_prefix(&self.prefix).expect("the prefix").to_owned()).collect()
    }

    /// Checks that a token for `org_b` neither removes nor lists `org_a`.
    async fn keeps_organizations_apart(&self, org_b: Value) {
        self.client(&org_b).get(&format!("/v1/groups/{}org_a/members", self.prefix)).await.problem(403, "forbidden");
        assert_eq!(self.groups_after(org_b).await, ["org_a", "org_b"]);
    }
}

#[tokio::test]
async fn auth0_admits_only_users() {
    let member = json!({
        "iss": "https://example.us.auth0.com/", "sub": "auth0|6553da60a54af58e", "azp": "web",
        "aud": ["https://presence.example.com", "https://example.us.auth0.com/userinfo"],
        "scope": "openid profile email", "org_id": "org_a",
    });
    let recipe = Recipe::sign_in("Auth0", &member, "auth0|6553da60a54af58e", "org_a").await;
    recipe.rejects("an ID token", "aud", json!({"aud": "web"})).await;
    recipe.rejects("a machine", "gty", json!({"sub": "job@clients", "gty": "client-credentials"})).await;
    recipe.rejects("a machine, by RFC 9068", "client_id", json!({"sub": "job@clients", "client_id": "job"})).await;
    recipe.keeps_organizations_apart(json!({"org_id": "org_b", "gty": ["refresh_token", "password"]})).await;
}

#[tokio::test]
async fn clerk_admits_only_active_sessions() {
    let member = json!({
        "iss": "https://clerk.example.com", "sub": "user_2abc", "azp": "https://app.example.com", "sid": "sess_2abc",
        "v": 2, "sts": "active", "nbf": now_s() - 10, "o": {"id": "org_a", "rol": "admin", "slg": "acme"},
    });
    let recipe = Recipe::sign_in("Clerk", &member, "user_2abc", "org_a").await;
    recipe.rejects("another origin", "azp", json!({"azp": "https://other.example.com"})).await;
    recipe.rejects("a pending session", "sts", json!({"sts": "pending"})).await;
    recipe.rejects("an impersonator", "act", json!({"act": {"sub": "user_support"}})).await;
    recipe.rejects("a JWT template", "sid", json!({"sid": null, "sts": null})).await;
    assert_eq!(recipe.groups_after(json!({"o": null})).await, ["org_a"]);
    recipe.keeps_organizations_apart(json!({"o": {"id": "org_b"}})).await;
}

#[tokio::test]
async fn firebase_admits_only_the_projects_own_accounts() {
    let member = json!({
        "iss": "https://securetoken.google.com/example-project", "aud": "example-project", "sub": "Xk893u23H9SI893",
        "user_id": "Xk893u23H9SI893", "firebase": {"sign_in_provider": "password"}, "workspaces": ["acme", "globex"],
    });
    let recipe = Recipe::sign_in("Firebase", &member, "Xk893u23H9SI893", "globex").await;
    recipe.rejects("another project", "aud", json!({"aud": "other-project"})).await;
    recipe
        .rejects("a visitor", "firebase.sign_in_provider", json!({"firebase": {"sign_in_provider": "anonymous"}}))
        .await;
    recipe.rejects("a tenant's user", "firebase.tenant", json!({"firebase": {"tenant": "other"}})).await;
    assert!(recipe.groups_after(json!({"sub": "signed-up", "workspaces": null})).await.is_empty());
}

#[tokio::test]
async fn cognito_admits_only_users_and_ignores_automatic_groups() {
    let member = json!({
        "iss": "https://cognito-idp.us-east-1.amazonaws.com/us-east-1_EXAMPLE", "sub": UUID, "token_use": "access", "username": "alice",
        "client_id": "1example23456789", "scope": "aws.cognito.signin.user.admin", "cognito:groups": ["ws-acme"],
    });
    let recipe = Recipe::sign_in("Amazon Cognito", &member, UUID, "ws-acme").await;
    recipe.rejects("another app client", "client_id", json!({"client_id": "other"})).await;
    recipe.rejects("an ID token", "token_use", json!({"token_use": "id"})).await;
    recipe.rejects("a machine", "username", json!({"sub": "1example23456789", "username": null})).await;
    let federated = json!({"cognito:groups": ["us-east-1_EXAMPLE_Google", "admins", "ws-acme"]});
    assert_eq!(recipe.groups_after(federated).await, ["ws-acme"]);
}

#[tokio::test]
async fn entra_admits_only_members_of_the_tenant() {
    let member = json!({
        "iss": format!("https://login.microsoftonline.com/{TENANT}/v2.0"), "aud": "00001111-aaaa-2222-bbbb-3333cccc4444",
        "sub": "HKZpfaHyWadeOouYlitjrI", "oid": UUID, "tid": TENANT, "scp": "presence", "acct": 0, "hasgroups": true,
    });
    let recipe = Recipe::sign_in("Microsoft Entra ID", &member, UUID, TENANT).await;
    recipe.rejects("another API", "aud", json!({"aud": "other"})).await;
    recipe.rejects("an app-only token or an ID token", "scp", json!({"scp": null})).await;
    recipe.rejects("a guest", "acct", json!({"acct": 1})).await;
    recipe.rejects("perhaps a guest", "acct", json!({"acct": null})).await;
}

#[tokio::test]
async fn keycloak_admits_only_users_and_ignores_roles() {
    const GROUP: &str = "~2Fworkspaces~2FBack~20End";
    let member = json!({
        "iss": "https://keycloak.example.com/realms/example", "sub": UUID, "aud": ["rollcall", "account"], "azp": "web",
        "typ": "Bearer", "scope": "openid email profile", "groups": ["/workspaces/Back End"], "sid": UUID,
    });
    let recipe = Recipe::sign_in("Keycloak", &member, UUID, GROUP).await;
    recipe.rejects("another client", "aud", json!({"aud": "account"})).await;
    recipe.rejects("an ID token", "typ", json!({"typ": "ID"})).await;
    recipe.rejects("a client without the groups mapper", "azp", json!({"azp": "other", "groups": null})).await;
    recipe.rejects("a machine without the service_account scope", "sid", json!({"sid": null})).await;
    recipe.rejects("a service account", "client_id", json!({"client_id": "web"})).await;
    recipe.rejects("a service account of an older release", "clientId", json!({"clientId": "web"})).await;
    let groups = ["default-roles-example", "offline_access", "/everyone", "/workspaces/Back End"];
    assert_eq!(recipe.groups_after(json!({"scope": "openid microprofile-jwt", "groups": groups})).await, [GROUP]);
}

#[tokio::test]
async fn supabase_admits_only_users_who_have_completed_their_sign_in() {
    let member = json!({
        "iss": "https://example.supabase.co/auth/v1", "sub": UUID, "aud": "authenticated", "role": "authenticated",
        "aal": "aal2", "is_anonymous": false, "app_metadata": {"provider": "email", "workspaces": ["acme"]},
    });
    let recipe = Recipe::sign_in("Supabase", &member, UUID, "acme").await;
    recipe.rejects("another audience", "aud", json!({"aud": "anon"})).await;
    recipe.rejects("a visitor", "is_anonymous", json!({"is_anonymous": true})).await;
    recipe.rejects("a third-party app", "client_id", json!({"client_id": UUID})).await;
    recipe.rejects("a password without the second factor", "aal", json!({"aal": "aal1"})).await;
    assert_eq!(recipe.groups_after(json!({"user_metadata": {"workspaces": ["globex"]}})).await, ["acme"]);
}
