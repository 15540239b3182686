//! Lets a machine die at any step, by a kill or a power cut, and compares what the next start finds with what was acknowledged.

use super::*;
use crate::storage::disk::ChangedRow;
use crate::storage::metadata::Digest;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

type Content = BTreeMap<Vec<u8>, Vec<u8>>;
type Rows = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// So small that a few batches need a checkpoint of several steps.
const SMALL: Thresholds = Thresholds { rotate: 400, batch: 60 };
const BATCHES: u64 = 40;

fn write(content: &mut Content, rows: &Rows) {
    for (key, value) in rows {
        match value {
            Some(value) => content.insert(key.clone(), value.clone()),
            None => content.remove(key),
        };
    }
}

/// Bytes of a file, or the change of some.
#[derive(Default)]
struct FileState {
    bytes: Vec<u8>,
    synced: Vec<u8>,
    /// What was written since the last sync.
    since: Vec<(usize, Vec<u8>)>,
}

fn write_bytes(content: &mut Vec<u8>, place: usize, bytes: &[u8]) {
    content.resize(content.len().max(place + bytes.len()), 0);
    content[place..place + bytes.len()].copy_from_slice(bytes);
}

/// A machine with a database and two files.
struct Machine {
    /// How many more steps it does before it dies.
    steps: u64,
    rows: Content,
    synced: Content,
    since: Vec<Rows>,
    files: [FileState; 2],
}

impl Machine {
    fn step(&mut self) -> io::Result<()> {
        self.steps = self.steps.checked_sub(1).ok_or_else(|| io::Error::other("the machine is dead"))?;
        Ok(())
    }

    /// Starts the machine again. After a power cut, only some of what was not synced is there.
    fn restart(&mut self, power_cut: bool, rng: &mut ChaCha8Rng) {
        if power_cut {
            self.rows = self.synced.clone();
            let kept = rng.random_range(0..=self.since.len());
            self.since.drain(..).take(kept).for_each(|rows| write(&mut self.rows, &rows));
            for file in &mut self.files {
                file.bytes = file.synced.clone();
                for (place, bytes) in file.since.drain(..) {
                    let kept = rng.random_range(0..=bytes.len());
                    write_bytes(&mut file.bytes, place, &bytes[..kept]);
                }
            }
        }
        // A start syncs what it finds.
        (self.synced, self.since) = (self.rows.clone(), Vec::new());
        for file in &mut self.files {
            (file.synced, file.since) = (file.bytes.clone(), Vec::new());
        }
    }
}

struct Database(Arc<Mutex<Machine>>);

impl Disk for Database {
    fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        Ok(self.0.lock().rows.get(key).map(|value| value.as_slice().into()))
    }
    fn scan(&self, from: &[u8], to: &[u8]) -> Scan {
        let machine = self.0.lock();
        let rows = machine.rows.range(from.to_vec()..to.to_vec());
        let rows: Vec<_> = rows.map(|(key, value)| Ok((key.as_slice().into(), value.as_slice().into()))).collect();
        Box::new(rows.into_iter())
    }
    fn apply(&self, batch: Batch) -> io::Result<()> {
        let mut machine = self.0.lock();
        machine.step()?;
        let plain = |(key, value): ChangedRow| (key.to_vec(), value.map(|value| value.to_vec()));
        let rows = batch.into_rows().into_iter().map(plain).collect();
        write(&mut machine.rows, &rows);
        machine.since.push(rows);
        Ok(())
    }
    fn flush(&self) -> io::Result<()> {
        Ok(())
    }
    fn sync(&self) -> io::Result<()> {
        let mut machine = self.0.lock();
        machine.step()?;
        machine.synced = machine.rows.clone();
        machine.since.clear();
        Ok(())
    }
    fn close(&self) {}
}

struct SimFile(Arc<Mutex<Machine>>, usize);

impl WalFile for SimFile {
    fn content(&self) -> io::Result<Vec<u8>> {
        Ok(self.0.lock().files[self.1].bytes.clone())
    }
    fn write(&self, place: u64, bytes: &[u8]) -> io::Result<()> {
        let mut machine = self.0.lock();
        machine.step()?;
        let file = &mut machine.files[self.1];
        write_bytes(&mut file.bytes, place as usize, bytes);
        file.since.push((place as usize, bytes.to_vec()));
        Ok(())
    }
    fn sync(&self) -> io::Result<()> {
        let mut machine = self.0.lock();
        machine.step()?;
        let file = &mut machine.files[self.1];
        file.synced = file.bytes.clone();
        file.since.clear();
        Ok(())
    }
}

fn open_on(machine: &Arc<Mutex<Machine>>) -> io::Result<WalDisk<SimFile>> {
    open_with(machine, SMALL)
}

