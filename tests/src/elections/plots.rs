//! The graphs of Figure 16.

use std::io;
use std::ops::Range;

use super::failover_trial::CAP;
use super::summary::Summary;
use crate::chart::{Curve, Figure};

/// Draws the percentage of trials in each line that ended within a time. The times are limited to `range_ms`.
pub(super) fn draw(title: &'static str, range_ms: Range<f64>, lines: &[(String, &Summary)]) -> io::Result<String> {
    let curves = lines.iter().map(|(label, summary)| {
        let label =
            if summary.elected() == 0 { format!("{label}: no leader in {} s", CAP.as_secs()) } else { label.clone() };
        Curve { label, line: curve(summary, &range_ms), dots: Vec::new() }
    });
    let x = "milliseconds without a leader";
    let y = "percent of trials";
    Figure { title, x, y, curves: curves.collect(), distribution_over: Some(range_ms) }.draw()
}

/// Returns the points of the curve from one edge of the picture to the other, and only as many as can be distinguished.
fn curve(summary: &Summary, range_ms: &Range<f64>) -> Vec<(f64, f64)> {
    let step = (summary.trials() / 200).max(1);
    let seen: Vec<(f64, f64)> = summary.cumulative().take_while(|(ms, _)| *ms <= range_ms.end).collect();
    let first = (seen.first().map_or(range_ms.end, |(ms, _)| *ms), 0.0);
    let last = seen.last().copied().unwrap_or(first);
    let chosen = seen.iter().copied().step_by(step);
    [(range_ms.start, 0.0), first].into_iter().chain(chosen).chain([last, (range_ms.end, last.1)]).collect()
}
