//! A waiting read stays only while its node applies entries.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use raft_actor::RaftClient;
use raft_actor::consensus::{DiskSpace, Message, NodeId, Settings};
use raft_actor::envelope::Body;
use raft_simulator::{InterceptAction, SimClient, SimCluster};

use crate::support::{Journal, Script, ScriptResult, ms, run_script_on, settings};

/// Whether the waiter of each server has got its answer. A server without an entry still waits.
type Outcomes = Arc<Mutex<BTreeMap<NodeId, bool>>>;

/// Runs a script on three servers, on each of which a read waits for the line "awaited". The script gets the leader and a
/// follower.
fn run_with_waiters(
    script: impl FnOnce(&mut Script, [NodeId; 2], &dyn Fn(NodeId) -> Option<bool>) -> ScriptResult + Send,
) {
    let outcomes = Outcomes::default();
    let recorded = Arc::clone(&outcomes);
    let wait = move |raft: SimClient<Journal>| {
        let recorded = Arc::clone(&recorded);
        async move {
            while raft.read(()).await.is_err() {}
            let outcome = raft.wait_for((), |lines| lines.iter().any(|line| line == "awaited")).await;
            recorded.lock().expect("no panic").insert(raft.node(), outcome.is_ok());
            Ok(())
        }
    };
    let cluster = SimCluster::<Journal>::of(3).settings(Settings { rest_after_ms: 3_000, ..settings() });
    run_script_on(&cluster.server_task(wait), |sim| {
        sim.ids().into_iter().for_each(|id| sim.set_disk_size(id, Some(1 << 30)));
        let leader = sim.await_leader()?;
        sim.run_for(ms(1_000))?;
        let outcome_at = |node| outcomes.lock().expect("no panic").get(&node).copied();
        script(sim, [leader, NodeId::from(leader.get() % 3 + 1)], &outcome_at)
    });
}

fn write(sim: &mut Script, leader: NodeId, line: &str) -> ScriptResult {
    let ticket = sim.write(leader, line.to_owned()).expect("the leader runs");
    sim.expect("the write ends", |sim| sim.is_done(ticket))
}

/// Requires that the waiter of a follower fails after `stall` has made it stuck, and that the leader's wakes.
fn assert_waiter_fails(stall: fn(&mut Script, [NodeId; 2]) -> ScriptResult) {
    run_with_waiters(|sim, [leader, follower], outcome_at| {
        stall(sim, [leader, follower])?;
        write(sim, leader, "awaited")?;
        sim.run_for(ms(5_000))?;
        let outcomes = [leader, follower].map(outcome_at);
        sim.require(outcomes == [Some(true), Some(false)], &format!("{outcomes:?} are an answer and an error"))
    });
}

#[test]
fn waiter_fails_on_a_follower_whose_disk_hangs() {
    assert_waiter_fails(|sim, [_, follower]| {
        sim.slow_disk(follower, ms(600_000));
        Ok(())
    });
}

#[test]
fn waiter_fails_on_a_follower_whose_disk_is_full() {
    assert_waiter_fails(|sim, [leader, follower]| {
        sim.set_disk_size(follower, Some(0));
        while sim.status(follower).is_some_and(|status| status.disk_room != DiskSpace::Full) {
            write(sim, leader, &"x".repeat(4_000))?;
        }
        sim.require(sim.is_up(follower), "the follower runs")
    });
}

#[test]
fn waiter_fails_on_a_follower_whose_state_machine_hangs() {
    assert_waiter_fails(|sim, [leader, follower]| {
        sim.slow_machine(follower, ms(600_000));
        write(sim, leader, "it hangs after this line")?;
        sim.run_for(ms(100))
    });
}

/// Like a follower that waits for a snapshot which never comes. No message of the protocol tells it that it is behind.
#[test]
fn waiter_fails_on_a_follower_that_gets_only_heartbeats() {
    assert_waiter_fails(|sim, [_, follower]| {
        let last = sim.observed_state(follower).expect("it runs").last;
        sim.intercept(move |envelope| match &envelope.body {
            Body::Raft(Message::AppendEntries(append))
                if envelope.to == follower && (!append.entries.is_empty() || append.prev.index > last) =>
            {
                InterceptAction::Lost
            }
            _ => InterceptAction::Arrives,
        });
        Ok(())
    });
}

#[test]
fn waiter_stays_on_a_follower_that_is_slow_but_applies() {
    run_with_waiters(|sim, [leader, follower], outcome_at| {
        sim.slow_disk(follower, ms(300));
        for _ in 0..100 {
            write(sim, leader, "other")?;
            sim.run_for(ms(100))?;
        }
        write(sim, leader, "awaited")?;
        sim.expect("the waiter wakes", |_| outcome_at(follower) == Some(true))
    });
}

/// The waiters miss no commit, so their reads succeed and they wait on.
#[test]
fn waiters_outlast_a_leader_that_commits_nothing() {
    run_with_waiters(|sim, [leader, follower], outcome_at| {
        // Without the third server, no other leader is possible, so this one does not give way.
        sim.crash(follower.get() % 3 + 1);
        sim.intercept(|envelope| match &envelope.body {
            Body::Raft(Message::AppendEntries(append)) if !append.entries.is_empty() => InterceptAction::Lost,
            _ => InterceptAction::Arrives,
        });
        sim.write(leader, "awaited".to_owned());
        sim.run_for(ms(10_000))?;
        sim.require([leader, follower].map(outcome_at) == [None; 2], "they still wait")?;
        sim.intercept_nothing();
        sim.expect("the waiters wake", |_| [leader, follower].map(outcome_at) == [Some(true); 2])
    });
}

#[test]
fn group_with_waiters_becomes_quiescent_and_keeps_them() {
    run_with_waiters(|sim, [leader, follower], outcome_at| {
        sim.run_for(ms(5_000))?;
        let is_awake = |sim: &mut Script| sim.status(follower).is_some_and(|status| !status.rests);
        let has_woken = sim.run_until(ms(20_000), is_awake)?;
        sim.require(!has_woken && outcome_at(follower).is_none(), "the group rests, and the read still waits")?;
        write(sim, leader, "awaited")?;
        sim.expect("the waiter wakes", |_| outcome_at(follower) == Some(true))
    });
}
