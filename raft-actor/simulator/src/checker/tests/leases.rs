//! Leases: the checker refuses each violation of their rules.

use std::time::Duration;

use raft_actor::consensus::{Effect, LogIndex, ReadId, Settings, Term};

use super::world::World;
use super::{node, refused};
use crate::checker::Verdict;
use crate::checker::member::{InputSummary, State, Step};

/// Returns a cluster of three servers with lease reads. n1 leads, and all have just heard from it.
fn settled() -> World {
    let mut world = World::with_leases(3, 3, Settings::default());
    // Each server promises at its start to help no candidate for a while. Wait until these promises have expired.
    world.pass(1_000_000);
    world.elect(1);
    world.write(1, &["a"]);
    world
}

fn promise() -> Duration {
    Duration::from_millis(Settings::default().election_timeout_ms_min)
}

impl World {
    /// Tells the checker that n1 has answered a read by its lease, although the core of n1 did not do that.
    fn answers_by_lease(&mut self) -> Verdict {
        let (read, index) = (ReadId(5), LogIndex::new(3));
        self.checker.at(self.now);
        self.run(1).reads.insert(read, index);
        self.run(1).cause = InputSummary::ReadByLease(read);
        self.idle_step(1, &[Effect::ReadReady { id: read, index }])
    }

    /// Lets n2 vote for n3 in the next term.
    fn votes(&mut self, cause: InputSummary) -> Verdict {
        self.checker.at(self.now);
        let before = self.run(2).facts;
        let after = State { term: before.term.next(), vote: Some(node(3)), ..before };
        let run = self.checker.members[&node(2)].run.as_ref().unwrap();
        self.checker.known.check_promise(Step::new(node(2), &before, &after), run, cause, &[])
    }

    fn asked(&mut self, is_handed_over: bool) -> InputSummary {
        let last = self.run(3).facts.last;
        InputSummary::VoteAsked { candidate: node(3), term: Term::new(9), last, is_handed_over }
    }
}

fn micros(of: Duration) -> u64 {
    u64::try_from(of.as_micros()).unwrap()
}

#[test]
fn lease_outlasting_promises_is_caught() {
    let mut world = settled();
    // The servers' clocks may be wrong by 10 %, so a lease must be shorter than a promise.
    world.pass(micros(promise() * 9 / 10));
    world.answers_by_lease().unwrap();
    world.pass(1_000);
    refused(world.answers_by_lease(), "leases_rest_upon_words");
}

#[test]
fn lease_relying_on_followers_without_log_is_caught() {
    let mut world = settled();
    for n in [2, 3] {
        world.disk(n).truncate(LogIndex::ZERO);
    }
    refused(world.answers_by_lease(), "leases_rest_upon_words");
}

/// A wiped server cannot vote, so it helps no other leader and its promise still holds.
#[test]
fn lease_may_rely_on_server_wiped_since() {
    let mut world = settled();
    for n in [2, 3] {
        world.checker.wiped(node(n));
        world.disk(n).truncate(LogIndex::ZERO);
    }
    world.answers_by_lease().unwrap();
    world.pass(micros(promise()));
    refused(world.answers_by_lease(), "leases_rest_upon_words");
}

#[test]
fn lease_read_with_leases_off_is_caught() {
    let mut world = World::led_by_1();
    refused(world.answers_by_lease(), "leases_rest_upon_words");
}

#[test]
fn lease_read_after_timeout_now_is_caught() {
    let mut world = settled();
    world.cut.push(node(1));
    world.answers_by_lease().unwrap();
    world.transfer(1, 2).unwrap();
    refused(world.answers_by_lease(), "who_hands_over_has_no_lease");
}

/// A vote during a lease promise is a violation, unless the leader has asked for the election.
#[test]
fn vote_breaking_lease_promise_is_caught() {
    let mut world = settled();
    let (asked, sent) = (world.asked(false), world.asked(true));
    world.pass(micros(promise() * 8 / 10));
    refused(world.votes(asked), "words_are_kept");
    world.votes(sent).unwrap();
    world.pass(micros(promise() * 2 / 10));
    world.votes(asked).unwrap();
}
