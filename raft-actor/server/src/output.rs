//! Standard output and standard error for programs whose threads must not wait for a reader.
//!
//! A write to a pipe waits while the reader is slow. After the reader has exited, the write fails, and `println!`
//! panics. So threads put their lines into a bounded queue, and a separate thread writes them. If the queue is full,
//! the oldest lines are dropped and counted.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::collections::VecDeque;
use std::fmt::Display;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::panic::PanicHookInfo;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use raft_actor::internal::log::OneLine;
use tracing::Subscriber;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;

mod exceptions;
mod line_format;
#[cfg(test)]
mod line_tests;
mod log_crate;
mod log_filter;
pub(crate) mod stdout_file;

pub(crate) use log_filter::{LogFilter, LogLevel};

/// Maximum size of the lines that wait for the reader, in bytes.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// How long a program that ends waits for a reader that has not taken the last lines.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a line waits for the reader if the process may end next, as after an error of an application that embeds its node.
const ERROR_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait before writing again, if the pipe is full and in non-blocking mode.
const TRY_AGAIN_AFTER: Duration = Duration::from_millis(10);

type PanicHook = Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>;

/// An output of this program, with the thread that writes it. Dropping it waits until the last lines have been written,
/// for at most two seconds.
#[derive(Debug)]
pub struct Output {
    lines: LineSender,
}

/// Puts lines into the queue of an `Output`. It never waits and never fails.
#[derive(Debug, Clone)]
pub struct LineSender {
    shared: Arc<OutputState>,
}

#[derive(Debug, Default)]
struct OutputState {
    queue: Mutex<LineQueue>,
    /// Notified when a line is added, when a line has been written, and when the output is closed.
    changed: Condvar,
}

#[derive(Debug, Default)]
struct LineQueue {
    /// Messages that have not been written yet, the oldest first. A message may have several lines.
    waiting: VecDeque<Vec<u8>>,
    /// Size of `waiting` in bytes.
    bytes: usize,
    /// Whether the thread is still writing the message that it took from the queue last.
    is_writing: bool,
    /// Number of lines that the reader did not get.
    dropped: u64,
    /// How many dropped lines have been reported to the reader so far, in a line of their own.
    dropped_reported: u64,
    is_closed: bool,
    /// Whether the application's errors wait until they are written, because `process::exit` may follow.
    awaits_errors: bool,
    /// Whether an error has waited in vain. No other one waits until the reader has caught up.
    is_reader_behind: bool,
    /// The filter that selects which messages are logged, if this output is the program's log.
    filter: Option<LogFilter>,
}

/// Sends the log of this program and the messages of its panics to standard error. The variable `RUST_LOG` selects what
/// is logged, for example `info` or `warn,raft_actor=debug`. Without it, `default_filter` applies.
///
/// If the program has installed a panic hook, that is still called, except for the panics that a node [catches and
/// answers](raft_actor::internal::is_panic_for_hook).
///
/// # Panics
/// If the program already has a logger.
pub fn log_to_stderr(default_filter: &str) -> Output {
    let output = start_log(default_filter);
    let lines = output.lines();
    if lines.filter().is_some() {
        log_panics(lines);
    }
    output
}

/// Installs a panic hook that writes to the queue, and then calls the program's own hook.
fn log_panics(lines: LineSender) {
    let own_hook = take_own_hook();
    std::panic::set_hook(Box::new(move |panic| {
        lines.push_line(panic_message(panic));
        if !raft_actor::internal::is_panic_for_hook() {
            return;
        }
        let may_be_last = own_hook.is_some() || cfg!(panic = "abort");
        if may_be_last {
            lines.wait_for_reader(lines.shared.lock_queue());
        }
        if let Some(own_hook) = &own_hook {
            own_hook(panic);
        }
    }));
}

