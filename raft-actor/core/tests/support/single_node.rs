//! A single core without a cluster. The test plays all other servers.

use raft_actor_core::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Effect, Entry, Input, LogIndex, LogPosition, LogWrite, Message,
    PreVote, PreVoteReply, RequestVote, RequestVoteReply, Role, Round, SnapshotInput, Status, Term, Time,
};

use super::member::Member;
use super::state_machine::MachineTaskResult;
use super::{ClusterSetup, index, node, term};

/// A single Raft member under test. The messages and effects that it emits are collected for the test.
pub struct SingleNode {
    pub now: Time,
    pub member: Member,
    sent: Vec<(u64, Message)>,
    effects: Vec<Effect>,
}

impl SingleNode {
    /// Starts server 1 of `count`, with an empty log.
    pub fn of(count: u64) -> Self {
        Self::with(&ClusterSetup::of(count))
    }

    /// Starts server 1 of this setup.
    pub fn with(setup: &ClusterSetup) -> Self {
        Self::started(setup.member(1))
    }

    /// Starts `member` alone, at time zero.
    pub fn started(mut member: Member) -> Self {
        member.start(Time::ZERO);
        Self { now: Time::ZERO, member, sent: Vec::new(), effects: Vec::new() }
    }

    /// Starts server 1 of this setup and lets it win an election in its next term, without an answer from the last
    /// voter. Drops the messages that it has sent meanwhile.
    pub fn leader(setup: &ClusterSetup, count: u64) -> Self {
        let mut lone = Self::with(setup);
        lone.become_candidate();
        let own = lone.status().term;
        for voter in 2..=count {
            if lone.status().role == Role::Leader {
                break;
            }
            lone.receive(voter, vote(own.get(), true));
        }
        assert_eq!(lone.status().role, Role::Leader);
        lone.clear_output();
        lone
    }

    pub fn status(&self) -> Status {
        self.member.status()
    }

    /// Passes an input to the member. Then runs its simulated disk and state machine, and sends the entries that it has
    /// ordered to send. Skips the work that the test holds back.
    pub fn input(&mut self, input: Input) {
        let effects = self.member.step(self.now, input);
        for effect in effects {
            if let Effect::Send { to, message } = &effect {
                self.sent.push((to.get(), message.clone()));
            }
            self.effects.push(effect);
        }
        self.work();
    }

    fn work(&mut self) {
        if !self.member.streams_held {
            while let Some(order) = self.member.run_replication_order() {
                let (to, message) = order.expect("the log was not overwritten");
                self.sent.push((to.get(), message));
            }
        }
        if !self.member.disk.held && self.member.disk.pending() > 0 {
            self.persist();
        }
        if !self.member.machine.held && self.member.machine.has_work() {
            match self.member.run_machine().expect("the machine has an order") {
                MachineTaskResult::Applied(entries) => {
                    let last = entries.last().expect("an order applies something").position.index;
                    self.input(Input::Applied(last));
                }
                // The test decides when the snapshot becomes durable.
                MachineTaskResult::Frozen(snapshot) => self.member.snapshots.saving = Some(snapshot),
                MachineTaskResult::Loaded(snapshot) => {
                    self.input(Input::Snapshot(SnapshotInput::Installed(snapshot.meta.position)))
                }
            }
        }
    }

    /// Makes all writes durable and confirms them.
    pub fn persist(&mut self) {
        let seq = self.member.disk.sync(usize::MAX).expect("something to persist");
        self.input(Input::Persisted(seq));
    }

    /// Advances the clock to the member's next deadline, and tells the member that the deadline has come.
    pub fn deadline(&mut self) {
        self.now = self.now.max(self.member.next_deadline());
        self.input(Input::Deadline);
    }

    /// Lets the deadline pass and grants all pre-votes, so that the election begins.
    pub fn become_candidate(&mut self) {
        self.deadline();
        if self.status().role == Role::Candidate {
            let asked = self.status().term.next();
            for voter in self.voters() {
                if self.status().term < asked {
                    self.receive(voter, pre_vote_reply(asked.get(), true));
                }
            }
        }
    }

    /// Returns the other voters.
    pub fn voters(&self) -> Vec<u64> {
        let all = self.status().configuration.voters;
        all.into_iter().filter(|id| *id != self.member.id).map(|id| id.get()).collect()
    }

