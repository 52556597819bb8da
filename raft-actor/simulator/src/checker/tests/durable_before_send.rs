//! Promises in messages and on disks: the checker refuses each one that is broken.

use raft_actor::consensus::{
    AppendEntries, AppendEntriesReply, AppendOutcome, DamageId, Entries, HardState, LogIndex, LogPosition, Message,
    PreVote, PreVoteReply, RequestVote, RequestVoteReply, Round, Term,
};

use super::model_cluster::{ModelCluster, command, envelope};
use super::{assert_violation, at, node};
use crate::checker::Verdict;
use crate::checker::member_record::{CoreState, Step};

fn term(n: u64) -> Term {
    Term::new(n)
}

impl ModelCluster {
    fn check_send(&mut self, from: u64, to: u64, message: Message) -> Verdict {
        self.checker.check_sent_message(&envelope(from, to, message), &self.disks)
    }

    fn store_hard_state(&mut self, n: u64, stored_term: u64, vote: Option<u64>) -> Verdict {
        self.disk(n).hard_state = HardState { term: term(stored_term), vote: vote.map(node), damage: None };
        self.check_disk(n)
    }
}

fn granted_vote(of: u64) -> Message {
    Message::RequestVoteReply(RequestVoteReply { term: term(of), granted: true })
}

fn append_ack(of: u64, durable: u64) -> Message {
    let outcome = AppendOutcome::Matched { durable: LogIndex::new(durable) };
    Message::AppendEntriesReply(AppendEntriesReply { term: term(of), round: Round::new(1), outcome, damage: None })
}

fn append_entries(of: u64, prev: LogPosition, entries: Entries, commit: u64) -> Message {
    let commit = LogIndex::new(commit);
    let round = Round::new(1);
    Message::AppendEntries(AppendEntries { term: term(of), prev, entries, commit, round, rest: false, repair: None })
}

#[test]
fn term_sent_before_durable_is_caught() {
    let mut world = ModelCluster::of(3);
    let denied = Message::RequestVoteReply(RequestVoteReply { term: term(2), granted: false });
    assert_violation(world.check_send(1, 2, denied), "term_is_durable");
}

#[test]
fn vote_sent_before_durable_is_caught() {
    let mut world = ModelCluster::of(3);
    world.store_hard_state(1, 2, None).unwrap();
    assert_violation(world.check_send(1, 2, granted_vote(2)), "vote_is_durable");
}

#[test]
fn double_vote_in_one_term_is_caught() {
    let mut world = ModelCluster::of(3);
    world.store_hard_state(1, 2, Some(2)).unwrap();
    world.check_send(1, 2, granted_vote(2)).unwrap();
    assert_violation(world.check_send(1, 3, granted_vote(2)), "one_vote_a_term");
    // If the first vote was lost in a crash, a vote for another candidate must be refused as well.
    let mut world = ModelCluster::of(3);
    world.store_hard_state(1, 3, Some(2)).unwrap();
    world.disk(1).hard_state = HardState { term: term(3), vote: Some(node(3)), damage: None };
    assert_violation(world.check_disk(1), "what_is_durable_stays");
}

#[test]
fn wiped_disk_may_forget_its_promises() {
    let mut world = ModelCluster::of(3);
    world.store_hard_state(1, 2, Some(2)).unwrap();
    world.checker.wiped(node(1));
    world.store_hard_state(1, 2, Some(3)).unwrap();
}

#[test]
fn falling_stored_term_is_caught() {
    let mut world = ModelCluster::of(3);
    world.store_hard_state(1, 3, None).unwrap();
    assert_violation(world.store_hard_state(1, 2, None), "what_is_durable_stays");
}

#[test]
fn ack_of_non_durable_entries_is_caught() {
    let mut world = ModelCluster::led_by_1();
    assert_violation(world.check_send(2, 1, append_ack(2, 3)), "match_is_durable");
}

#[test]
fn ack_of_mismatching_entries_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.cut.push(node(1));
    world.propose(1, &["a"]).unwrap();
    world.cut.clear();
    // Give n2 an entry of an earlier leader, so that its log does not match the leader's.
    world.checker.known.written.record_entry(node(2), &command(3, 1, "b"), at(2, 1)).unwrap();
    world.disk(2).entries.push(command(3, 1, "b"));
    assert_violation(world.check_send(2, 1, append_ack(2, 3)), "match_is_the_leaders");
}

#[test]
fn ack_in_past_term_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.check_send(2, 1, append_ack(2, 2)).unwrap();
    assert_violation(world.check_send(2, 1, append_ack(1, 1)), "promises_end_with_their_term");
    world.checker.crashed(node(2));
    assert_violation(world.check_send(2, 1, append_ack(1, 2)), "match_is_the_leaders");
}

