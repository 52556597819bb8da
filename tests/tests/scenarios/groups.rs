//! Several groups on the same hosts: events in one group do not affect the others, and destroyed groups stay destroyed.

use std::cell::Cell;
use std::rc::Rc;

use raft_actor::consensus::{GroupId, NodeId};
use raft_simulator::{InterceptAction, SimCluster};

use crate::support::*;

const FIRST: GroupId = GroupId::new(1);
const SECOND: GroupId = GroupId::new(2);

/// Runs a script on three hosts with two groups, which become quiescent soon and compact their logs early.
fn run_with_two_groups(script: impl FnOnce(&mut Script) -> ScriptResult + Send) {
    let settings = raft_actor::Settings {
        rest_after_ms: 100,
        snapshot_entries: 5,
        log_tail_entries: 0,
        log_tail_bytes_max: 0,
        ..settings()
    };
    run_script_on(&SimCluster::of(3).groups(2).settings(settings), script);
}

/// Returns the leader of the current group, and another member.
fn leader_and_other(sim: &mut Script) -> Result<(u64, NodeId), raft_simulator::Violation> {
    let leader = sim.await_leader()?;
    let other = sim.ids().into_iter().find(|id| *id != leader).expect("there are three");
    sim.expect("both run", |sim| sim.observed_state(other).is_some())?;
    Ok((leader.get(), other))
}

/// When a group gives up sending a snapshot, that must not make the peer unreachable for the other groups of the host.
#[test]
fn send_failure_in_one_group_wakes_no_other() {
    run_with_two_groups(|sim| {
        sim.select_group(SECOND);
        let (leader, other) = leader_and_other(sim)?;
        intercept_if(sim, InterceptAction::Lost, move |envelope| envelope.group == SECOND && envelope.to == other);
        for line in 1..=20 {
            write(sim, leader, &line.to_string())?;
        }
        let spoken = Rc::new(Cell::new((0, 0)));
        let seen = Rc::clone(&spoken);
        sim.select_group(FIRST);
        await_converged(sim)?;
        sim.intercept(move |envelope| {
            let (first, second) = seen.get();
            let is_to_other = envelope.group == SECOND && envelope.to == other;
            seen.set((first + u32::from(envelope.group == FIRST), second + u32::from(is_to_other)));
            // The follower gets heartbeats, but none of the data that it needs.
            let has_nothing = as_append(envelope).is_some_and(|append| append.entries.is_empty());
            if is_to_other && !has_nothing { InterceptAction::Lost } else { InterceptAction::Arrives }
        });
        sim.run_for(ms(2_000))?;
        spoken.set((0, 0));
        sim.run_for(ms(10_000))?;
        let (first, second) = spoken.get();
        sim.require(second > 10, "the second group sends to the follower that lags")?;
        sim.require(first == 0, "the first group stays quiescent")
    });
}

#[test]
fn late_messages_and_restart_revive_no_group() {
    run_with_two_groups(|sim| {
        sim.select_group(SECOND);
        let (leader, other) = leader_and_other(sim)?;
        intercept_if(sim, InterceptAction::Copied, |envelope| envelope.group == SECOND);
        write(sim, leader, "before")?;
        sim.intercept_nothing();
        sim.destroy_group(other);
        sim.expect("it is destroyed", |sim| sim.is_destroyed(other))?;
        sim.send_held();
        sim.run_for(ms(1_000))?;
        sim.crash(other);
        sim.start(other);
        sim.run_for(ms(5_000))?;
        sim.require(sim.observed_state(other).is_none(), "it does not run there")?;
        write(sim, leader, "after")?;
        sim.select_group(FIRST);
        sim.require(sim.observed_state(other).is_some(), "the other group runs there")
    });
}

#[test]
fn group_created_at_run_time_affects_no_other() {
    run_with_two_groups(|sim| {
        let leader = sim.await_leader()?.get();
        write(sim, leader, "before")?;
        let before = sim.observed_state(leader).map(|seen| seen.last);
        let new = sim.create_group(sim.ids());
        sim.select_group(new);
        let its_leader = sim.await_leader()?.get();
        write(sim, its_leader, "in the new one")?;
        sim.select_group(FIRST);
        sim.require(
            sim.observed_state(leader).map(|seen| seen.last) == before,
            "the log of the first group is unchanged",
        )
    });
}

#[test]
fn quiescent_group_fails_over_on_live_host() {
    run_with_two_groups(|sim| {
        let leader = sim.await_leader()?;
        sim.run_for(ms(3_000))?;
        sim.stop_group(leader);
        let is_replaced = sim.run_until(ms(5_000), |sim| sim.leader().is_some_and(|new| new != leader))?;
        sim.require(is_replaced, "another server leads long before quiescence ends by itself")?;
        sim.open_group(leader);
        sim.expect("it follows", |sim| sim.observed_state(leader).is_some())
    });
}
