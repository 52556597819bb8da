//! Saves the events that the nodes of a simulated run report, its faults and its verdict. The page "Raft made visible"
//! plays them, and docs/internals/LAB.md describes the file.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use raft_simulator::Notification;
use serde_json::{Value, json};

use super::single_run::RunFailure;

/// The file to which the events of a simulated run are written.
#[derive(Debug)]
pub struct EventLogFile {
    state: Mutex<EventLogFileState>,
}

#[derive(Debug)]
struct EventLogFileState {
    file: BufWriter<File>,
    written: io::Result<()>,
    /// The time of the latest line.
    latest: Duration,
}

impl EventLogFile {
    /// Begins a recording of this run.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn create(path: &Path, run: &str) -> io::Result<Self> {
        let file = File::create(path);
        let mut file =
            BufWriter::new(file.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))?);
        writeln!(file, "{}", json!({ "event": "recording", "version": 1, "by": run, "common_clock": true }))?;
        Ok(Self { state: Mutex::new(EventLogFileState { file, written: Ok(()), latest: Duration::ZERO }) })
    }

    /// Adds an event of a node, or a fault, to the file. `at` is the simulated time since the run began.
    pub fn record(&self, at: Duration, heard: Notification<'_>) {
        let line = match heard {
            Notification::Begins(group, status) => {
                let mut line = json!(status);
                line["event"] = "status".into();
                line["group"] = json!(group);
                line
            }
            Notification::Event(event) => json!(event),
            Notification::Gone(node) => json!({ "event": "disconnected", "node": node }),
            Notification::FaultBegins { fault, node, links, lasts, .. } => json!({
                "event": "fault", "number": fault.number, "kind": fault.kind.name(), "node": node, "links": links,
                "lasts": lasts,
            }),
            Notification::FaultEnds(number) => json!({ "event": "fault_ended", "number": number }),
            _ => return,
        };
        self.write_line(at, line);
    }

    /// Adds the last line of a run, which names the check that has failed, if any.
    pub(super) fn record_verdict(&self, failed: Option<&RunFailure>) {
        let (invariant, what) = failed.map(|failed| (&failed.invariant, &failed.what)).unzip();
        let line = json!({ "event": "verdict", "failed": invariant, "detail": what });
        self.write_line(failed.map_or(Duration::ZERO, |failed| failed.at), line);
    }

    /// Writes a line with the time `at`, or with that of the line before it if that is later.
    fn write_line(&self, at: Duration, mut line: Value) {
        let EventLogFileState { file, written, latest } =
            &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        *latest = at.max(*latest);
        // Write the time of the run, because the clocks of the nodes differ and some are wrong.
        line["at_us"] = Value::from(u64::try_from(latest.as_micros()).unwrap_or(u64::MAX));
        if written.is_ok() {
            *written = writeln!(file, "{line}");
        }
    }

    /// Ends the recording.
    ///
    /// # Errors
    /// If an event could not be written to the file.
    pub fn finish(&self) -> io::Result<()> {
        let EventLogFileState { file, written, .. } = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(written, Ok(())).and_then(|()| file.flush())
    }
}
