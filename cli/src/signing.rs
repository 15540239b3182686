//! Selects the key that signs the tokens of CLI commands, according to a node's settings.
//!
//! Owns the reading of key files. As for the server, the secret is the content of a key file, byte for byte, without its
//! trailing newline. Anything that an editor or a spreadsheet has added around it is stripped too: servers accept both forms, and
//! may have a clean copy. A key is used with the `kid` and within the scopes that the server's settings give it.

use super::{command_line::SigningOptions, terminal::note};
use rollcall_api::keys::{HMAC_MIN_BYTES, LOCAL_KID, bare_secret_of, secret_of};
use rollcall_config::{Algorithm, Auth, AuthKey, Limits, LoadError, Scope};
use std::path::{Path, PathBuf};

/// A node's data directory if nothing else is configured, relative to where the node was started.
const DEFAULT_DATA_DIR: &str = "rollcall-data";

/// The settings of a node that was installed as a package.
const PACKAGED_CONFIG: &str = "/etc/rollcall/rollcall.toml";

/// Warns that the packaged configuration file is not read if `given` is `None`: `serve` reads only the file that it is given.
pub(crate) fn note_packaged(given: Option<&Path>) {
    if given.is_none() && Path::new(PACKAGED_CONFIG).exists() {
        note(&format!("{PACKAGED_CONFIG} is not read by default: pass it with --config"));
    }
}

/// Why there is no key to sign with. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SigningError {
    #[error(
        "key file {} not found: start a node from this directory first, or pass --auth-key FILE or --token JWT; \
         if the node uses auth.keys, pass its configuration with --config FILE",
        .0.display()
    )]
    NoKey(PathBuf),
    #[error("key file {} (set in {by}) not found; relative paths are resolved from the working directory", file.display())]
    Missing { file: PathBuf, by: &'static str },
    #[error("cannot read key file {}: {source}", file.display())]
    Unreadable { file: PathBuf, source: std::io::Error },
    #[error("the key in {} is too short: {bytes} bytes, but the minimum is {HMAC_MIN_BYTES}", file.display())]
    TooShort { file: PathBuf, bytes: usize },
    #[error(
        "cannot sign tokens with the public keys in auth.keys ({kids}): pass a token with --token JWT or \
         ROLLCALL_TOKEN, or set auth.key_file on the nodes to a key for the CLI"
    )]
    PublicKeysOnly { kids: String },
    #[error(
        "no signing key in auth.keys may grant the scope {scope:?}: add it to the `scopes` of a key, set \
         auth.key_file on the nodes to a key for the CLI, or pass a token with --token JWT or ROLLCALL_TOKEN"
    )]
    InsufficientScope { scope: String },
    #[error(transparent)]
    Settings(#[from] LoadError),
}

impl SigningError {
    /// The same for a file that the setting `by` names.
    fn named_by(self, by: &'static str) -> Self {
        if let Self::NoKey(file) = self { Self::Missing { file, by } } else { self }
    }
}

/// A key that signs tokens.
#[derive(Clone)]
pub(crate) struct Signer {
    /// The name under which the server knows the key.
    pub(crate) kid: String,
    pub(crate) secret: Vec<u8>,
    /// The key's scopes in the server's settings.
    scopes: Vec<Scope>,
    /// The claim from which the server reads a user's groups in tokens of this key.
    pub(crate) groups_claim: Option<String>,
    /// The claim that grants rooms in tokens of this key, if any does.
    pub(crate) rooms_claim: Option<String>,
}

/// The keys to sign with, and what else the server requires of tokens, as far as its settings are known here.
#[derive(Clone)]
pub(crate) struct Signing {
    /// The first key that may grant the scope signs.
    signers: Vec<Signer>,
    pub(crate) issuer: Option<String>,
    pub(crate) audience: Option<String>,
}

impl Signing {
    /// Reads the keys that `options` and `environment` name.
    pub(crate) fn of(
        options: &SigningOptions,
        environment: impl IntoIterator<Item = (std::ffi::OsString, std::ffi::OsString)>,
    ) -> Result<Self, SigningError> {
        let config = options.config.as_deref().or_else(|| packaged(options));
        let (auth, data_dir) = match rollcall_config::load_auth(config, environment) {
            // A key file given as an option needs no settings. Those in the environment may be meant for another program.
            Err(_) if options.auth_key.is_some() && options.config.is_none() => Default::default(),
            loaded => loaded?,
        };
        let signers = match (&options.auth_key, &auth.key_file) {
            (Some(file), _) => vec![named(file, &auth)?],
            (None, Some(file)) => vec![local(file, &auth).map_err(|error| error.named_by("auth.key_file"))?],
            (None, None) if auth.keys.is_empty() => vec![generated_key(&data_dir, &auth)?],
            (None, None) => configured(&auth)?,
        };
        Ok(Self { signers, issuer: auth.issuer, audience: auth.audience })
    }

