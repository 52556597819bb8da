//! What waits in a state, for the operator: jobs, and idempotency keys.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use super::key_table::{KeyLimits, KeyTable};
use super::machine::StateMachine;
use super::query_context::QueryContext;

/// Collects what a state machine [reports](crate::extension::Hooks::report_backlog).
#[derive(Debug, Clone, Default)]
pub struct Backlog {
    pub(crate) outboxes: Vec<OutboxReport>,
    /// The age of the oldest job, at the time of the last entry.
    pub(crate) oldest_job: Option<Duration>,
    pub(crate) keys: u64,
    pub(crate) key_bytes: u64,
    /// New keys are refused from 100 on.
    pub(crate) key_fill_percent: u64,
    /// Whether outboxes leave out their reports, which would allocate.
    pub(crate) wants_only_age: bool,
    /// The entity types and their outboxes in which a job waits that a worker has got. `None` unless a trial asks, because that takes long.
    pub(crate) attempted_in_entities: Option<BTreeSet<(&'static str, &'static str)>>,
}

/// What an operator learns about an [`Outbox`](crate::collections::Outbox).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OutboxReport {
    /// Its name under `outboxes`. That of a [nested actor](crate::nested) begins with its field, as in `limiter.floods`.
    pub name: &'static str,
    /// The number of its messages.
    pub pending: u64,
    /// How many of them wait only for a worker.
    pub ready: u64,
    /// How many of them have failed an attempt.
    pub failing: u64,
    /// The lowest id.
    pub oldest: Option<u64>,
    /// The lowest id among the failing messages, and the number of its attempts.
    pub oldest_failing: Option<(u64, u32)>,
    /// The ten failing messages with the lowest ids.
    pub failing_messages: Vec<FailingMessage>,
    /// The number of messages that were ever dropped.
    pub dropped: u64,
    /// Whether an operator has paused it.
    pub is_paused: bool,
    /// The id of its last message, if a worker has got one of those that wait.
    #[serde(skip)]
    pub(crate) last_id_if_attempted: Option<u64>,
}

/// A message of which an attempt has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FailingMessage {
    /// Its [id](crate::collections::Delivery::id).
    pub id: u64,
    /// The number of its attempts.
    pub attempts: u32,
    /// Its [ordering key](crate::collections::Outbox::push_keyed), if it has one.
    pub ordering_key: Option<std::sync::Arc<str>>,
    /// Why an attempt has failed. Only [`outboxes_with_reasons`](crate::RaftAdmin::outboxes_with_reasons) asks the workers for that.
    pub reason: Option<String>,
}

impl Backlog {
    /// Returns the age of the oldest job that a state reports, for a state machine that contains others.
    pub fn oldest_job_of<S: StateMachine>(state: &S, ctx: &QueryContext) -> Option<Duration> {
        let mut backlog = Self { wants_only_age: true, ..Self::default() };
        (const { S::HOOKS.report_backlog })(state, ctx, &mut backlog);
        backlog.oldest_job
    }

    /// Reports a job that has waited for this long, at the time of the last entry.
    pub fn add_job(&mut self, age: Duration) {
        self.oldest_job = self.oldest_job.max(Some(age));
    }

    /// Returns whether a shard has to [add](Self::add_attempts_of_entity) each of its entities that has jobs.
    #[doc(hidden)]
    pub fn wants_attempts_of_entities(&self) -> bool {
        self.attempted_in_entities.is_some()
    }

    /// Adds what an entity of this type has reported.
    #[doc(hidden)]
    pub fn add_attempts_of_entity(&mut self, entity_type: &'static str, reported: &Self) {
        if let Some(attempted) = &mut self.attempted_in_entities {
            attempted.extend(reported.outboxes_with_attempts().into_iter().map(|(outbox, _)| (entity_type, outbox)));
        }
    }

    /// Reports a table of idempotency keys.
    #[doc(hidden)]
    pub fn add_keys(&mut self, table: &KeyTable, limits: KeyLimits) {
        self.add_keys_at(table, limits, 0);
    }

    /// Leaves out the keys that have ended before this log time.
    pub(crate) fn add_keys_at(&mut self, table: &KeyTable, limits: KeyLimits, time_ms: u64) {
        let (count, lasting_bytes, large_bytes) = table.usage_at(time_ms);
        self.keys += count;
        self.key_bytes += lasting_bytes + large_bytes;
        self.key_fill_percent = self.key_fill_percent.max(100 * lasting_bytes / limits.bytes_max.max(1));
    }

    /// Returns the name and the last id of each.
    pub(crate) fn outboxes_with_attempts(&self) -> Vec<(&'static str, u64)> {
        self.outboxes.iter().filter_map(|outbox| Some((outbox.name, outbox.last_id_if_attempted?))).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.outboxes.is_empty() && self.oldest_job.is_none() && self.keys == 0
    }
}