/// Removes the panic hook, and returns it unless it is the default one. That would repeat each message, and wait for a slow reader.
fn take_own_hook() -> Option<PanicHook> {
    let hook = std::panic::take_hook();
    // The first call has left the default hook. Pointers to trait objects are equal only if their methods are.
    let default = std::panic::take_hook();
    (!std::ptr::eq(&raw const *hook, &raw const *default)).then_some(hook)
}

/// Returns what the default panic hook prints, with the message on one line. It does not go through `tracing`, because the panic may have
/// happened there.
fn panic_message(panic: &PanicHookInfo<'_>) -> String {
    let thread = thread::current();
    let name = thread.name().unwrap_or("<unnamed>");
    let place = panic.location().map(ToString::to_string).unwrap_or_default();
    let text = panic.payload_as_str().unwrap_or("Box<dyn Any>");
    let message = OneLine(format_args!("thread '{name}' panicked at {place}: {text}")).to_string();
    let backtrace = Backtrace::capture();
    match backtrace.status() {
        BacktraceStatus::Captured => format!("{message}\nstack backtrace:\n{backtrace}"),
        _ => message,
    }
}

/// Starts the log of an application with its own `main`. It stays open, and leaves the panic hook to the application.
pub(crate) fn log_for_application(default_filter: &str) -> LineSender {
    let lines = std::mem::ManuallyDrop::new(start_log(default_filter)).lines();
    lines.shared.lock_queue().awaits_errors = true;
    lines
}

fn start_log(default_filter: &str) -> Output {
    let output = Output::start("stderr", io::stderr(), true);
    let default = || (default_filter, default_filter.parse().expect("the programs know what a filter is"));
    let asked = std::env::var("RUST_LOG").ok().filter(|asked| !asked.trim().is_empty());
    let filter = asked.as_ref().map(|asked| log_filter::parse_variable(asked));
    let lines = output.lines();
    if let (Some(asked), Some(Err(error))) = (&asked, &filter) {
        lines.push_line(OneLine(format_args!("RUST_LOG={asked} cannot be read: {error}. Logging {default_filter}")));
    }
    let (level, targets) = asked.as_deref().zip(filter.and_then(Result::ok)).unwrap_or_else(default);
    let (filter, subscriber) = subscriber(level, targets, output.lines(), io::stderr().is_terminal());
    if tracing::subscriber::set_global_default(subscriber).is_ok() {
        lines.shared.lock_queue().filter = Some(filter);
    }
    output
}

/// Returns the subscriber that writes the log, and its filter.
fn subscriber(
    level: &str,
    targets: Targets,
    lines: LineSender,
    has_colours: bool,
) -> (LogFilter, impl Subscriber + Send + Sync + use<>) {
    let (filter, selects) = LogFilter::new(level, targets);
    let layer = tracing_subscriber::fmt::layer()
        .with_ansi(false)
        .log_internal_errors(false)
        .event_format(line_format::LineFormat { has_colours })
        .with_writer(LogWriter { lines, may_be_last: false });
    (filter, tracing_subscriber::registry().with(exceptions::WithExceptions(selects)).with(layer))
}

impl Output {
    /// Standard output, for results.
    pub(crate) fn stdout() -> Self {
        Self::start("stdout", io::stdout(), false)
    }

    /// Starts the thread that writes to `out`. With `tells_gaps`, the output contains a line wherever lines are
    /// missing.
    fn start(name: &str, out: impl Write + Send + 'static, tells_gaps: bool) -> Self {
        let shared = Arc::new(OutputState::default());
        let lines = LineSender { shared: Arc::clone(&shared) };
        let thread = thread::Builder::new().name(name.to_owned());
        if thread.spawn(move || shared.write_to(out, tells_gaps)).is_err() {
            // The thread could not be started, so nothing can be written, and all lines count as dropped.
            lines.shared.lock_queue().is_closed = true;
        }
        Self { lines }
    }

    /// Returns the queue into which threads put their lines.
    pub fn lines(&self) -> LineSender {
        self.lines.clone()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        self.lines.shared.lock_queue().is_closed = true;
        self.lines.shared.changed.notify_all();
        self.lines.wait_until_written();
    }
}

