//! The charts of `raft-scale` and `raft-elections`.

use std::io;
use std::ops::Range;

#[cfg(feature = "plot")]
mod svg;

/// A line, and single values to compare with it.
#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "plot"), expect(dead_code, reason = "it is only drawn"))]
pub(crate) struct Curve {
    pub(crate) label: String,
    pub(crate) line: Vec<(f64, f64)>,
    pub(crate) dots: Vec<(f64, f64)>,
}

/// A chart with curves.
#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "plot"), expect(dead_code, reason = "it is only drawn"))]
pub(crate) struct Figure {
    pub(crate) title: &'static str,
    /// The descriptions of the axes.
    pub(crate) x: &'static str,
    pub(crate) y: &'static str,
    pub(crate) curves: Vec<Curve>,
    /// Makes the chart a distribution: the horizontal axis is logarithmic and has this range, and the vertical one shows
    /// percentages. Otherwise both axes are linear and begin at zero.
    pub(crate) distribution_over: Option<Range<f64>>,
}

impl Figure {
    /// Draws the chart as SVG. That should not fail; if it does, a user can use only the text of the library's error.
    #[cfg(feature = "plot")]
    pub(crate) fn draw(&self) -> io::Result<String> {
        svg::draw(self).map_err(|error| io::Error::other(error.to_string()))
    }

    #[cfg(not(feature = "plot"))]
    pub(crate) fn draw(&self) -> io::Result<String> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "this build cannot draw; build with --features plot"))
    }
}
