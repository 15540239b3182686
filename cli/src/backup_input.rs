//! Opens and verifies the input of `rollcall restore`: a file, a pipe, or standard input.
//!
//! A restore reads its input twice, because it sends nothing until the whole backup is verified. A pipe is therefore copied to a
//! spool file on the first pass. That file has no name, so it disappears however the process ends.

use rollcall_cluster::backup::{BackupError, BackupValidator, Item, ValidatedBackup, Wrapper};
use std::{
    env,
    fs::{File, Permissions},
    io::{self, BufReader, IsTerminal as _, Read, Seek as _, SeekFrom, Write as _},
    os::{fd::AsFd as _, unix::fs::PermissionsExt as _},
    path::{Path, PathBuf},
};

/// The size of a read: the default capacity of a pipe on Linux.
const READ_BYTES: usize = 64 * 1_024;
/// The magic number and the content kind of an item. The format version follows them, and has its own error.
const SIGNATURE_BYTES: usize = 3;
/// Where the spool file goes without `TMPDIR`. `/tmp` comes second, because it is often in memory.
const SPOOL_DIRECTORIES: [&str; 2] = ["/var/tmp", "/tmp"];

/// Why the input cannot be restored. Nothing was sent.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InputError {
    #[error("{name}: {source}")]
    Unreadable { name: String, source: io::Error },
    #[error("{0} is a terminal: name a backup file, or pipe one in")]
    Terminal(String),
    #[error("{name} is {}: {advice}", .wrapper.description)]
    Wrapped { name: String, wrapper: Wrapper, advice: String },
    #[error("{0} is empty: check the command that produced it")]
    Empty(String),
    #[error(
        "{0} is not a Rollcall backup, or its first bytes are damaged: if it is an archive, extract the backup first"
    )]
    Foreign(String),
    #[error("{name} is not a complete backup: {why}")]
    Incomplete { name: String, why: BackupError },
    #[error(
        "cannot write a temporary file in {}: {source}; set TMPDIR to a directory with room for the uncompressed \
         backup, or restore from a file",
        .directory.display()
    )]
    Spool { directory: PathBuf, source: io::Error },
}

/// An input that has not been read yet.
pub(crate) struct Input {
    /// What messages call it.
    pub(crate) name: String,
    file: File,
    /// Whether `name` is a regular file, which the user can pass to another command.
    is_named_file: bool,
    /// The offset of the backup, if the input can be read twice.
    start: Option<u64>,
}

impl Input {
    /// Opens `path`, or standard input for `-`.
    pub(crate) fn open(path: &Path) -> Result<Self, InputError> {
        let is_stdin = path.as_os_str() == "-";
        let name = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
        let opened = if is_stdin { io::stdin().as_fd().try_clone_to_owned().map(File::from) } else { File::open(path) };
        let mut file = opened.map_err(|source| InputError::Unreadable { name: name.clone(), source })?;
        if file.is_terminal() {
            return Err(InputError::Terminal(name));
        }
        let is_file = file.metadata().is_ok_and(|metadata| metadata.is_file());
        let start = if is_file { file.stream_position().ok() } else { None };
        Ok(Self { name, file, is_named_file: is_file && !is_stdin, start })
    }

    /// Verifies the backup in one pass, and stores nothing.
    pub(crate) fn check(&self) -> Result<ValidatedBackup, InputError> {
        self.verify(&self.file, "rollcall restore --check -")
    }

    /// Verifies the backup, and returns a reader at its first item.
    pub(crate) fn check_and_rewind(self) -> Result<(ValidatedBackup, BufReader<File>), InputError> {
        const COMMAND: &str = "rollcall restore -";
        let (backup, mut file, start) = if let Some(start) = self.start {
            (self.verify(&self.file, COMMAND)?, self.file, start)
        } else {
            let (directory, spool) = create_spool()?;
            let mut tee = Tee { input: &self.file, copy: &spool, write_error: None };
            let verified = self.verify(&mut tee, COMMAND);
            if let Some(source) = tee.write_error {
                return Err(InputError::Spool { directory, source });
            }
            (verified?, spool, 0)
        };
        file.seek(SeekFrom::Start(start)).map_err(|source| InputError::Unreadable { name: self.name, source })?;
        Ok((backup, BufReader::with_capacity(READ_BYTES, file)))
    }

    /// Reads `data` to its end, or to its first defect. `command` is what the user should pipe unwrapped data into.
    fn verify(&self, mut data: impl Read, command: &str) -> Result<ValidatedBackup, InputError> {
        let mut start = Vec::new();
        let read = data.by_ref().take(Wrapper::SIGNATURE_MAX_BYTES).read_to_end(&mut start);
        read.map_err(|source| InputError::Unreadable { name: self.name.clone(), source })?;
        if let Some(wrapper) = Wrapper::detect(&start) {
            let advice = if self.is_named_file {
                format!("run `{} {} | {command}`", wrapper.command, shell_word(&self.name))
            } else {
                format!("pipe it through `{} | {command}`", wrapper.command)
            };
            return Err(InputError::Wrapped { name: self.name.clone(), wrapper, advice });
        }
        if start.is_empty() {
            return Err(InputError::Empty(self.name.clone()));
        }
        if !has_signature(&start) {
            return Err(InputError::Foreign(self.name.clone()));
        }
        validate(BufReader::with_capacity(READ_BYTES, start.as_slice().chain(data)))
            .map_err(|why| InputError::Incomplete { name: self.name.clone(), why })
    }
}

/// Whether `start` begins like every item of a backup, as far as it goes.
fn has_signature(start: &[u8]) -> bool {
    let item = Item::CancelSection.sealed();
    item.iter().zip(start).take(SIGNATURE_BYTES).all(|(expected, found)| expected == found)
}

fn validate(mut items: impl Read) -> Result<ValidatedBackup, BackupError> {
    let mut validator = BackupValidator::default();
    while let Some((len, item)) = Item::read(&mut items)? {
        validator.push(len, &item)?;
    }
    validator.finish()
}

/// `text` as one word of a shell command.
fn shell_word(text: &str) -> String {
    if text.chars().all(|c| c.is_alphanumeric() || "._-/:+@".contains(c)) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Creates the spool file, and returns it with its directory.
fn create_spool() -> Result<(PathBuf, File), InputError> {
    let create = |directory: PathBuf| {
        let created = tempfile::tempfile_in(&directory)
            .and_then(|file| file.set_permissions(Permissions::from_mode(0o600)).map(|()| file));
        match created {
            Ok(file) => Ok((directory, file)),
            Err(source) => Err(InputError::Spool { directory, source }),
        }
    };
    let [preferred, fallback] = SPOOL_DIRECTORIES;
    match env::var_os("TMPDIR").filter(|directory| !directory.is_empty()) {
        Some(directory) => create(directory.into()),
        None => create(preferred.into()).or_else(|_| create(fallback.into())),
    }
}

/// A reader that copies what it reads.
struct Tee<'a> {
    input: &'a File,
    copy: &'a File,
    /// Kept apart from read errors, so that a full disk is not reported as a damaged backup.
    write_error: Option<io::Error>,
}

impl Read for Tee<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.input.read(buffer)?;
        if let Err(error) = self.copy.write_all(&buffer[..len]) {
            let kind = error.kind();
            self.write_error = Some(error);
            return Err(kind.into());
        }
        Ok(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suggested_command_quotes_the_file_name() {
        assert_eq!(shell_word("/backups/users-1.gz"), "/backups/users-1.gz");
        assert_eq!(shell_word("Ann's copy (2).gz"), r"'Ann'\''s copy (2).gz'");
    }
}