impl LineSender {
    /// Waits until the queue is empty, for at most two seconds.
    pub(crate) fn wait_until_written(&self) {
        self.wait_until_empty(self.shared.lock_queue(), LAST_LINES_TIMEOUT);
    }

    fn wait_after_error(&self) {
        let queue = self.shared.lock_queue();
        if queue.awaits_errors {
            self.wait_for_reader(queue);
        }
    }

    /// Waits briefly until the queue is empty, because the process may end next.
    fn wait_for_reader(&self, queue: MutexGuard<'_, LineQueue>) {
        if !queue.is_reader_behind {
            self.wait_until_empty(queue, ERROR_TIMEOUT);
        }
    }

    fn wait_until_empty(&self, queue: MutexGuard<'_, LineQueue>, timeout: Duration) {
        let waited = self
            .shared
            .changed
            .wait_timeout_while(queue, timeout, |queue| queue.is_writing || !queue.waiting.is_empty());
        let (mut queue, wait) = waited.unwrap_or_else(PoisonError::into_inner);
        queue.is_reader_behind = wait.timed_out();
    }

    /// Adds a message to the queue, followed by a new line.
    pub fn push_line(&self, message: impl Display) {
        self.push(format!("{message}\n").into_bytes());
    }

    /// Returns the filter that selects which messages are logged, or `None` if this output is not the program's log.
    pub(crate) fn filter(&self) -> Option<LogFilter> {
        self.shared.lock_queue().filter.clone()
    }

    /// Returns the number of lines that the reader did not get, because it was too slow or had exited.
    pub(crate) fn dropped(&self) -> u64 {
        self.shared.lock_queue().dropped
    }

    fn push(&self, message: Vec<u8>) {
        let mut queue = self.shared.lock_queue();
        if queue.is_closed {
            queue.dropped += count_lines(&message);
            return;
        }
        queue.bytes += message.len();
        queue.waiting.push_back(message);
        // Keep the newest message, however long it is, because it may say why the program ends.
        while queue.bytes > WAITING_BYTES_MAX && queue.waiting.len() > 1 {
            if let Some(oldest) = queue.waiting.pop_front() {
                queue.bytes -= oldest.len();
                queue.dropped += count_lines(&oldest);
            }
        }
        drop(queue);
        self.shared.changed.notify_all();
    }
}

impl Write for LineSender {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.push(text.to_vec());
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for LineSender {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}

/// The writer of the log.
struct LogWriter {
    lines: LineSender,
    /// Whether this is an error of the application.
    may_be_last: bool,
}

impl Write for LogWriter {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.lines.push(text.to_vec());
        if self.may_be_last {
            self.lines.wait_after_error();
        }
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for LogWriter {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        Self { lines: self.lines.clone(), may_be_last: false }
    }

    fn make_writer_for(&self, event: &tracing::Metadata<'_>) -> Self {
        let is_of_node = ["raft_actor", "raft_transport"].iter().any(|name| event.target().starts_with(name));
        let may_be_last = !is_of_node && *event.level() == tracing::Level::ERROR;
        Self { lines: self.lines.clone(), may_be_last }
    }
}

impl OutputState {
    fn lock_queue(&self) -> MutexGuard<'_, LineQueue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes the messages in order, until the output is closed and the queue is empty. This is the work of the
    /// separate thread.
    fn write_to(&self, mut out: impl Write, tells_gaps: bool) {
        while let Some((message, missing)) = self.wait_for_message() {
            let mut told = 0;
            if tells_gaps && missing > 0 {
                let gap = format!("({missing} lines are missing here: the reader of this log did not take them)\n");
                told = if write_all(&mut out, gap.as_bytes()).is_ok() { missing } else { 0 };
            }
            let is_written = write_all(&mut out, &message).is_ok();
            let mut queue = self.lock_queue();
            queue.is_writing = false;
            queue.is_reader_behind &= !queue.waiting.is_empty();
            queue.dropped_reported += told;
            if !is_written {
                queue.dropped += count_lines(&message);
            }
            drop(queue);
            self.changed.notify_all();
        }
    }

