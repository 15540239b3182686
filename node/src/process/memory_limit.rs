//! Detects how much memory the process may use.

use rustix::process::{Resource, getrlimit};
use std::{fs, path::Path};

/// The smallest of the cgroup limit, `RLIMIT_DATA` and the machine's memory, bytes.
pub(super) fn detect() -> u64 {
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limits = [cgroup_limit(&cgroups, Path::new("/sys/fs/cgroup")), getrlimit(Resource::Data).current];
    limits.into_iter().flatten().fold(machine_bytes(), u64::min)
}

/// A system call, because systemd's `ProcSubset=pid` hides `/proc/meminfo`.
#[cfg(target_os = "linux")]
fn machine_bytes() -> u64 {
    let system = rustix::system::sysinfo();
    u64::try_from(u128::from(system.totalram) * u128::from(system.mem_unit)).unwrap_or(u64::MAX)
}

/// Other systems are used for development, and have at least this much.
#[cfg(not(target_os = "linux"))]
fn machine_bytes() -> u64 {
    4 << 30
}

/// The lowest limit of the process's cgroup and its ancestors, in version 1 or 2. A container may see its own cgroup as `root`.
fn cgroup_limit(cgroups: &str, root: &Path) -> Option<u64> {
    let limits = cgroups.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (mount, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => (root.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let limit = |cgroup| fs::read_to_string(mount.join(cgroup).join(file)).ok()?.trim().parse::<u64>().ok();
        Path::new(path).ancestors().filter_map(limit).min()
    });
    limits.min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_on_the_way_to_the_root_counts() {
        let root = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("a/b/c/memory.max", "max"),
            ("a/b/memory.max", "900"),
            ("a/memory.max", "700"),
            ("memory/memory.limit_in_bytes", "500"),
        ] {
            fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            fs::write(root.path().join(file), format!("{limit}\n")).unwrap();
        }
        let limits = ["0::/a/b/c", "0::/other", "5:cpu:/a\n4:memory:/docker/id\n0::/", ""]
            .map(|text| cgroup_limit(text, root.path()));
        assert_eq!(limits, [Some(700), None, Some(500), None]);
    }
}
