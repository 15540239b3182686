//! Creates a sled database from rows, in a file that is as small as possible.

use super::disk::{Bytes, catch_panic, io_error};
use std::{io, path::Path, time::Duration};

/// How often sled collects garbage in a database that is being filled, ms. Without that the file is nearly twice as long. sled also syncs
/// each time.
const GC_INTERVAL_MS: u64 = 20;

/// How many bytes of rows are inserted before sled's thread gets one such interval to collect garbage. Otherwise a fast machine produces a
/// larger file.
const GC_BYTES: usize = 512 * 1_024;

/// Creates a database of these rows under `path`, and closes it. It is not synced.
///
/// # Errors
/// When a row is an error, or the disk fails.
pub(super) fn create(
    path: &Path,
    cache_bytes: u64,
    rows: impl Iterator<Item = io::Result<(Bytes, Bytes)>>,
) -> io::Result<()> {
    catch_panic(|| {
        let config = sled::Config::new().path(path).cache_capacity(cache_bytes).flush_every_ms(Some(GC_INTERVAL_MS));
        let db = config.open().map_err(io_error)?;
        let mut bytes_since_gc = 0;
        for row in rows {
            let (key, value) = row?;
            bytes_since_gc += key.len() + value.len();
            db.insert(key, value).map_err(io_error)?;
            if bytes_since_gc >= GC_BYTES {
                bytes_since_gc = 0;
                std::thread::sleep(Duration::from_millis(GC_INTERVAL_MS));
            }
        }
        db.flush().map(drop).map_err(io_error)
    })
}
