//! Damages the store of a stopped node.

use std::{
    fs::{self, OpenOptions},
    io::{Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

/// How many bytes are cut off the end.
const TORN_BYTES: u64 = 9_000;
/// How many bits are flipped.
const FLIPS: u64 = 16;

/// The file of the log store, or the journal of the state store if there is one and `draw` is odd.
fn main_file(data: &Path, draw: u64) -> PathBuf {
    let files = fs::read_dir(data.join("store/state")).into_iter().flatten().flatten().map(|entry| entry.path());
    let journal = files.filter(|path| path.extension().is_some_and(|extension| extension == "jnl")).max();
    journal.filter(|_| draw % 2 == 1).unwrap_or_else(|| data.join("store/db"))
}

/// Cuts off the last bytes that are not zero. The file is longer than its written part, so cutting its end alone may change nothing.
pub(super) fn tear(data: &Path, draw: u64) -> Result<String, String> {
    let path = main_file(data, draw);
    let content = fs::read(&path).map_err(|e| e.to_string())?;
    let written = content.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
    let left = written.saturating_sub(TORN_BYTES);
    let file = OpenOptions::new().write(true).open(&path).map_err(|e| e.to_string())?;
    file.set_len(left).map_err(|e| e.to_string())?;
    Ok(format!("{} cut from {written} to {left} bytes", path.display()))
}

/// Flips bits in the written part.
pub(super) fn flip(data: &Path, draw: u64) -> Result<String, String> {
    let path = main_file(data, draw);
    let content = fs::read(&path).map_err(|e| e.to_string())?;
    let written = content.iter().rposition(|byte| *byte != 0).map_or(1, |last| last as u64 + 1);
    let mut file = OpenOptions::new().read(true).write(true).open(&path).map_err(|e| e.to_string())?;
    for number in 0..FLIPS {
        let at = draw.wrapping_mul(number * 2 + 1) % written;
        let mut byte = [0];
        let flipped = file
            .seek(SeekFrom::Start(at))
            .and_then(|_| file.read_exact(&mut byte))
            .and_then(|()| file.seek(SeekFrom::Start(at)))
            .and_then(|_| file.write_all(&[byte[0] ^ (1 << (number % 8))]));
        flipped.map_err(|e| e.to_string())?;
    }
    Ok(format!("{FLIPS} bits of {written} bytes of {} flipped", path.display()))
}