    /// Waits for the next message. Returns it with the number of lines that are missing before it, or `None` at the
    /// end.
    fn wait_for_message(&self) -> Option<(Vec<u8>, u64)> {
        let waited = self.changed.wait_while(self.lock_queue(), |queue| queue.waiting.is_empty() && !queue.is_closed);
        let mut queue = waited.unwrap_or_else(PoisonError::into_inner);
        let message = queue.waiting.pop_front()?;
        queue.bytes -= message.len();
        queue.is_writing = true;
        Some((message, queue.dropped - queue.dropped_reported))
    }
}

/// Like [`Write::write_all`], but also works if another process has set the pipe to non-blocking mode.
fn write_all(out: &mut impl Write, mut text: &[u8]) -> io::Result<()> {
    while !text.is_empty() {
        match out.write(text) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => text = &text[written..],
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(TRY_AGAIN_AFTER),
            Err(error) => return Err(error),
        }
    }
    out.flush()
}

fn count_lines(message: &[u8]) -> u64 {
    message.iter().filter(|byte| **byte == b'\n').count() as u64
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::*;

    /// A reader that takes a line only when the test allows it.
    struct SlowReader {
        allowed: Receiver<()>,
        heard: Arc<Mutex<String>>,
    }

    impl Write for SlowReader {
        fn write(&mut self, text: &[u8]) -> io::Result<usize> {
            self.allowed.recv().map_err(|_| ErrorKind::BrokenPipe)?;
            self.heard.lock().expect("no panic").push_str(&String::from_utf8_lossy(text));
            Ok(text.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn output_with_slow_reader() -> (Output, Sender<()>, Arc<Mutex<String>>) {
        let (allow, allowed) = channel();
        let heard = Arc::default();
        (Output::start("test", SlowReader { allowed, heard: Arc::clone(&heard) }, true), allow, heard)
    }

    #[test]
    fn stalled_reader_loses_oldest_lines_with_a_count() {
        let (output, allow, heard) = output_with_slow_reader();
        let lines = output.lines();
        let long = "x".repeat(WAITING_BYTES_MAX / 4);
        (0..10).for_each(|number| lines.push_line(format_args!("{number} {long}")));
        let dropped = lines.dropped();
        assert!((5..=7).contains(&dropped), "{dropped}");
        (0..20).for_each(|_| allow.send(()).expect("it listens"));
        drop(output);
        let heard = heard.lock().expect("no panic");
        let words: Vec<&str> = heard.lines().map(|line| line.split(' ').next().unwrap_or_default()).collect();
        // The output mentions dropped lines like this: `(5 lines are missing here: ...)`. Add up these numbers.
        let missing = words.iter().filter_map(|word| word.strip_prefix('(')?.parse::<u64>().ok());
        assert_eq!(missing.sum::<u64>(), dropped, "{words:?}");
        assert_eq!(words.last(), Some(&"9"), "the last one says why a program ends");
    }

    #[test]
    fn lines_for_a_reader_that_has_exited_are_counted() {
        let (output, allow, _) = output_with_slow_reader();
        drop(allow);
        let lines = output.lines();
        lines.push_line("one");
        lines.push_line("two\nand three");
        drop(output);
        lines.push_line("four");
        assert_eq!(lines.dropped(), 4);
    }

    #[test]
    fn exit_flushes_last_lines() {
        let (output, allow, heard) = output_with_slow_reader();
        (0..100).for_each(|number| output.lines().push_line(number));
        (0..100).for_each(|_| allow.send(()).expect("it listens"));
        drop(output);
        assert_eq!(heard.lock().expect("no panic").lines().count(), 100);
    }
}
