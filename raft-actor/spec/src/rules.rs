//! Raft without messages, roles or clocks: what is on the disks, and what has happened in each term.
//!
//! An implementation is correct if each of its steps amounts to zero or more [`Action`]s that [`Cluster::act`] allows.
//! A write is an action at the moment when it becomes durable, so a crash is no action at all. A server that gets a new
//! disk is a new server. Commands are left out, because only the leader of a term creates its entries.
#![expect(missing_docs, reason = "the names and the rules that use them say what a field is")]

use std::collections::{BTreeMap, BTreeSet};

pub type ServerId = u64;
pub type Term = u64;
pub type Index = usize;
/// The term and index of an entry. A log that ends at a greater position is more up-to-date (§5.4.1).
pub type Position = (Term, Index);
/// One set of voters, or the old and the new one in a joint configuration (§6).
pub type Voters = Vec<BTreeSet<ServerId>>;
/// A rule that was broken: its name, and what it says.
pub type BrokenRule = (&'static str, &'static str);

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Log {
    /// The term of each entry, from index 1 on.
    pub terms: Vec<Term>,
    pub configurations: BTreeMap<Index, Voters>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Server {
    pub term: Term,
    /// The whole log, including the entries that the snapshot has replaced.
    pub log: Log,
    pub snapshot: Index,
    /// Where the log ended before damage cut it, until it is as up-to-date again.
    pub lost: Option<Position>,
}

/// What has happened in one term.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct TermHistory {
    /// Where the log of each candidate ended.
    pub candidates: BTreeMap<ServerId, Position>,
    pub votes: BTreeMap<ServerId, ServerId>,
    pub leader: Option<ServerId>,
    /// The leader's log, durable or not.
    pub log: Log,
    /// How much of that log each server has stored during this term, and how much of it the leader has committed.
    pub stored: BTreeMap<ServerId, Index>,
    pub commit: Index,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Cluster {
    pub servers: BTreeMap<ServerId, Server>,
    /// Term 0 holds the log with which the cluster was founded.
    pub terms: BTreeMap<Term, TermHistory>,
}

/// What was true when a read arrived at the leader of `term`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Read {
    term: Term,
    index_min: Index,
    voted_later: BTreeSet<ServerId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    EnterTerm(Term),
    Campaign,
    Vote(ServerId),
    Lead(Term),
    /// The leader of a term creates an entry, which may be a configuration.
    Append(Term, Option<Voters>),
    /// The server removes its entries from this index on.
    Truncate(Index),
    Store(Position),
    Commit(Term, Index),
    /// The server regards the log through this entry as committed.
    Learn(Position),
    Apply(Position),
    /// The server takes or installs a snapshot through this entry.
    Snapshot(Position),
    Compact(Index),
    /// Damage leaves the server with the log that ends with this entry.
    LoseEntries(Position),
    Answer(Read, Index),
}

pub(crate) fn require(holds: bool, name: &'static str, rule: &'static str) -> Result<(), BrokenRule> {
    if holds { Ok(()) } else { Err((name, rule)) }
}

impl Log {
    pub fn position(&self, index: Index) -> Option<Position> {
        if index == 0 { Some((0, 0)) } else { self.terms.get(index - 1).map(|term| (*term, index)) }
    }

    pub fn end(&self) -> Position {
        (self.terms.last().copied().unwrap_or(0), self.terms.len())
    }

    pub fn contains(&self, entry: Position) -> bool {
        self.position(entry.1) == Some(entry)
    }

    pub fn through(&self, index: Index) -> Self {
        let configurations = self.configurations.range(..=index).map(|(at, voters)| (*at, voters.clone()));
        Self { terms: self.terms[..index].to_vec(), configurations: configurations.collect() }
    }

    /// Returns whether a majority of each set of voters agrees. The latest configuration counts, committed or not (§6).
    pub fn has_quorum(&self, agrees: impl Fn(&ServerId) -> bool) -> bool {
        let has_majority = |set: &BTreeSet<ServerId>| set.iter().filter(|id| agrees(id)).count() * 2 > set.len();
        self.configurations.last_key_value().is_some_and(|(_, voters)| voters.iter().all(has_majority))
    }

    fn push(&mut self, term: Term, voters: Option<Voters>) {
        self.terms.push(term);
        self.configurations.extend(voters.map(|voters| (self.terms.len(), voters)));
    }
}

impl Cluster {
    fn committed_log_with(&self, entry: Position) -> Result<&Log, BrokenRule> {
        let has_committed = |term: &&TermHistory| term.commit >= entry.1 && term.log.contains(entry);
        let log = self.terms.values().rev().find(has_committed).map(|term| &term.log);
        log.ok_or(("leaders_commit_first", "rely only on entries that a leader has committed"))
    }

    /// Describes a read that arrives now at the leader of `term`.
    pub fn read(&self, term: Term) -> Read {
        let inherited = |now: &TermHistory| now.log.terms.partition_point(|of| *of < term);
        let index_min = self.terms.get(&term).map_or(0, |now| now.commit.max(inherited(now)));
        let voted_later = self.terms.range(term + 1..).flat_map(|(_, later)| later.votes.keys().copied()).collect();
        Read { term, index_min, voted_later }
    }

