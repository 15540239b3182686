//! Replaces fjall's journal and tables while the database is in use.

use super::{free_space::check_space, step::ErasureStep};
use crate::{
    base::limits::{BYTES_PER_SYNC, ERASURE_FRESH_TABLES_MAX, ERASURE_POLL_MS, VALUE_MAX_BYTES},
    storage::{fjall_error::io_error, writeback},
};
use fjall::{AbstractTree as _, Database, Keyspace, PersistMode};
use parking_lot::Mutex;
use std::{
    cell::RefCell,
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

/// fjall begins a new journal only in a flush, and only once the current one exceeds this many bytes.
const JOURNAL_BYTES: u64 = 64_000_000;
/// The size of fjall's own tables, bytes.
const TABLE_BYTES: u64 = 64_000_000;

/// An erasure of one database. Each step ends early once `is_closing` is set.
pub(in crate::storage) struct FjallErasure<'a> {
    pub(in crate::storage) path: &'a Path,
    pub(in crate::storage) db: &'a Database,
    pub(in crate::storage) rows: &'a Keyspace,
    pub(in crate::storage) is_closing: &'a Arc<AtomicBool>,
    /// Set while fjall's worker cannot flush, because it may be waiting for the merge.
    pub(in crate::storage) is_merging: &'a Mutex<bool>,
}

fn files_in(dir: &Path) -> io::Result<BTreeSet<PathBuf>> {
    fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
}

fn check_open(is_closing: &AtomicBool) -> io::Result<()> {
    if is_closing.load(Relaxed) { Err(crate::storage::disk::closed()) } else { Ok(()) }
}

impl FjallErasure<'_> {
    /// Afterward, no file has the rows that were removed or overwritten before the call.
    pub(in crate::storage) fn run(&self, done: &dyn Fn(ErasureStep)) -> io::Result<()> {
        check_space(self.path, JOURNAL_BYTES + self.rows.disk_space() + self.db.write_buffer_size())?;
        let began_at = self.db.visible_seqno();
        self.replace_journal()?;
        done(ErasureStep::JournalReplaced);
        *self.is_merging.lock() = true;
        self.wait_for_flushes()?;
        let old = files_in(&self.tables())?;
        self.merge(began_at, &old)?;
        done(ErasureStep::Merged);
        *self.is_merging.lock() = false;
        // The check of the disk deletes them, once no scan reads them anymore.
        self.wait_until(|| Ok(files_in(&self.tables())?.is_disjoint(&old)))
    }

    fn tables(&self) -> PathBuf {
        self.rows.path().join("tables")
    }

    /// Fills the journal with removals of a row that does not exist, and flushes until fjall has deleted it.
    fn replace_journal(&self) -> io::Result<()> {
        let mut old = files_in(self.path)?;
        old.retain(|file| file.extension().is_some_and(|extension| extension == "jnl"));
        let filler = fjall::Slice::from([u8::MAX; VALUE_MAX_BYTES].as_slice());
        for _ in 0..=JOURNAL_BYTES / BYTES_PER_SYNC {
            check_open(self.is_closing)?;
            let mut batch = self.db.batch();
            (0..BYTES_PER_SYNC / VALUE_MAX_BYTES as u64).for_each(|_| batch.remove(self.rows, filler.clone()));
            batch.commit().and_then(|()| self.db.persist(PersistMode::SyncData)).map_err(io_error)?;
        }
        // The first flush may leave the journal, for the rows that have arrived since its memtable was sealed.
        for _ in 0..2 {
            self.rows.remove(filler.clone()).and_then(|()| self.rows.rotate_memtable()).map_err(io_error)?;
            self.wait_for_flushes()?;
        }
        self.wait_until(|| Ok(files_in(self.path)?.is_disjoint(&old)))
    }

    fn wait_for_flushes(&self) -> io::Result<()> {
        self.wait_until(|| Ok(self.rows.sealed_memtable_count() == 0))
    }

    /// Merges all tables, and drops the versions of rows that were replaced before `began_at`.
    fn merge(&self, began_at: fjall::SeqNo, old: &BTreeSet<PathBuf>) -> io::Result<()> {
        let abandoned = Rc::new(RefCell::new(None));
        let (rows, tables, is_closing) = (self.rows.clone(), self.tables(), Arc::clone(self.is_closing));
        let reason = Rc::clone(&abandoned);
        let may_continue = move || {
            let Err(error) = check_merge(&rows, &is_closing) else { return true };
            // No other merge is running, and with this lock no flush. Files that are not tables of the tree are thus this merge's output.
            let _no_flush = rows.tree.get_flush_lock();
            let mut output = files_in(&tables).unwrap_or_default();
            rows.tree
                .current_version()
                .iter_tables()
                .for_each(|table| _ = output.remove(&tables.join(table.id().to_string())));
            *reason.borrow_mut() = Some((error, output));
            false
        };
        let merged = writeback::merge_while(may_continue, || self.rows.tree.major_compact(TABLE_BYTES, began_at));
        let Some((reason, output)) = abandoned.take() else { return merged.map_err(|error| io_error(error.into())) };
        let newest_old = old.iter().filter_map(|file| table_id(file)).max();
        // Older ones may be replaced tables that a scan still reads.
        output.iter().filter(|file| table_id(file) > newest_old).try_for_each(fs::remove_file)?;
        Err(reason)
    }

    fn wait_until(&self, condition: impl Fn() -> io::Result<bool>) -> io::Result<()> {
        while !condition()? {
            check_open(self.is_closing)?;
            // This fails if fjall's worker has.
            self.db.persist(PersistMode::Buffer).map_err(io_error)?;
            std::thread::sleep(Duration::from_millis(ERASURE_POLL_MS));
        }
        Ok(())
    }
}

fn table_id(file: &Path) -> Option<u64> {
    file.file_name()?.to_str()?.parse().ok()
}

/// Fails if the merge must give way to the node's own work.
fn check_merge(rows: &Keyspace, is_closing: &AtomicBool) -> io::Result<()> {
    check_open(is_closing)?;
    if rows.tree.l0_run_count() >= ERASURE_FRESH_TABLES_MAX {
        return Err(io::Error::other(
            "too much was written during the merge of the state store; add nodes, or use faster disks",
        ));
    }
    check_space(rows.path(), 0)
}
