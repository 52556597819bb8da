//! Transfers of snapshots.

use std::cell::Cell;
use std::rc::Rc;

use raft_actor::consensus::Settings;
use raft_actor::envelope::{Body, Envelope};
use raft_simulator::{InterceptAction, SimCluster};

use crate::support::*;

/// Configures servers that often take a snapshot and keep no entries that it covers, so a member that was away needs
/// one.
fn compacting_cluster() -> SimCluster<Journal> {
    let settings = Settings { snapshot_entries: 20, log_tail_entries: 0, ..settings() };
    // The seed would choose tiny chunks, of which this snapshot needs tens of thousands.
    SimCluster::of(3).settings(settings).snapshot_message_bytes_max(8 << 10)
}

/// Returns a long line, so that a snapshot of a few lines needs several chunks.
fn long_line(number: usize) -> String {
    format!("{number} {}", "x".repeat(20_000))
}

/// Makes S1 the leader and cuts off S3, until S1 has compacted the entries that S3 needs. Returns the number of lines.
fn make_follower_lag(sim: &mut Script) -> Result<usize, raft_simulator::Violation> {
    elect_and_converge(sim, 1)?;
    sim.isolate(3);
    // After this time, the leader no longer keeps entries for S3.
    sim.run_for(ms(1_000))?;
    let lines = 60;
    for number in 0..lines {
        write(sim, 1, &long_line(number))?;
    }
    sim.expect("the leader has compacted", |sim| {
        sim.status(1).is_some_and(|status| status.first_log_index.get() > 20)
    })?;
    Ok(lines)
}

fn chunk_bytes(sent: &Envelope) -> usize {
    match &sent.body {
        Body::SnapshotChunk(chunk) => chunk.bytes.len(),
        Body::Raft(_) | Body::Forward(_) | Body::ForwardReply(_) | Body::SnapshotReply(_) | Body::Pulse(_) => 0,
    }
}

/// Lets S3 return, and waits until half of the snapshot was sent.
fn send_half_snapshot(sim: &mut Script) -> ScriptResult {
    let sent = Rc::new(Cell::new(0));
    let counted = Rc::clone(&sent);
    sim.intercept(move |envelope| {
        counted.set(counted.get() + chunk_bytes(envelope));
        InterceptAction::Arrives
    });
    sim.heal_network();
    sim.expect("half of it was sent", |_| sent.get() > 500_000)
}

fn is_snapshot_message(sent: &Envelope) -> bool {
    matches!(sent.body, Body::SnapshotChunk(_) | Body::SnapshotReply(_))
}

/// Checks that S3 has all lines, from the log or from the snapshot.
fn require_all_lines(sim: &mut Script, lines: usize) -> ScriptResult {
    sim.heal_network();
    await_converged(sim)?;
    let read = read(sim, 3)?;
    sim.require(
        read.len() == lines && read.iter().enumerate().all(|(at, found)| *found == long_line(at)),
        "S3 has all lines",
    )
}

#[test]
fn follower_gets_snapshot_over_bad_network() {
    run_script_on(&compacting_cluster(), |sim| {
        let lines = make_follower_lag(sim)?;
        let mut turn = 0;
        sim.intercept(move |sent| {
            if !is_snapshot_message(sent) {
                return InterceptAction::Arrives;
            }
            turn += 1;
            match turn % 5 {
                0 => InterceptAction::Lost,
                1 => InterceptAction::Copied,
                2 => InterceptAction::Held,
                _ => InterceptAction::Arrives,
            }
        });
        sim.heal_network();
        for _ in 0..20 {
            sim.run_for(ms(50))?;
            sim.send_held_if(is_snapshot_message);
        }
        sim.intercept_nothing();
        require_all_lines(sim, lines)
    });
}

#[test]
fn crashed_follower_resumes_snapshot_transfer() {
    run_script_on(&compacting_cluster(), |sim| {
        let lines = make_follower_lag(sim)?;
        send_half_snapshot(sim)?;
        sim.crash(3);
        sim.run_for(ms(500))?;
        sim.start(3);
        require_all_lines(sim, lines)
    });
}

#[test]
fn new_leader_resumes_snapshot_transfer() {
    run_script_on(&compacting_cluster(), |sim| {
        let lines = make_follower_lag(sim)?;
        send_half_snapshot(sim)?;
        sim.crash(1);
        elect(sim, 2)?;
        sim.start(1);
        require_all_lines(sim, lines)
    });
}
