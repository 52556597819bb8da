//! Messages that no correct server sends. Whatever they contain, a server neither panics nor halts. It keeps its
//! committed entries, and still works.
//!
//! Raft does not tolerate members that lie: a forged vote can elect a leader. But a single strange message from a
//! broken peer must not stop a server.
mod support;

use std::collections::BTreeSet;

use bytes::Bytes;
use raft_actor_core::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Configuration, DesiredMembership, Entries, Entry, IgnoreReason,
    Input, InstallSnapshot, LogIndex, LogPosition, Message, Payload, PeerInput, PreVote, PreVoteReply, ProposalId,
    ReadId, ReadKind, RequestVote, RequestVoteReply, Role, Round, SnapshotMeta, TargetMembership, Term,
};
use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};
use support::single_node::{append, heartbeat, matched, pre_vote, request_vote, vote};
use support::{ClusterSetup, SingleNode, at, index, log_of_terms, term, voters};

struct MessageForger {
    rng: ChaCha8Rng,
}

impl MessageForger {
    /// Returns a random number: mostly one close to `about`, sometimes an absurd one.
    fn random_number_near(&mut self, about: u64) -> u64 {
        match self.rng.random_range(0..10) {
            0 => 0,
            1 => u64::MAX,
            2 => u64::MAX - 1,
            3 => 1 << 63,
            4 => self.rng.random_range(0..1 << 20),
            _ => about.saturating_add(self.rng.random_range(0..4)).saturating_sub(2),
        }
    }

    fn term(&mut self, lone: &SingleNode) -> Term {
        Term::new(self.random_number_near(lone.status().term.get()))
    }

    fn index(&mut self, lone: &SingleNode) -> LogIndex {
        LogIndex::new(self.random_number_near(lone.status().last.index.get()))
    }

    fn position(&mut self, lone: &SingleNode) -> LogPosition {
        match self.rng.random_range(0..4) {
            0 => lone.status().last,
            1 => LogPosition::ZERO,
            _ => LogPosition::new(self.term(lone), self.index(lone)),
        }
    }

    fn payload(&mut self) -> Payload {
        match self.rng.random_range(0..9) {
            8 => Payload::Configuration(Box::new(self.configuration())),
            0 => Payload::Noop,
            1 => Payload::Configuration(Box::default()),
            2 => Payload::Configuration(Box::new(voters(self.rng.random_range(0..6)))),
            _ => Payload::Command(Bytes::from(vec![0; self.rng.random_range(0..64)])),
        }
    }

    /// Returns a random configuration, which may be invalid.
    fn configuration(&mut self) -> Configuration {
        let mut some = || (1..=4).filter(|_| self.rng.random_bool(0.4)).map(support::node).collect::<BTreeSet<_>>();
        let voters = some();
        let voters_outgoing = some();
        let learners = some();
        let wish = TargetMembership { voters: some(), learners: some() };
        let wish = self.rng.random_bool(0.3).then_some(wish);
        Configuration { voters, voters_outgoing, learners, wish, ..Configuration::default() }
    }

    /// Returns entries that usually continue the log after `prev`, and sometimes contradict it.
    fn entries(&mut self, lone: &SingleNode, prev: LogPosition) -> Vec<Entry> {
        let mut before = prev;
        let count = self.rng.random_range(0..5);
        let mut next = |liar: &mut Self| {
            let follows = LogPosition::new(before.term.max(lone.status().term), before.index.next());
            before = if liar.rng.random_bool(0.8) { follows } else { liar.position(lone) };
            Entry { position: before, payload: liar.payload() }
        };
        (0..count).map(|_| next(self)).collect()
    }