    /// The key that signs for `scope`, a list of words separated by spaces.
    pub(crate) fn signer(&self, scope: &str) -> Result<&Signer, SigningError> {
        let requested = || scope.split(' ').map(|word| Scope::named(word).unwrap_or(Scope::User));
        let fits = self.signers.iter().find(|signer| requested().all(|scope| scope.is_granted_by(&signer.scopes)));
        fits.ok_or_else(|| SigningError::InsufficientScope { scope: scope.to_owned() })
    }
}

/// `limits.rooms` according to the node's settings. The default applies if they cannot be loaded here, because signing needs only
/// the `auth` section.
pub(crate) fn rooms_limit(options: &SigningOptions) -> u32 {
    let config = options.config.as_deref().or_else(|| packaged(options));
    let loaded = rollcall_config::load(config, std::env::vars_os(), []);
    loaded.map_or_else(|_| Limits::default().rooms, |loaded| loaded.settings.limits.rooms)
}

/// The settings of the installed node, unless the options or a node in this directory say where the key is.
fn packaged(options: &SigningOptions) -> Option<&'static Path> {
    let is_here = options.auth_key.is_some() || Path::new(DEFAULT_DATA_DIR).join("auth.key").exists();
    Some(Path::new(PACKAGED_CONFIG)).filter(|file| !is_here && file.exists())
}

/// The key for local commands, which a node generates or `auth.key_file` names. It may grant every scope.
fn local(file: &Path, auth: &Auth) -> Result<Signer, SigningError> {
    let (scopes, groups_claim) = (Scope::ALL.to_vec(), auth.groups_claim.clone());
    Ok(Signer { kid: LOCAL_KID.into(), secret: read(file)?, scopes, groups_claim, rooms_claim: Some("rooms".into()) })
}

/// A key of `auth.keys`.
fn listed(key: &AuthKey, secret: Vec<u8>) -> Signer {
    let (scopes, groups_claim) = (key.scopes.clone(), key.groups_claim.clone());
    let rooms_claim = key.token_rules().effective_rooms_claim().map(str::to_owned);
    Signer { kid: key.kid.clone(), secret, scopes, groups_claim, rooms_claim }
}

/// The key that a node generated: in the configured data directory, or else in the default one below the current directory.
fn generated_key(data_dir: &Path, auth: &Auth) -> Result<Signer, SigningError> {
    let [file, here] = [data_dir, Path::new(DEFAULT_DATA_DIR)].map(|directory| directory.join("auth.key"));
    local(if !file.exists() && here.exists() { &here } else { &file }, auth)
}

/// The key in `file`. If the same secret is listed in `auth.keys`, even from another file, it gets the `kid` and scopes
/// listed there.
fn named(file: &Path, auth: &Auth) -> Result<Signer, SigningError> {
    let given = local(file, auth)?;
    let same = |key: &&AuthKey| std::fs::read(&key.file).is_ok_and(|content| secret_in(&content) == given.secret);
    match auth.keys.iter().find(same) {
        Some(key) if key.algorithm == Algorithm::HS256 => Ok(listed(key, given.secret)),
        Some(key) => Err(SigningError::PublicKeysOnly { kids: key.kid.clone() }),
        None => Ok(given),
    }
}

/// The keys in `auth.keys` that can sign as well as verify, the default one first.
fn configured(auth: &Auth) -> Result<Vec<Signer>, SigningError> {
    let mut keys: Vec<&AuthKey> = auth.keys.iter().filter(|key| key.algorithm == Algorithm::HS256).collect();
    keys.sort_by_key(|key| !key.default);
    if keys.is_empty() {
        let kids: Vec<&str> = auth.keys.iter().map(|key| key.kid.as_str()).collect();
        return Err(SigningError::PublicKeysOnly { kids: kids.join(", ") });
    }
    let signer = |key: &AuthKey| {
        let secret = read(&key.file).map_err(|error| error.named_by("auth.keys"))?;
        Ok(listed(key, secret))
    };
    keys.into_iter().map(signer).collect()
}

fn read(file: &Path) -> Result<Vec<u8>, SigningError> {
    let content = std::fs::read(file).map_err(|source| match source.kind() {
        std::io::ErrorKind::NotFound => SigningError::NoKey(file.into()),
        _ => SigningError::Unreadable { file: file.into(), source },
    })?;
    let secret = secret_in(&content);
    if secret.len() < HMAC_MIN_BYTES {
        return Err(SigningError::TooShort { file: file.into(), bytes: secret.len() });
    }
    Ok(secret)
}

