//! Remembers which executable leads a term.
//!
//! One process leads a term, and its messages show its executable. The last connection of its node does not: a message may be late, or
//! wait for an introduction, while that node restarts with another build. The member would then take the results of the term for those
//! of the new build.

use raft_actor_core::{NodeId, Term};

use crate::executable::Executable;

/// The leader of the highest term whose executable the transport has named.
#[derive(Default)]
pub(super) struct LeaderExecutable(Option<(Term, NodeId, Executable)>);

impl LeaderExecutable {
    /// A message of the leader of this term has arrived.
    pub(super) fn record(&mut self, term: Term, leader: NodeId, executable: Executable) {
        if self.0.is_none_or(|(known_term, ..)| known_term <= term) {
            self.0 = Some((term, leader, executable));
        }
    }

    pub(super) fn of(&self, term: Term, leader: NodeId) -> Option<Executable> {
        let (its_term, sender, executable) = self.0?;
        (its_term == term && sender == leader).then_some(executable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::{FlowControlCredit, MembershipClaims};

    #[test]
    fn empty_credentials_name_no_executable() {
        let named = |executable| {
            let credentials = MembershipClaims { executable, ..MembershipClaims::default() };
            FlowControlCredit::none().sent_with(&credentials).sender_executable
        };
        assert_eq!(named(None), None);
        assert_eq!(named(Some(Executable::new(7))), Some(Executable::new(7)));
    }

    #[test]
    fn executable_counts_only_for_its_term_and_its_leader() {
        let [one, two] = [1, 2].map(NodeId::new);
        let mut known = LeaderExecutable::default();
        assert_eq!(known.of(Term::new(2), one), None);
        known.record(Term::new(2), one, Executable::new(7));
        known.record(Term::new(1), two, Executable::new(8));
        assert_eq!(known.of(Term::new(2), one), Some(Executable::new(7)));
        assert_eq!(known.of(Term::new(3), one), None, "the node may have restarted before it was elected again");
        assert_eq!(known.of(Term::new(2), two), None);
    }
}
