//! What the program logs, and how that changes while it runs.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tracing_subscriber::Registry;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::reload::{Handle, Layer};

use super::log_crate;

/// Selects what is logged. The clones of a filter change together.
#[derive(Debug, Clone)]
pub(crate) struct LogFilter {
    targets: Handle<Targets, Registry>,
    levels: Arc<Mutex<LevelState>>,
    /// Notified when the log level is changed, so that the timer for a temporary level is set again.
    changed: Arc<Notify>,
    /// Whether this filter also applies to the crate `log`.
    covers_log_crate: Arc<AtomicBool>,
}

#[derive(Debug)]
struct LevelState {
    usual: String,
    /// The temporary log level, if there is one, and when it ends.
    passing: Option<(String, Instant)>,
}

/// The log level that is in force now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LogLevel {
    /// The level in the form of `RUST_LOG`.
    pub(crate) level: String,
    /// The log level that applies again when a temporary level ends.
    pub(crate) usual: String,
    /// How long `level` remains in force, or `None` if there is no end.
    pub(crate) left: Option<Duration>,
}

/// The error for a text that is not a valid log level. Its message says which form is expected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}; expected something like info or warn,raft_actor=debug")]
pub(crate) struct LogLevelError {
    reason: String,
}

impl LogFilter {
    /// Returns a filter, and the layer that applies it.
    pub(super) fn new(level: &str, targets: Targets) -> (Self, Layer<Targets, Registry>) {
        let (layer, targets) = Layer::new(targets);
        let levels = LevelState { usual: level.to_owned(), passing: None };
        let (changed, covers_log_crate) = Default::default();
        (Self { targets, levels: Arc::new(Mutex::new(levels)), changed, covers_log_crate }, layer)
    }

    /// Lets the records of the crate `log` into this log, unless the program has a logger for them.
    pub(crate) fn cover_log_crate(&self) {
        if log::set_logger(Box::leak(Box::new(self.bridge()))).is_ok() {
            self.covers_log_crate.store(true, Ordering::Relaxed);
            self.update_log_crate();
        }
    }

    /// Tells the crate `log` which records it need not build.
    fn update_log_crate(&self) {
        if self.covers_log_crate.load(Ordering::Relaxed) {
            log::set_max_level(log_crate::max_level(|level| level <= LevelFilter::current()));
        }
    }

    /// Returns a logger for the crate `log` with this filter.
    pub(super) fn bridge(&self) -> impl log::Log + use<> {
        let targets = self.targets.clone();
        log_crate::Bridge(move |target: &str, level: tracing::Level| {
            targets.with_current(|targets| targets.would_enable(target, &level)).unwrap_or(false)
        })
    }

    /// Changes what is logged, for a time or until the next change. `level` has the form of `RUST_LOG`.
    ///
    /// # Errors
    /// If `level` is not a valid log level. Nothing was changed.
    pub(crate) fn set(&self, level: &str, time: Option<Duration>) -> Result<LogLevel, LogLevelError> {
        let level = level.trim();
        let targets = parse_level(level)?;
        let mut levels = self.lock_levels();
        match time {
            Some(time) => levels.passing = Some((level.to_owned(), Instant::now() + time)),
            None => *levels = LevelState { usual: level.to_owned(), passing: None },
        }
        self.apply(targets);
        self.changed.notify_one();
        Ok(levels.current_level())
    }

    /// Returns what is logged at present.
    pub(crate) fn current_level(&self) -> LogLevel {
        self.lock_levels().current_level()
    }

    /// Restores the usual log level whenever a temporary level ends. Run this once, as long as the program runs.
    pub(crate) async fn expire_temporary_levels(&self) -> Infallible {
        loop {
            match self.current_level().left {
                Some(left) => {
                    // A timeout means that the temporary log level has ended. Otherwise, the level was changed
                    // meanwhile.
                    let _ = tokio::time::timeout(left, self.changed.notified()).await;
                    self.end_temporary_level(Instant::now());
                }
                None => self.changed.notified().await,
            }
        }
    }

