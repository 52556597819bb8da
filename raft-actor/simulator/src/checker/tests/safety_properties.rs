//! The properties of Figure 3: the checker refuses each violation.

use bytes::Bytes;
use raft_actor::consensus::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Effect, Entries, Entry, HardState, Input, LogIndex, LogWrite,
    Message, Payload, RequestVoteReply, Role, Round, Term, WriteSeq,
};
use raft_actor_spec::rules::Action;

use super::model_cluster::{ModelCluster, command};
use super::{assert_violation, at, node};
use crate::checker::member_record::{CoreState, Step};

/// Returns a vote that `from` never sent.
fn forged_vote(from: u64, term: u64) -> Input {
    let reply = RequestVoteReply { term: Term::new(term), granted: true };
    Input::Received { from: node(from), message: Message::RequestVoteReply(reply) }
}

/// Returns an acknowledgement that `from` never sent.
fn forged_match(from: u64, term: u64, durable: u64, round: u64) -> Input {
    let outcome = AppendOutcome::Matched { durable: LogIndex::new(durable) };
    let reply = AppendEntriesReply { term: Term::new(term), round: Round::new(round), outcome, damage: None };
    Input::Received { from: node(from), message: Message::AppendEntriesReply(reply) }
}

/// Returns the effect with which a member orders this write.
fn write(seq: u64, log: LogWrite) -> Effect {
    Effect::Persist { seq: WriteSeq::new(seq), hard_state: None, log: Some(log) }
}

impl ModelCluster {
    /// Lets a server campaign. All its messages are lost.
    fn campaign(&mut self, n: u64) {
        let term = self.raft(n).term();
        while self.raft(n).term() == term {
            self.fire_deadline(n).expect("a sound step");
            // Let all other running servers grant the candidate's pre-vote.
            for other in self.running_ids().into_iter().filter(|other| *other != n) {
                let reply = raft_actor::consensus::PreVoteReply { term: self.raft(n).term().next(), granted: true };
                if self.raft(n).term() == term {
                    let message = Message::PreVoteReply(reply);
                    self.step(n, Input::Received { from: node(other), message }).expect("a sound step");
                }
            }
            self.run_pending_work(n).expect("a sound step");
        }
        self.network.clear();
    }

    /// Writes a vote to a server's disk.
    fn store_vote(&mut self, voter: u64, term: u64, candidate: u64) {
        self.disk(voter).hard_state = HardState { term: Term::new(term), vote: Some(node(candidate)), damage: None };
        self.check_disk(voter).expect("a sound change");
    }
}

#[test]
fn leader_without_a_majority_of_votes_is_caught() {
    let mut world = ModelCluster::of(3);
    world.campaign(1);
    assert_violation(world.step(1, forged_vote(2, 2)), "elected_by_a_majority");
}

#[test]
fn two_leaders_of_one_term_are_caught() {
    let mut world = ModelCluster::of(5);
    world.campaign(1);
    world.campaign(2);
    for voter in [3, 4] {
        world.store_vote(voter, 2, 1);
        world.checker.specification.pretend(node(voter), [Action::EnterTerm(2), Action::Vote(1)]);
    }
    world.step(1, forged_vote(3, 2)).unwrap();
    world.step(1, forged_vote(4, 2)).unwrap();
    assert_eq!(world.raft(1).role(), Role::Leader);
    world.step(2, forged_vote(3, 2)).unwrap();
    assert_violation(world.step(2, forged_vote(4, 2)), "election_safety");
}

#[test]
fn leader_lacking_committed_entry_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.cut.push(node(3));
    world.write(1, &["a"]);
    assert_eq!(world.checker.committed(), at(3, 2));
    world.campaign(3);
    world.store_vote(2, 3, 3);
    assert_violation(world.step(3, forged_vote(2, 3)), "leader_completeness");
}

#[test]
fn leader_without_entry_of_own_term_is_caught() {
    let mut world = ModelCluster::led_by_1();
    let run = world.checker.members.get_mut(&node(1)).unwrap().run.as_mut().unwrap();
    let before = run.state;
    let after = run.state;
    run.leads_in = None;
    let raft = world.servers[&node(1)].raft.as_ref().unwrap();
    let verdict = world.checker.known.check_leader(Step::new(node(1), &before, &after), run, raft, &world.disks);
    assert_violation(verdict, "leaders_begin_with_an_entry");
}

