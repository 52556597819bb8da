//! The specification alone: everything that its rules allow has the five properties of Figure 3, and no read is stale.
//!
//! Entering a term can only forbid actions. So a server enters one only together with its first action in it.

use std::collections::BTreeSet;

use raft_actor_spec::properties;
use raft_actor_spec::rules::{Action, Cluster, Index, Log, Read, Server, ServerId, Term, TermHistory, Voters};

use super::{System, require};
use crate::search::{self, Violation, Witnesses};

const SERVERS: [ServerId; 3] = [1, 2, 3];

/// What may happen. Each count is that of a whole run.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct SpecificationBounds {
    pub(crate) terms: Term,
    pub(crate) entries: Index,
    /// Whether a term may have several candidates, and votes after its leader is elected.
    pub(crate) has_rivals: bool,
    /// If set, the founder is server 1, and leaders may change the voters to servers 2 and 3.
    pub(crate) changes_voters: bool,
    pub(crate) snapshots: u8,
    pub(crate) damages: u8,
    pub(crate) reads: u8,
}

#[derive(Clone, Hash)]
pub(crate) struct Specification {
    left: SpecificationBounds,
    cluster: Cluster,
    /// The read that has arrived, its leader, and the highest index that was committed anywhere by then.
    read: Option<(Read, ServerId, Index)>,
}

#[derive(Debug, Clone)]
pub(crate) enum Step {
    /// A server takes an action while it is in this term.
    Act(ServerId, Term, Action),
    ReadArrives(ServerId, Term),
}

fn voters(sets: &[&[ServerId]]) -> Voters {
    sets.iter().map(|set| BTreeSet::from_iter(set.iter().copied())).collect()
}

impl Specification {
    pub(crate) fn new(bounds: SpecificationBounds) -> Self {
        let founders = voters(&[if bounds.changes_voters { &SERVERS[..1] } else { &SERVERS }]);
        let log = Log { terms: vec![0], configurations: [(1, founders)].into() };
        let servers = SERVERS.map(|me| (me, Server { log: log.clone(), ..Server::default() })).into();
        let terms = [(0, TermHistory { log, ..TermHistory::default() })].into();
        Self { left: bounds, cluster: Cluster { servers, terms }, read: None }
    }

    /// Returns the actions that the leader of a term might take.
    fn leader_actions(&self, term: Term, now: &TermHistory) -> Vec<Action> {
        let mut actions: Vec<_> = (now.commit + 1..=now.log.end().1).map(|index| Action::Commit(term, index)).collect();
        if self.left.entries > 0 {
            let changes =
                [voters(&[&[1], &[2, 3]]), voters(&[&[2, 3]])].into_iter().filter(|_| self.left.changes_voters);
            actions.extend(changes.map(Some).chain([None]).map(|voters| Action::Append(term, voters)));
        }
        actions
    }

    /// Returns the actions that a server might take in a term.
    fn actions(&self, me: ServerId, term: Term) -> Vec<Action> {
        let server = &self.cluster.servers[&me];
        let terms = &self.cluster.terms;
        // The first candidate is always the same one.
        let may_campaign = term > server.term && (terms.len() > 1 || me == 1);
        let may_campaign = may_campaign && (self.left.has_rivals || !terms.contains_key(&term));
        let mut actions = Vec::from_iter(may_campaign.then_some(Action::Campaign));
        if let Some(now) = terms.get(&term).filter(|_| term > 0) {
            if !now.votes.contains_key(&me) && (self.left.has_rivals || now.leader.is_none()) {
                actions.extend(now.candidates.keys().map(|candidate| Action::Vote(*candidate)));
            }
            actions.extend((now.candidates.contains_key(&me) && now.leader != Some(me)).then_some(Action::Lead(term)));
            // No rule lets a server skip an entry.
            let mut entries = (1..=now.log.end().1).filter_map(|index| now.log.position(index));
            let next = entries.find(|entry| !server.log.contains(*entry));
            actions.extend(next.map(|entry| {
                if entry.1 <= server.log.end().1 { Action::Truncate(entry.1) } else { Action::Store(entry) }
            }));
        }
        if term == server.term {
            let led = terms.iter().filter(|(_, then)| then.leader == Some(me));
            actions.extend(led.flat_map(|(term, then)| self.leader_actions(*term, then)));
            let entries = terms.values().flat_map(|then| (1..=then.log.end().1).filter_map(|at| then.log.position(at)));
            for entry in entries.filter(|entry| entry.0 <= term).collect::<BTreeSet<_>>() {
                // Both matter only if they change the log.
                let installs = !server.log.contains(entry);
                let loses = entry != server.log.end();
                actions.extend((self.left.snapshots > 0 && installs).then_some(Action::Snapshot(entry)));
                actions.extend((self.left.damages > 0 && loses).then_some(Action::LoseEntries(entry)));
            }
        }
        actions
    }

    /// Checks that the read cannot be answered from a state that lacks a committed entry.
    fn check_read(&self, witnesses: &Witnesses) -> Result<(), Violation> {
        let Some((read, leader, committed)) = &self.read else { return Ok(()) };
        let may_answer = |index| self.cluster.clone().act(*leader, &Action::Answer(read.clone(), index)).is_ok();
        if may_answer(Index::MAX) {
            witnesses.add("a read is answered");
        }
        let is_fresh = *committed == 0 || !may_answer(committed - 1);
        require(is_fresh, "reads_see_what_was_committed", "a read sees all entries that were committed when it arrived")
    }
}

impl System for Specification {
    type Step = Step;

    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (me, server) in &self.cluster.servers {
            // A term that nothing has happened in is as good as the next one.
            let last = self.cluster.terms.keys().max().map_or(0, |last| last + 1).min(self.left.terms);
            for term in server.term..=last {
                steps.extend(self.actions(*me, term).into_iter().map(|action| Step::Act(*me, term, action)));
            }
        }
        let leaders = self.cluster.terms.iter().filter_map(|(term, then)| Some(Step::ReadArrives(then.leader?, *term)));
        steps.extend(leaders.filter(|_| self.left.reads > 0));
        steps
    }

    fn take(&mut self, step: &Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        match step {
            Step::ReadArrives(leader, term) => {
                let committed = self.cluster.terms.values().map(|then| then.commit).max().unwrap_or(0);
                self.read = Some((self.cluster.read(*term), *leader, committed));
                self.left.reads -= 1;
            }
            Step::Act(me, term, action) => {
                let before = self.cluster.clone();
                // This is refused if the server is in the term already.
                let _ = self.cluster.act(*me, &Action::EnterTerm(*term));
                if self.cluster.act(*me, action).is_err() {
                    return Ok(false);
                }
                properties::check(&before, &self.cluster)?;
                let configurations = &self.cluster.servers[me].log.configurations;
                match action {
                    Action::Append(..) => self.left.entries -= 1,
                    Action::Snapshot(_) => self.left.snapshots -= 1,
                    Action::LoseEntries(_) => self.left.damages -= 1,
                    Action::Truncate(_) => witnesses.add("an entry is overwritten"),
                    Action::Commit(_, index) if configurations.range(..=index).count() == 3 => {
                        witnesses.add("a change is complete")
                    }
                    Action::Commit(term, _) if *term == self.left.terms => witnesses.add("the last term commits"),
                    _ => {}
                }
                if matches!(action, Action::Snapshot(_)) {
                    witnesses.add("a snapshot replaces a log");
                }
            }
        }
        self.check_read(witnesses).map(|()| true)
    }

    fn fingerprint(&self) -> u128 {
        search::fingerprint(self)
    }
}
