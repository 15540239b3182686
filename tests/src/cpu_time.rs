//! The CPU time that other processes have used, from the operating system.

use std::{fs, process::Command, sync::OnceLock, time::Duration};

/// How many clock ticks `/proc` counts in a second.
fn ticks_per_second() -> f64 {
    static TICKS: OnceLock<f64> = OnceLock::new();
    *TICKS.get_or_init(|| {
        let printed = Command::new("getconf").arg("CLK_TCK").output().ok();
        printed.and_then(|o| String::from_utf8_lossy(&o.stdout).trim().parse().ok()).unwrap_or(100.0)
    })
}

/// The CPU time of a process so far, in user mode and in the kernel. These are the fields 14 and 15 of `/proc/PID/stat`, which are
/// counted here from the end of the name in parentheses. They are exact to a clock tick, 10 ms.
///
/// # Panics
/// If the process is not running, or this is not Linux.
#[must_use]
pub fn cpu_time(process: u32) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("a running process");
    let behind = stat.rsplit_once(')').expect("a name").1;
    let fields: Vec<&str> = behind.split_ascii_whitespace().collect();
    let ticks: u64 = [11, 12].iter().filter_map(|at| fields.get(*at)?.parse::<u64>().ok()).sum();
    Duration::from_secs_f64(ticks as f64 / ticks_per_second())
}
