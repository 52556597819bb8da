//! Asks the state machine for its [alarm](StateMachine::alarm). The node decides when to write the command.

use std::time::Duration;

use bytes::Bytes;

use crate::clock::{deadline_millis, unix_millis};
use crate::contained_panics::contain_panic;
use crate::encoding::{encode_command, write_to_exact_buffer};
use crate::revision;
use crate::state_machine::api::machine::StateMachine;
use crate::state_machine::api::panics::panic_message;
use crate::state_machine::api::query_context::QueryContext;
use crate::state_machine::formats::entry;

/// Maximum number of times that the leader writes the command of an alarm at once.
const COPIES_MAX: usize = 1024;
/// Maximum total size of these copies, unless there is only one.
const COPIES_BYTES_MAX: usize = 256 << 10;

/// The command that the state machine wants written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DueAlarm {
    pub(crate) deadline_ms: u64,
    /// The command as it is stored in the log.
    pub(crate) command: Bytes,
    /// How many times to write it. At least 1.
    pub(crate) copies: usize,
    /// Whether the state machine has asked for more copies than these.
    pub(crate) has_more: bool,
    /// Whether it is due by the leader's clock, so that its command needs the exact date.
    pub(crate) is_for_date: bool,
}

/// Returns the state machine's next deadline, in milliseconds of log time.
pub(crate) fn deadline_ms<S: StateMachine>(machine: &S, ctx: &QueryContext) -> Option<u64> {
    catch_alarm_panic(|| Some(deadline_millis(machine.alarm(ctx)?.0)))
}

/// Returns the date that the next timer waits for, in milliseconds since 1970. A timer whose date has come has a deadline instead.
pub(crate) fn awaited_date_ms<S: StateMachine>(machine: &S, ctx: &QueryContext) -> Option<u64> {
    if !S::needs_date_and_random() || ctx.revision() < revision::DATE_AND_RANDOM {
        return None;
    }
    let date_ms = unix_millis(catch_alarm_panic(|| (const { S::HOOKS.first_date })(machine, ctx))?);
    let has_come = ctx.date_ms.is_some_and(|present| present.get() >= date_ms);
    if has_come { None } else { Some(date_ms) }
}

/// Returns the state machine's alarm, with the number of commands that are due at this log time. `unix_ms`: the leader's clock, if it has
/// reached the [awaited date](awaited_date_ms).
pub(crate) fn due_alarm<S: StateMachine>(
    machine: &S,
    ctx: &QueryContext,
    time: Duration,
    unix_ms: Option<u64>,
) -> Option<DueAlarm> {
    let ctx = &unix_ms.map_or(*ctx, |unix_ms| ctx.at_leaders_date(time, unix_ms));
    catch_alarm_panic(|| {
        let (deadline, command) = (const { S::HOOKS.alarm_at })(machine, ctx, time)?;
        let framed = write_to_exact_buffer(|out| {
            entry::write_plain_header(out);
            encode_command(command, out)
        });
        let unusable =
            |error: &_| crate::log::error!(%error, "the command of the alarm cannot be encoded; it is not written");
        let command = framed.inspect_err(unusable).ok()?;
        let wanted = machine.alarms_due(time).saturating_add((const { S::HOOKS.dates_due })(machine, ctx));
        let copies = wanted.min(COPIES_MAX).min(COPIES_BYTES_MAX / command.len()).max(1);
        Some(DueAlarm {
            deadline_ms: deadline_millis(deadline),
            command,
            copies,
            has_more: wanted >= COPIES_MAX || wanted > copies,
            is_for_date: unix_ms.is_some(),
        })
    })
}

/// The user's code borrows the state immutably here, so a panic in it cannot have changed the state.
fn catch_alarm_panic<T>(ask: impl FnOnce() -> Option<T>) -> Option<T> {
    contain_panic(ask).unwrap_or_else(|panic| {
        crate::log::error!(message = %panic_message(&*panic), "the state machine panicked in alarm; no alarm is set");
        None
    })
}
