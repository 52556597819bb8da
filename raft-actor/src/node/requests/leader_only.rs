//! Commands that are only to be written while this node leads in a given term.
//!
//! Such a command is checked in the moment in which it is proposed. It never joins the parked requests, because those are
//! forwarded to the next leader, or proposed by this node in a later term.

use actix::prelude::*;
use raft_actor_core::{Role, Term, Time};

use super::proposals;
use crate::callers::Failure;
use crate::handle::{StopReason, WriteBatch};
use crate::node::parts::Part;
use crate::node::{NodeSetup, RaftNode};

/// The commands that wait until this leader can take commands, in the order of their arrival.
#[derive(Default)]
pub(crate) struct WritesHeldAtLeader(Vec<(Term, WriteBatch)>);

impl WritesHeldAtLeader {
    pub(super) fn push(&mut self, term: Term, batch: WriteBatch) {
        self.0.push((term, batch));
    }
}

impl Part for WritesHeldAtLeader {
    fn from_setup(_: &NodeSetup) -> Self {
        Self::default()
    }

    fn next_deadline(&self, _: &RaftNode) -> Time {
        self.0.iter().map(|(_, batch)| batch.waiting.earliest_deadline()).min().unwrap_or(Time::NEVER)
    }

    fn poll(node: &mut RaftNode, now: Time, ctx: &mut Context<RaftNode>) {
        if node.parts.leader_only.0.is_empty() {
            return;
        }
        for (term, batch) in std::mem::take(&mut node.parts.leader_only.0) {
            let Some(batch) = batch.remove_expired(now, &Failure::TimedOut { maybe_applied: false }) else { continue };
            if (node.raft.role(), node.raft.term()) != (Role::Leader, term) {
                batch.waiting.fail(Failure::NotLeading { term });
            } else if proposals::must_wait(node, &batch) {
                node.parts.leader_only.push(term, batch);
            } else {
                proposals::propose(node, batch, ctx);
            }
        }
    }

    fn on_stop(&mut self, reason: &StopReason) {
        let failure = Failure::NodeStopped { reason: reason.clone(), maybe_applied: false };
        self.0.drain(..).for_each(|(_, batch)| batch.waiting.fail(failure.clone()));
    }
}
