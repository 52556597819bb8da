//! Divides a long run into parts, to show whether it gets slower or needs more memory over time.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::Serialize;

use super::super::resource_usage::ResourceMeter;
use super::super::result_row::{quantile_us, rounded};
use super::Measurements;

/// The end of one part of a run, and the memory at that time. The part's row of results contains these fields.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(in super::super) struct IntervalEnd {
    /// The time from the beginning of the run to the end of this part.
    pub(in super::super) until_s: f64,
    /// The resident memory at that time, of this process and the nodes.
    pub(in super::super) rss_bytes: u64,
}

/// The results of one part of a run. The part's row of results contains them instead of those of the whole run.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct IntervalResults {
    pub(in super::super) part: IntervalEnd,
    pub(in super::super) seconds: f64,
    pub(in super::super) ops_per_s: f64,
    pub(in super::super) p50_us: f64,
    pub(in super::super) p99_us: f64,
    pub(in super::super) p999_us: f64,
    pub(in super::super) cpu_us_per_op: f64,
    pub(in super::super) errors: u64,
}

/// Divides a run into parts while the clients work, and computes the results of each part.
pub(super) struct IntervalRecorder {
    notes: Rc<RefCell<Measurements>>,
    meter: ResourceMeter,
    begin: Instant,
    begun: Instant,
    cpu_seconds: f64,
    errors: u64,
}

impl IntervalRecorder {
    /// Begins the first part.
    pub(super) fn new(notes: Rc<RefCell<Measurements>>, meter: ResourceMeter) -> Self {
        let now = Instant::now();
        let cpu_seconds = meter.cpu_seconds();
        Self { notes, meter, begin: now, begun: now, cpu_seconds, errors: 0 }
    }

    /// Ends a part and begins the next one each time `every` has passed. The caller stops this at the end of the run.
    pub(super) async fn run(mut self, every: Duration) {
        for number in 1.. {
            tokio::time::sleep_until((self.begin + number * every).into()).await;
            self.end_interval();
        }
    }

    fn end_interval(&mut self) {
        let mut notes = self.notes.borrow_mut();
        let now = Instant::now();
        let cpu_seconds = self.meter.cpu_seconds();
        let seconds = (now - self.begun).as_secs_f64();
        let done = notes.since_cut.len() as f64;
        // Avoid a division by zero if no request was answered.
        let per_op = |value: f64| if done > 0.0 { value / done } else { 0.0 };
        let quantile = |at| quantile_us(&notes.since_cut, at);
        let figures = IntervalResults {
            part: IntervalEnd {
                until_s: rounded((now - self.begin).as_secs_f64(), 1000.0),
                rss_bytes: self.meter.resident_bytes(),
            },
            seconds: rounded(seconds, 1000.0),
            ops_per_s: (done / seconds).round(),
            p50_us: quantile(0.5),
            p99_us: quantile(0.99),
            p999_us: quantile(0.999),
            cpu_us_per_op: rounded(per_op((cpu_seconds - self.cpu_seconds) * 1e6), 100.0),
            errors: notes.errors - self.errors,
        };
        self.begun = now;
        self.cpu_seconds = cpu_seconds;
        self.errors = notes.errors;
        notes.parts.push(figures);
        notes.merge_interval();
    }
}

impl Measurements {
    /// Adds the latencies of the part that has ended to those of the whole run.
    pub(super) fn merge_interval(&mut self) {
        let since_cut: &Histogram<u64> = &self.since_cut;
        self.latencies_ns.add(since_cut).expect("both have the same bounds");
        self.since_cut.reset();
    }
}
