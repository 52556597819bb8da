//! The actions of `raft-scale`.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use super::options::{Options, ScaleSubcommand};
use super::{group_cost_report, latency_report};
use crate::chart::Figure;

/// Carries out the command line.
///
/// # Errors
/// If a place or a table is invalid, a simulation fails, or the output cannot be written.
pub fn main(options: &Options, out: &mut dyn Write) -> io::Result<()> {
    let (name, figure) = match &options.subject {
        ScaleSubcommand::Entities(entities) => return super::entity_traffic::print(entities, options, out),
        ScaleSubcommand::Regions(regions) => ("regions", latency_report::print_and_chart(regions, options, out)?),
        ScaleSubcommand::Groups(groups) => ("groups", group_cost_report::print_and_chart(groups, options, out)?),
    };
    options.plot.as_deref().map_or(Ok(()), |directory| save_figure(directory, name, &figure))
}

fn save_figure(directory: &Path, name: &str, figure: &Figure) -> io::Result<()> {
    let svg = figure.draw()?;
    fs::create_dir_all(directory)?;
    fs::write(directory.join(format!("scale-{name}.svg")), svg)
}
