//! Tests, in paused time, of when key sets are fetched and of what a changed set does to tokens.

use super::{
    keys::{Jwks, Keys},
    token::TokenError,
};
use crate::{base::clock::now_ms, model::warnings::Warnings};
use futures::future::{join, join_all};
use jsonwebtoken::{Algorithm, EncodingKey, Header, jwk::Jwk};
use parking_lot::Mutex;
use rollcall_config::{Auth, AuthProvider, Scope};
use rollcall_presence::{NodeName, RoomId};
use serde_json::json;
use std::{future::poll_fn, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

const ISSUER: &str = "https://login.example/";
const SECRET: Option<&[u8]> = Some(&[b'k'; 32]);
const SECOND: Duration = Duration::from_secs(1);

fn settings(change: impl FnOnce(&mut AuthProvider)) -> Auth {
    let mut provider = serde_json::from_value(json!({"issuer": ISSUER, "audience": ["app"]})).unwrap();
    change(&mut provider);
    Auth { providers: vec![provider], ..Auth::default() }
}

/// The Ed25519 key with this number: a PKCS #8 header and a seed.
fn private_key(number: u8) -> EncodingKey {
    let header = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
    EncodingKey::from_ed_der(&[&header[..], &[number; 32]].concat())
}

fn token(key: u8) -> String {
    let header = Header { kid: Some(key.to_string()), ..Header::new(Algorithm::EdDSA) };
    let claims = json!({"iss": ISSUER, "aud": "app", "sub": "alice", "exp": now_ms() / 1_000 + 600});
    jsonwebtoken::encode(&header, &claims, &private_key(key)).unwrap()
}

fn key_set(numbers: &[u8]) -> Jwks {
    let public = |number: &u8| {
        let mut jwk = Jwk::from_encoding_key(&private_key(*number), Algorithm::EdDSA).unwrap();
        jwk.common.key_id = Some(number.to_string());
        jwk
    };
    Jwks::parse(json!({"keys": Vec::from_iter(numbers.iter().map(public))}).to_string().as_bytes()).unwrap()
}

#[derive(Default)]
struct FakeProvider {
    /// `None` while it is down.
    published: Option<Vec<u8>>,
    delay: Duration,
    fetches: usize,
}

/// Keys that a task refreshes from a fake provider, as a node does.
fn start(published: Option<Vec<u8>>, cache_control: &'static str) -> (Arc<Keys>, Arc<Mutex<FakeProvider>>) {
    let keys = Arc::new(Keys::load(&settings(|_| ()), SECRET).unwrap());
    let provider = Arc::new(Mutex::new(FakeProvider { published, ..FakeProvider::default() }));
    let (set, started) = (keys.remote_key_sets().remove(0), (keys.clone(), provider.clone()));
    tokio::spawn(async move {
        loop {
            set.fetch_due().await;
            provider.lock().fetches += 1;
            let delay = provider.lock().delay;
            sleep(delay).await;
            let published = provider.lock().published.clone();
            if let Some(fetched) = published.as_deref().map(key_set).filter(|fetched| set.accepts(fetched)) {
                keys.replace_key_set(&set, fetched);
                set.fetch_succeeded(cache_control);
            } else {
                set.fetch_failed();
            }
        }
    });
    started
}

#[tokio::test(start_paused = true)]
async fn keys_are_cached_as_cache_control_says_between_a_minute_and_an_hour() {
    for (cache_control, seconds) in [
        ("public, Max-Age=300, must-revalidate", 300),
        ("max-age=15, stale-if-error=86400", 60),
        ("max-age=86400", 3_600),
        ("max-age=300, no-store", 60),
        ("", 60),
    ] {
        let (_keys, provider) = start(Some(vec![1]), cache_control);
        sleep(SECOND * (seconds - 1)).await;
        assert_eq!(provider.lock().fetches, 1, "{cache_control}");
        sleep(SECOND * 2).await;
        assert_eq!(provider.lock().fetches, 2, "{cache_control}");
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_share_one_fetch_every_ten_seconds() {
    let (keys, provider) = start(Some(vec![1]), "max-age=3600");
    assert!(keys.verify_or_fetch(&token(1)).await.is_ok(), "it waits for the first fetch");
    provider.lock().published = Some(vec![1, 2]);
    provider.lock().delay = SECOND;
    let tokens = [token(9), token(2), token(8), token(2)];
    let results = join_all(tokens.iter().map(|token| keys.verify_or_fetch(token))).await;
    assert_eq!(results.iter().map(Result::is_ok).collect::<Vec<_>>(), [false, true, false, true]);

    provider.lock().published = Some(vec![1, 2, 3]);
    sleep(SECOND * 8).await;
    assert!(matches!(keys.verify_or_fetch(&token(3)).await, Err(TokenError::UnknownKey { .. })));
    assert_eq!(provider.lock().fetches, 2);
    sleep(SECOND * 2).await;
    assert!(keys.verify_or_fetch(&token(3)).await.is_ok());
    assert_eq!(provider.lock().fetches, 3);
}

#[tokio::test(start_paused = true)]
async fn a_slow_provider_delays_only_unknown_keys_and_for_five_seconds() {
    let (keys, provider) = start(Some(vec![1]), "");
    assert!(keys.verify_or_fetch(&token(1)).await.is_ok());
    provider.lock().delay = SECOND * 60;
    let timed = async |key| {
        let began = Instant::now();
        (keys.verify_or_fetch(&token(key)).await.is_ok(), began.elapsed().as_secs())
    };
    assert_eq!(join(timed(2), timed(1)).await, ((false, 5), (true, 0)));
}

#[tokio::test(start_paused = true)]
async fn a_failed_fetch_is_retried_and_keeps_the_last_good_set() {
    let (keys, provider) = start(None, "");
    assert!(matches!(keys.verify_or_fetch(&token(1)).await, Err(TokenError::NoKeySet { .. })));
    provider.lock().published = Some(vec![1]);
    sleep(SECOND * 11).await;
    assert!(keys.verify(&token(1)).is_ok(), "without a request that triggers the fetch");
    provider.lock().published = None;
    sleep(SECOND * 7_200).await;
    assert!(keys.verify(&token(1)).is_ok());
    let stats = keys.key_set_stats().remove(0);
    assert!(stats.keys == 1 && stats.succeeded == 1 && stats.failed > 700 && stats.failing_s > 7_000, "{stats:?}");
}

#[tokio::test(start_paused = true)]
async fn a_key_removed_from_the_set_is_no_longer_trusted_despite_caching() {
    let (keys, provider) = start(Some(vec![1, 2]), "");
    let (leaving, staying) = (token(1), token(2));
    let identities = (keys.verify_or_fetch(&leaving).await.unwrap(), keys.verify(&staying).unwrap());
    let mut listener = keys.subscribe();
    poll_fn(|cx| listener.poll(cx)).await;
    sleep(SECOND * 61).await;
    assert!(futures::poll!(poll_fn(|cx| listener.poll(cx))).is_pending(), "the same set wakes no connection");

    provider.lock().published = Some(vec![2]);
    sleep(SECOND * 60).await;
    assert!(futures::poll!(poll_fn(|cx| listener.poll(cx))).is_ready());
    assert!(keys.verify(&leaving).is_err() && !keys.trusts(&identities.0));
    assert!(keys.verify(&staying).is_ok() && keys.trusts(&identities.1));
}

#[tokio::test(start_paused = true)]
async fn an_empty_set_takes_effect_only_when_a_fetch_ten_seconds_later_confirms_it() {
    let (keys, provider) = start(Some(vec![1]), "");
    let identity = keys.verify_or_fetch(&token(1)).await.unwrap();
    for (published, seconds) in [(vec![], 61), (vec![1], 10), (vec![], 60)] {
        provider.lock().published = Some(published);
        sleep(SECOND * seconds).await;
        assert!(keys.trusts(&identity));
    }
    assert!(keys.verify_or_fetch(&token(2)).await.is_err());
    assert!(provider.lock().fetches == 5 && keys.trusts(&identity), "an earlier fetch confirms nothing");
    sleep(SECOND * 11).await;
    assert!(!keys.trusts(&identity) && keys.verify(&token(1)).is_err(), "a provider can withdraw its only key");
}

#[test]
fn a_reload_keeps_the_key_set_and_revokes_only_what_it_narrows() {
    let with_rooms = |provider: &mut AuthProvider| provider.rooms = vec!["lobby".into(), "{group}:open:*".into()];
    let trusts_after = |auth: Auth| {
        let keys = Keys::load(&settings(with_rooms), SECRET).unwrap();
        keys.replace_key_set(&keys.remote_key_sets()[0], key_set(&[1]));
        let identity = keys.verify(&token(1)).unwrap();
        keys.reload(&auth, SECRET).unwrap();
        keys.trusts(&identity)
    };
    let changed = |change: fn(&mut AuthProvider)| {
        let mut auth = settings(with_rooms);
        change(&mut auth.providers[0]);
        auth
    };
    assert!(trusts_after(changed(|_| ())));
    assert!(trusts_after(changed(|provider| provider.rooms.push("help".into()))));
    assert!(!trusts_after(changed(|provider| provider.rooms.truncate(1))));
    assert!(!trusts_after(changed(|provider| provider.prefix = Some("a-".into()))));
    assert!(!trusts_after(changed(|provider| provider.audience = vec!["other".into()])));
    assert!(!trusts_after(changed(|provider| provider.jwks_url = Some("https://keys.example/".into()))));
    assert!(!trusts_after(Auth::default()));
}

#[test]
fn an_identity_names_the_group_that_a_room_requires() {
    let auth = settings(|provider| provider.rooms = vec!["lobby".into(), "{group}:open:*".into()]);
    let keys = Keys::load(&auth, SECRET).unwrap();
    keys.replace_key_set(&keys.remote_key_sets()[0], key_set(&[1]));
    let identity = keys.verify(&token(1)).unwrap();
    let [lobby, open, private] = ["lobby", "acme:open:1", "acme:private:1"].map(|room| RoomId::new(room).unwrap());
    assert!(identity.may_join(&lobby) && !identity.may_join(&open) && !identity.may_join(&private));
    assert_eq!(identity.group_for_room(&open).as_deref(), Some("acme"));
    assert_eq!((identity.group_for_room(&lobby), identity.group_for_room(&private)), (None, None));
}

#[test]
fn a_providers_monitor_token_is_never_a_users() {
    let got = |scope: &str, grants: &[Scope]| {
        let keys = Keys::load(&settings(|provider| provider.scopes = grants.to_vec()), SECRET).unwrap();
        keys.replace_key_set(&keys.remote_key_sets()[0], key_set(&[1]));
        let claims =
            json!({"iss": ISSUER, "aud": "app", "sub": "alice", "scope": scope, "exp": now_ms() / 1_000 + 600});
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &private_key(1)).unwrap();
        let identity = keys.verify(&token).unwrap();
        assert_eq!(identity.issuer(), Some(ISSUER));
        (identity.own, identity.monitor)
    };
    assert_eq!(got("openid monitor", &[Scope::User]), (false, false));
    assert_eq!(got("openid monitor", &[Scope::User, Scope::Monitor]), (false, true));
    assert_eq!(got("openid", &[Scope::Monitor]), (false, false));
}

#[tokio::test(start_paused = true)]
async fn a_reload_that_restricts_tokens_applies_to_open_connections() {
    let (keys, _provider) = start(Some(vec![1]), "");
    let identity = keys.verify_or_fetch(&token(1)).await.unwrap();
    for (field, value, is_trusted) in [
        ("require", json!({"scp": true}), false),
        ("reject", json!({"sub": true}), false),
        ("rooms_claim", json!("rooms"), false),
        ("groups_allow", json!(["ws-*"]), false),
        ("groups_mode", json!("active"), false),
        ("rooms_claim", json!(""), true),
    ] {
        let changed = serde_json::from_value(json!({"issuer": ISSUER, "audience": ["app"], field: value})).unwrap();
        keys.reload(&settings(|provider| *provider = changed), SECRET).unwrap();
        assert_eq!(keys.trusts(&identity), is_trusted, "{field}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_warning_about_ignored_groups_ends_after_a_reload_or_two_hours() {
    let (auth, warnings) = (Auth { groups_claim: Some("groups".into()), ..Auth::default() }, Warnings::default());
    let keys = Keys::load(&auth, SECRET).unwrap().with_warnings(warnings.clone());
    let claims = json!({"sub": "alice", "exp": now_ms() / 1_000 + 600, "hasgroups": true});
    let token =
        jsonwebtoken::encode(&Header::default(), &claims, &EncodingKey::from_secret(&[b'k'; 32]).unwrap()).unwrap();
    let raised = || {
        keys.expire_warnings();
        warnings.list(&NodeName::new("n1").unwrap()).len()
    };
    keys.verify(&token).unwrap();
    keys.reload(&auth, SECRET).unwrap();
    assert_eq!(raised(), 0);
    keys.verify(&token).unwrap();
    assert_eq!(raised(), 1);
    sleep(7_200 * SECOND).await;
    assert_eq!(raised(), 0);
}
