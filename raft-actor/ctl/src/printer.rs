//! Writes to standard output and standard error. No control character but a line break gets through.

use std::fmt::Display;
use std::io::{self, Write};
use std::path::Path;

use serde_json::Value;

use super::errors::Failure;
use super::user_text::{printable, printable_json, printable_lines};

/// Prints results as text for people, or as one JSON object per line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Printer {
    pub(super) json: bool,
}

impl Printer {
    /// Prints a result whose text is one line, whatever its parts hold.
    pub(super) fn print_line(
        self,
        text: impl FnOnce() -> String,
        objects: impl IntoIterator<Item = Value>,
    ) -> Result<(), Failure> {
        self.print(|| printable(text()), objects)
    }

    /// Prints a result whose text has several lines. The caller makes the text of users in them [`printable`].
    pub(super) fn print(
        self,
        text: impl FnOnce() -> String,
        objects: impl IntoIterator<Item = Value>,
    ) -> Result<(), Failure> {
        let mut out = io::stdout().lock();
        let lines = || {
            if self.json {
                objects.into_iter().try_for_each(|object| writeln!(out, "{}", printable_json(&object)))?;
            } else {
                writeln!(out, "{}", printable_lines(&text()))?;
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

/// Writes one line to standard error.
pub(super) fn warn(text: impl Display) {
    warn_in_lines(&printable(text));
}

/// Writes several lines to standard error. The caller makes the text of users in them [`printable`].
pub(super) fn warn_in_lines(text: &str) {
    // No command depends on its error output, and `eprintln!` would panic without one.
    let _ = writeln!(io::stderr(), "raftctl: {}", printable_lines(text));
}

/// Returns whether this name stands for standard input or output.
pub(super) fn is_stdio_name(path: &Path) -> bool {
    path.as_os_str() == "-"
}
