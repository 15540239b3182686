//! `rollcall completions` and `rollcall manual`: the files that packages install along with the binary.

use super::{
    command_line::{CommandLine, CompletionsOptions, ManualOptions},
    failure::Failure,
};
use clap::CommandFactory as _;
use std::{fs, io::Write as _};

/// Prints a shell's completions.
pub(crate) fn complete(options: &CompletionsOptions) -> Result<(), Failure> {
    // Written at once, since the generator panics if a write fails.
    let mut script = Vec::new();
    clap_complete::generate(options.shell, &mut CommandLine::command(), "rollcall", &mut script);
    std::io::stdout().write_all(&script).map_err(Failure::output)
}

/// Writes a man page for `rollcall`, and one for each command.
pub(crate) fn write(options: &ManualOptions) -> Result<(), Failure> {
    let failed = |error| Failure::failed(format!("{}: {error}", options.folder.display()));
    fs::create_dir_all(&options.folder).map_err(failed)?;
    clap_mangen::generate_to(CommandLine::command(), &options.folder).map_err(failed)
}
