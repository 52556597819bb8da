//! Measures the time that runs take.

use std::fs;
use std::time::{Duration, Instant};

/// The time that runs have taken.
#[derive(Debug, Clone)]
pub struct RunTime {
    /// Elapsed real time.
    pub took: Duration,
    /// Processor time, if the operating system provides it.
    pub cpu: Option<Duration>,
    /// Number of simulations that run at the same time.
    pub jobs: usize,
}

/// The real time and the processor time at the beginning of a measurement.
pub(super) struct Stopwatch {
    begun: Instant,
    cpu: Option<Duration>,
}

impl Stopwatch {
    pub(super) fn start() -> Self {
        Self { begun: Instant::now(), cpu: cpu_time() }
    }

    pub(super) fn real_time(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(super) fn elapsed(&self, jobs: usize) -> RunTime {
        let cpu = self.cpu.zip(cpu_time()).map(|(before, after)| after.saturating_sub(before));
        RunTime { took: self.begun.elapsed(), cpu, jobs }
    }
}

impl RunTime {
    /// Returns the processor time in seconds. It says more than the elapsed time, because other programs may use the
    /// machine as well.
    pub(super) fn core_seconds(&self) -> f64 {
        let wall = self.took.as_secs_f64() * self.jobs as f64;
        self.cpu.filter(|cpu| !cpu.is_zero()).map_or(wall, |cpu| cpu.as_secs_f64()).max(1e-9)
    }
}

/// The unit in which Linux reports processor time.
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns the processor time of this process, including threads that have ended. Returns `None` without procfs.
fn cpu_time() -> Option<Duration> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // Skip the name of the program, the 2nd field, because it may contain any character. The next field is the state,
    // the 3rd. The processor times, utime and stime, are the 14th and 15th.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks: u64 = fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?;
    Some(Duration::from_secs_f64(ticks as f64 / TICKS_PER_SECOND))
}
