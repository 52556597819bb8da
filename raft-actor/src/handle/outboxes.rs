//! Lets the operator see and pause the outboxes of a group, and drop a message, without knowing their types.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::{DirectRequest, RaftAdmin, ReadError, WriteError};
use crate::collections::OutboxStep;
use crate::encoding::encode_into;
use crate::encoding::writer::Writable;
use crate::state_machine::{OutboxReport, entry};

/// The first order in a group with an earlier revision only makes the leader raise it.
const PAUSE_ATTEMPTS: usize = 8;

/// Why an order for an outbox has failed. Each order can be repeated.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OutboxError {
    /// The state has no outbox with this name.
    #[error("there is no such outbox; this state lists {known:?}")]
    #[non_exhaustive]
    UnknownOutbox {
        /// The names of its outboxes.
        known: Vec<&'static str>,
    },
    /// The outbox has no message with this id. The message may have ended.
    #[error("the outbox has no message with this id; it may have ended")]
    #[non_exhaustive]
    UnknownMessage {},
    /// The group does not use the [revision with pauses](crate::revision::JOB_CONTROL). Start and upgrade all members, without a
    /// [limit on the version of commands](crate::HostBuilder::commands_version_max).
    #[error("jobs can be paused once all members are upgraded, run, and do not limit the version of commands")]
    #[non_exhaustive]
    NeedsUpgrade {},
    /// The state cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The order cannot be written.
    #[error(transparent)]
    Write(#[from] WriteError),
}

impl RaftAdmin {
    /// Returns for how long the oldest job of this member has been due. Never waits.
    pub fn oldest_job_age(&self) -> Duration {
        self.node.backlog.oldest_job_age()
    }

    /// Returns the outboxes that the state machine [reports](crate::extension::Hooks::report_backlog).
    ///
    /// # Errors
    /// The errors of a linearizable read, and [`ReadError::Standby`].
    pub async fn outboxes(&self) -> Result<Vec<OutboxReport>, ReadError> {
        self.read_barrier().await?;
        if self.status().is_standby() { Err(ReadError::Standby {}) } else { Ok(self.node.backlog.read().outboxes) }
    }

    /// Like [`outboxes`](Self::outboxes), and asks the workers of all members [why](crate::collections::RetryTime::because) the failing
    /// messages fail. That waits up to an election timeout for a silent member.
    ///
    /// # Errors
    /// The errors of [`outboxes`](Self::outboxes).
    pub async fn outboxes_with_reasons(&self) -> Result<Vec<OutboxReport>, ReadError> {
        let mut outboxes = self.outboxes().await?;
        let mut failing = Vec::new();
        for OutboxReport { name, failing_messages, .. } in &mut outboxes {
            failing.extend(failing_messages.iter_mut().map(|message| (format!("{name}-{}", message.id), message)));
        }
        if !failing.is_empty() {
            let ids = failing.iter().map(|(id, _)| id.clone()).collect();
            let asked = self.node.ask(|answer| DirectRequest::JobFailures(ids, self.timeout, answer));
            let failures = asked.await.map_err(|reason| ReadError::NodeStopped { reason })?;
            for (id, message) in failing {
                let last = failures.iter().filter(|failure| failure.id == id).max_by_key(|failure| failure.attempt);
                message.reason = last.map(|failure| failure.reason.clone());
            }
        }
        Ok(outboxes)
    }

    /// [Pauses](OutboxStep::set_paused) or resumes the outbox with this name.
    ///
    /// # Errors
    /// See [`OutboxError`].
    pub async fn set_outbox_paused(&self, name: &str, is_paused: bool) -> Result<(), OutboxError> {
        for _ in 0..PAUSE_ATTEMPTS {
            if self.step_outbox(name, OutboxStep::set_paused(is_paused)).await?.1.is_paused == is_paused {
                return Ok(());
            }
        }
        Err(OutboxError::NeedsUpgrade {})
    }

    /// [Drops](OutboxStep::drop_message) a message of the outbox with this name. With an
    /// [origin](crate::collections::Delivery::origin), a message that has another one stays.
    ///
    /// # Errors
    /// See [`OutboxError`].
    pub async fn drop_outbox_message(&self, name: &str, id: u64, origin: Option<u64>) -> Result<(), OutboxError> {
        let (before, after) = self.step_outbox(name, OutboxStep::drop_message(id).with_origin(origin)).await?;
        // Revision 0 counts no dropped messages.
        let is_gone = after.dropped > before.dropped || (self.status().revision == 0 && after.pending < before.pending);
        if is_gone { Ok(()) } else { Err(OutboxError::UnknownMessage {}) }
    }

    async fn outbox(&self, name: &str) -> Result<OutboxReport, OutboxError> {
        let all = self.outboxes().await?;
        let known = all.iter().map(|outbox| outbox.name).collect();
        all.into_iter().find(|outbox| outbox.name == name).ok_or(OutboxError::UnknownOutbox { known })
    }

    /// Returns the outbox before and after a step.
    async fn step_outbox(&self, name: &str, step: OutboxStep<()>) -> Result<(OutboxReport, OutboxReport), OutboxError> {
        let before = self.outbox(name).await?;
        let queue = &self.node.queue;
        let own = frame(&BTreeMap::from([(name, &step)]));
        let nested = name
            .split_once('.')
            .map(|(field, outbox)| frame(&BTreeMap::from([(format!("@{field}"), BTreeMap::from([(outbox, &step)]))])));
        // A handwritten state machine may have reported another name than that of its command.
        let is_command = |framed: &Bytes| queue.validate_commands(std::slice::from_ref(framed), false) == [true];
        let framed =
            std::iter::once(own).chain(nested).find(is_command).ok_or(WriteError::BadRequest { reason: None })?;
        queue.write_encoded(framed, queue.deadline(self.timeout)).await?;
        Ok((before, self.outbox(name).await?))
    }
}

fn frame(command: &dyn Writable) -> Bytes {
    let mut framed = Vec::new();
    entry::write_plain_header(&mut framed);
    encode_into(command, &mut framed).expect("it has only numbers and texts");
    framed.into()
}
