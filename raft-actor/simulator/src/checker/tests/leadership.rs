//! Leadership, quiescence and votes: the checker refuses each violation of their rules.

use raft_actor::consensus::{
    AppendEntriesReply, AppendOutcome, Effect, Input, LogPosition, Message, PreVote, PreVoteReply, Role, Round,
    Settings, Term,
};

use super::model_cluster::ModelCluster;
use super::{assert_violation, at, node};
use crate::checker::Verdict;
use crate::checker::member_record::{CoreState, Step};

const STALL_MS_MAX: u64 = 500;

/// Returns a cluster of three servers. n1 leads, and all have just heard from each other.
fn stable_cluster() -> ModelCluster {
    let settings = Settings { storage_stall_ms_max: Some(STALL_MS_MAX), rest_after_ms: 10, ..Settings::default() };
    let mut world = ModelCluster::with(3, 3, settings);
    world.elect(1);
    world.write(1, &["a"]);
    world
}

/// Returns a cluster of three servers, led by n1, in which the disk of server `n` has just stopped answering.
fn cluster_with_stuck_disk(n: u64) -> ModelCluster {
    let mut world = stable_cluster();
    world.held.push(node(n));
    world.write(1, &["b"]);
    world
}

/// Returns a quiescent group.
fn quiescent_cluster() -> ModelCluster {
    let mut world = stable_cluster();
    while !world.raft(1).is_quiescent() {
        world.tick(1);
    }
    world
}

impl ModelCluster {
    /// Tells the checker that a server's deadline has come, and that the server has not reacted to it.
    fn ignore_deadline(&mut self, n: u64) -> Verdict {
        self.checker.at(self.now);
        self.checker.before(node(n), &Input::Deadline, self.now);
        self.idle_step(n, &[])
    }

    /// Lets a server process a message, change its state as `change` says, and emit these effects.
    fn fake_step(&mut self, n: u64, input: &Input, effects: &[Effect], change: impl Fn(&mut CoreState)) -> Verdict {
        self.checker.at(self.now);
        self.checker.before(node(n), input, self.now);
        let member = self.checker.members.get_mut(&node(n)).unwrap();
        let waits_since = member.writes.front().map(|write| write.ordered_at);
        let run = member.run.as_mut().unwrap();
        let before = run.state;
        let mut after = run.state;
        change(&mut after);
        let raft = self.servers[&node(n)].raft.as_ref().unwrap();
        self.checker.known.check_leadership(Step::new(node(n), &before, &after), run, waits_since, raft, effects)
    }

    fn fake_vote(&mut self, n: u64) -> Verdict {
        self.fake_step(n, &Input::Woken, &[], |after| {
            after.term = Term::new(9);
            after.vote = Some(node(1));
        })
    }

    fn fake_pre_vote(&mut self, n: u64) -> Verdict {
        let asked = Message::PreVote(PreVote { term: Term::new(9), last: at(9, 8) });
        let granted = Message::PreVoteReply(PreVoteReply { term: Term::new(9), granted: true });
        let input = Input::Received { from: node(1), message: asked };
        self.fake_step(n, &input, &[Effect::Send { to: node(1), message: granted }], |_| {})
    }

    fn fake_campaign(&mut self, n: u64) -> Verdict {
        self.fake_step(n, &Input::Deadline, &[], |after| after.role = Role::Candidate)
    }

    fn fake_vote_pre_vote_and_campaign(&mut self, n: u64) -> [Verdict; 3] {
        [self.fake_vote(n), self.fake_pre_vote(n), self.fake_campaign(n)]
    }
}

#[test]
fn leader_staying_while_all_disks_hang_is_caught() {
    let mut world = stable_cluster();
    world.held.extend([1, 2, 3].map(node));
    world.write(1, &["b"]);
    world.advance_time(STALL_MS_MAX * 1_000);
    world.ignore_deadline(1).unwrap();
    world.advance_time(7 * STALL_MS_MAX * 1_000);
    assert_violation(world.ignore_deadline(1), "who_waits_for_its_disk_leads_no_more");
}

#[test]
fn leader_staying_with_stuck_disk_is_caught() {
    let mut world = cluster_with_stuck_disk(1);
    world.advance_time(STALL_MS_MAX * 1_000 - 1);
    world.ignore_deadline(1).unwrap();
    world.advance_time(1);
    assert_violation(world.ignore_deadline(1), "who_waits_for_its_disk_leads_no_more");
}