    fn message(&mut self, lone: &SingleNode) -> Message {
        let term = self.term(lone);
        let last = self.position(lone);
        let round = Round::new(self.random_number_near(3));
        let granted = self.rng.random_bool(0.5);
        if self.rng.random_bool(0.02) {
            let configured_at = self.position(lone);
            let snapshot = SnapshotMeta { position: last, configuration: self.configuration(), configured_at };
            return Message::InstallSnapshot(InstallSnapshot { term, round, snapshot });
        }
        match self.rng.random_range(0..7) {
            0 => Message::PreVote(PreVote { term, last }),
            1 => Message::PreVoteReply(PreVoteReply { term, granted }),
            2 => Message::RequestVote(RequestVote { term, last, leadership_transfer: granted }),
            3 => Message::RequestVoteReply(RequestVoteReply { term, granted }),
            4 | 5 => {
                let entries = self.entries(lone, last).into();
                let commit = self.index(lone);
                let append = AppendEntries { term, prev: last, entries, commit, round, rest: false, repair: None };
                Message::AppendEntries(append)
            }
            _ => {
                let outcome = match self.rng.random_range(0..3) {
                    0 => AppendOutcome::Matched { durable: self.index(lone) },
                    1 => AppendOutcome::Conflict { refused: self.index(lone), hint: self.position(lone) },
                    _ => AppendOutcome::Stale,
                };
                Message::AppendEntriesReply(AppendEntriesReply { term, round, outcome, damage: None })
            }
        }
    }

    /// Passes the server an ordinary local input that may come at any time, such as a request of a client.
    fn send_local_input(&mut self, lone: &mut SingleNode, number: u64) {
        match self.rng.random_range(0..7) {
            6 => lone.input(Input::Committed { term: self.term(lone), through: self.index(lone) }),
            5 => {
                let Configuration { voters, learners, .. } = self.configuration();
                let addresses = (1..=4).map(|n| (support::node(n), "somewhere".to_owned())).collect();
                let membership = DesiredMembership { voters, learners, addresses, ..DesiredMembership::default() };
                lone.input(Input::ChangeMembership { id: ProposalId(number), membership });
            }
            0 => lone.deadline(),
            1 => lone.input(Input::Propose { id: ProposalId(number), commands: vec!["x".into()].into() }),
            2 => lone.input(Input::Read { id: ReadId(number), kind: ReadKind::AskAll }),
            3 => {
                let peer = support::node(self.rng.random_range(0..9));
                lone.input(if self.rng.random_bool(0.5) {
                    Input::Peer(PeerInput::PeerProcessEnded(peer))
                } else {
                    Input::Peer(PeerInput::Unreachable(peer))
                });
            }
            _ => lone.become_candidate(),
        }
    }
}

fn committed(lone: &SingleNode) -> Vec<LogPosition> {
    let commit = usize::try_from(lone.status().commit.get()).expect("a short log");
    lone.log()[..commit].to_vec()
}

#[test]
fn no_message_can_halt_a_server() {
    let mut roles = [0; 3];
    for seed in 0..200 {
        let mut liar = MessageForger { rng: ChaCha8Rng::seed_from_u64(seed) };
        let setup = ClusterSetup::of(3).seed(seed).log(1, log_of_terms(&[1, 1, 2]));
        let mut lone = SingleNode::with(&setup);
        for number in 0..300 {
            let before = committed(&lone);
            lone.member.disk.held = liar.rng.random_bool(0.5);
            if liar.rng.random_bool(0.15) {
                liar.send_local_input(&mut lone, number);
            } else {
                let message = liar.message(&lone);
                lone.receive(liar.rng.random_range(0..5), message);
            }
            assert_eq!(committed(&lone)[..before.len()], before, "seed {seed}: committed entries never change");
            match lone.status().role {
                Role::Follower | Role::Learner => roles[0] += 1,
                Role::Candidate => roles[1] += 1,
                Role::Leader => roles[2] += 1,
            }
        }
    }
    assert!(roles.iter().all(|count| *count > 100), "each role must receive enough messages: {roles:?}");
}

/// A leader only appends (Figure 3). A leader that replaces entries which it sent in the same term is broken. It must
/// not make a follower remove entries whose acknowledgement still waits for the disk.
#[test]
fn leader_rewriting_own_entries_is_ignored() {
    let noops = |terms: &[u64]| {
        (1..).zip(terms).map(|(index, term)| Entry { position: at(index, *term), payload: Payload::Noop }).collect()
    };
    let mut lone = SingleNode::of(3);
    lone.member.disk.held = true;
    lone.receive(2, append(3, LogPosition::ZERO, noops(&[3, 3, 3]), 0));
    lone.receive(2, append(3, LogPosition::ZERO, noops(&[2]), 0));
    assert_eq!(lone.status().last, at(3, 3));
    lone.persist();
    assert!(lone.take_sent().iter().any(|(to, message)| *to == 2
        && matches!(message, Message::AppendEntriesReply(AppendEntriesReply {
            outcome: AppendOutcome::Matched { durable }, ..
        }) if durable.get() == 3)));
}

