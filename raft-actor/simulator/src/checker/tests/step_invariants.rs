//! Steps of members, changes of the membership and limits of memory: the checker refuses each violation.

use std::collections::BTreeSet;

use raft_actor::consensus::{
    Configuration, Effect, Entries, Entry, Input, LogIndex, LogPosition, LogWrite, Payload, ReadId, Role, Round,
    SendEntriesOrder, Settings, Term, WriteSeq,
};

use super::model_cluster::ModelCluster;
use super::{assert_violation, at, node};
use crate::checker::member_record::{CoreState, InputSummary, ProcessRunRecord, Step};
use crate::checker::{Checker, Verdict};

fn index(n: u64) -> LogIndex {
    LogIndex::new(n)
}

impl ModelCluster {
    pub(super) fn run(&mut self, n: u64) -> &mut ProcessRunRecord {
        self.checker.members.get_mut(&node(n)).unwrap().run.as_mut().unwrap()
    }

    /// Changes the state that the checker remembers of `n`, then lets `n` take a step without effects.
    fn idle_step_after(&mut self, n: u64, change: impl Fn(&mut CoreState)) -> Verdict {
        change(&mut self.run(n).state);
        self.idle_step(n, &[])
    }

    /// Lets `n` take a step that has only these effects.
    pub(super) fn idle_step(&mut self, n: u64, effects: &[Effect]) -> Verdict {
        let raft = self.servers[&node(n)].raft.as_ref().expect("it runs");
        self.checker.after(node(n), raft, effects, &self.disks)
    }
}

#[test]
fn falling_term_commit_or_applied_is_caught() {
    let fallen = |change: fn(&mut CoreState)| ModelCluster::with_committed_commands(&["a"]).idle_step_after(1, change);
    assert_violation(fallen(|before| before.term = Term::new(3)), "term_never_falls");
    assert_violation(fallen(|before| before.vote = Some(node(2))), "one_vote_a_term");
    assert_violation(fallen(|before| before.commit = index(4)), "commit_never_falls");
    assert_violation(fallen(|before| before.applied = index(4)), "applied_never_falls");
    fallen(|_| {}).unwrap();
}

#[test]
fn log_differing_from_writes_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.run(1).log.truncate_after(index(2));
    assert_violation(world.idle_step(1, &[]), "log_as_written");
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.run(1).recheck_at = 0;
    let run = world.run(1);
    // The recorded log ends with the same entry as the real one, but has a different entry in the middle.
    run.log.truncate_after(index(1));
    run.log.push(at(2, 1), false);
    run.log.push(at(3, 2), false);
    assert_violation(world.idle_step(1, &[]), "log_matching");
}

#[test]
fn leader_without_election_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    assert_violation(world.idle_step_after(1, |before| before.role = Role::Follower), "election_safety");
}

#[test]
fn durable_index_beyond_the_disk_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.disk(1).truncate(index(2));
    assert_violation(world.idle_step_after(1, |before| before.durable = index(2)), "persisted_is_durable");
}

#[test]
fn invalid_effects_are_caught() {
    let of = |effect: Effect| ModelCluster::with_committed_commands(&["a"]).idle_step(1, &[effect]);
    assert_violation(of(Effect::Halt { violation: "a violation".to_owned() }), "halted");
    assert_violation(of(Effect::Apply { through: index(9) }), "order_of_indexes");
    assert_violation(of(Effect::ReadReady { id: ReadId(77), index: index(3) }), "reads_are_answered_once");
    assert_violation(of(Effect::ReadRefused { id: ReadId(77), leader: None }), "reads_are_answered_once");
    let role = Effect::RoleChanged { role: Role::Candidate, term: Term::new(2), leader: None, noop: None };
    assert_violation(of(role), "announced_as_it_is");
    let leader = Some(node(2));
    let role = Effect::RoleChanged { role: Role::Leader, term: Term::new(2), leader, noop: Some(index(2)) };
    assert_violation(of(role), "election_safety");
    let empty =
        Effect::Persist { seq: WriteSeq::new(9), hard_state: None, log: Some(LogWrite::Append(Entries::new())) };
    assert_violation(of(empty), "log_matching");
    let compact = Some(LogWrite::Compact { through: index(9) });
    assert_violation(
        of(Effect::Persist { seq: WriteSeq::new(9), hard_state: None, log: compact }),
        "compacted_is_covered",
    );
    let reset = Some(LogWrite::Reset { to: at(9, 2) });
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    let effect = Effect::Persist { seq: WriteSeq::new(9), hard_state: None, log: reset };
    assert_violation(world.idle_step(2, &[effect]), "compacted_is_covered");
}