#[test]
fn vote_with_stuck_disk_is_caught() {
    let mut world = cluster_with_stuck_disk(2);
    world.advance_time(STALL_MS_MAX * 1_000 - 1);
    world.fake_vote_pre_vote_and_campaign(2).into_iter().for_each(Result::unwrap);
    world.advance_time(1);
    for verdict in world.fake_vote_pre_vote_and_campaign(2) {
        assert_violation(verdict, "who_waits_for_its_disk_elects_nobody");
    }
    world.fake_vote_pre_vote_and_campaign(3).into_iter().for_each(Result::unwrap);
}

#[test]
fn leader_staying_without_quorum_is_caught() {
    let mut world = stable_cluster();
    let timeout_us = world.settings.election_timeout_ms_min * 1_000;
    world.advance_time(timeout_us - 1);
    world.ignore_deadline(1).unwrap();
    let outcome = AppendOutcome::Matched { durable: at(3, 2).index };
    let reply = |term| AppendEntriesReply { term: Term::new(term), round: Round::new(1), outcome, damage: None };
    let answer = |term| Input::Received { from: node(2), message: Message::AppendEntriesReply(reply(term)) };
    world.fake_step(1, &answer(2), &[], |_| {}).unwrap();
    world.advance_time(timeout_us - 1);
    world.ignore_deadline(1).unwrap();
    world.fake_step(1, &answer(1), &[], |_| {}).unwrap();
    world.advance_time(1);
    assert_violation(world.ignore_deadline(1), "who_lost_its_quorum_leads_no_more");
}

#[test]
fn vote_of_wiped_server_is_caught_until_removal() {
    let mut world = stable_cluster();
    world.crash(3, 0, 0).unwrap();
    world.wipe(3);
    world.start(3).unwrap();
    world.assert_may_not_vote(3);
    world.cut.push(node(3));
    world.change_members(1, &[1, 2], &[]).unwrap();
    world.deliver_all().unwrap();
    world.fake_vote_pre_vote_and_campaign(3).into_iter().for_each(Result::unwrap);
}

/// A wiped learner has forgotten votes and entries that never counted, so it may become a voter.
#[test]
fn wiped_learner_may_be_promoted() {
    let mut world = stable_cluster();
    world.change_members(1, &[1, 2], &[3]).unwrap();
    world.deliver_all().unwrap();
    world.crash(3, 0, 0).unwrap();
    world.wipe(3);
    world.start(3).unwrap();
    world.fake_vote_pre_vote_and_campaign(3).into_iter().for_each(Result::unwrap);
}

/// Returns a cluster with the voters n1 to n3, whose leader n1 has begun to promote n4. Only n1 and n4 have stored
/// that joint configuration, and then server `wiped` has lost its disk. The position is that of the promotion.
fn cluster_wiped_during_promotion(wiped: u64) -> (ModelCluster, LogPosition) {
    cluster_wiped_during_promotion_after(&[], wiped)
}

/// The same, with these uncommitted commands before the promotion.
fn cluster_wiped_during_promotion_after(commands: &[&str], wiped: u64) -> (ModelCluster, LogPosition) {
    let mut world = ModelCluster::with(3, 4, Settings::default());
    world.elect(1);
    world.change_members(1, &[1, 2, 3], &[4]).unwrap();
    world.deliver_all().unwrap();
    world.cut = vec![node(2), node(3)];
    commands.iter().for_each(|command| world.write(1, &[command]));
    world.change_members(1, &[1, 2, 3, 4], &[]).unwrap();
    world.deliver_all().unwrap();
    assert!(world.raft(4).log().configuration().is_voter(node(4)));
    let promotion = world.raft(4).log().last();
    assert!(!world.checker.is_committed(promotion));
    world.crash(wiped, 0, 0).unwrap();
    world.wipe(wiped);
    world.start(wiped).unwrap();
    (world, promotion)
}

impl ModelCluster {
    /// Lets n2 and n3 elect n2. Its first entry takes the place of the promotion, but is not committed yet.
    fn elect_leader_without_promotion(&mut self) {
        self.cut = vec![node(1), node(4)];
        while self.raft(2).role() != Role::Leader {
            match self.network.pop_front() {
                Some(envelope) => self.deliver(envelope).unwrap(),
                None => self.fire_deadline(2).unwrap(),
            }
        }
    }

    fn assert_may_not_vote(&mut self, n: u64) {
        for verdict in self.fake_vote_pre_vote_and_campaign(n) {
            assert_violation(verdict, "the_wiped_do_not_vote");
        }
    }
}

