//! Commands that are only to be written while this node leads in a given term.
//!
//! Such a command is checked in the moment in which it is proposed. It never joins the parked requests, because those are
//! forwarded to the next leader, or proposed by this node in a later term.

use raft_actor_core::{Term, Time};

use crate::callers::Failure;
use crate::handle::{StopReason, WriteBatch};
use crate::node::MemberSetup;
use crate::node::context::{Order, PartContext};
use crate::node::parts::Part;

/// The commands that wait until this leader can take commands, in the order of their arrival.
#[derive(Default)]
pub(crate) struct WritesHeldAtLeader(Vec<(Term, WriteBatch)>);

impl WritesHeldAtLeader {
    pub(in crate::node) fn push(&mut self, term: Term, batch: WriteBatch) {
        self.0.push((term, batch));
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>) {
        for (term, batch) in self.0.drain(..) {
            if let Some(batch) = batch.remove_expired(cx.now, &Failure::TimedOut { maybe_applied: false }) {
                cx.order(Order::ProposeAsLeader(term, batch));
            }
        }
    }
}

impl Part for WritesHeldAtLeader {
    fn from_setup(_: &MemberSetup) -> Self {
        Self::default()
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.0.iter().map(|(_, batch)| batch.waiting.earliest_deadline()).min().unwrap_or(Time::NEVER)
    }

    fn watches(&self, _: &PartContext<'_>) -> bool {
        !self.0.is_empty()
    }

    fn on_stop(&mut self, reason: &StopReason) {
        let failure = Failure::NodeStopped { reason: reason.clone(), maybe_applied: false };
        self.0.drain(..).for_each(|(_, batch)| batch.waiting.fail(failure.clone()));
    }
}
