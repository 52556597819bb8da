//! Draws results that `raft-bench --json` printed. For each file, there is one picture of the throughput and one of the
//! latencies.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::BenchError;
use super::options::PlotAxis;

mod svg;

/// The fields of a row of results that are drawn, or that distinguish the lines of a picture.
#[derive(Debug, Clone, Deserialize)]
struct Row {
    system: String,
    store: String,
    transport: String,
    nodes: u64,
    groups: u64,
    threads: String,
    /// The number of worker threads, if the system was measured with different numbers. The row shows the best one.
    workers: Option<usize>,
    through: Option<String>,
    /// The rate of an open loop.
    rate: Option<f64>,
    read_kind: Option<String>,
    slow_follower: Option<u32>,
    clients: u64,
    payload_bytes: u64,
    reads: u64,
    batch: u64,
    ops_per_s: f64,
    ops_per_s_min: f64,
    ops_per_s_max: f64,
    p50_us: f64,
    p99_us: f64,
}

/// One curve in a chart of benchmark results.
#[derive(Debug, Clone)]
struct Series {
    /// The name of the system, and the settings in which this line differs from the others of the picture.
    label: String,
    /// The rows of results, by their value on the horizontal axis.
    rows: BTreeMap<u64, Row>,
}

/// The results in a file, as they are drawn.
#[derive(Debug, Clone)]
struct Chart {
    x: PlotAxis,
    /// The settings that all lines of the picture have in common.
    conditions: String,
    series: Vec<Series>,
}

/// Draws each of the files, and returns the paths of the pictures.
///
/// # Errors
/// If a file cannot be read or has no throughput rows, or if a picture cannot be written.
pub(super) fn draw(files: &[PathBuf], directory: &Path, x: PlotAxis) -> Result<Vec<PathBuf>, BenchError> {
    fs::create_dir_all(directory).map_err(|error| plot_error(directory, &error))?;
    let mut pictures = Vec::new();
    for file in files {
        let text = fs::read_to_string(file).map_err(|error| plot_error(file, &error))?;
        let chart = Chart::from_json_lines(&text, x).map_err(|reason| plot_error(file, &reason))?;
        let stem = file.file_stem().unwrap_or(file.as_os_str()).to_string_lossy();
        let throughput = format!("{stem}-throughput.svg");
        let latency = format!("{stem}-latency.svg");
        for (name, svg) in [(throughput, svg::draw_throughput(&chart)?), (latency, svg::draw_latency(&chart)?)] {
            let path = directory.join(name);
            fs::write(&path, svg).map_err(|error| plot_error(&path, &error))?;
            pictures.push(path);
        }
    }
    Ok(pictures)
}

fn plot_error(path: &Path, reason: &impl ToString) -> BenchError {
    BenchError::Plot { path: path.to_path_buf(), reason: reason.to_string() }
}

impl Chart {
    /// Reads JSON lines. It ignores other rows, such as ratios, failovers and parts of runs.
    fn from_json_lines(text: &str, x: PlotAxis) -> Result<Self, String> {
        let mut rows = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let value: serde_json::Value =
                serde_json::from_str(line).map_err(|error| format!("line {number} is no row of --json: {error}"))?;
            if value.get("ops_per_s").is_some() && value.get("until_s").is_none() {
                rows.push(Row::deserialize(value).map_err(|error| format!("line {number}: {error}"))?);
            }
        }
        let settings = rows.iter().map(|row| row.settings(x)).collect::<Vec<_>>();
        let (Some(first), Some(_)) = (settings.first(), rows.first()) else {
            return Err("it has no row of throughput; write one with raft-bench --json".to_owned());
        };
        // A setting that is the same in all rows is shown in the title. The others distinguish the lines of the
        // picture.
        let varies = |setting: usize| {
            let mut values = settings.iter().filter_map(|settings| settings[setting].as_ref());
            values.next().is_some_and(|first| values.any(|value| value != first))
        };
        let varying = (0..first.len()).map(varies).collect::<Vec<_>>();
        let texts = |settings: &[Option<String>], varying_ones: bool| {
            let chosen = settings.iter().zip(&varying).filter(|(_, varies)| **varies == varying_ones);
            chosen.filter_map(|(text, _)| text.clone()).filter(|text| !text.is_empty()).collect::<Vec<_>>().join(", ")
        };
        let conditions = texts(first, false);
        let mut series: Vec<Series> = Vec::new();
        for (row, settings) in rows.into_iter().zip(&settings) {
            let differs = texts(settings, true);
            let label = if differs.is_empty() { row.system.clone() } else { format!("{}, {differs}", row.system) };
            let position = series.iter().position(|series| series.label == label).unwrap_or_else(|| {
                series.push(Series { label, rows: BTreeMap::new() });
                series.len() - 1
            });
            series[position].rows.insert(row.x_value(x), row);
        }
        Ok(Self { x, conditions, series })
    }
}

impl Row {
    /// Returns this row's value on the horizontal axis.
    fn x_value(&self, x: PlotAxis) -> u64 {
        match x {
            PlotAxis::Clients => self.clients,
            PlotAxis::Nodes => self.nodes,
            PlotAxis::Payload => self.payload_bytes,
            PlotAxis::Reads => self.reads,
            PlotAxis::Groups => self.groups,
        }
    }

    /// Returns the settings as texts, always in the same order and number. `None` means that a setting does not apply
    /// or is on the horizontal axis. An empty text means that it has its default value.
    fn settings(&self, x: PlotAxis) -> Vec<Option<String>> {
        let unless = |usual: bool, text: String| Some(if usual { String::new() } else { text });
        let beside = |axis: PlotAxis, text: Option<String>| text.filter(|_| axis != x);
        vec![
            beside(PlotAxis::Clients, Some(format!("{} clients", self.clients))),
            Some(if self.store == "wal" { "durable".to_owned() } else { "in memory".to_owned() }),
            Some(self.transport.clone()),
            beside(PlotAxis::Nodes, Some(format!("{} nodes", self.nodes))),
            beside(PlotAxis::Groups, unless(self.groups == 1, format!("{} groups", self.groups))),
            beside(PlotAxis::Payload, Some(format!("{} bytes", self.payload_bytes))),
            beside(PlotAxis::Reads, unless(self.reads == 0, format!("{} % reads", self.reads))),
            // The kind of reads is `None` if the run had no reads.
            self.read_kind.clone(),
            unless(self.batch == 1, format!("batches of {}", self.batch)),
            unless(self.rate.is_none(), format!("{:.0}/s due", self.rate.unwrap_or_default())),
            self.slow_follower
                .map_or_else(|| Some(String::new()), |factor| Some(format!("a follower {factor} times slower"))),
            self.through.as_ref().map(|through| format!("through {through}")),
            self.workers.is_none().then(|| format!("threads: {}", self.threads)),
        ]
    }
}

#[cfg(test)]
mod tests;
