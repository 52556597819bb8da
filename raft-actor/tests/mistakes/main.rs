//! No mistake in the user's code changes data in silence, and no safe change raises an alarm.

mod changed_builds;
mod divergence;
mod false_alarms;
mod first_test;
mod halted_members;
mod large_states;
mod lenient_groups;
mod long_logs;
mod mixed_builds;
mod moved_fields;
mod ordered_calls;
mod panics;
mod panics_beside_handlers;
mod renamed_fields;
mod rooms;
mod sieve;
mod site;
mod support;
mod switched_maps;
mod unstable_digests;
mod verdicts;
