//! Shows on a terminal how far a long command is.

use std::io::{self, IsTerminal, Read, Write, stderr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytesize::ByteSize;

/// How long a line stays before it is replaced.
const SHOWN_FOR: Duration = Duration::from_millis(100);

/// A progress line on standard error, shown only if that is a terminal. The line is removed at the end.
#[derive(Debug)]
pub(super) struct ProgressLine {
    /// The verb that the progress line uses for the bytes, for example `saved`.
    done: &'static str,
    /// Zero if it is unknown.
    total_bytes: u64,
    /// When the progress line may be updated next. `None` if no progress is shown at all.
    next: Mutex<Option<Instant>>,
}

impl ProgressLine {
    pub(super) fn new(done: &'static str, total_bytes: u64, is_wanted: bool) -> Self {
        // Fast commands end before anything is shown.
        let next = (is_wanted && stderr().is_terminal()).then(|| Instant::now() + SHOWN_FOR);
        Self { done, total_bytes, next: Mutex::new(next) }
    }

    /// Updates the progress line with the number of bytes that have been processed.
    pub(super) fn update(&self, bytes: u64) {
        self.show(|| self.format_line(bytes));
    }

    /// Replaces the progress line with any text.
    pub(super) fn show(&self, text: impl FnOnce() -> String) {
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if next.is_some_and(|next| next <= now) {
            *next = Some(now + SHOWN_FOR);
            // The progress line is only informative, so ignore a failure to write it.
            let _ = write!(stderr(), "\r\x1b[K{}", text());
        }
    }

    /// Returns a reader that updates the progress line.
    pub(super) fn reading(&self, source: impl Read) -> impl Read {
        ProgressReader { source, line: self, bytes: 0 }
    }

    fn format_line(&self, bytes: u64) -> String {
        if self.total_bytes == 0 {
            return format!("{} {}", format_size(bytes), self.done);
        }
        let percent = u128::from(bytes) * 100 / u128::from(self.total_bytes);
        let bar: String = (0..20).map(|at| if at * 5 < percent { '#' } else { '.' }).collect();
        format!("{bar} {percent:3} %  {} of {} {}", format_size(bytes), format_size(self.total_bytes), self.done)
    }
}

struct ProgressReader<'a, R> {
    source: R,
    line: &'a ProgressLine,
    bytes: u64,
}

impl<R: Read> Read for ProgressReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        self.bytes += length as u64;
        self.line.update(self.bytes);
        Ok(length)
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        if self.next.get_mut().unwrap_or_else(PoisonError::into_inner).is_some() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

/// Formats a number of bytes for people.
pub(super) fn format_size(bytes: u64) -> String {
    ByteSize(bytes).display().si().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_line_shows_completed_share() {
        let progress = ProgressLine::new("saved", 2_000_000, false);
        assert_eq!(progress.format_line(500_000), "#####...............  25 %  500.0 kB of 2.0 MB saved");
        assert_eq!([format_size(999), format_size(1_234), format_size(73_400_000_000)], ["999 B", "1.2 kB", "73.4 GB"]);
    }
}