    fn end_temporary_level(&self, now: Instant) {
        let mut levels = self.lock_levels();
        if levels.passing.take_if(|(_, end)| *end <= now).is_some()
            && let Ok(usual) = parse_variable(&levels.usual)
        {
            self.apply(usual);
            crate::log::info!("the time is over: logging {} again", levels.usual);
        }
    }

    fn apply(&self, targets: Targets) {
        // This fails only if the program has no logger any more.
        let _ = self.targets.reload(targets);
        self.update_log_crate();
    }

    fn lock_levels(&self) -> MutexGuard<'_, LevelState> {
        self.levels.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LevelState {
    fn current_level(&self) -> LogLevel {
        let usual = self.usual.clone();
        match &self.passing {
            Some((level, end)) => {
                LogLevel { level: level.clone(), usual, left: Some(end.saturating_duration_since(Instant::now())) }
            }
            None => LogLevel { level: usual.clone(), usual, left: None },
        }
    }
}

/// Parses a level. Refuses a target without a level, because `debgu` would then be a target, and nothing else would be
/// logged.
fn parse_level(level: &str) -> Result<Targets, LogLevelError> {
    parse_parts(level, |_| false)
}

/// Parses `RUST_LOG`. As usual there, the name of a module alone means all its messages, if it cannot be a mistyped level.
pub(super) fn parse_variable(level: &str) -> Result<Targets, LogLevelError> {
    let has_level = level.split(',').any(|part| is_level(part.trim()));
    parse_parts(level.trim().trim_end_matches(','), |part| {
        has_level || part.contains('_') || part.contains("::") || ["raft", "actix", "rustls"].contains(&part)
    })
}

fn is_level(part: &str) -> bool {
    !part.is_empty() && part.parse::<LevelFilter>().is_ok()
}

fn parse_parts(level: &str, is_target: impl Fn(&str) -> bool) -> Result<Targets, LogLevelError> {
    let is_complete = |part: &str| is_level(part) || ((part.contains('=') || is_target(part)) && !part.contains('['));
    let parts: Vec<&str> = level.split(',').map(str::trim).collect();
    if let Some(part) = parts.iter().find(|part| !is_complete(part)) {
        let reason = format!("{part:?} is neither error, warn, info, debug, trace nor off, nor TARGET=LEVEL");
        return Err(LogLevelError { reason });
    }
    parts.join(",").parse().map_err(|error| LogLevelError { reason: format!("{level:?} cannot be read ({error})") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter() -> (LogFilter, Layer<Targets, Registry>) {
        LogFilter::new("warn", parse_level("warn").expect("a level"))
    }

    #[test]
    fn log_level_persists_and_typo_changes_nothing() {
        let (filter, _layer) = filter();
        let changed = filter.set(" info,raft_actor=debug ", None).expect("a level");
        assert_eq!((changed.level.as_str(), changed.left), ("info,raft_actor=debug", None));
        assert_eq!(changed.usual, changed.level);
        for bad in ["", "debgu", "info,", "raft_actor", "raft_actor=loud", "[span]=info"] {
            assert!(filter.set(bad, None).is_err(), "{bad}");
            assert_eq!(filter.current_level(), changed);
        }
    }

    #[test]
    fn variable_takes_modules_but_no_mistyped_level() {
        let targets = parse_variable("warn, raft_actor,").expect("a level and a module");
        assert!(targets.would_enable("raft_actor::node", &tracing::Level::TRACE));
        assert!(parse_variable("warning").is_err() && parse_variable("info,h2").is_ok());
    }

    #[actix_rt::test]
    async fn temporary_log_level_expires() {
        let (filter, _layer) = filter();
        filter.set("trace", Some(Duration::from_secs(3600))).expect("a level");
        let shorter = filter.set("debug", Some(Duration::from_millis(1))).expect("a level");
        assert_eq!((shorter.level.as_str(), shorter.usual.as_str()), ("debug", "warn"));
        let is_over = async {
            while filter.current_level().left.is_some() {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            () = is_over => {}
            never = filter.expire_temporary_levels() => match never {},
        }
        assert_eq!(filter.current_level().level, "warn");
    }
}
