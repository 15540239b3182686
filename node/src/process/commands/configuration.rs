//! `rollcall config`: shows the settings that `rollcall serve` would start with, and where each comes from.

use super::serve::{ServeOptions, load};
use crate::process::{
    empty_config::{self, EmptyConfig},
    logging,
    serve::{ServeError, check_files},
};
use clap::Args;
use rollcall_config::{LoadError, printable};
use std::io::{self, Write as _};
use tracing_subscriber::filter::ParseError;

/// What to show of the settings.
#[derive(Debug, Args)]
pub struct ConfigOptions {
    /// Only validate the settings and the files that they refer to
    #[arg(long)]
    pub check: bool,
    /// Where the settings come from.
    #[command(flatten)]
    pub serve: ServeOptions,
}

/// Why the settings were not shown, or are not valid. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The settings are not valid.
    #[error(transparent)]
    Settings(#[from] LoadError),
    /// The configuration file has lost its settings.
    #[error(transparent)]
    EmptyConfig(#[from] EmptyConfig),
    /// `log.filter` is not valid.
    #[error("log.filter: {0}")]
    Log(#[from] ParseError),
    /// Files that the settings name cannot be used.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Files(Vec<ServeError>),
    /// Standard output cannot be written.
    #[error("standard output: {0}")]
    Output(#[from] io::Error),
}

/// Prints every setting and where it came from. With `--check`, only checks whether they are valid.
///
/// # Errors
/// [`ConfigError`].
pub fn print(options: &ConfigOptions) -> Result<(), ConfigError> {
    let mut loaded = load(&options.serve)?;
    if options.check {
        empty_config::check(options.serve.config.as_deref(), &loaded)?;
        // The node may have another working directory or environment than this check.
        if loaded.is_file_empty {
            loaded
                .warnings
                .push("the configuration file is empty: if it had settings, restore it before the next start".into());
        }
        logging::filter(&loaded.settings.log)?;
        for warning in check_files(&loaded.settings).map_err(ConfigError::Files)?.into_iter().chain(loaded.warnings) {
            writeln!(anstream::stderr(), "{}", printable::message(&warning))?;
        }
        return Ok(writeln!(anstream::stdout(), "the settings are valid")?);
    }
    for setting in &mut loaded.effective {
        setting.value = printable::escape(&printable::redact_urls(&setting.value)).into_owned();
    }
    let width = |of: fn(&rollcall_config::Effective) -> usize| loaded.effective.iter().map(of).max().unwrap_or(0);
    let (key_width, value_width) = (width(|e| e.key.len()), width(|e| e.value.chars().count()));
    let mut out = anstream::stdout();
    for setting in &loaded.effective {
        let (key, value, origin) = (setting.key, &setting.value, &setting.origin);
        writeln!(out, "{key:key_width$} = {value:value_width$}  # {origin}")?;
    }
    Ok(())
}
