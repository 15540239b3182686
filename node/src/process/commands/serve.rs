//! `rollcall serve`: runs a node until it is stopped.
//!
//! Owns the options that are settings. Their values override the environment and the settings file.

use crate::process::{
    data_dir,
    empty_config::{self, EmptyConfig},
    logging,
    reload::SettingsSource,
    runtimes::Runtimes,
    serve::{self, ServeError},
};
use clap::{Args, builder::NonEmptyStringValueParser};
use rollcall_config::{LoadError, Loaded, LogFormat, Override, load::EXAMPLES_KEY_VARIABLE};
use std::{
    io::{self, Write as _},
    path::PathBuf,
};
use tracing_subscriber::filter::ParseError;

/// The settings file, and the settings that have an option of their own.
#[derive(Debug, Clone, Default, Args)]
pub struct ServeOptions {
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Data directory [default: rollcall-data]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Node name, unique in the cluster [default: n1]
    #[arg(long)]
    pub name: Option<String>,
    /// Listen address for clients [default: 127.0.0.1:7700]
    #[arg(long, value_name = "ADDR")]
    pub http: Option<String>,
    /// Listen address for other nodes [default: 127.0.0.1:7701]
    #[arg(long, value_name = "ADDR")]
    pub peer: Option<String>,
    /// Peer addresses of the cluster to join
    #[arg(long, value_name = "ADDR", value_delimiter = ',')]
    pub join: Vec<String>,
    /// Token signing key [default: auth.key in the data directory, generated if missing]
    #[arg(long, value_name = "FILE")]
    pub auth_key: Option<PathBuf>,
    /// Shared key that authenticates nodes to each other [default: cluster.key in the data directory]
    #[arg(long, value_name = "FILE")]
    pub cluster_key: Option<PathBuf>,
    /// Allow web pages of this origin, such as http://localhost:3000, in addition to http.allowed_origins; can be repeated
    #[arg(long, value_name = "ORIGIN", value_parser = NonEmptyStringValueParser::new())]
    pub allow_origin: Vec<String>,
}

/// Why the node did not serve.
#[derive(Debug, thiserror::Error)]
pub enum ServeCommandError {
    /// The settings are not valid.
    #[error(transparent)]
    Settings(#[from] LoadError),
    /// The configuration file has lost its settings.
    #[error(transparent)]
    EmptyConfig(#[from] EmptyConfig),
    /// `log.filter` is not valid.
    #[error("log.filter: {0}")]
    Log(#[from] ParseError),
    /// The system cannot provide the threads.
    #[error(transparent)]
    Threads(io::Error),
    /// The node did not start.
    #[error(transparent)]
    Serve(#[from] ServeError),
    /// One of these. It was already logged as JSON.
    #[error(transparent)]
    Logged(Box<ServeCommandError>),
}

impl ServeCommandError {
    /// Whether the settings are wrong, not the machine.
    pub fn is_configuration(&self) -> bool {
        match self {
            Self::Settings(_) | Self::EmptyConfig(_) | Self::Log(_) => true,
            Self::Threads(_) => false,
            Self::Serve(error) => error.is_configuration(),
            Self::Logged(error) => error.is_configuration(),
        }
    }

    /// Logs the error as JSON if that is the log format, so that the last line of a failed start gives the reason.
    fn log_as(self, format: LogFormat) -> Self {
        if format == LogFormat::Text {
            return self;
        }
        let _ = writeln!(io::stderr(), "{}", logging::json_line("ERROR", &self.to_string())); // there is nowhere else to say it
        Self::Logged(Box::new(self))
    }
}

/// Loads the settings from `options`, the environment and the settings file.
pub(super) fn load(options: &ServeOptions) -> Result<Loaded, LoadError> {
    let load_with = |origins: Option<Override>| {
        rollcall_config::load(
            options.config.as_deref(),
            std::env::vars_os(),
            overrides(options).into_iter().chain(origins),
        )
    };
    let loaded = load_with(None)?;
    if options.allow_origin.is_empty() {
        return Ok(loaded);
    }
    // Unlike the other options, this one adds to its setting.
    let value = [loaded.settings.http.allowed_origins, options.allow_origin.clone()].concat().join(",");
    load_with(Some(Override { option: "--allow-origin", key: "http.allowed_origins", value }))
}

fn overrides(options: &ServeOptions) -> Vec<Override> {
    let path = |path: &Option<std::path::PathBuf>| path.as_ref().map(|p| p.to_string_lossy().into_owned());
    let join = (!options.join.is_empty()).then(|| options.join.join(","));
    let given = [
        ("--data-dir", "node.data_dir", path(&options.data_dir)),
        ("--name", "node.name", options.name.clone()),
        ("--http", "http.listen", options.http.clone()),
        ("--peer", "peer.listen", options.peer.clone()),
        ("--join", "cluster.join", join),
        ("--auth-key", "auth.key_file", path(&options.auth_key)),
        ("--cluster-key", "cluster.key_file", path(&options.cluster_key)),
    ];
    given.into_iter().filter_map(|(option, key, value)| Some(Override { option, key, value: value? })).collect()
}

/// Runs a node until it is stopped.
///
/// # Errors
/// [`ServeCommandError`].
pub fn run(options: &ServeOptions) -> Result<(), ServeCommandError> {
    let format = rollcall_config::log_format(options.config.as_deref(), std::env::vars_os());
    let loaded = load(options).map_err(|error| ServeCommandError::from(error).log_as(format))?;
    logging::begin(&loaded.settings.log).map_err(|error| ServeCommandError::from(error).log_as(format))?;
    serve(options, loaded).map_err(|error| error.log_as(format))
}

fn serve(options: &ServeOptions, loaded: Loaded) -> Result<(), ServeCommandError> {
    empty_config::check(options.config.as_deref(), &loaded)?;
    data_dir::set_private_umask();
    if std::env::var_os(EXAMPLES_KEY_VARIABLE).is_some() && loaded.settings.auth.key_file.is_none() {
        tracing::warn!(
            "only the example apps read {EXAMPLES_KEY_VARIABLE}: to set this node's key, use ROLLCALL_AUTH__KEY_FILE"
        );
    }
    loaded.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let again = options.clone();
    let source = SettingsSource::new(options.config.clone(), &loaded, move || load(&again));
    let runtimes = Runtimes::new().map_err(ServeCommandError::Threads)?;
    Ok(runtimes.run(|clients| serve::run(loaded.settings, source, clients))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_option_is_a_setting_that_exists() {
        let file = |name: &str| Some(std::path::PathBuf::from(name));
        let options = ServeOptions {
            config: None,
            data_dir: file("d"),
            name: Some("n7".into()),
            http: Some("127.0.0.1:1".into()),
            peer: Some("127.0.0.1:2".into()),
            join: vec!["127.0.0.1:3".into(), "127.0.0.1:4".into()],
            auth_key: file("a"),
            cluster_key: file("c"),
            allow_origin: Vec::new(),
        };
        let loaded = rollcall_config::load(None, [], overrides(&options)).unwrap();
        assert_eq!(loaded.settings.node.name, "n7");
        assert_eq!(loaded.settings.cluster.join, ["127.0.0.1:3", "127.0.0.1:4"]);
        let by_option = loaded.effective.iter().filter(|e| matches!(e.origin, rollcall_config::Origin::Option(_)));
        assert_eq!(by_option.count(), 7);
    }
}