#[test]
fn writes_out_of_order_are_caught() {
    let write = |seq| Effect::Persist { seq: WriteSeq::new(seq), hard_state: None, log: None };
    assert_violation(
        ModelCluster::with_committed_commands(&["a"]).idle_step(1, &[write(9), write(8)]),
        "writes_in_order",
    );
}

#[test]
fn apply_before_durable_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.disk(1).truncate(index(2));
    assert_violation(world.idle_step(1, &[Effect::Apply { through: index(3) }]), "applied_is_durable");
}

#[test]
fn replicating_entries_not_in_log_is_caught() {
    let order = |prev: LogPosition, through: LogPosition, term: u64, commit: u64| {
        let term = Term::new(term);
        let commit = index(commit);
        let round = Round::new(50);
        let order = SendEntriesOrder { peer: node(2), term, prev, through, commit, round };
        ModelCluster::with_committed_commands(&["a"]).idle_step(1, &[Effect::Replicate(order)])
    };
    order(at(2, 2), at(3, 2), 2, 3).unwrap();
    assert_violation(order(at(2, 2), at(4, 2), 2, 3), "orders_are_in_the_log");
    assert_violation(order(at(2, 1), at(3, 2), 2, 3), "orders_are_in_the_log");
    assert_violation(order(at(3, 2), at(3, 2), 2, 3), "orders_are_in_the_log");
    assert_violation(order(at(2, 2), at(3, 2), 1, 3), "orders_are_in_the_log");
    assert_violation(order(at(2, 2), at(3, 2), 2, 4), "orders_are_in_the_log");
}

#[test]
fn read_missing_committed_entry_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.run(1).reads.insert(ReadId(5), index(3));
    assert_violation(
        world.idle_step(1, &[Effect::ReadReady { id: ReadId(5), index: index(2) }]),
        "reads_see_what_was_committed",
    );
}

#[test]
fn false_applied_index_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    let run = world.run(2);
    run.machine_applied = index(2);
    run.machine_reported = index(2);
    run.cause = InputSummary::Applied(index(3));
    assert_violation(world.idle_step(2, &[]), "applied_in_order");
}

/// Checks a leader that appends `new` after the configuration of servers 1 to 3.
fn check_change_to(new: Configuration, prepare: impl Fn(&mut Checker)) -> Verdict {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    let entry = Entry { position: at(4, 2), payload: Payload::Configuration(Box::new(new)) };
    world.checker.known.written.record_entry(node(1), &entry, at(3, 2)).unwrap();
    world.run(1).log.push(at(4, 2), true);
    prepare(&mut world.checker);
    let run = world.checker.members.get_mut(&node(1)).unwrap().run.as_mut().unwrap();
    let before = run.state;
    let after = CoreState { configured_at: index(4), last: at(4, 2), ..before };
    let raft = world.servers[&node(1)].raft.as_ref().unwrap();
    world.checker.known.check_membership_change(Step::new(node(1), &before, &after), run)?;
    world.checker.known.check_configuration(Step::new(node(1), &before, &after), run, raft)
}

fn voters(ids: &[u64]) -> Configuration {
    Configuration::of_voters(ids.iter().map(|n| (node(*n), format!("n{n}"))))
}

