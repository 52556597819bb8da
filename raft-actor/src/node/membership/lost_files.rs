//! Asks a member that is to be stopped whether it has lost a file that its next start needs.
//!
//! The member that got the operator's question asks, and not the leader, so this also works under a leader with an older build. The other
//! member answers after a fresh check of its files. A member that does not answer within an election timeout is down, hangs or has an
//! older build. Its silence is no objection, because a rolling upgrade and the restart of such a node must stay possible.

use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::{NodeId, Time};
use tokio::sync::oneshot;

use crate::envelope::Carried;
use crate::log_storage::lost_files::FileChecks;
use crate::node::MemberSetup;
use crate::node::context::PartContext;
use crate::node::parts::Part;

/// How often a member looks whether the check of its files has ended.
const POLL_EVERY: Duration = Duration::from_millis(5);
/// Maximum number of questions of other members that wait for that check.
const QUESTIONS_MAX: usize = 64;
/// Maximum number of characters that are kept of another member's answer.
const LOSS_CHARS_MAX: usize = 2_000;

/// Gets the description of a loss. It is dropped if no loss is known.
type Caller = oneshot::Sender<String>;

/// The open questions of this member, and those that it has to answer.
pub(in crate::node) struct LostFileQuestions {
    /// `None` if the host has no files that could be lost.
    checks: Option<Arc<FileChecks>>,
    sent: Vec<SentQuestion>,
    received: Vec<ReceivedQuestion>,
    poll_at: Time,
}

struct SentQuestion {
    to: NodeId,
    id: u64,
    until: Time,
    caller: Caller,
}

struct ReceivedQuestion {
    asker: Asker,
    /// The number of the check that answers it.
    check: u64,
    until: Time,
}

enum Asker {
    Caller(Caller),
    Member { from: NodeId, id: u64 },
}

impl Asker {
    fn answer(self, cx: &PartContext<'_>, loss: Option<String>) {
        match (self, loss) {
            (Self::Member { from, id }, loss) => {
                cx.send(from, Carried::LostFile { id, loss });
            }
            // The caller may have given up.
            (Self::Caller(caller), Some(loss)) => drop(caller.send(loss)),
            (Self::Caller(_), None) => {}
        }
    }
}

impl LostFileQuestions {
    pub(in crate::node) fn ask(&mut self, cx: &mut PartContext<'_>, node: NodeId, timeout: Duration, caller: Caller) {
        if !cx.raft.log().configuration().is_member(node) {
            return;
        }
        let until = cx.now.after(timeout.min(cx.raft.settings().election_timeout_min()));
        if node == cx.node() {
            return self.check(cx, Asker::Caller(caller), until);
        }
        let id = cx.next_id();
        if cx.send(node, Carried::AsksLostFile { id }) {
            self.sent.push(SentQuestion { to: node, id, until, caller });
        }
    }

    pub(in crate::node) fn on_question(&mut self, cx: &PartContext<'_>, from: NodeId, id: u64) {
        if self.received.len() < QUESTIONS_MAX {
            self.check(cx, Asker::Member { from, id }, cx.now.after(cx.raft.settings().election_timeout_min()));
        }
    }

    pub(in crate::node) fn on_answer(&mut self, from: NodeId, id: u64, loss: Option<String>) {
        let question = self.sent.extract_if(.., |question| question.to == from && question.id == id).next();
        if let (Some(question), Some(loss)) = (question, loss) {
            // The caller may have given up.
            drop(question.caller.send(loss.chars().take(LOSS_CHARS_MAX).collect()));
        }
    }

    fn check(&mut self, cx: &PartContext<'_>, asker: Asker, until: Time) {
        let Some(checks) = &self.checks else { return asker.answer(cx, None) };
        self.received.push(ReceivedQuestion { asker, check: checks.request(), until });
        self.poll_at = self.poll_at.min(cx.now.after(POLL_EVERY));
    }

    pub(in crate::node) fn run(&mut self, cx: &PartContext<'_>) {
        self.sent.retain(|question| cx.now < question.until);
        let Some(checks) = &self.checks else { return };
        for question in std::mem::take(&mut self.received) {
            match checks.result_of(question.check) {
                Some(lost) => question.asker.answer(cx, lost.describe()),
                None if cx.now < question.until => self.received.push(question),
                None => {}
            }
        }
        self.poll_at = if self.received.is_empty() { Time::NEVER } else { cx.now.after(POLL_EVERY) };
    }
}

impl Part for LostFileQuestions {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self { checks: setup.file_checks.clone(), sent: Vec::new(), received: Vec::new(), poll_at: Time::NEVER }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.sent.iter().map(|question| question.until).fold(self.poll_at, Time::min)
    }
}
