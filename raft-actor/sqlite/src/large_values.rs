//! Makes the steps of a recursive statement count more while it has large values, so that an endless one ends in time.
//!
//! SQLite does not report the sizes of values, but it can limit them. So a run has a limit, and a step counts once for each 2 KiB of
//! it. A run that meets a larger value is repeated with a higher limit.
//!
//! If that uses up the steps, the next runs have the higher limit only in *spans* of steps, and each failure adds a span. Those runs
//! use new connections, so all members find the same spans.

use std::ops::Range;

use rusqlite::Connection;

use crate::connection::{STEPS_PER_LOOK, VALUE_BYTES_MAX};
use crate::guard::StatementFacts;

/// The size of the largest value with which steps count once.
const SMALL_VALUE_BYTES: i64 = 2 << 10;
/// Number of spans after which the last one has no end.
const SPANS_MAX: usize = 256;
/// The same holds once the abandoned runs have taken this many times the limit of steps.
const REPEATED_LIMITS_MAX: u64 = 4;
/// How many times a step counts at most outside of the spans, if it may be reading a large constant.
const DOUBTFUL_WEIGHT: u32 = 16;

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
    /// The steps of all runs that have ended to add a span.
    repeated_steps: u64,
    look: u64,
    /// The beginning of each statement counts as a look too.
    statements: u64,
    /// The first look of the running statement, if that is recursive.
    began_at: Option<u64>,
    /// Whether this run has met a value that another run can allow.
    pub(crate) is_too_small: bool,
    /// SQLite checks a parameter or a constant only at the beginning, but a function may read it in each round.
    may_keep_constant: bool,
    may_keep_parameter: bool,
}

impl LargeValues {
    fn is_in_span(&self) -> bool {
        self.spans.as_ref().is_none_or(|spans| spans.iter().any(|span| span.contains(&self.look)))
    }

    /// Returns how many times a step counts now.
    pub(crate) fn weight(&self) -> u32 {
        let full = if self.began_at.is_some() { 1 << (2 * self.size_class) } else { 1 };
        if self.is_in_span() { full } else { full.min(if self.may_keep_constant { DOUBTFUL_WEIGHT } else { 1 }) }
    }

    fn bytes_max(&self) -> i32 {
        (SMALL_VALUE_BYTES * i64::from(self.weight())).min(VALUE_BYTES_MAX.into()) as i32
    }

    /// Returns the limit with which a recursive statement begins.
    pub(crate) fn begin_statement(&mut self) -> i32 {
        self.look += 1;
        self.statements += 1;
        self.began_at = Some(self.look);
        self.bytes_max()
    }

    /// Returns the limit until the next look, if it may have changed.
    pub(crate) fn on_look(&mut self) -> Option<i32> {
        self.began_at?;
        self.look += 1;
        self.spans.is_some().then(|| self.bytes_max())
    }

    pub(crate) fn end_statement(&mut self, is_too_big: bool, facts: &StatementFacts) {
        self.is_too_small = is_too_big && self.bytes_max() < VALUE_BYTES_MAX;
        let is_early = self.began_at.take().is_some_and(|first| self.look <= first + 1);
        if self.is_too_small && facts.calls_function {
            self.may_keep_constant |= is_early;
            self.may_keep_parameter |= facts.bytes as i64 > SMALL_VALUE_BYTES * i64::from(DOUBTFUL_WEIGHT);
        }
    }

    /// Returns the limits for the run after this one, which [was too small](Self::is_too_small).
    pub(crate) fn widen(mut self, steps_taken: u64, steps_max: u64) -> Self {
        // SQLite may look once more on its way out, so the value can lie before the last look.
        let start = self.look.saturating_sub(1);
        let is_in_span = self.is_in_span();
        if !is_in_span && let Some(spans) = &mut self.spans {
            self.repeated_steps = self.repeated_steps.saturating_add(steps_taken);
            let is_last = self.may_keep_parameter
                || spans.len() >= SPANS_MAX
                || self.repeated_steps / REPEATED_LIMITS_MAX > steps_max;
            let near = spans.last().filter(|last| start.saturating_sub(last.end) < last.end - last.start);
            let length = near.map_or(2, |last| (last.end - last.start).saturating_mul(2));
            spans.push(start..if is_last { u64::MAX } else { start.saturating_add(length) });
        } else {
            self.size_class += 1;
        }
        Self { look: 0, statements: 0, is_too_small: false, ..self }
    }

    /// Begins with spans at once if the next run could not even get as far as this one without them. Each run is long then, so the
    /// limit rises as far as a hundred spans can afford.
    pub(crate) fn skip_hopeless_runs(&mut self, steps_max: u64) {
        let steps_of = |looks: u64, class: u32| looks.saturating_mul(u64::from(STEPS_PER_LOOK) << (2 * class));
        if self.spans.is_none() && steps_of(self.look - self.statements, self.size_class + 1) > steps_max {
            let affordable = (0..=4).rfind(|class| steps_of(100 * 2, *class) <= steps_max).unwrap_or(0);
            self.size_class = affordable.max(self.size_class + 1);
            self.spans = Some(Vec::new());
        }
    }

    /// Confines the higher limit to spans. Returns `false` if that cannot save any more steps.
    pub(crate) fn begin_spans(&mut self) -> bool {
        self.size_class > 0 && self.spans.replace(Vec::new()).is_none()
    }
}
