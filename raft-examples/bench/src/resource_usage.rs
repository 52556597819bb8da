//! Reads processor time and memory of this process, and of processes that it has started.

use std::fs;

/// Returns the maximum resident memory since the last reset in bytes, or zero if there is no `/proc`.
fn peak_rss_bytes() -> u64 {
    peak_rss_bytes_of("self").unwrap_or(0)
}

fn peak_rss_bytes_of(id: &str) -> Option<u64> {
    parse_peak_rss(&fs::read_to_string(format!("/proc/{id}/status")).ok()?)
}

/// Measures the processor time and memory of a run: those of this process, and of the nodes if they are processes.
#[derive(Debug, Clone, Default)]
pub(super) struct ResourceMeter {
    nodes: Vec<u32>,
}

impl ResourceMeter {
    /// Returns a meter for this process and for the node processes with these process ids.
    pub(super) fn with_nodes(nodes: impl IntoIterator<Item = u32>) -> Self {
        Self { nodes: nodes.into_iter().collect() }
    }

    /// Returns the processor time that this process and the node processes have used so far.
    pub(super) fn cpu_seconds(&self) -> f64 {
        cpu_seconds() + self.node_cpu_seconds()
    }

    /// Returns the processor time of the node processes alone.
    pub(super) fn node_cpu_seconds(&self) -> f64 {
        self.nodes.iter().map(|id| cpu_seconds_of(&id.to_string())).sum()
    }

    /// Returns the present resident memory of this process and the node processes together.
    pub(super) fn resident_bytes(&self) -> u64 {
        resident_bytes() + self.nodes.iter().map(|id| resident_bytes_of(&id.to_string())).sum::<u64>()
    }

    /// Returns the present memory of the largest node, or `None` if the nodes are not processes.
    pub(super) fn node_resident_bytes(&self) -> Option<u64> {
        self.nodes.iter().map(|id| resident_bytes_of(&id.to_string())).max()
    }

    /// Returns the maximum memory that a node has ever used, or `None` if the nodes are not processes.
    pub(super) fn node_peak_rss_bytes(&self) -> Option<u64> {
        self.nodes.iter().filter_map(|id| peak_rss_bytes_of(&id.to_string())).max()
    }
}

/// Returns the present resident memory in bytes, or zero if there is no `/proc`.
pub(super) fn resident_bytes() -> u64 {
    resident_bytes_of("self")
}

fn resident_bytes_of(id: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
    parse_kib(&status, "VmRSS:").unwrap_or(0)
}

/// The memory of this process during a run. It includes memory that the allocator has kept from earlier runs.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemoryUsage {
    /// Resident memory at the beginning of the run.
    pub(super) before_bytes: u64,
    /// Maximum resident memory during the run.
    pub(super) peak_bytes: u64,
}

impl MemoryUsage {
    /// Begins a run: resets the maximum that the system has recorded for this process. If the system does not allow
    /// that, the result includes the maximum of earlier runs.
    pub(super) fn watch() -> Self {
        // Writing 5 resets the maximum resident memory (VmHWM); see proc(5).
        let _ = fs::write("/proc/self/clear_refs", "5");
        Self { before_bytes: resident_bytes(), peak_bytes: 0 }
    }

    /// Ends the run, and reads the maximum resident memory.
    pub(super) fn read_peak(self) -> Self {
        Self { peak_bytes: peak_rss_bytes(), ..self }
    }
}

fn parse_peak_rss(status: &str) -> Option<u64> {
    parse_kib(status, "VmHWM:")
}

/// Finds the line that begins with `name` in a status file of `/proc`. Returns its value in bytes.
fn parse_kib(status: &str, name: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib * 1024)
}

/// Returns the processor time of this process in seconds, or zero if there is no `/proc`.
pub(super) fn cpu_seconds() -> f64 {
    cpu_seconds_of("self")
}

/// Returns the processor time of another process in seconds.
fn cpu_seconds_of(id: &str) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
    parse_cpu_ticks(&stat).map_or(0.0, |ticks| ticks as f64 / TICKS_PER_SECOND)
}

/// Returns the processor time of the calling thread in seconds, or zero if the system does not report it.
pub(super) fn thread_cpu_seconds() -> f64 {
    let statistics = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanoseconds = statistics.split_whitespace().next().and_then(|field| field.parse::<u64>().ok());
    nanoseconds.map_or(0.0, |nanoseconds| nanoseconds as f64 / 1e9)
}

/// The unit of the times in `/proc` (USER_HZ). It is the same on every Linux system.
const TICKS_PER_SECOND: f64 = 100.0;

/// Adds the user and system time, which are the fields 14 and 15. They are counted after the process name, because that
/// may contain any character.
fn parse_cpu_ticks(stat: &str) -> Option<u64> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peak_memory_is_read_in_kib() {
        assert_eq!(parse_peak_rss("VmPeak:\t  900 kB\nVmHWM:\t  12 kB\nVmRSS:\t 11 kB\n"), Some(12 * 1024));
        assert_eq!(parse_peak_rss(""), None);
    }

    #[test]
    fn cpu_time_is_parsed_after_any_process_name() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 4194304 100 0 0 0 250 50 0 0 20 0 1 0 100 0 0";
        assert_eq!(parse_cpu_ticks(stat), Some(300));
        assert_eq!(parse_cpu_ticks(""), None);
    }
}
