//! Leases: the checker refuses each violation of their rules.

use std::time::Duration;

use raft_actor::consensus::{Effect, LogIndex, ReadId, ReadKind, Settings, Term};

use super::model_cluster::ModelCluster;
use super::{assert_violation, node};
use crate::checker::Verdict;
use crate::checker::member_record::{CoreState, InputSummary, Step};

/// Returns a cluster of three servers with lease reads. n1 leads, and all have just heard from it.
fn cluster_with_lease() -> ModelCluster {
    let mut world = ModelCluster::with_leases(3, 3, Settings::default());
    // Each server promises at its start to help no candidate for a while. Wait until these promises have expired.
    world.advance_time(1_000_000);
    world.elect(1);
    world.write(1, &["a"]);
    world
}

fn lease_promise_duration() -> Duration {
    Duration::from_millis(Settings::default().election_timeout_ms_min)
}

impl ModelCluster {
    /// Tells the checker that n1 has answered a read by its lease, although the core of n1 did not do that.
    fn fake_lease_read(&mut self) -> Verdict {
        let read = ReadId(5);
        let index = LogIndex::new(3);
        self.checker.at(self.now);
        self.checker.before(
            node(1),
            &raft_actor::consensus::Input::Read { id: read, kind: ReadKind::ByLease },
            self.now,
        );
        self.idle_step(1, &[Effect::ReadReady { id: read, index }])
    }

    /// Lets n2 vote for n3 in the next term.
    fn fake_next_term_vote(&mut self, cause: InputSummary) -> Verdict {
        self.checker.at(self.now);
        let before = self.run(2).state;
        let after = CoreState { term: before.term.next(), vote: Some(node(3)), ..before };
        let run = self.checker.members[&node(2)].run.as_ref().unwrap();
        self.checker.known.check_lease_promise(Step::new(node(2), &before, &after), run, cause, &[])
    }

    fn vote_request_input(&mut self, is_handed_over: bool) -> InputSummary {
        let last = self.run(3).state.last;
        InputSummary::VoteAsked { candidate: node(3), term: Term::new(9), last, is_handed_over }
    }
}

fn micros(of: Duration) -> u64 {
    u64::try_from(of.as_micros()).unwrap()
}

#[test]
fn lease_outlasting_promises_is_caught() {
    let mut world = cluster_with_lease();
    // The servers' clocks may be wrong by 10 %, so a lease must be shorter than a promise.
    world.advance_time(micros(lease_promise_duration() * 9 / 10));
    world.fake_lease_read().unwrap();
    world.advance_time(1_000);
    assert_violation(world.fake_lease_read(), "leases_rest_upon_words");
}

#[test]
fn lease_relying_on_followers_without_log_is_caught() {
    let mut world = cluster_with_lease();
    for n in [2, 3] {
        world.disk(n).truncate(LogIndex::ZERO);
    }
    assert_violation(world.fake_lease_read(), "leases_rest_upon_words");
}

#[test]
fn lease_relying_on_followers_without_the_latest_configuration_is_caught() {
    let mut world = cluster_with_lease();
    world.cut.push(node(1));
    world.fake_lease_read().unwrap();
    world.change_members(1, &[1, 2, 3], &[4]).unwrap();
    assert_violation(world.fake_lease_read(), "leases_rest_upon_words");
}

/// A wiped server cannot vote, so it helps no other leader and its promise still holds.
#[test]
fn lease_may_rely_on_server_wiped_since() {
    let mut world = cluster_with_lease();
    for n in [2, 3] {
        world.checker.wiped(node(n));
        world.disk(n).truncate(LogIndex::ZERO);
    }
    world.fake_lease_read().unwrap();
    world.advance_time(micros(lease_promise_duration()));
    assert_violation(world.fake_lease_read(), "leases_rest_upon_words");
}

#[test]
fn lease_read_with_leases_off_is_caught() {
    let mut world = ModelCluster::led_by_1();
    assert_violation(world.fake_lease_read(), "leases_rest_upon_words");
}

#[test]
fn lease_read_after_timeout_now_is_caught() {
    let mut world = cluster_with_lease();
    world.cut.push(node(1));
    world.fake_lease_read().unwrap();
    world.transfer(1, 2).unwrap();
    assert_violation(world.fake_lease_read(), "who_hands_over_has_no_lease");
}

/// A vote during a lease promise is a violation, unless the leader has asked for the election.
#[test]
fn vote_breaking_lease_promise_is_caught() {
    let mut world = cluster_with_lease();
    let asked = world.vote_request_input(false);
    let sent = world.vote_request_input(true);
    world.advance_time(micros(lease_promise_duration() * 8 / 10));
    assert_violation(world.fake_next_term_vote(asked), "words_are_kept");
    world.fake_next_term_vote(sent).unwrap();
    world.advance_time(micros(lease_promise_duration() * 2 / 10));
    world.fake_next_term_vote(asked).unwrap();
}