    /// Delivers a message from server `from` to the member under test.
    pub fn receive(&mut self, from: u64, message: Message) {
        self.input(Input::Received { from: node(from), message });
    }

    /// Returns the messages sent since the last call, with their receivers.
    pub fn take_sent(&mut self) -> Vec<(u64, Message)> {
        std::mem::take(&mut self.sent)
    }

    /// Returns the AppendEntries sent since the last call, with their receivers. All other messages are dropped.
    pub fn take_sent_appends(&mut self) -> Vec<(u64, AppendEntries)> {
        let append =
            |(to, message)| if let Message::AppendEntries(append) = message { Some((to, append)) } else { None };
        self.take_sent().into_iter().filter_map(append).collect()
    }

    /// Returns the AppendEntries sent to server `n` since the last call. All other messages are dropped.
    pub fn take_appends_to(&mut self, n: u64) -> Vec<AppendEntries> {
        self.take_sent_appends().into_iter().filter(|(to, _)| *to == n).map(|(_, append)| append).collect()
    }

    /// Returns the log writes ordered since the last call. Other effects are dropped.
    pub fn take_log_writes(&mut self) -> Vec<LogWrite> {
        let write = |effect| if let Effect::Persist { log, .. } = effect { log } else { None };
        self.effects().into_iter().filter_map(write).collect()
    }

    /// Returns the effects since the last call.
    pub fn effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Drops the collected messages and effects.
    pub fn clear_output(&mut self) {
        self.sent.clear();
        self.effects.clear();
    }

    /// Returns term and index of each entry in the member's log.
    pub fn log(&self) -> Vec<LogPosition> {
        self.member.disk.written().entries.iter().map(|entry| entry.position).collect()
    }

    /// Returns term and index of each entry that the member's state machine has applied.
    pub fn applied(&self) -> Vec<LogPosition> {
        self.member.machine.entries().iter().map(|entry| entry.position).collect()
    }

    /// Plays follower `from`, which acknowledges all entries of an AppendEntries.
    pub fn acknowledge(&mut self, from: u64, append: &AppendEntries) {
        let durable = append.entries.last_position().unwrap_or(append.prev).index;
        self.receive(from, matched(append.term.get(), append.round.get(), durable.get()));
    }
}

/// Returns an AppendEntries whose round number is 1.
pub fn append(in_term: u64, prev: LogPosition, entries: Vec<Entry>, commit: u64) -> Message {
    let term = term(in_term);
    let entries = entries.into();
    let commit = LogIndex::new(commit);
    let round = Round::new(1);
    Message::AppendEntries(AppendEntries { term, prev, entries, commit, round, rest: false, repair: None })
}

/// Returns a heartbeat from a leader with an empty log.
pub fn heartbeat(in_term: u64) -> Message {
    append(in_term, LogPosition::ZERO, Vec::new(), 0)
}

/// Returns a RequestVote.
pub fn request_vote(in_term: u64, last: LogPosition) -> Message {
    Message::RequestVote(RequestVote { term: term(in_term), last, leadership_transfer: false })
}

/// Returns a reply to RequestVote.
pub fn vote(in_term: u64, granted: bool) -> Message {
    Message::RequestVoteReply(RequestVoteReply { term: term(in_term), granted })
}

/// Returns a PreVote.
pub fn pre_vote(in_term: u64, last: LogPosition) -> Message {
    Message::PreVote(PreVote { term: term(in_term), last })
}

/// Returns a reply to PreVote.
pub fn pre_vote_reply(in_term: u64, granted: bool) -> Message {
    Message::PreVoteReply(PreVoteReply { term: term(in_term), granted })
}

/// Returns a reply to AppendEntries that acknowledges the log through `durable`.
pub fn matched(in_term: u64, round: u64, durable: u64) -> Message {
    let term = term(in_term);
    let round = Round::new(round);
    let outcome = AppendOutcome::Matched { durable: index(durable) };
    Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: None })
}

/// Returns the terms of a log, for comparisons.
pub fn terms(log: &[LogPosition]) -> Vec<u64> {
    log.iter().map(|position| Term::get(position.term)).collect()
}
