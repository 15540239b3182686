//! Estimates how much fjall's leveled compaction writes in one merge. The inputs stay on the disk until it ends.
//!
//! The constants are fjall's defaults, which every existing database has stored.

/// The size of the tables that a merge writes.
const TABLE_BYTES: u64 = 64 << 20;
/// Level 0 is merged at this number of tables. The next level in use holds as many.
const LEVEL_TABLES: u64 = 4;
/// Each further level is this many times larger.
const LEVEL_RATIO: u64 = 10;

/// The tables of a database.
pub(super) struct Levels {
    /// The tables in level 0, and the memtables that are about to become one.
    pub fresh_tables: u64,
    /// The size of level 0.
    pub fresh_bytes: u64,
    /// The sizes of the other levels that are in use, from the top.
    pub lower: Vec<u64>,
}

impl Levels {
    /// Whether one more flush may start a merge.
    pub(super) fn is_merge_due(&self) -> bool {
        self.fresh_tables + 1 >= LEVEL_TABLES || self.lower.len() > 1
    }

    /// The size of the largest merge that may come next.
    pub(super) fn merge_bytes(&self) -> u64 {
        // Users are hashed, so level 0 overlaps all of the next level. A last level that is full gets a new one above it instead.
        let first = match self.lower[..] {
            [] => 0,
            [last] => last.min(LEVEL_TABLES * TABLE_BYTES),
            [first, ..] => first,
        };
        // Further down, one table is merged with its share of the next level, and with a neighbor at each end.
        let deeper = self.lower.windows(2).map(|pair| {
            let tables = (pair[0] / TABLE_BYTES).max(LEVEL_TABLES);
            ((pair[1] / tables).min(LEVEL_RATIO * TABLE_BYTES) + 3 * TABLE_BYTES).min(pair[0] + pair[1])
        });
        deeper.fold(self.fresh_bytes + first, u64::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_merge_grows_with_the_database_up_to_a_limit() {
        let merge_mib = |lower: &[u64]| {
            let lower = lower.iter().map(|mib| mib << 20).collect();
            Levels { fresh_tables: 3, fresh_bytes: 48 << 20, lower }.merge_bytes() >> 20
        };
        let levels: [&[u64]; 5] = [&[], &[100], &[9_000], &[256, 1_000], &[256, 2_560, 90_000]];
        assert_eq!(levels.map(merge_mib), [48, 148, 304, 442, 832]);
    }
}
