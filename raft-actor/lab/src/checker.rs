//! Checks the safety properties of Raft (Figure 3) from outside.

use raft_actor_core::{Log, LogIndex, LogPosition, NodeId, Term};

use crate::small_map::SmallMap;

/// The leaders, committed entries and violations that the safety checker has recorded so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct SafetyChecker {
    leaders: SmallMap<Term, NodeId>,
    /// Describes the committed log: the first entry of each sequence of entries with equal terms.
    runs: Vec<LogPosition>,
    /// The last entry that any server has committed.
    committed: LogPosition,
    /// The last entry that was committed in each term.
    committed_in: SmallMap<Term, LogPosition>,
    /// A hash of the state machine after each entry, to compare the servers.
    digests: Vec<u64>,
    violations: Vec<String>,
}

impl SafetyChecker {
    /// Returns a sentence for each violation.
    pub(crate) fn violations(&self) -> &[String] {
        &self.violations
    }

    pub(crate) fn report_violation(&mut self, violation: String) {
        self.violations.push(violation);
    }

    /// The last entry that any server has committed.
    pub(crate) fn committed(&self) -> LogPosition {
        self.committed
    }

    /// Returns the term of a committed entry.
    pub(crate) fn committed_term(&self, index: LogIndex) -> Option<Term> {
        let runs = self.runs.partition_point(|run| run.index <= index);
        let run = runs.checked_sub(1).and_then(|last| self.runs.get(last));
        run.filter(|_| index <= self.committed.index).map(|run| run.term)
    }

    /// Checks that a newly elected leader is the only one of its term, and has the entries committed in earlier terms.
    pub(crate) fn check_leader(&mut self, id: NodeId, term: Term, log: &Log) {
        // Election Safety (§5.2).
        let first = self.leaders.get(&term).copied().unwrap_or(id);
        self.leaders.insert(term, first);
        if first != id {
            self.report_violation(format!("S{first} and S{id} both lead term {term}."));
        }
        // Leader Completeness (§5.4).
        let earlier = self.committed_in.iter().filter(|(committed_in, _)| *committed_in < term).map(|(_, last)| *last);
        if let Some(last) =
            earlier.max_by_key(|last| last.index).filter(|last| last.index > log.base().index && !log.contains(*last))
        {
            self.report_violation(format!("S{id} leads term {term} and lacks the committed entry {last}."));
        }
    }

    /// Checks the entries that a server has committed: those after `before` up to and including `now`.
    pub(crate) fn check_commit(&mut self, id: NodeId, term: Term, log: &Log, before: LogIndex, now: LogIndex) {
        let mut index = before.max(log.base().index);
        while index < now {
            index = index.next();
            let Some(entry_term) = log.term_at(index) else { return };
            let known = self.committed_term(index);
            if known.is_some_and(|known| known != entry_term) {
                let entry = LogPosition::new(entry_term, index);
                return self.report_violation(format!("S{id} commits {entry}, another entry was committed there."));
            }
            if known.is_none() {
                self.record_commit(LogPosition::new(entry_term, index), term);
            }
        }
    }

    fn record_commit(&mut self, entry: LogPosition, in_term: Term) {
        if entry.index != self.committed.index.next() {
            let last = self.committed;
            return self.report_violation(format!("{entry} is committed, and nobody knows what follows {last}."));
        }
        if self.runs.last().is_none_or(|run| run.term != entry.term) {
            self.runs.push(entry);
        }
        self.committed = entry;
        self.committed_in.insert(in_term, entry);
    }

    /// Checks the state machine of a server after it has applied the entry at `index`.
    pub(crate) fn check_applied(&mut self, id: NodeId, index: LogIndex, digest: u64) {
        let place = usize::try_from(index.prev().get()).unwrap_or(usize::MAX);
        // State Machine Safety (§5.4.3).
        match self.digests.get(place) {
            Some(first) if *first != digest => {
                self.report_violation(format!("S{id} has another state than others at {index}."))
            }
            Some(_) => {}
            None if place == self.digests.len() => self.digests.push(digest),
            None => {
                self.report_violation(format!("S{id} applies {index} before what precedes it was applied anywhere."))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::{Configuration, Entry, Payload};

    use super::*;

    fn log(terms: &[u64]) -> Log {
        let mut log = Log::new(LogPosition::ZERO, Configuration::default());
        for (index, term) in (1..).zip(terms) {
            let position = LogPosition::new(Term::new(*term), LogIndex::new(index));
            log.push(&Entry { position, payload: Payload::Noop });
        }
        log
    }

    #[test]
    fn safety_checker_catches_each_violation() {
        let one = NodeId::new(1);
        let two = NodeId::new(2);
        let index = LogIndex::new;
        let mut judge = SafetyChecker::default();
        judge.check_leader(one, Term::new(2), &log(&[1, 2]));
        judge.check_commit(one, Term::new(2), &log(&[1, 2]), index(0), index(2));
        judge.check_commit(two, Term::new(2), &log(&[1, 2, 2]), index(1), index(3));
        judge.check_applied(one, index(1), 7);
        judge.check_applied(two, index(1), 7);
        judge.check_leader(two, Term::new(3), &log(&[1, 2, 2]));
        assert_eq!(judge.violations(), [""; 0]);
        assert_eq!((judge.committed().index, judge.committed_term(index(1))), (index(3), Some(Term::new(1))));
        assert_eq!((judge.committed_term(index(3)), judge.committed_term(index(4))), (Some(Term::new(2)), None));

        judge.check_leader(two, Term::new(2), &log(&[1, 2]));
        judge.check_leader(one, Term::new(4), &log(&[1, 2, 3]));
        judge.check_commit(one, Term::new(4), &log(&[1, 3]), index(0), index(2));
        judge.check_applied(two, index(1), 8);
        judge.check_applied(two, index(3), 8);
        assert_eq!(judge.violations().len(), 5, "{:#?}", judge.violations());
    }
}
