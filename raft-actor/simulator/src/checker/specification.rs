//! Lets the specification judge every start and step of the members.
//!
//! It decides who may vote, lead, store, commit and answer reads, and with which disk. It believes the confirmations of
//! the storage, which `log_write_durability` compares with the disks.

use std::collections::BTreeMap;

use raft_actor::consensus::{Effect, Input, NodeId, Raft, ReadId, Term};
use raft_actor_spec::refinement::{Observation, Refinement, StepTranslator};
use raft_actor_spec::rules::Read;

use super::violation::{Verdict, Violation};

#[derive(Debug, Default)]
pub(super) struct SpecificationCheck {
    refinement: Refinement,
    translators: BTreeMap<NodeId, StepTranslator>,
    /// What the present step has amounted to so far.
    observed: Vec<Observation>,
}

impl SpecificationCheck {
    pub(super) fn started(&mut self, node: NodeId, raft: &Raft) -> Verdict {
        self.translators.entry(node).or_default().started(raft, &mut self.observed);
        self.judge(node, raft)
    }

    pub(super) fn before(&mut self, node: NodeId, input: &Input) {
        self.observed.clear();
        self.translators.get_mut(&node).into_iter().for_each(|translator| translator.before(input, &mut self.observed));
    }

    /// Describes a read that begins now, and goes to the leader of `term`.
    pub(super) fn read(&self, term: Term) -> Read {
        self.refinement.cluster.read(term.get())
    }

    /// Takes the place of what [`before`](Self::before) has noted.
    pub(super) fn before_forwarded_read(&mut self, node: NodeId, id: ReadId, read: Read) {
        self.observed.clear();
        self.refinement.observe_forwarded_read(node.get(), id.0, read);
    }

    pub(super) fn after(&mut self, node: NodeId, raft: &Raft, effects: &[Effect]) -> Verdict {
        let translator = self.translators.get_mut(&node);
        translator.into_iter().for_each(|translator| translator.after(raft, effects, &mut self.observed));
        self.judge(node, raft)
    }

    /// A disk that is wiped before its server was ever allowed to vote has promised nothing, so the next one takes its
    /// place.
    pub(super) fn wiped(&mut self, node: NodeId, had_suffrage: bool) {
        self.translators.remove(&node);
        if had_suffrage {
            self.refinement.observe(node.get(), &Observation::Wipe).expect("a disk may be lost at any time");
        }
    }

    /// Lets a server take actions without a step of its core.
    #[cfg(test)]
    pub(super) fn pretend(&mut self, node: NodeId, actions: impl IntoIterator<Item = raft_actor_spec::rules::Action>) {
        for action in actions {
            self.refinement.observe(node.get(), &Observation::Act(action)).expect("the rules allow it");
        }
    }

    fn judge(&mut self, node: NodeId, raft: &Raft) -> Verdict {
        self.observed.drain(..).try_for_each(|observation| {
            self.refinement.observe(node.get(), &observation).map_err(|(invariant, rule)| {
                let term = raft.term();
                let last = raft.log().last();
                let commit = raft.commit();
                let what = format!(
                    "n{node}@{term} (last {last}, commit {commit}) breaks the rule \"{rule}\": {observation:?}"
                );
                Violation { invariant, node: Some(node), what }
            })
        })
    }
}
