//! The two callsites for which the log level does not decide.

use raft_actor::internal::ApplySpan;
use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use super::log_crate;

/// Wraps the layer that applies the log level.
pub(super) struct WithExceptions<L>(pub(super) L);

/// Returns whether the callsite is enabled, if that does not depend on the level.
fn fixed_choice(callsite: &Metadata<'_>) -> Option<bool> {
    match callsite.target() {
        // Each line asks for the fields of this span itself, so that a command that logs nothing costs nothing.
        ApplySpan::TARGET => Some(false),
        // The records of the crate `log` have passed the filter already.
        log_crate::TARGET => Some(true),
        _ => None,
    }
}

impl<S: Subscriber, L: Layer<S>> Layer<S> for WithExceptions<L> {
    fn register_callsite(&self, callsite: &'static Metadata<'static>) -> Interest {
        match fixed_choice(callsite) {
            Some(true) => Interest::always(),
            Some(false) => Interest::never(),
            None => self.0.register_callsite(callsite),
        }
    }

    fn enabled(&self, callsite: &Metadata<'_>, context: Context<'_, S>) -> bool {
        fixed_choice(callsite).unwrap_or_else(|| self.0.enabled(callsite, context))
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        self.0.max_level_hint()
    }
}
