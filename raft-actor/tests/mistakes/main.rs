//! No mistake in the user's code changes data in silence, and no safe change raises an alarm.

mod changed_builds;
mod divergence;
mod false_alarms;
mod halted_members;
mod long_logs;
mod mixed_builds;
mod ordered_calls;
mod panics;
mod panics_beside_handlers;
mod renamed_fields;
mod sieve;
mod support;
#[path = "../clusters/warnings.rs"]
mod warnings;
