//! Saves the events that the nodes of a simulated run report. The page "Raft made visible" plays them, and
//! docs/reference/EVENTS.md describes the file.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use raft_simulator::Notification;
use serde_json::{Value, json};

/// The file to which the events of a simulated run are written.
#[derive(Debug)]
pub struct EventLogFile {
    state: Mutex<EventLogFileState>,
}

#[derive(Debug)]
struct EventLogFileState {
    file: BufWriter<File>,
    written: io::Result<()>,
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
        Ok(Self { state: Mutex::new(EventLogFileState { file, written: Ok(()) }) })
    }

    /// Adds an event of a node to the file. `at` is the simulated time since the run began.
    pub fn record(&self, at: Duration, heard: Notification<'_>) {
        let mut line = match heard {
            Notification::Begins(group, status) => {
                let mut line = json!(status);
                line["event"] = "status".into();
                line["group"] = json!(group);
                line
            }
            Notification::Event(event) => json!(event),
            Notification::Gone(node) => json!({ "event": "disconnected", "node": node }),
            _ => return,
        };
        // Write the time of the run, because the clocks of the nodes differ and some are wrong.
        line["at_us"] = Value::from(u64::try_from(at.as_micros()).unwrap_or(u64::MAX));
        let EventLogFileState { file, written } = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if written.is_ok() {
            *written = writeln!(file, "{line}");
        }
    }

    /// Ends the recording.
    ///
    /// # Errors
    /// If an event could not be written to the file.
    pub fn finish(&self) -> io::Result<()> {
        let EventLogFileState { file, written } = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(written, Ok(())).and_then(|()| file.flush())
    }
}