fn open_with(machine: &Arc<Mutex<Machine>>, amounts: Thresholds) -> io::Result<WalDisk<SimFile>> {
    let files = [0, 1].map(|n| SimFile(Arc::clone(machine), n));
    WalDisk::recover(Arc::new(Database(Arc::clone(machine))), files, amounts)
}

fn content(disk: &dyn Disk) -> Content {
    disk.scan(&[], &[u8::MAX]).map(|row| row.map(|(key, value)| (key.to_vec(), value.to_vec())).unwrap()).collect()
}

fn changes(round: u64, rng: &mut ChaCha8Rng) -> Rows {
    let mut rows: Rows = (0..rng.random_range(1..6))
        .map(|_| {
            let value = rng.random_bool(0.7).then(|| vec![round as u8; rng.random_range(1..30)]);
            (vec![1, rng.random_range(0..12)], value)
        })
        .collect();
    rows.push((key::LAST_BATCH.to_vec(), Some(BatchRow { number: round, digest: Digest::default() }.sealed())));
    rows
}

fn write_batch(disk: &dyn Disk, rows: Rows) -> io::Result<()> {
    let mut batch = Batch::default();
    rows.into_iter().for_each(|(key, value)| batch.set(key, value));
    disk.apply(batch)?;
    disk.flush()?;
    disk.sync()
}

/// Writes batches with one machine that dies repeatedly. Returns how often it died.
fn run_with_crashes(seed: u64) -> u64 {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let machine = Machine {
        steps: 0,
        rows: Content::new(),
        synced: Content::new(),
        since: Vec::new(),
        files: [FileState::default(), FileState::default()],
    };
    let machine = Arc::new(Mutex::new(machine));
    // The content after each batch.
    let mut after = vec![Content::new()];
    let (mut acknowledged, mut deaths) = (0, 0);
    while acknowledged < BATCHES {
        machine.lock().steps = rng.random_range(0..200);
        if let Ok(disk) = open_on(&machine) {
            let found = content(&disk);
            let round = found.get(key::LAST_BATCH).map_or(0, |row| BatchRow::opened(row).unwrap().number);
            assert!(round >= acknowledged, "seed {seed}: {acknowledged} was acknowledged, {round} is there");
            assert_eq!(found, after[round as usize], "seed {seed}, round {round}");
            after.truncate(round as usize + 1);
            acknowledged = round;
            while acknowledged < BATCHES {
                let rows = changes(acknowledged + 1, rng);
                let mut next = after[acknowledged as usize].clone();
                write(&mut next, &rows);
                after.push(next);
                if write_batch(&disk, rows).is_err() {
                    break;
                }
                acknowledged += 1;
                assert_eq!(content(&disk), after[acknowledged as usize], "seed {seed}, reading round {acknowledged}");
                if rng.random_bool(0.1) {
                    if disk.wipe().is_err() {
                        break;
                    }
                    assert!(
                        machine.lock().files.iter().all(|file| file.synced.iter().all(|byte| *byte == 0)),
                        "seed {seed}"
                    );
                }
            }
        }
        deaths += 1;
        let power_cut = rng.random_bool(0.5);
        machine.lock().restart(power_cut, rng);
    }
    deaths
}

#[test]
fn every_acknowledged_batch_survives_a_machine_crash_at_any_point() {
    let deaths: u64 = (0..300).map(run_with_crashes).sum();
    assert!(deaths > 600, "only {deaths} deaths");
}

#[test]
fn after_a_clean_close_the_database_is_complete_without_its_wal() {
    let dir = tempfile::tempdir().unwrap();
    let rng = &mut ChaCha8Rng::seed_from_u64(1);
    let mut wanted = Content::new();
    for rounds in [1..=5, 6..=9] {
        let disk = open(dir.path()).unwrap();
        assert_eq!(content(&*disk), wanted);
        for round in rounds {
            let rows = changes(round, rng);
            write(&mut wanted, &rows);
            write_batch(&*disk, rows).unwrap();
        }
        disk.close();
        let database = packed_disk::open(dir.path()).unwrap();
        assert_eq!(content(&*database), wanted);
        database.close();
    }
}

#[test]
fn writes_beyond_the_wal_capacity_are_recovered_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let wanted = |round: u64| (vec![2, (round % 50) as u8], vec![round as u8; 4_000]);
    let disk = open(dir.path()).unwrap();
    for round in 1..=2_000 {
        let (key, value) = wanted(round);
        let number = BatchRow { number: round, digest: Digest::default() }.sealed();
        write_batch(&*disk, vec![(key, Some(value)), (key::LAST_BATCH.to_vec(), Some(number))]).unwrap();
    }
    drop(disk); // as after a crash: nothing is put into the database
    let disk = open(dir.path()).unwrap();
    let rows: Content = (1_951..=2_000).map(wanted).collect();
    let mut found = content(&*disk);
    assert_eq!(BatchRow::opened(&found.remove(key::LAST_BATCH).unwrap()).unwrap().number, 2_000);
    assert_eq!(found, rows);
    disk.close();
}

