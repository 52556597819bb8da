//! Clients that number their writes.

use raft_actor::consensus::{Message, Role};
use raft_actor::envelope::{Body, ForwardKind};
use raft_actor::remote::Sequence;
use raft_simulator::{InterceptAction, Outcome, SimCluster};

use crate::support::*;

fn sequence_number(sequence: u64, acknowledged: u64) -> Sequence<'static> {
    Sequence { client: "till-7", sequence, acknowledged, may_open: sequence == 1 }
}

/// The leader crashes before it answers, and the next leader has the command. Repeating the command is safe (§8).
#[test]
fn command_retried_after_leader_death_applies_once() {
    run_led_by_1(3, |sim| {
        drop_acks_to(sim, 1);
        let ticket = sim.write_sequenced(1, sequence_number(1, 0), "add one".to_owned()).expect("it runs");
        sim.expect("2 has it", |sim| sim.observed_state(2).is_some_and(|seen| seen.last == state_of(sim, 1).last))?;
        sim.run_for(ms(5))?;
        sim.crash(1);
        sim.intercept_nothing();
        await_outcome(sim, ticket, Outcome::Unknown)?;
        elect(sim, 2)?;
        assert!(sim.retry_sequenced(ticket, 3), "3 runs");
        await_outcome(sim, ticket, Outcome::Applied(&1))?;
        require_lines(sim, 3, &["add one"], "it was applied once")?;
        sim.require(sim.situations().answered_from_memory == 1, "it was remembered")
    });
}

/// The first attempt of a command is in a leader's log. The second one finds no leader, which does not mean that the
/// command has failed.
#[test]
fn maybe_applied_command_never_fails_as_no_leader() {
    run_led_by_1(3, |sim| {
        drop_acks_to(sim, 1);
        let before = sim.observed_state(3).map(|seen| seen.last);
        let ticket = sim.write_sequenced(2, sequence_number(1, 0), "add one".to_owned()).expect("it runs");
        sim.expect("3 has it", |sim| sim.observed_state(3).map(|seen| seen.last) > before)?;
        sim.run_for(ms(5))?;
        sim.crash_in_silence(1);
        // Server 2 sends the command to the next leader, which has stepped down when the command arrives. There is no
        // other leader.
        intercept_if(
            sim,
            InterceptAction::Held,
            |sent| matches!(&sent.body, Body::Forward(forward) if forward.kind == ForwardKind::Write),
        );
        elect(sim, 3)?;
        sim.expect("it is sent again", |sim| sim.held().count() == 1)?;
        sim.isolate(3);
        sim.expect("3 steps down", |sim| sim.observed_state(3).is_some_and(|seen| seen.role != Role::Leader))?;
        intercept_if(sim, InterceptAction::Lost, |sent| {
            matches!(sent.body, Body::Raft(Message::PreVote(_) | Message::RequestVote(_)))
        });
        sim.heal_network();
        sim.send_held();
        await_outcome(sim, ticket, Outcome::Unknown)?;
        sim.intercept_nothing();
        sim.start(1);
        sim.start(3);
        sim.await_leader()?;
        write(sim, 3, "add two")?;
        require_lines(sim, 3, &["add one", "add two"], "it was applied")?;
        assert!(sim.retry_sequenced(ticket, 2), "2 runs");
        sim.expect("the client is told", |sim| is_applied(sim, ticket))
    });
}

/// The network delivers a copy after the client has confirmed the answer. The copy must not count as a new command.
#[test]
fn duplicate_after_ack_is_not_applied() {
    run_led_by_1(3, |sim| {
        intercept_if(sim, InterceptAction::Held, |sent| matches!(sent.body, Body::Forward(_)));
        let ticket = sim.write_sequenced(2, sequence_number(1, 0), "add one".to_owned()).expect("it runs");
        sim.expect("it is on its way", |sim| sim.held().count() == 1)?;
        assert!(sim.retry_sequenced(ticket, 1), "1 runs");
        sim.expect("it is answered", |sim| is_applied(sim, ticket))?;
        let next = sim.write_sequenced(1, sequence_number(2, 1), "add two".to_owned()).expect("it runs");
        sim.expect("it is answered", |sim| is_applied(sim, next))?;
        sim.intercept_nothing();
        sim.send_held();
        sim.run_for(ms(100))?;
        sim.require(sim.situations().came_when_forgotten == 1, "it has arrived")?;
        require_lines(sim, 3, &["add one", "add two"], "each was applied once")
    });
}

/// Snapshots contain the answers to clients, also for members that load them.
#[test]
fn retry_after_snapshot_install_applies_once() {
    run_led_by_1_on(&snapshotting_cluster(3), |sim| {
        sim.isolate(3);
        let ticket = sim.write_sequenced(1, sequence_number(1, 0), "once".to_owned()).expect("it runs");
        sim.expect("it is answered", |sim| is_applied(sim, ticket))?;
        write_many(sim, 1, 30)?;
        sim.heal_network();
        sim.expect("3 loads a snapshot", |sim| sim.situations().snapshot_installed > 0)?;
        assert!(sim.retry_sequenced(ticket, 3), "3 runs");
        await_outcome(sim, ticket, Outcome::Applied(&1))
    });
}

/// A session's lifetime is measured by the time recorded in the log, which stops while there is no leader.
#[test]
fn session_survives_outage_longer_than_lifetime() {
    let lifetime = ms(2_000);
    let cluster = SimCluster::of(3).settings(settings()).session_lifetime(lifetime);
    run_led_by_1_on(&cluster, |sim| {
        let first = sim.write_sequenced(1, sequence_number(1, 0), "one".to_owned()).expect("it runs");
        sim.expect("it is answered", |sim| is_applied(sim, first))?;
        // Cut off all servers from each other, so that there is no leader. Their clocks continue.
        (1..=3_u64).for_each(|id| sim.isolate(id));
        sim.run_for(lifetime * 10)?;
        sim.heal_network();
        let leader = sim.await_leader()?;
        let second = sim.write_sequenced(leader, sequence_number(2, 0), "two".to_owned()).expect("it runs");
        await_outcome(sim, second, Outcome::Applied(&2))?;
        assert!(sim.retry_sequenced(first, leader), "it runs");
        await_outcome(sim, first, Outcome::Applied(&1))
    });
}