fn secret_in(content: &[u8]) -> Vec<u8> {
    bare_secret_of(content).map_or_else(|| secret_of(content).to_vec(), String::into_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A folder with the keys `spring` (users), `autumn` (all scopes) and a public one, and settings that name them.
    struct Folder(tempfile::TempDir);

    impl Folder {
        fn new() -> Self {
            let folder = Self(tempfile::tempdir().unwrap());
            for kid in ["spring", "autumn", "other"] {
                std::fs::write(folder.at(kid), format!("{kid:x<40}\n")).unwrap();
            }
            folder
        }

        fn at(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn key(&self, kid: &str, algorithm: &str, scopes: &str) -> String {
            let file = self.at(kid);
            format!("[[auth.keys]]\nkid = \"{kid}\"\nalgorithm = \"{algorithm}\"\nfile = {file:?}\nscopes = {scopes}\n")
        }

        fn signing(&self, settings: &str, auth_key: Option<&str>) -> Result<Signing, SigningError> {
            std::fs::write(self.at("settings"), settings).unwrap();
            let auth_key = auth_key.map(|name| self.at(name));
            Signing::of(&SigningOptions { auth_key, config: Some(self.at("settings")) }, [])
        }
    }

    #[test]
    fn the_settings_say_which_key_signs_for_a_scope() {
        let folder = Folder::new();
        let keys = folder.key("spring", "HS256", "['user']") + &folder.key("autumn", "HS256", "['service', 'admin']");
        let signing = folder.signing(&format!("[auth]\naudience = 'here'\n{keys}"), None).unwrap();
        let kid = |scope| signing.signer(scope).unwrap().kid.clone();
        assert_eq!([kid("user"), kid("service"), kid("user admin"), kid("")], ["spring", "autumn", "autumn", "spring"]);
        assert_eq!((signing.audience.as_deref(), signing.issuer.as_deref()), (Some("here"), None));

        assert!(signing.signer("monitor").is_err(), "the server would treat it as a user's token");

        let named = |name| folder.signing(&keys, Some(name)).unwrap().signer("").unwrap().kid.clone();
        assert_eq!([named("autumn"), named("other")], ["autumn", "local"]);
    }

    #[test]
    fn a_configuration_that_cannot_sign_reports_what_to_set() {
        let folder = Folder::new();
        let narrow = folder.signing(&folder.key("spring", "HS256", "['user']"), None).unwrap();
        let said = narrow.signer("admin").err().unwrap().to_string();
        assert!(said.contains("\"admin\"") && said.contains("auth.key_file") && said.contains("--token"), "{said}");
        let foreign = folder.key("spring", "EdDSA", "['admin']");
        for auth_key in [None, Some("spring")] {
            let said = folder.signing(&foreign, auth_key).err().unwrap().to_string();
            assert!(said.contains("(spring)") && said.contains("auth.key_file") && said.contains("--token"), "{said}");
        }
        let own = format!("[auth]\nkey_file = {:?}\n{foreign}", folder.at("other"));
        assert_eq!(folder.signing(&own, None).unwrap().signer("admin").unwrap().kid, "local");
    }

    #[test]
    fn a_missing_or_short_key_says_what_to_do() {
        let folder = Folder::new();
        let missing = folder.signing("", Some("gone")).err().unwrap().to_string();
        assert!(missing.contains("--auth-key") && missing.contains("--config"), "{missing}");
        std::fs::write(folder.at("short"), "short\n").unwrap();
        assert!(matches!(folder.signing("", Some("short")), Err(SigningError::TooShort { bytes: 5, .. })));
    }

    #[test]
    fn a_key_file_gives_the_same_secret_despite_a_bom_quotes_or_whitespace() {
        let folder = Folder::new();
        let signed = |name: &str| folder.signing("", Some(name)).unwrap().signer("").unwrap().secret.clone();
        let plain = signed("other");
        let text = String::from_utf8(plain.clone()).unwrap();
        for saved in
            [format!("\u{feff}{text}\r\n"), format!("\"{text}\"\n"), format!("'{text}'"), format!("\n {text} \n")]
        {
            std::fs::write(folder.at("copy"), &saved).unwrap();
            assert_eq!(signed("copy"), plain, "{saved:?}");
        }
    }

    #[test]
    fn invalid_unrelated_settings_do_not_prevent_signing_with_an_explicit_key() {
        let folder = Folder::new();
        let options = SigningOptions { auth_key: Some(folder.at("other")), config: None };
        let environment = [("ROLLCALL_AUTH__KEYS".into(), "nonsense".into())];
        assert_eq!(Signing::of(&options, environment.clone()).unwrap().signer("").unwrap().kid, "local");
        assert!(matches!(Signing::of(&SigningOptions::default(), environment), Err(SigningError::Settings(_))));
    }
}