#[test]
fn invalid_membership_changes_are_caught() {
    assert_violation(check_change_to(voters(&[1, 2]), |_| {}), "majorities_overlap");
    let ids = |ids: &[u64]| ids.iter().copied().map(node).collect::<BTreeSet<_>>();
    let joint = |new: &[u64], old: &[u64]| Configuration { voters_outgoing: ids(old), ..voters(new) };
    assert_violation(check_change_to(joint(&[1, 2, 4], &[1, 2, 3]), |_| {}), "no_stranger_gets_a_vote");
    // This change is valid, but the core of the leader still uses the old configuration.
    assert_violation(check_change_to(joint(&[1, 2], &[1, 2, 3]), |_| {}), "latest_configuration_counts");
    let uncommitted = |checker: &mut Checker| {
        let run = checker.members.get_mut(&node(1)).unwrap().run.as_mut().unwrap();
        run.state.commit = LogIndex::ZERO;
    };
    assert_violation(check_change_to(joint(&[1, 2], &[1, 2, 3]), uncommitted), "one_change_at_a_time");
    let nothing_own = |checker: &mut Checker| {
        let run = checker.members.get_mut(&node(1)).unwrap().run.as_mut().unwrap();
        run.state.commit = LogIndex::new(1);
    };
    assert_violation(check_change_to(joint(&[1, 2], &[1, 2, 3]), nothing_own), "one_change_at_a_time");
}

#[test]
fn removed_leader_staying_leader_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.change_members(1, &[2, 3], &[]).unwrap();
    while world.raft(1).role() == Role::Leader {
        let envelope = world.network.pop_front().expect("the change goes on");
        world.deliver(envelope).unwrap();
    }
    let run = world.checker.members.get_mut(&node(1)).unwrap().run.as_mut().unwrap();
    let before = run.state;
    let mut after = run.state;
    after.role = Role::Leader;
    let raft = world.servers[&node(1)].raft.as_ref().unwrap();
    let verdict = world.checker.known.check_configuration(Step::new(node(1), &before, &after), run, raft);
    assert_violation(verdict, "who_is_removed_leads_no_more");
}

#[test]
fn memory_use_above_limits_is_caught() {
    let tight = Settings { inflight_appends_max: 1, append_batch_bytes_max: 30, ..Settings::default() };
    let order = |prev: u64, through: u64| {
        let prev = at(prev, 2);
        let through = at(through, 2);
        let term = Term::new(2);
        let commit = index(3);
        let round = Round::new(50);
        Effect::Replicate(SendEntriesOrder { peer: node(2), term, prev, through, commit, round })
    };
    let with = |limits: &Settings, effects: &[Effect]| {
        let mut world = ModelCluster::with_committed_commands(&["a"]);
        world.write(1, &["b", "c"]);
        world.checker.known.limits = limits.clone();
        world.idle_step(1, effects)
    };
    with(&tight, &[order(2, 3)]).unwrap();
    assert_violation(with(&tight, &[order(2, 4)]), "batch_is_bounded");
    assert_violation(with(&tight, &[order(2, 3), order(3, 4)]), "window_is_bounded");
    let narrow = Settings { inflight_bytes_max: 10, ..Settings::default() };
    assert_violation(with(&narrow, &[order(2, 3), order(3, 4)]), "window_is_bounded");
    let mut world = ModelCluster::led_by_1();
    world.cut.push(node(1));
    world.propose(1, &["a"]).unwrap();
    world.checker.known.limits.uncommitted_bytes_max = 10;
    assert_violation(world.propose(1, &["b"]), "uncommitted_is_bounded");
}

#[test]
fn step_of_stopped_server_is_caught() {
    let mut world = ModelCluster::with_committed_commands(&["a"]);
    world.checker.crashed(node(1));
    assert_violation(world.step(1, Input::Deadline), "starts_with_what_is_durable");
    assert_violation(world.checker.applied(node(1), at(3, 2), 0, 0), "applied_in_order");
}