/// A server that commits a configuration which no correct leader writes may be useless afterwards. But it does not
/// halt, and makes nothing worse.
#[test]
fn invalid_configuration_does_not_halt_leader() {
    let mut leaders = 0;
    for seed in 0..500 {
        let mut liar = MessageForger { rng: ChaCha8Rng::seed_from_u64(seed) };
        let payload = Payload::Configuration(Box::new(liar.configuration()));
        let mut lone =
            SingleNode::with(&ClusterSetup::of(4).seed(seed).log(1, vec![Entry { position: at(1, 1), payload }]));
        lone.become_candidate();
        for number in 1..20 {
            let status = lone.status();
            for voter in 2..=4 {
                lone.receive(voter, vote(status.term.get(), true));
                lone.receive(voter, matched(status.term.get(), number, status.last.index.get()));
            }
            leaders += u32::from(lone.status().role == Role::Leader);
            liar.send_local_input(&mut lone, number);
        }
    }
    assert!(leaders > 1000, "the server led only {leaders} times");
}

/// A term that no sequence of elections could have reached is not adopted, because no later term would be left.
#[test]
fn absurdly_high_term_is_not_adopted() {
    for absurd in [u64::MAX, u64::MAX - 1, 1 << 60] {
        let mut lone = SingleNode::of(3);
        lone.receive(2, heartbeat(absurd));
        lone.receive(2, vote(absurd, false));
        lone.receive(2, request_vote(absurd, LogPosition::ZERO));
        assert_eq!(lone.status().term, Term::ZERO);
        lone.become_candidate();
        assert_eq!(lone.status().term, Term::new(1), "the server can still campaign");
    }
}

/// A peer that repeats its requests while the receiver's disk is slow costs no memory, because the number of waiting
/// replies is bounded.
#[test]
fn replies_waiting_for_slow_disk_are_bounded() {
    let mut lone = SingleNode::of(3);
    lone.member.disk.held = true;
    for _ in 0..1000 {
        lone.receive(2, heartbeat(1));
        lone.receive(3, request_vote(1, LogPosition::ZERO));
        lone.receive(3, pre_vote(2, LogPosition::ZERO));
    }
    assert_eq!(lone.take_sent(), []);
    lone.persist();
    let sent = lone.take_sent();
    assert!(sent.len() <= 6, "{} messages were waiting", sent.len());
}

#[test]
fn maximum_term_from_peer_disables_no_member() {
    let mut cluster = ClusterSetup::of(3).with_short_timeouts().start_led_by_1();
    let max = term(u64::MAX);
    let hostile = [
        Message::RequestVote(RequestVote { term: max, last: at(9, 9), leadership_transfer: true }),
        Message::RequestVoteReply(RequestVoteReply { term: max, granted: true }),
        Message::PreVote(PreVote { term: max, last: at(9, 9) }),
        Message::PreVoteReply(PreVoteReply { term: max, granted: false }),
        Message::AppendEntries(AppendEntries {
            term: max,
            prev: at(u64::MAX, u64::MAX),
            entries: Entries::new(),
            commit: index(u64::MAX),
            round: Round::new(u64::MAX),
            rest: false,
            repair: None,
        }),
    ];
    for message in hostile {
        for n in 1..=3 {
            cluster.receive(n, 9, message.clone());
        }
    }
    cluster.settle();
    assert_eq!(cluster.raft(2).ignored().count(IgnoreReason::ImplausibleTerm), 5);
    assert_eq!((cluster.leaders(), cluster.raft(1).term()), (vec![1], term(1)));
    cluster.propose(1, "x");
    cluster.settle();
    assert_eq!(cluster.raft(1).commit(), index(2));
}