    /// Lets server `me` take an action, or returns the rule that forbids it.
    pub fn act(&mut self, me: ServerId, action: &Action) -> Result<(), BrokenRule> {
        match *action {
            Action::EnterTerm(term) => {
                require(term > self.server(me).term, "term_never_falls", "terms only grow")?;
                self.server(me).term = term;
            }
            Action::Campaign => {
                let (server, now) = self.server_in_its_term(me);
                require(server.lost.is_none(), "the_damaged_do_not_lead", "campaign only with a repaired log")?;
                now.candidates.insert(me, server.log.end());
                return self.act(me, &Action::Vote(me));
            }
            Action::Vote(candidate) => {
                let (server, now) = self.server_in_its_term(me);
                require(!now.votes.contains_key(&me), "one_vote_a_term", "vote only once in a term (§5.2)")?;
                let fits = now.candidates.get(&candidate).copied() >= server.lost.max(Some(server.log.end()));
                require(fits, "votes_go_to_up_to_date_logs", "vote only for a candidate that is up-to-date (§5.4.1)")?;
                now.votes.insert(me, candidate);
            }
            Action::Lead(term) => {
                let (server, now) = self.server_in_its_term(me);
                let is_candidate = server.term == term && now.candidates.get(&me) == Some(&server.log.end());
                require(is_candidate, "vote_is_durable", "lead only the term of the stored campaign, with its log")?;
                require(now.leader != Some(me), "election_safety", "begin to lead a term only once")?;
                let is_elected = server.log.has_quorum(|voter| now.votes.get(voter) == Some(&me));
                require(is_elected, "elected_by_a_majority", "lead only with a majority of stored votes (§5.2)")?;
                now.leader = Some(me);
                now.log = server.log.clone();
            }
            Action::Append(term, ref voters) => {
                let now = self.term_led_by(me, term)?;
                if let (Some(next), Some((at, last))) = (voters, now.log.configurations.last_key_value()) {
                    let is_settled = now.commit >= *at;
                    require(is_settled, "one_change_at_a_time", "change only what you have committed")?;
                    // From old to (old, new), and from there to new. Other changes keep the voters.
                    let overlaps = last.last() == next.first() && last.len() + next.len() <= 3;
                    require(overlaps, "changes_are_joint", "change voters only through a joint configuration (§6)")?;
                }
                now.log.push(term, voters.clone());
            }
            Action::Truncate(index) => {
                let (server, now) = self.server_in_its_term(me);
                let conflicts = now.log.position(index).is_some_and(|entry| !server.log.contains(entry));
                let may_go = conflicts && (server.snapshot + 1..=server.log.end().1).contains(&index);
                require(may_go, "committed_is_immutable", "remove entries only if they conflict (§5.3)")?;
                server.log = server.log.through(index - 1);
            }
            Action::Store(entry @ (_, index)) => {
                let (server, now) = self.server_in_its_term(me);
                require(now.log.contains(entry), "log_matching", "store only entries of the current leader")?;
                let follows = now.log.position(index - 1) == Some(server.log.end());
                require(follows, "log_matching", "store an entry only after the leader's previous one (§5.3)")?;
                server.log.push(entry.0, now.log.configurations.get(&index).cloned());
                server.lost.take_if(|lost| entry >= *lost);
                now.stored.insert(me, index);
            }
            Action::Commit(term, index) => {
                let now = self.term_led_by(me, term)?;
                require(now.log.contains((term, index)), "own_term_commits", "count only own entries (Figure 8)")?;
                let is_stored = now.log.has_quorum(|voter| now.stored.get(voter) >= Some(&index));
                require(is_stored, "commit_is_durable", "commit only what a majority has stored (§5.3)")?;
                now.commit = now.commit.max(index);
            }
            Action::Learn(entry) => self.committed_log_with(entry).map(drop)?,
            Action::Apply(entry) => {
                self.committed_log_with(entry)?;
                require(self.server(me).log.contains(entry), "applied_is_durable", "apply only what you have stored")?;
            }
            Action::Snapshot(entry @ (_, index)) => {
                let covered = self.committed_log_with(entry)?.through(index);
                let server = self.server(me);
                require(index >= server.snapshot, "snapshots_never_fall", "keep the newest snapshot")?;
                if !server.log.contains(entry) {
                    server.log = covered;
                }
                server.snapshot = index;
                server.lost.take_if(|lost| entry >= *lost);
            }
            Action::Compact(index) => {
                let is_covered = index <= self.server(me).snapshot;
                require(is_covered, "compacted_is_covered", "compact only what a snapshot covers (§7)")?;
            }
            Action::LoseEntries(end) => {
                let log = self.terms.values().find(|term| term.log.contains(end)).map(|term| term.log.through(end.1));
                let log = log.ok_or(("log_matching", "damage creates no entries"))?;
                let server = self.server(me);
                server.lost = server.lost.max(Some(server.log.end())).filter(|lost| end < *lost);
                server.log = log;
                server.snapshot = server.snapshot.min(end.1);
            }
            Action::Answer(ref read, index) => {
                let led = self.term_led_by(me, read.term)?.log.has_quorum(|voter| !read.voted_later.contains(voter));
                require(led, "reads_are_confirmed", "answer only if a majority followed when asked (§8)")?;
                let is_fresh = index >= read.index_min;
                require(is_fresh, "reads_see_what_was_committed", "answer with all that may be committed")?;
            }
        }
        Ok(())
    }

    fn server(&mut self, me: ServerId) -> &mut Server {
        self.servers.entry(me).or_default()
    }

    fn server_in_its_term(&mut self, me: ServerId) -> (&mut Server, &mut TermHistory) {
        let server = self.servers.entry(me).or_default();
        let now = self.terms.entry(server.term).or_default();
        (server, now)
    }

    /// A leader may go on for a while after it has stored a later term: its writes and replies take time.
    fn term_led_by(&mut self, me: ServerId, term: Term) -> Result<&mut TermHistory, BrokenRule> {
        let led = self.terms.get_mut(&term).filter(|now| now.leader == Some(me));
        led.ok_or(("election_safety", "only the leader of a term appends, commits and answers in it"))
    }
}
