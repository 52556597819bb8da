//! Asks the other members why jobs have failed at their workers. A member that is silent for an election timeout adds nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{NodeId, Time};
use tokio::sync::oneshot;

use crate::client::Workers;
use crate::client::delivery::REASON_CHARS_MAX;
use crate::envelope::{Carried, JobFailure};
use crate::node::MemberSetup;
use crate::node::context::PartContext;
use crate::node::parts::Part;

/// Maximum number of callers that wait for other members. Further ones get only this member's reasons.
const QUESTIONS_MAX: usize = 16;

pub(in crate::node) struct JobFailureQuestions {
    workers: Arc<Workers>,
    open: Vec<Question>,
}

struct Question {
    id: u64,
    job_count: usize,
    awaited: BTreeSet<NodeId>,
    until: Time,
    found: Vec<JobFailure>,
    caller: oneshot::Sender<Vec<JobFailure>>,
}

impl JobFailureQuestions {
    pub(in crate::node) fn ask(
        &mut self,
        cx: &mut PartContext<'_>,
        jobs: Vec<String>,
        timeout: Duration,
        caller: oneshot::Sender<Vec<JobFailure>>,
    ) {
        let id = cx.next_id();
        let mut awaited = BTreeSet::new();
        if self.open.len() < QUESTIONS_MAX {
            awaited.extend(cx.raft.log().configuration().members());
            awaited.retain(|member| {
                *member != cx.node() && cx.send(*member, Carried::AsksJobFailures { id, jobs: jobs.clone() })
            });
        }
        let until = cx.now.after(timeout.min(cx.raft.settings().election_timeout_min()));
        let found = self.workers.failures_of(&jobs);
        self.open.push(Question { id, job_count: jobs.len(), awaited, until, found, caller });
    }

    pub(in crate::node) fn on_question(&self, cx: &PartContext<'_>, from: NodeId, id: u64, jobs: &[String]) {
        cx.send(from, Carried::JobFailures { id, failures: self.workers.failures_of(jobs) });
    }

    pub(in crate::node) fn on_answer(&mut self, from: NodeId, id: u64, failures: Vec<JobFailure>) {
        if let Some(question) = self.open.iter_mut().find(|question| question.id == id)
            && question.awaited.remove(&from)
        {
            let cut =
                |its: JobFailure| JobFailure { reason: its.reason.chars().take(REASON_CHARS_MAX).collect(), ..its };
            question.found.extend(failures.into_iter().take(question.job_count).map(cut));
        }
    }

    pub(in crate::node) fn run(&mut self, cx: &PartContext<'_>) {
        for question in self.open.extract_if(.., |question| question.awaited.is_empty() || question.until <= cx.now) {
            // The caller may have given up.
            drop(question.caller.send(question.found));
        }
    }
}

impl Part for JobFailureQuestions {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self { workers: Arc::clone(&setup.workers), open: Vec::new() }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.open.iter().map(|question| question.until).min().unwrap_or(Time::NEVER)
    }
}
