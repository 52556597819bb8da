//! Writes to standard output.

use std::io::{self, Write};
use std::path::Path;

use serde_json::Value;

use super::errors::Failure;

/// Prints results as text for people, or as one JSON object per line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Printer {
    pub(super) json: bool,
}

impl Printer {
    pub(super) fn print(
        self,
        text: impl FnOnce() -> String,
        objects: impl IntoIterator<Item = Value>,
    ) -> Result<(), Failure> {
        let mut out = io::stdout().lock();
        let lines = || {
            if self.json {
                objects.into_iter().try_for_each(|object| writeln!(out, "{object}"))?;
            } else {
                writeln!(out, "{}", text())?;
            }
            out.flush()
        };
        lines().map_err(Failure::Output)
    }

    /// With `--json`, prints this object with the code and the text of a refusal.
    pub(super) fn print_refusal(self, failure: &Failure, mut object: Value) {
        if let (Failure::Refused { error, detail }, true) = (failure, self.json) {
            object["error"] = error.as_str().into();
            object["detail"] = detail.as_str().into();
            // Ignore a closed output, because the exit code has to report the refusal in any case.
            let _ = self.print(String::new, [object]);
        }
    }
}

/// Returns whether this name stands for standard input or output.
pub(super) fn is_stdio_name(path: &Path) -> bool {
    path.as_os_str() == "-"
}
