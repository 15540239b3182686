//! Reads the memory limits that the system sets for this process, and the kernel memory that its cgroup is charged for.

use rustix::process::{Resource, getrlimit};
use std::{fs, io, path::Path};

/// The limits at one time, bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct SystemLimits {
    pub machine: u64,
    /// `RLIMIT_DATA`.
    pub data: Option<u64>,
    /// `None` unless its limit is below the machine's memory.
    pub cgroup: Option<Cgroup>,
}

/// A cgroup with a limit. All numbers are bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cgroup {
    pub limit: u64,
    pub sockets: u64,
    /// Other kernel memory that cannot be reclaimed.
    pub kernel: u64,
}

impl SystemLimits {
    /// Keeps the `last` cgroup if its files cannot be read: a flood of connections may take all file descriptors.
    pub(super) fn read(last: Option<Cgroup>) -> Self {
        let cgroup =
            fs::read_to_string("/proc/self/cgroup").and_then(|own| read_cgroup(&own, Path::new("/sys/fs/cgroup")));
        let machine = machine_bytes();
        let cgroup = cgroup.unwrap_or(last).filter(|cgroup| cgroup.limit < machine);
        Self { machine, data: getrlimit(Resource::Data).current, cgroup }
    }

    pub(super) fn smallest(self) -> u64 {
        self.data.into_iter().chain(self.cgroup.map(|cgroup| cgroup.limit)).fold(self.machine, u64::min)
    }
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

fn read_if_visible(file: &Path) -> io::Result<Option<String>> {
    match fs::read_to_string(file) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) => Ok(None),
        text => text.map(Some),
    }
}

fn stat_field(stat: &str, name: &str) -> Option<u64> {
    stat.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

/// The lowest limit of the process's cgroup and its ancestors, in version 1 or 2. A container may see its own cgroup as `root`.
fn read_cgroup(own: &str, root: &Path) -> io::Result<Option<Cgroup>> {
    let (mut limits, mut stat) = (Vec::new(), None);
    for (controllers, path) in own.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/")) {
        let (mount, files) = match controllers {
            "" => (root.to_owned(), &["memory.max", "memory.high"][..]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                (root.join("memory"), &["memory.limit_in_bytes"][..])
            }
            _ => continue,
        };
        for dir in Path::new(path).ancestors().map(|cgroup| mount.join(cgroup)) {
            for file in files {
                limits.extend(read_if_visible(&dir.join(file))?.and_then(|text| text.trim().parse::<u64>().ok()));
            }
            if !controllers.is_empty() {
                // It includes the limits of ancestors that a container cannot see.
                let stat = read_if_visible(&dir.join("memory.stat"))?;
                limits.extend(stat.and_then(|stat| stat_field(&stat, "hierarchical_memory_limit")));
            }
            // Version 1 charges sockets to another limit. The statistics of an ancestor include other services.
            if controllers.is_empty() && stat.is_none() {
                stat = Some(dir.join("memory.stat")).filter(|file| file.exists());
            }
        }
    }
    let Some(limit) = limits.into_iter().min() else { return Ok(None) };
    let stat = stat.map_or(Ok(None), |file| read_if_visible(&file))?.unwrap_or_default();
    let field = |name: &str| stat_field(&stat, name).unwrap_or(0);
    // Kernels before 5.18 report only the parts.
    let parts = ["kernel_stack", "pagetables", "percpu", "slab_unreclaimable"].into_iter().map(field).sum();
    let kernel = field("kernel").saturating_sub(field("slab_reclaimable")).max(parts);
    Ok(Some(Cgroup { limit, sockets: field("sock"), kernel }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_and_the_nearest_statistics_count() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("a/b/c/memory.max", "max"),
            ("a/b/memory.max", "900"),
            ("a/b/memory.stat", "file 99\nkernel_stack 2\nkernel 30\nsock 40\nslab_reclaimable 20"),
            ("a/d/memory.high", "600"),
            ("a/memory.max", "700"),
            ("a/memory.stat", "kernel_stack 2\nsock 80\nslab_reclaimable 20\nslab_unreclaimable 3"),
            ("memory/memory.limit_in_bytes", "500"),
            ("memory/task/memory.stat", "rss 9\nhierarchical_memory_limit 400\nhierarchical_memsw_limit 800"),
        ] {
            fs::create_dir_all(root.path().join(file).parent().unwrap()).unwrap();
            fs::write(root.path().join(file), format!("{text}\n")).unwrap();
        }
        let found = ["0::/a/b/c", "0::/a/d", "0::/other", "5:cpu:/a\n4:memory:/docker/id\n0::/", "4:memory:/task", ""]
            .map(|own| read_cgroup(own, root.path()).unwrap().map(|found| (found.limit, found.sockets, found.kernel)));
        assert_eq!(found, [Some((700, 40, 10)), Some((600, 80, 5)), None, Some((500, 0, 0)), Some((400, 0, 0)), None]);
    }
}
