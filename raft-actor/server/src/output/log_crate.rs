//! Passes the records of the crate `log`, such as those of actix-web's `Logger`, on to the program's log.

use std::fmt::Debug;

use tracing::field::{Field, Visit};
use tracing::{Event, Level};

/// The target of the events that carry records. A callsite's target and level are constants, so the real ones are fields.
pub(super) const TARGET: &str = module_path!();

const LEVELS: [(log::Level, Level); 5] = [
    (log::Level::Error, Level::ERROR),
    (log::Level::Warn, Level::WARN),
    (log::Level::Info, Level::INFO),
    (log::Level::Debug, Level::DEBUG),
    (log::Level::Trace, Level::TRACE),
];

/// Returns the most verbose level of `log` that passes.
pub(super) fn max_level(passes: impl Fn(Level) -> bool) -> log::LevelFilter {
    LEVELS
        .iter()
        .rfind(|(_, level)| passes(*level))
        .map_or(log::LevelFilter::Off, |(of_log, _)| of_log.to_level_filter())
}

fn convert(level: log::Level) -> Level {
    LEVELS.iter().find(|(of_log, _)| *of_log == level).map_or(Level::TRACE, |(_, level)| *level)
}

/// A logger. Its function says whether a target and a level pass the filter.
pub(super) struct Bridge<F>(pub(super) F);

impl<F: Fn(&str, Level) -> bool + Send + Sync> log::Log for Bridge<F> {
    fn enabled(&self, record: &log::Metadata<'_>) -> bool {
        // With its feature `log-always`, `tracing` makes a record of each event.
        record.target() != TARGET && (self.0)(record.target(), convert(record.level()))
    }

    fn log(&self, record: &log::Record<'_>) {
        if self.enabled(record.metadata()) {
            tracing::error!(
                target: TARGET,
                level = record.level().as_str(),
                origin = record.target(),
                "{}",
                record.args()
            );
        }
    }

    fn flush(&self) {}
}

/// The level and the target of a line.
pub(super) struct Origin {
    pub(super) level: Level,
    pub(super) target: String,
}

impl Origin {
    pub(super) fn of(event: &Event<'_>) -> Self {
        let mut origin = Self { level: *event.metadata().level(), target: event.metadata().target().to_owned() };
        if origin.target == TARGET {
            event.record(&mut origin);
        }
        origin
    }
}

impl Visit for Origin {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "level" => self.level = value.parse().unwrap_or(self.level),
            _ => value.clone_into(&mut self.target),
        }
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}
