//! The form of a line in the log. It is that of `tracing_subscriber`, which knows neither the span `apply` nor records of `log`.

use std::fmt::{self, Debug, Write};

use raft_actor::internal::log::{BACKTRACE_TARGET, OneLine};
use raft_actor::internal::{ApplySpan, Remedy};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::field::VisitOutput;
use tracing_subscriber::fmt::format::{DefaultFields, DefaultVisitor, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields};
use tracing_subscriber::registry::LookupSpan;

use super::log_crate::{self, Origin};

/// Writes `TIME LEVEL span{field=value}: target: message field=value`, and the options for the event's remedy. It escapes control
/// characters, also in the lines of the application.
pub(super) struct LineFormat {
    pub(super) has_colours: bool,
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> FormatEvent<S, DefaultFields> for LineFormat {
    fn format_event(
        &self,
        context: &FmtContext<'_, S, DefaultFields>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let Origin { level, target } = Origin::of(event);
        let [dim, colour, plain] = if self.has_colours { ["\x1b[2m", colour_of(level), "\x1b[0m"] } else { [""; 3] };
        let mut spans = ApplySpan::current().map(|span| format!("{span}:")).unwrap_or_default();
        for span in context.event_scope().into_iter().flat_map(|scope| scope.from_root()) {
            match span.extensions().get::<FormattedFields<DefaultFields>>().filter(|fields| !fields.is_empty()) {
                Some(fields) => write!(spans, "{}{{{fields}}}:", span.name())?,
                None => write!(spans, "{}:", span.name())?,
            }
        }
        line.write_str(dim)?;
        SystemTime.format_time(&mut line)?;
        let level = level.as_str();
        let gap = if spans.is_empty() { "" } else { " " };
        write!(line, "{plain} {colour}{level:>5}{plain} {}{gap}{dim}{}:{plain} ", OneLine(&spans), OneLine(&target))?;
        let mut fields = String::new();
        if event.metadata().target() == log_crate::TARGET {
            let mut message = OnlyMessage(DefaultVisitor::new(Writer::new(&mut fields), true));
            event.record(&mut message);
            message.0.finish()?;
        } else {
            context.format_fields(Writer::new(&mut fields), event)?;
        }
        if target == BACKTRACE_TARGET {
            line.write_str(&fields)?;
        } else {
            write!(line, "{}", OneLine(fields))?;
        }
        let mut remedy = FindRemedy(None);
        event.record(&mut remedy);
        writeln!(line, "{}", crate::advice::options_for(remedy.0))
    }
}

fn colour_of(level: Level) -> &'static str {
    match level {
        Level::ERROR => "\x1b[31m",
        Level::WARN => "\x1b[33m",
        Level::INFO => "\x1b[32m",
        Level::DEBUG => "\x1b[34m",
        _ => "\x1b[35m",
    }
}

/// Leaves out the level and the target of a record.
struct OnlyMessage<'a>(DefaultVisitor<'a>);

impl Visit for OnlyMessage<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.0.record_debug(field, value);
        }
    }
}

struct FindRemedy(Option<Remedy>);

impl Visit for FindRemedy {
    fn record_error(&mut self, _: &Field, value: &(dyn std::error::Error + 'static)) {
        self.0 = self.0.or(value.downcast_ref().copied());
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}
