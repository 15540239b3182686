//! The thresholds at which a node protects its memory and its disk.

/// Memory usage from which a node warns and evicts users, in percent of its limit.
pub(crate) const MEMORY_HIGH_PERCENT: u64 = 80;
/// From here on it rejects growth. The rest is for the clients that it has, and for work in flight.
pub(crate) const MEMORY_FULL_PERCENT: u64 = 90;
/// From here on it rejects resumes too.
pub(crate) const MEMORY_EXHAUSTED_PERCENT: u64 = 97;
/// The share of the limit that resident users keep at [`MEMORY_FULL_PERCENT`], so that not every request reads the disk.
pub(crate) const RESIDENT_MIN_PERCENT: u64 = 10;
/// How long a measurement of the memory is used, ms. It takes microseconds, and a flood allocates about 1 MB in this time.
pub(crate) const MEMORY_SAMPLE_MS: u64 = 5;
/// How often the system's limits are read with and without a cgroup limit, ms. That takes about ten files, but socket buffers fill quickly.
pub(crate) const MEMORY_LIMITS_MS: [u64; 2] = [200, 1_000];
/// While socket buffers take less of the limit, only a full node closes stalled readers early. Their reconnects would cost more.
pub(crate) const MEMORY_SHEDDING_MIN_PERCENT: u64 = 1;
/// How long socket buffers alone do not make the memory full, ms. Stalled readers are closed and reset within 4 s.
pub(crate) const MEMORY_SHEDDING_MS: u64 = 5_000;

/// A disk is full below this share of free space, or below [`DISK_FULL_MAX_BYTES`] if that is less.
pub(crate) const DISK_FULL_PERCENT: u64 = 5;
/// Enough for the Raft logs. The state store asks for more if a merge needs it.
pub(crate) const DISK_FULL_MAX_BYTES: u64 = 1 << 30;
/// The largest reserve file. Half of it holds the journal and the memtables that a start writes out.
pub(crate) const DISK_RESERVE_MAX_BYTES: u64 = 256 << 20;
/// With more free space than this, a disk has no reserve and is checked less often: filling it takes longer than a check.
pub(crate) const DISK_LOW_BYTES: u64 = 4 << 30;
/// How often the free space is checked below and above that, ms. A node writes a few MB in the shorter time.
pub(crate) const DISK_CHECK_MS: [u64; 2] = [50, 1_000];

/// How often a node applies the pressure to its partitions, and reports its own while it has any, ms.
pub(crate) const PRESSURE_INTERVAL_MS: u64 = 100;
/// How long a peer's report counts, ms. A node that has restarted without pressure sends none.
pub(crate) const PRESSURE_VALID_MS: u64 = 3_000;
