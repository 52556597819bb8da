//! The data of a chart that `raft-scale` draws.

/// A curve that a formula predicts, and the simulated values to compare with it.
#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "plot"), expect(dead_code, reason = "it is only drawn"))]
pub(super) struct Curve {
    pub(super) label: String,
    /// The points that the formula gives, drawn as a line.
    pub(super) line: Vec<(f64, f64)>,
    /// Simulated values, drawn as dots.
    pub(super) dots: Vec<(f64, f64)>,
}

/// A chart with curves. Both axes begin at zero.
#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "plot"), expect(dead_code, reason = "it is only drawn"))]
pub(super) struct Figure {
    pub(super) title: &'static str,
    /// The descriptions of the axes.
    pub(super) x: &'static str,
    pub(super) y: &'static str,
    pub(super) curves: Vec<Curve>,
}