#[test]
fn promise_of_damaged_server_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.check_send(2, 1, append_ack(2, 2)).unwrap();
    world.disk(2).hard_state.damage = Some(DamageId(1));
    assert_violation(world.check_send(2, 1, append_ack(2, 2)), "the_damaged_promise_nothing");
    let asked = PreVote { term: term(3), last: at(2, 2) };
    assert_violation(world.check_send(2, 1, Message::PreVote(asked)), "the_damaged_promise_nothing");
    // The damaged member may still vote for a candidate whose log contains everything that the member had acknowledged.
    let granted = PreVoteReply { term: term(3), granted: true };
    world.check_send(2, 1, Message::PreVoteReply(granted)).unwrap();
}

#[test]
fn candidate_misreporting_its_log_is_caught() {
    let mut world = ModelCluster::of(3);
    world.store_hard_state(1, 2, Some(1)).unwrap();
    let request = RequestVote { term: term(2), last: at(7, 1), leadership_transfer: false };
    assert_violation(world.check_send(1, 2, Message::RequestVote(request)), "own_log_is_told");
}

#[test]
fn append_entries_from_non_leader_is_caught() {
    let mut world = ModelCluster::led_by_1();
    assert_violation(world.check_send(2, 3, append_entries(2, at(2, 2), Entries::new(), 2)), "leaders_replicate");
    assert_violation(world.check_send(1, 3, append_entries(2, at(2, 2), Entries::new(), 3)), "commit_is_durable");
    assert_violation(world.check_send(1, 3, append_entries(2, at(9, 2), Entries::new(), 2)), "log_matching");
    let skips = Entries::from(vec![command(2, 2, "a")]);
    assert_violation(world.check_send(1, 3, append_entries(2, LogPosition::ZERO, skips, 2)), "log_matching");
    world.check_send(1, 3, append_entries(2, at(2, 2), Entries::new(), 2)).unwrap();
    // The entries in this message come from a log that has been overwritten since.
    world.checker.known.written.record_entry(node(2), &command(3, 3, "a"), at(2, 2)).unwrap();
    let later = Entries::from(vec![command(3, 3, "a")]);
    assert_violation(world.check_send(1, 3, append_entries(2, at(2, 2), later, 2)), "log_matching");
}

#[test]
fn loss_of_durable_data_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.disk(2).truncate(LogIndex::new(1));
    assert_violation(world.check_disk(2), "what_is_durable_stays");
    world.checker.crashed(node(2));
    assert_violation(world.start(2), "what_is_durable_stays");
}

#[test]
fn invented_entry_on_disk_is_caught() {
    let mut world = ModelCluster::led_by_1();
    world.disk(2).entries.push(command(3, 2, "a"));
    assert_violation(world.check_disk(2), "log_matching");
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.disk(2).entries[2] = command(3, 2, "b");
    assert_violation(world.checker.recheck(&world.disks), "log_matching");
}

#[test]
fn restart_with_less_than_stored_is_caught() {
    let start_with = |change: fn(&mut super::model_cluster::ModelDisk)| {
        let mut world = ModelCluster::led_by_1();
        world.crash(2, 9, 0).unwrap();
        let stored = world.disks[&node(2)].clone();
        change(world.disk(2));
        let forgetful = world.core_from_disk(2);
        world.checker.started(node(2), &forgetful, &stored)
    };
    assert_violation(start_with(|disk| disk.hard_state.vote = None), "starts_with_what_is_durable");
    assert_violation(start_with(|disk| disk.hard_state.term = term(1)), "starts_with_what_is_durable");
    assert_violation(start_with(|disk| disk.entries.truncate(1)), "starts_with_what_is_durable");
    start_with(|_| {}).unwrap();
}

#[test]
fn false_storage_confirmation_is_caught() {
    let confirm_early = |n: u64, input: fn(&mut ModelCluster)| {
        let mut world = ModelCluster::led_by_1();
        world.held.push(node(n));
        input(&mut world);
        let seq = world.last_write_seq(n);
        world.step(n, raft_actor::consensus::Input::Persisted(seq))
    };
    assert_violation(confirm_early(1, |world| world.propose(1, &["a"]).unwrap()), "persisted_is_durable");
    let hears_of_term = |world: &mut ModelCluster| {
        let denied = Message::RequestVoteReply(RequestVoteReply { term: term(9), granted: false });
        world.deliver(envelope(1, 2, denied)).unwrap();
    };
    assert_violation(confirm_early(2, hears_of_term), "persisted_is_durable");
}

#[test]
fn vote_for_stale_log_is_caught() {
    let mut world = ModelCluster::led_by_1();
    let run = world.checker.members.get_mut(&node(2)).unwrap().run.as_mut().unwrap();
    let before = run.state;
    let after = CoreState { term: term(3), vote: Some(node(3)), ..before };
    world.checker.known.elections.record_vote_request(node(3), term(3), at(9, 1));
    let verdict = world.checker.known.check_vote(Step::new(node(2), &before, &after), run);
    assert_violation(verdict, "votes_go_to_up_to_date_logs");
}
