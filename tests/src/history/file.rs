//! Histories as files with one JSON record per line. A failed run is kept this way and can be checked again.

use super::{History, Record};
use std::{
    fs::File,
    io::{self, BufRead, BufReader, BufWriter, Write},
    path::Path,
};

impl History {
    /// Writes the history to `path` and replaces an existing file.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn keep(&self, path: &Path) -> io::Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        self.write_to(&mut file)?;
        file.flush()
    }

    fn write_to(&self, out: &mut impl Write) -> io::Result<()> {
        let mut line = |record: Record| {
            serde_json::to_writer(&mut *out, &record)?;
            out.write_all(b"\n")
        };
        line(Record::Guarantees(self.guarantees.clone()))?;
        self.faults.iter().try_for_each(|r| line(Record::Fault(r.clone())))?;
        self.lost_partitions.iter().try_for_each(|r| line(Record::LostPartitions(r.clone())))?;
        self.ops.iter().try_for_each(|r| line(Record::Op(r.clone())))?;
        self.links.iter().try_for_each(|r| line(Record::Link(r.clone())))?;
        self.sightings.iter().try_for_each(|r| line(Record::Sighting(r.clone())))?;
        self.lives.iter().try_for_each(|r| line(Record::Life(r.clone())))?;
        self.roles.iter().try_for_each(|r| line(Record::Role(r.clone())))?;
        self.reads.iter().try_for_each(|r| line(Record::Read(r.clone())))?;
        self.pages.iter().try_for_each(|r| line(Record::Pages(r.clone())))?;
        self.samples.iter().try_for_each(|r| line(Record::Sample(r.clone())))?;
        self.groups.iter().try_for_each(|r| line(Record::Group(r.clone())))?;
        self.quiet_at.map_or(Ok(()), |at| line(Record::Quiet { at }))?;
        self.findings.iter().try_for_each(|what| line(Record::Finding { what: what.clone() }))?;
        self.failures.iter().try_for_each(|what| line(Record::Failure { what: what.clone() }))?;
        if self.dropped > 0 { line(Record::Dropped { count: self.dropped }) } else { Ok(()) }
    }

    /// Reads a history that [`keep`](Self::keep) wrote.
    ///
    /// # Errors
    /// If the file cannot be read, or a line is not a record; contains the line number.
    pub fn kept(path: &Path) -> io::Result<Self> {
        let mut history = Self::default();
        for (number, line) in (1..).zip(BufReader::new(File::open(path)?).lines()) {
            let record = serde_json::from_str(&line?)
                .map_err(|e| io::Error::new(io::ErrorKind::InvalidData, format!("line {number}: {e}")))?;
            history.push(record);
        }
        Ok(history)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample::holding;

    #[test]
    fn a_saved_history_is_read_back_in_full() {
        let mut history = holding();
        history.dropped = 3;
        history.findings.push("n2 ended by itself".into());
        history.failures.push("a cut hit no packet".into());
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("run.jsonl");
        history.keep(&path).expect("a file");
        assert_eq!(History::kept(&path).expect("a history"), history);
    }

    #[test]
    fn the_error_for_a_malformed_record_names_its_line() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("run.jsonl");
        std::fs::write(&path, "{\"record\":\"quiet\",\"at\":1}\n{}\n").expect("a file");
        let refused = History::kept(&path).expect_err("no record");
        assert!(refused.to_string().contains("line 2"), "{refused}");
    }

    #[test]
    fn records_beyond_the_limit_are_counted_and_dropped() {
        let mut history = History::default();
        for record in holding().roles.iter().cloned().map(Record::Role).take(3) {
            history.push_within(record, 2);
        }
        assert_eq!((history.roles.len(), history.dropped), (2, 1));
    }
}
