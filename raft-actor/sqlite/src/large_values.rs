//! Makes the steps of a recursive statement count more while it has large values, so that an endless one ends in time.
//!
//! SQLite does not report the sizes of values, but it can limit them. So a run has a limit, and a step counts once for each 2 KiB of
//! it. A run that meets a larger value is repeated with a higher limit.
//!
//! If that uses up the steps, the next runs have the higher limit only in *spans* of steps, and each failure adds a span. Those runs
//! use new connections, so all members find the same spans.

use std::ops::Range;

use rusqlite::Connection;

use crate::connection::VALUE_BYTES_MAX;

/// The size of the largest value with which steps count once.
const SMALL_VALUE_BYTES: i64 = 2 << 10;
/// Number of spans after which the last one has no end.
const SPANS_MAX: usize = 256;

scoped_tls::scoped_thread_local! {
    /// The connection of the recursive statement that is running, whose limit the progress handler changes.
    pub(crate) static RUNNING: Connection
}

/// Where the runs of one transaction allow large values. Places are counted in looks of the progress handler.
#[derive(Clone, Default)]
pub(crate) struct LargeValues {
    /// The higher limit is 4 to the power of this many times the small one.
    size_class: u32,
    /// `None` if that limit holds everywhere.
    spans: Option<Vec<Range<u64>>>,
    /// The looks of all runs that have ended to add a span.
    repeated_looks: u64,
    look: u64,
    /// The first look of the running statement, if that is recursive.
    began_at: Option<u64>,
    /// Whether this run has met a value that another run can allow.
    pub(crate) is_too_small: bool,
    may_keep_value: bool,
}

impl LargeValues {
    fn is_in_span(&self) -> bool {
        self.spans.as_ref().is_none_or(|spans| spans.iter().any(|span| span.contains(&self.look)))
    }

    /// Returns how many times a step counts now.
    pub(crate) fn weight(&self) -> u32 {
        if self.began_at.is_some() && self.is_in_span() { 1 << (2 * self.size_class) } else { 1 }
    }

    fn bytes_max(&self) -> i32 {
        (SMALL_VALUE_BYTES * i64::from(self.weight())).min(VALUE_BYTES_MAX.into()) as i32
    }

    /// Returns the limit with which a recursive statement begins.
    pub(crate) fn begin_statement(&mut self) -> i32 {
        self.look += 1;
        self.began_at = Some(self.look);
        self.bytes_max()
    }

    /// Returns the limit until the next look, if it may have changed.
    pub(crate) fn on_look(&mut self) -> Option<i32> {
        self.began_at.and(self.spans.as_ref())?;
        self.look += 1;
        Some(self.bytes_max())
    }

    pub(crate) fn end_statement(&mut self, is_too_big: bool, calls_function: bool) {
        self.is_too_small = is_too_big && self.bytes_max() < VALUE_BYTES_MAX;
        // SQLite checks a parameter or a constant only at the beginning, but a function may read it in each round.
        self.may_keep_value = self.began_at.take() == Some(self.look) && calls_function;
    }

    /// Returns the limits for the run after this one, which [was too small](Self::is_too_small).
    pub(crate) fn widen(mut self, repeated_looks_max: u64) -> Self {
        let (look, is_in_span) = (self.look, self.is_in_span());
        match self.spans.as_mut().filter(|_| !is_in_span) {
            None => self.size_class += 1,
            Some(spans) => {
                self.repeated_looks += look;
                let is_last =
                    self.may_keep_value || spans.len() >= SPANS_MAX || self.repeated_looks > repeated_looks_max;
                let near = spans.last().filter(|last| look.saturating_sub(last.end) < last.end - last.start);
                let length = near.map_or(1, |last| (last.end - last.start).saturating_mul(2));
                spans.push(look..if is_last { u64::MAX } else { look.saturating_add(length) });
            }
        }
        Self { look: 0, is_too_small: false, ..self }
    }

    /// Confines the higher limit to spans. Returns `false` if that cannot save any more steps.
    pub(crate) fn begin_spans(&mut self) -> bool {
        self.size_class > 0 && self.spans.replace(Vec::new()).is_none()
    }
}
