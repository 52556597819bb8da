//! Snapshots: installation, crashes, and members that were away or are new.

use raft_actor::consensus::LogIndex;
use raft_actor::envelope::{Body, Envelope};
use raft_simulator::{FaultKind, InterceptAction};

use crate::support::*;

fn is_snapshot_chunk(sent: &Envelope) -> bool {
    matches!(&sent.body, Body::SnapshotChunk(chunk) if !chunk.is_question())
}

fn applied_index(sim: &Script, node: u64) -> LogIndex {
    sim.observed_state(node).map(|seen| seen.applied).unwrap_or_default()
}

fn await_catch_up(sim: &mut Script, node: u64, with: u64) -> ScriptResult {
    sim.expect(&format!("n{node} catches up"), |sim| {
        let goal = applied_index(sim, with);
        goal > LogIndex::ZERO && applied_index(sim, node) == goal
    })
}

/// The follower's entries after the end of the snapshot belong to another history (hashicorp/raft #697; Figure 13, rule
/// 7).
#[test]
fn snapshot_discards_longer_conflicting_log() {
    let report = run_led_by_1_on(&snapshotting_cluster(3), |sim| {
        write_many(sim, 1, 3)?;
        sim.isolate(1);
        // These are many more entries than the other servers will have written when they take a snapshot.
        let lost: Vec<_> = (0..80).map(|number| begin_write(sim, 1, &format!("lost {number}"))).collect();
        sim.run_for(ms(100))?;
        elect(sim, 2)?;
        write_many(sim, 2, 25)?;
        let end = state_of(sim, 1).last;
        sim.require(end > state_of(sim, 2).last, "the log that will be replaced is the longer one")?;
        sim.heal_network();
        await_catch_up(sim, 1, 2)?;
        sim.require(!lost.iter().any(|ticket| is_applied(sim, *ticket)), "nothing of it was acknowledged")?;
        let lines = read(sim, 1)?;
        sim.require(!lines.iter().any(|line| line.starts_with("lost")), "none of its lines is left")
    });
    assert!(report.situations.snapshot_over_conflict >= 1, "{:?}", report.situations);
}

/// The server is killed at every change to the disk while it takes a snapshot, by the end of its process and by a power
/// loss (redisraft #654).
#[test]
fn crash_while_snapshotting_leaves_valid_snapshot() {
    for changes in 0..40 {
        run_script_on(&snapshotting_cluster(1), |sim| {
            sim.await_leader()?;
            write_many(sim, 1, 8)?;
            sim.kill_after(1, changes);
            for number in 0..12 {
                if sim.is_up(1) {
                    sim.write(1, format!("more {number}"));
                }
                sim.run_for(ms(20))?;
            }
            if changes % 2 == 1 {
                sim.crash_machine(1);
            }
            sim.expect("it starts again", |sim| {
                sim.start(1);
                sim.leader() == Some(1.into())
            })?;
            let lines = read(sim, 1)?;
            sim.require(lines.len() >= 8 && lines[7] == "line 7", "all acknowledged lines are there")
        });
    }
}

#[test]
fn joiner_catches_up_by_snapshot() {
    let report = run_led_by_1_on(&snapshotting_cluster(3).joiners(1), |sim| {
        write_many(sim, 1, 35)?;
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.expect("4 is a voter", |sim| sim.status(4).is_some_and(|status| status.voters.len() == 4))?;
        await_catch_up(sim, 4, 1)?;
        let lines = read(sim, 4)?;
        sim.require(lines.len() == 35, "it has all lines")
    });
    assert!(report.situations.snapshot_installed >= 1, "{:?}", report.situations);
}

/// The server is first removed, so that its forgotten promises no longer count, and then added like a new one.
#[test]
fn wiped_server_catches_up_by_snapshot() {
    let report = run_led_by_1_on(&snapshotting_cluster(4), |sim| {
        write_many(sim, 1, 5)?;
        sim.crash(4);
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("4 is removed", |sim| sim.status(1).is_some_and(|status| status.voters.len() == 3))?;
        write_many(sim, 1, 30)?;
        sim.wipe(4);
        sim.start(4);
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.expect("4 is back", |sim| sim.status(4).is_some_and(|status| status.voters.len() == 4))?;
        await_catch_up(sim, 4, 1)
    });
    assert!(report.situations.snapshot_installed >= 1, "{:?}", report.situations);
}

/// Parts of the snapshot are lost. Those that have arrived are not sent again.
#[test]
fn snapshot_transfer_survives_lost_chunks() {
    let report = run_led_by_1_on(&snapshotting_cluster(3), |sim| {
        sim.isolate(3);
        write_many(sim, 1, 30)?;
        let mut count = 0;
        sim.intercept(move |sent| {
            count += u64::from(is_snapshot_chunk(sent));
            if is_snapshot_chunk(sent) && count < 6 { InterceptAction::Lost } else { InterceptAction::Arrives }
        });
        sim.heal_network();
        await_catch_up(sim, 3, 1)?;
        write(sim, 3, "and serves")
    });
    assert!(report.situations.snapshot_installed >= 1, "{:?}", report.situations);
}

/// The server is killed at every change to the disk while it receives and installs a snapshot and then resets the log,
/// by the end of its process and by a power loss.
#[test]
fn crash_during_snapshot_install_is_recoverable() {
    let mut deaths = 0;
    for changes in 0..24 {
        let report = run_led_by_1_on(&snapshotting_cluster(3), |sim| {
            sim.isolate(3);
            write_many(sim, 1, 30)?;
            // Server 3 has nothing else to write, so `kill_after` counts only the changes for the snapshot.
            sim.run_for(ms(2_000))?;
            sim.kill_after(3, changes);
            sim.heal_network();
            sim.run_until(ms(2_000), |sim| !sim.is_up(3))?;
            if changes % 2 == 1 {
                sim.crash_machine(3);
            }
            sim.heal_disk(3);
            sim.start(3);
            await_catch_up(sim, 3, 1)?;
            let lines = read(sim, 3)?;
            sim.require(lines.len() == 30 && lines[29] == "line 29", "it has all lines")
        });
        deaths += report.tally.of(FaultKind::Crash);
        assert!(report.situations.snapshot_installed >= 1, "{:?}", report.situations);
    }
    assert!(deaths >= 12, "{deaths} deaths");
}

/// All parts are lost for so long that the leader gives up and starts again, more than once (canonical/raft #174).
#[test]
fn failed_snapshot_transfer_costs_no_term_or_write() {
    run_led_by_1_on(&snapshotting_cluster(3), |sim| {
        sim.isolate(3);
        write_many(sim, 1, 30)?;
        intercept_if(sim, InterceptAction::Lost, is_snapshot_chunk);
        sim.heal_network();
        sim.run_for(ms(1_000))?;
        let term = state_of(sim, 1).term;
        for number in 0..40 {
            write(sim, 1, &format!("meanwhile {number}"))?;
            sim.run_for(ms(500))?;
        }
        let is_quiet = sim.running().len() == 3 && sim.running().iter().all(|seen| seen.term == term);
        sim.require(is_quiet && sim.leader() == Some(1.into()), "there was no election")?;
        sim.require(applied_index(sim, 3) < applied_index(sim, 1), "3 has not got it yet")?;
        sim.intercept(|_| InterceptAction::Arrives);
        await_catch_up(sim, 3, 1)
    });
}