#[test]
fn leader_overwriting_own_entries_is_caught() {
    let mut world = ModelCluster::led_by_1();
    let entries = Entries::from(vec![command(2, 2, "other")]);
    assert_violation(world.idle_step(1, &[write(9, LogWrite::Replace(entries))]), "leader_append_only");
}

#[test]
fn two_entries_with_one_position_are_caught() {
    let mut world = ModelCluster::led_by_1();
    world.propose(1, &["a"]).unwrap();
    let entries = Entries::from(vec![command(3, 2, "b")]);
    assert_violation(world.idle_step(2, &[write(9, LogWrite::Append(entries))]), "log_matching");
    // The same entry follows different entries in two logs.
    let noop = |index| Entry { position: at(index, 3), payload: Payload::Noop };
    let mut world = ModelCluster::led_by_1();
    world.cut.push(node(3));
    world.write(1, &["a"]);
    world.elect(2);
    assert_eq!(world.raft(2).log().last(), at(4, 3));
    let entries = Entries::from(vec![noop(3), noop(4)]);
    assert_violation(world.idle_step(3, &[write(9, LogWrite::Append(entries))]), "log_matching");
}

#[test]
fn commit_without_durable_majority_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.propose(1, &["a"]).unwrap();
    assert_violation(world.step(1, forged_match(2, 2, 3, 3)), "commit_is_durable");
}

#[test]
fn follower_committing_first_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.cut.extend([node(1), node(2), node(3)]);
    world.propose(1, &["a"]).unwrap();
    let append = AppendEntries {
        term: Term::new(2),
        prev: at(2, 2),
        entries: Entries::from(vec![command(3, 2, "a")]),
        commit: LogIndex::new(3),
        round: Round::new(99),
        rest: false,
        repair: None,
    };
    let input = Input::Received { from: node(1), message: Message::AppendEntries(append) };
    assert_violation(world.step(2, input), "commit_is_durable");
}

#[test]
fn conflicting_commit_at_same_index_is_caught() {
    let mut world = ModelCluster::led_by_1();
    let mut run = world.checker.members.get_mut(&node(2)).unwrap().run.take().unwrap();
    run.log.truncate_after(LogIndex::new(1));
    run.log.push(at(2, 1), false);
    let mut before = run.state;
    let after = run.state;
    before.commit = LogIndex::new(1);
    let after = CoreState { commit: LogIndex::new(2), ..after };
    let verdict = world.checker.known.check_commit(Step::new(node(2), &before, &after), &run, &world.disks);
    assert_violation(verdict, "committed_is_immutable");
}

#[test]
fn truncating_committed_entries_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    let entries = Entries::from(vec![command(3, 3, "b")]);
    assert_violation(world.idle_step(2, &[write(9, LogWrite::Replace(entries))]), "committed_is_immutable");
}

/// State machines diverge if they see another command, give another response or apply in another order.
#[test]
fn diverging_state_machines_are_caught() {
    let applied = |position, command, response, invariant| {
        let mut world = ModelCluster::with_committed_commands(&["a", "b"]);
        let run = world.checker.members.get_mut(&node(3)).unwrap().run.as_mut().unwrap();
        // Pretend that the member was told to apply the entries 3 and 4, and has not done so yet.
        run.machine_applied = LogIndex::new(2);
        run.apply_ordered = LogIndex::new(4);
        assert_violation(world.checker.applied(node(3), position, command, response), invariant);
    };
    let hash = crate::durable::payload_hash;
    applied(at(3, 2), hash(&Bytes::from("b")), 3, "state_machine_safety");
    applied(at(3, 2), hash(&Bytes::from("a")), 4, "same_response_everywhere");
    applied(at(3, 1), hash(&Bytes::from("a")), 3, "state_machine_safety");
    applied(at(4, 2), hash(&Bytes::from("b")), 4, "applied_in_order");
    applied(at(2, 2), 0, 0, "applied_in_order");
    applied(at(9, 2), 0, 0, "applied_in_order");
}
