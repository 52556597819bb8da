//! Appends the [verdict](crate::verdict) of a check, on the leader.

use std::collections::BTreeMap;

use raft_actor_core::{LogIndex, NodeId};

use super::RunningCheck;
use super::list_order::{self, OrderOfLists};
use crate::envelope::MemberDigest;
use crate::node::context::{Order, PartContext};
use crate::node::requests::proposals::{OwnEntry, may_propose_own};
use crate::state_machine::guard::RecentDigests;
use crate::verdict::{Equality, Evidence, Ruling, Verdict};

#[derive(Default)]
pub(super) struct Verdicts {
    /// This leader's no-op, or its last verdict, repair or switch. The digests of an earlier check may not show who serves now.
    outdated_at: LogIndex,
    due: Option<DueCheck>,
}

/// The last check that this leader has yet to judge.
struct DueCheck {
    index: LogIndex,
    digests: BTreeMap<NodeId, MemberDigest>,
    ignores_order: bool,
    equal_at: LogIndex,
}

impl Verdicts {
    pub(super) fn is_due(&self) -> bool {
        self.due.is_some()
    }

    /// `equal_at`: the last entry after which the states are known to have been equal.
    pub(super) fn add(&mut self, check: &RunningCheck, equal_at: LogIndex) {
        if self.due.as_ref().is_none_or(|due| due.index < check.index) {
            let digests = list_order::to_compare(&check.digests);
            let ignores_order = check.order() == OrderOfLists::Varies;
            self.due = Some(DueCheck { index: check.index, digests, ignores_order, equal_at });
        }
    }

    pub(super) fn on_role_change(&mut self, noop: Option<LogIndex>) {
        *self = Self { outdated_at: noop.unwrap_or_default(), due: None };
    }

    pub(super) fn on_states_decided(&mut self, index: LogIndex, is_verdict: bool) {
        self.outdated_at = index;
        if is_verdict {
            self.due = None;
        }
    }

    /// Appends the verdict that is due, unless that has to wait. If its check is outdated, returns the entry after which another one has
    /// to begin.
    pub(super) fn run(
        &mut self,
        cx: &mut PartContext<'_>,
        own: &RecentDigests,
        equalities: &BTreeMap<NodeId, Equality>,
    ) -> Option<LogIndex> {
        let due = self.due.take()?;
        if !cx.is_leader() || !cx.service().serves() {
            return None;
        }
        let leader = cx.node();
        let evidence = Evidence { digests: &due.digests, configuration: cx.raft.log().configuration(), leader };
        let (ruling, source) = evidence.ruling(own.answered_at(), equalities)?;
        if due.index < self.outdated_at {
            return Some(self.outdated_at);
        }
        let hash = evidence.digest_of(source)?.hash;
        let DueCheck { index: check, ignores_order, equal_at, .. } = due;
        // The leader answers each entry before the verdict, so it has to know all of them.
        let may_answer_more = ruling == Ruling::LeaderOutvoted && cx.raft.applied() < cx.raft.log().last().index;
        // The next build could not pass the entry, if this one has stored its last state already.
        if !may_answer_more && !cx.condition.builds.holds_commands && may_propose_own(cx) {
            let verdict = Verdict { check, ruling, hash, ignores_order, source, leader, equal_at };
            cx.order(Order::Propose(OwnEntry::Verdict(Box::new(verdict))));
        }
        // The core may refuse the entry.
        self.due = Some(due);
        None
    }
}