#[test]
fn vote_of_wiped_server_is_caught_while_its_promotion_can_commit() {
    let (mut world, promotion) = cluster_wiped_during_promotion(4);
    world.assert_may_not_vote(4);
    // The entry of a later leader rules nothing out before it is committed (Figure 8).
    world.elect_leader_without_promotion();
    assert_eq!(world.raft(2).log().last().index, promotion.index);
    assert!(world.checker.committed().index < promotion.index);
    world.assert_may_not_vote(4);
}

#[test]
fn vote_of_wiped_server_is_caught_after_its_promotion_commits() {
    let (mut world, promotion) = cluster_wiped_during_promotion(4);
    world.cut = vec![node(4)];
    world.tick(1);
    world.write(1, &["a"]);
    assert!(world.checker.is_committed(promotion));
    assert!(world.checker.committed() > promotion);
    world.assert_may_not_vote(4);
}

#[test]
fn wiped_server_may_vote_once_its_promotion_is_ruled_out() {
    let (mut world, promotion) = cluster_wiped_during_promotion(4);
    world.elect_leader_without_promotion();
    world.deliver_all().unwrap();
    assert_eq!(world.checker.committed().index, promotion.index);
    assert!(!world.checker.is_committed(promotion));
    world.fake_vote_pre_vote_and_campaign(4).into_iter().for_each(Result::unwrap);
}

#[test]
fn commit_of_a_later_term_rules_out_a_promotion_with_a_higher_index() {
    let (mut world, promotion) = cluster_wiped_during_promotion_after(&["a", "b"], 4);
    world.elect_leader_without_promotion();
    world.assert_may_not_vote(4);
    world.deliver_all().unwrap();
    assert!(world.checker.committed().index < promotion.index);
    world.fake_vote_pre_vote_and_campaign(4).into_iter().for_each(Result::unwrap);
}

#[test]
fn second_promotion_counts_when_the_second_disk_is_lost() {
    let (mut world, _) = cluster_wiped_during_promotion(4);
    world.elect_leader_without_promotion();
    world.deliver_all().unwrap();
    world.cut = vec![node(1)];
    world.tick(2);
    world.change_members(2, &[1, 2, 3, 4], &[]).unwrap();
    world.deliver_all().unwrap();
    assert!(world.raft(4).log().configuration().is_voter(node(4)));
    world.crash(4, 0, 0).unwrap();
    world.wipe(4);
    world.start(4).unwrap();
    world.assert_may_not_vote(4);
}

/// n1 is a voter in the configuration that is ruled out, but also in the committed one before it.
#[test]
fn ruled_out_configuration_excuses_no_earlier_vote() {
    let (mut world, promotion) = cluster_wiped_during_promotion(1);
    world.elect_leader_without_promotion();
    world.deliver_all().unwrap();
    assert_eq!(world.checker.committed().index, promotion.index);
    assert!(!world.checker.is_committed(promotion));
    world.assert_may_not_vote(1);
}

#[test]
fn term_raised_by_non_member_is_caught() {
    let mut world = stable_cluster();
    let ends = |world: &mut ModelCluster, from: u64| {
        let message = Message::PreVoteReply(PreVoteReply { term: Term::new(9), granted: false });
        world.fake_step(1, &Input::Received { from: node(from), message }, &[], |after| {
            after.role = Role::Follower;
            after.term = Term::new(9);
            after.vote = None;
        })
    };
    ends(&mut world, 2).unwrap();
    assert_violation(ends(&mut world, 4), "strangers_end_no_term");
}

#[test]
fn leader_quiescing_before_followers_is_caught() {
    let mut world = quiescent_cluster();
    world.idle_step(1, &[]).unwrap();
    world.checker.known.quiescent_at.retain(|(member, _), _| *member != node(3));
    assert_violation(world.idle_step(1, &[]), "leaders_rest_last");
}

/// While a leader is paused, the others may become quiescent in its term, and then in a later one. When it continues,
/// it may still become quiescent in its old term.
#[test]
fn stale_leader_may_quiesce_in_older_term() {
    let mut world = quiescent_cluster();
    world.cut.push(node(1));
    world.elect(2);
    world.change_members(2, &[2, 3], &[]).unwrap();
    world.deliver_all().unwrap();
    while !world.raft(2).is_quiescent() {
        world.tick(2);
    }
    assert!(world.raft(3).is_quiescent() && world.raft(1).term() < world.raft(3).term());
    world.idle_step(1, &[]).unwrap();
}
