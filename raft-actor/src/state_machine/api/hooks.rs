//! What the library asks of a state machine beyond the methods for applications.

use std::time::{Duration, SystemTime};

use raft_actor_core::LogIndex;

use super::backlog::Backlog;
use super::machine::{CommandDecoder, StateMachine, decode_command};
use super::query_context::QueryContext;
use super::schema::Schema;

/// The value of [`StateMachine::HOOKS`]. Begin with [`DEFAULT`](Self::DEFAULT), and replace what you need; see the [example](crate::extension).
///
/// Call a hook as `(const { S::HOOKS.alarm_at })(..)`, so that the call is direct and the compiler generates no other hook.
#[derive(Debug)]
#[non_exhaustive]
#[allow(clippy::type_complexity, reason = "the types are the signatures of the hooks")]
pub struct Hooks<S: StateMachine> {
    /// Returns the [alarm](StateMachine::alarm) that the leader writes at this log time. Only the leader calls it, once the deadline has
    /// come. So it suits a command that lists all that is due. By default it calls `alarm`.
    pub alarm_at: fn(&S, &QueryContext, Duration) -> Option<(Duration, S::Command)>,
    /// Returns whether a leader whose disk is nearly full takes this command. `replicated_actor!` adds its own commands here, and leaves
    /// [`frees_space`](StateMachine::frees_space) to its user.
    pub is_taken_on_low_disk: fn(&S::Command) -> bool,
    /// Returns whether the group should use revision 1 before a collection has asked for it.
    pub needs_revision: fn() -> bool,
    /// Moves each [`Outbox`](crate::collections::Outbox) with pending messages to `heir`, a new state, and returns whether there was
    /// one. So the messages of an entity outlive its deletion. `replicated_actor!` does this for its `outboxes`. Without that macro,
    /// the commands of workers count as calls, so they begin a new entity.
    pub pass_on_outboxes: fn(&mut S, heir: &mut S) -> bool,
    /// Called if the response to a command of a session cannot be encoded in `bytes_max`. A response with the results of several
    /// callers can replace the faulty ones, so that the others arrive.
    pub repair_response: fn(&mut S::Response, bytes_max: usize),
    /// Returns how this build decodes a command from the log. The simulator replaces it to run an older build.
    pub command_decoder: fn(&S) -> CommandDecoder<S::Command>,
    /// Like [`StateMachine::erase_history`], which it calls by default, for a state that needs the version of commands.
    pub erase_history: fn(&mut S, &QueryContext, through: LogIndex),
    /// Tells metrics and `raftctl jobs` what waits in the state. It runs after each batch of commands, so it must be quick. Pass it on to
    /// [`Outbox::report`](crate::collections::Outbox::report), as `replicated_actor!` does for its `outboxes`.
    pub report_backlog: fn(&S, &QueryContext, &mut Backlog),
    /// Returns what the [attributes](crate::attributes) of an actor say about its start.
    pub declaration: fn() -> Declaration,
    /// Returns the [version](StateMachine::version) before which the leader refuses this command, as `#[since]` says. It is never above
    /// the version of this build.
    pub needed_version: Option<fn(&S::Command) -> u32>,
    /// The schema of the saved state, with its [migrations](crate::migrations).
    pub schema: Schema<S>,
    /// Returns the earliest date of all [`DateTimers`](crate::date_and_random::DateTimers). When its clock reaches that, the leader asks for
    /// the [alarm](StateMachine::alarm) with a context that has this date. It runs after each batch of commands, so it must be quick.
    pub first_date: fn(&S, &QueryContext) -> Option<SystemTime>,
    /// Returns how many of those timers are due. They count in addition to [`alarms_due`](StateMachine::alarms_due).
    pub dates_due: fn(&S, &QueryContext) -> usize,
    #[doc(hidden)]
    pub nested_actors: Option<fn(&S) -> Vec<NestedOutline>>,
}

impl<S: StateMachine> Hooks<S> {
    /// The hooks of a state machine that sets none.
    pub const DEFAULT: Self = Self {
        alarm_at: |state, ctx, _| state.alarm(ctx),
        is_taken_on_low_disk: S::frees_space,
        needs_revision: || false,
        pass_on_outboxes: |_, _| false,
        repair_response: |_, _| {},
        command_decoder: |_| decode_command,
        erase_history: |state, _, through| state.erase_history(through),
        report_backlog: |_, _, _| {},
        declaration: Declaration::default,
        needed_version: None,
        schema: Schema::NONE,
        first_date: |_, _| None,
        dates_due: |_, _| 0,
        nested_actors: None,
    };
}

/// See [`Hooks::declaration`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Declaration {
    /// Whether the program is [supervised](crate::HostBuilder::supervised), even if its builder does not say so.
    pub is_supervised: bool,
    /// Why this type must not start, and how to correct it.
    pub mistake: Option<String>,
}

/// What a start compares of a field with `#[actor]`, in the state that the program's constructor has returned.
#[derive(Debug, Clone, Copy)]
pub struct NestedOutline {
    pub(crate) field: &'static str,
    pub(crate) version: u32,
    /// Whether a stored state without this field would give the actor another value.
    pub(crate) differs_from_default: bool,
}