fn new_machine() -> Arc<Mutex<Machine>> {
    let files = [FileState::default(), FileState::default()];
    let (rows, synced, since) = (Content::new(), Content::new(), Vec::new());
    Arc::new(Mutex::new(Machine { steps: u64::MAX, rows, synced, since, files }))
}

fn write_numbered(disk: &dyn Disk, round: u64, mut rows: Rows) {
    rows.push((key::LAST_BATCH.to_vec(), Some(BatchRow { number: round, digest: Digest::default() }.sealed())));
    write_batch(disk, rows).unwrap();
}

#[test]
fn a_delete_is_checkpointed_to_the_database_without_further_writes() {
    let machine = new_machine();
    let disk = open_on(&machine).unwrap();
    write_numbered(&disk, 1, vec![(vec![1, 1], Some(vec![7]))]);
    disk.shared.rotate_if_synced();
    disk.shared.checkpoint().unwrap();
    assert_eq!(machine.lock().synced.get(&vec![1, 1]), Some(&vec![7]));
    write_numbered(&disk, 2, vec![(vec![1, 1], None)]);
    disk.shared.rotate_if_synced();
    disk.shared.checkpoint().unwrap();
    assert_eq!(machine.lock().synced.get(&vec![1, 1]), None);
}

#[test]
fn a_wal_rotation_waits_until_the_previous_one_is_checkpointed() {
    let machine = new_machine();
    let disk = open_on(&machine).unwrap();
    for round in 1..=2 {
        write_numbered(&disk, round, vec![(vec![1, round as u8], Some(vec![7]))]);
        disk.shared.rotate_if_synced();
    }
    disk.shared.checkpoint().unwrap();
    assert_eq!(machine.lock().synced.get(&vec![1, 1]), Some(&vec![7]));
    assert_eq!(content(&disk).len(), 3);
}

#[test]
fn however_many_rows_have_changed_a_range_is_read_once() {
    let disk = open_with(&new_machine(), Thresholds { rotate: 30_000, ..SMALL }).unwrap();
    let key = |n: u64| vec![1, (n / 200) as u8, (n % 200) as u8];
    let mut wanted = Content::new();
    let mut round = 0;
    // Some rows are in the database, some wait for a checkpoint, and some are newer. Every seventh is removed again.
    for step in [3, 2, 5] {
        for n in (0..1_000).filter(|n| n % step == 0) {
            round += 1;
            let value = (n % 7 != 0 || step == 3).then(|| vec![step as u8]);
            write(&mut wanted, &vec![(key(n), value.clone())]);
            write_numbered(&disk, round, vec![(key(n), value)]);
        }
    }
    let found = disk.scan(&key(100), &key(900)).map(Result::unwrap).map(|(key, value)| (key.to_vec(), value.to_vec()));
    assert!(found.eq(wanted.range(key(100)..key(900)).map(|(key, value)| (key.clone(), value.clone()))));
}

#[test]
fn writes_continue_at_the_pace_of_a_slow_checkpoint() {
    let disk = Arc::new(open_with(&new_machine(), Thresholds { rotate: 10_000, ..SMALL }).unwrap());
    let write = |disk: &WalDisk<SimFile>, n: u64| write_numbered(disk, n, vec![(vec![1, n as u8], Some(vec![7; 950]))]);
    write(&disk, 1);
    assert!(!disk.is_checkpointing());
    disk.shared.rotate_if_synced();
    assert!(disk.is_checkpointing());
    // The test plays the checkpoint thread.
    *disk.thread.lock() = Some(std::thread::spawn(|| {}));
    assert!(disk.admits_bulk());
    (2..=6).for_each(|n| write(&disk, n));
    assert!(!disk.admits_bulk(), "the file is half full, and the checkpoint has not advanced");
    disk.shared.advance(0.5);
    assert!(disk.admits_bulk());
    let own = Arc::clone(&disk);
    let writer = std::thread::spawn(move || (7..=25).for_each(|n| write(&own, n)));
    let deadline = Instant::now() + Duration::from_secs(30);
    while disk.checkpoint_waits().0 == 0 {
        assert!(Instant::now() < deadline, "no write has waited");
        std::thread::sleep(Duration::from_millis(1));
    }
    let len = disk.shared.wal_bytes.load(atomic::Ordering::Relaxed);
    assert!((15_000..16_100).contains(&len), "the first wait came at {len} bytes");
    disk.shared.checkpoint().unwrap();
    writer.join().unwrap();
    assert_eq!(content(&*disk).len(), 26);
}
