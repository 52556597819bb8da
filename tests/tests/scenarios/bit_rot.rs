//! Bits that flip in logs and snapshots while servers run. The damage is found when the data is needed.

use std::time::Duration;

use raft_actor::DesiredMembership;
use raft_actor::consensus::{NodeId, Settings};
use raft_simulator::SimCluster;

use crate::support::*;

/// Configures a cluster whose servers keep so little in memory that they read most entries from disk.
fn uncached_cluster(founders: u64) -> SimCluster<Journal> {
    SimCluster::of(founders).settings(Settings { log_tail_bytes_max: 0, ..settings() })
}

fn has_caught_up(sim: &Script, node: u64, other: u64) -> bool {
    sim.observed_state(node).map(|seen| seen.applied) >= sim.observed_state(other).map(|seen| seen.applied)
}

/// The server never reads the damaged record, so it continues. Its next process finds the damage.
#[test]
fn bit_rot_is_found_at_restart_and_repaired() {
    run_led_by_1_on(&uncached_cluster(3), |sim| {
        write_long_lines(sim)?;
        assert!(sim.corrupt_log_entry(3, 15), "a bit flips");
        write(sim, 1, "with 3")?;
        await_converged(sim)?;
        sim.require(sim.is_up(3) && sim.situations().damage_repaired == 0, "it has not noticed")?;
        restart(sim, 3);
        sim.expect("it is repaired", |sim| sim.situations().damage_repaired == 1)?;
        let lines = read(sim, 3)?;
        sim.require(lines.len() == 21, "it has all lines")
    });
}

/// When a group is created, its checks must not read old parts of the log again. They would report the damaged record
/// of another group as an error of the server.
#[test]
fn new_group_is_not_blamed_for_earlier_bit_rot() {
    run_led_by_1_on(&uncached_cluster(3).groups(2), |sim| {
        write_long_lines(sim)?;
        assert!(sim.corrupt_log_entry(1, 15), "a bit flips");
        let group = sim.create_group(sim.ids());
        sim.select_group(group);
        sim.await_leader()?;
        write(sim, 1, "in the new group")?;
        await_converged(sim)?;
        restart(sim, 1);
        sim.expect("it is repaired", |sim| sim.situations().damage_repaired == 2)?;
        write(sim, 1, "in a group that needed no repair")?;
        let lines = read(sim, 1)?;
        sim.require(lines.len() == 2, "it has all lines of the group")
    });
}

/// A follower that lags gets entries from the leader's disk. If the leader cannot read them, it reports the position,
/// the damage and what to do, and stops. Another server takes over, and repairs it when it restarts.
#[test]
fn leader_with_unreadable_log_is_replaced() {
    run_led_by_1_on(&uncached_cluster(3), |sim| {
        sim.isolate(3);
        write_long_lines(sim)?;
        restart(sim, 1);
        elect(sim, 1)?;
        let term = state_of(sim, 1).term;
        assert!(sim.corrupt_log_entry(1, 15), "a bit flips");
        sim.heal_network();
        sim.expect("it stops", |sim| !sim.is_up(1))?;
        require_exit_reason(sim, 1, &["/data/wal/segment-"], "it says where")?;
        require_exit_reason(sim, 1, &["is damaged at byte"], "it names the damage")?;
        require_exit_reason(sim, 1, &["Start the node again: it gets back"], "it says what to do")?;
        sim.expect("another server leads", |sim| {
            sim.leader().is_some_and(|leader| {
                leader != 1.into() && sim.observed_state(leader).is_some_and(|seen| seen.term > term)
            })
        })?;
        sim.expect("3 has all", |sim| has_caught_up(sim, 3, 2))?;
        sim.expect("1 is repaired", |sim| sim.situations().damage_repaired == 1)?;
        await_converged(sim)?;
        for node in [1, 3] {
            let lines = read(sim, node)?;
            sim.require(lines.len() == 20, &format!("{node} has all lines"))?;
        }
        Ok(())
    });
}

/// A single voter has no other member that could repair it or take over. Its message must say so.
#[test]
fn sole_voter_with_damage_advises_backup() {
    run_script_on(&uncached_cluster(1).joiners(1), |sim| {
        await_first_switch(sim)?;
        write_long_lines(sim)?;
        restart(sim, 1);
        sim.await_leader()?;
        await_converged(sim)?;
        assert!(sim.corrupt_log_entry(1, 15), "a bit flips");
        write(sim, 1, "which nobody has to read")?;
        sim.change_membership(1, DesiredMembership::of_voters([1]).learners([2]).address(2, "sim:2"));
        sim.expect("it stops", |sim| sim.exit_reason(1).is_some())?;
        require_exit_reason(sim, 1, &["is damaged at byte"], "it names the damage")?;
        require_exit_reason(sim, 1, &["no other voter", "backup"], "it says what to do")?;
        sim.expect("it refuses to start with that", |sim| sim.is_lost(1))?;
        require_exit_reason(sim, 1, &["no other voter", "backup"], "it says what to do")
    });
}

/// Cuts off server 3 until it needs a snapshot, and flips a bit in that of the leader.
fn corrupt_needed_snapshot(sim: &mut Script) -> ScriptResult {
    elect_and_converge(sim, 1)?;
    sim.isolate(3);
    // While the leader takes 3 for active, it may begin to send an earlier snapshot, and keep the entries after that.
    sim.run_for(2 * TIMEOUT)?;
    write_many(sim, 1, 35)?;
    sim.run_for(ms(500))?;
    assert!(sim.corrupt_snapshot(1), "a bit flips");
    Ok(())
}

/// A snapshot on the leader's disk is damaged, and the entries before it were compacted from the log. The leader's state
/// in memory is intact, so it takes a new snapshot to replace the damaged one. The new one covers the same entries if
/// no more were written.
#[test]
fn corrupt_snapshot_is_retaken_instead_of_sent() {
    for writes_more in [false, true] {
        let report = run_script_on(&snapshotting_cluster(3), |sim| {
            corrupt_needed_snapshot(sim)?;
            if writes_more {
                write(sim, 1, "one more")?;
            }
            sim.heal_network();
            sim.expect("3 has all", |sim| has_caught_up(sim, 3, 1))?;
            sim.require(sim.leader() == Some(1.into()), "the leader keeps the leadership")?;
            let lines = read(sim, 3)?;
            sim.require(lines.len() == 35 + usize::from(writes_more), "3 has all lines")?;
            // The new snapshot has replaced the damaged one on the disk, so the server can start with it.
            restart(sim, 1);
            sim.expect("it runs again", |sim| sim.observed_state(1).is_some() && sim.leader().is_some())?;
            await_converged(sim)
        });
        assert_eq!((report.tally.rotten_snapshots, report.tally.snapshots_replaced), (1, 1));
        assert!(report.situations.snapshot_installed >= 1, "{:?}", report.situations);
    }
}

/// If the new snapshot cannot be written, the leader tries again. Meanwhile it serves clients, and the follower that
/// lags waits.
#[test]
fn corrupt_snapshot_is_retaken_when_space_returns() {
    run_script_on(&snapshotting_cluster(3), |sim| {
        corrupt_needed_snapshot(sim)?;
        sim.fill_disk(1, 100);
        sim.heal_network();
        sim.run_for(Duration::from_secs(3))?;
        sim.require(sim.is_up(1) && !has_caught_up(sim, 3, 1), "there is no space for another snapshot")?;
        sim.heal_disk(1);
        sim.expect("3 has all", |sim| has_caught_up(sim, 3, 1))?;
        await_converged(sim)
    });
}

/// A snapshot is damaged while its server is down. The server does not load it, reports the position and what to do,
/// and does not start again by itself. The others continue.
#[test]
fn corrupt_snapshot_is_refused_at_start_with_advice() {
    run_led_by_1_on(&snapshotting_cluster(3), |sim| {
        write_many(sim, 1, 15)?;
        await_converged(sim)?;
        sim.run_for(ms(500))?;
        assert!(sim.corrupt_snapshot(3), "a bit flips");
        write(sim, 1, "with 3")?;
        restart(sim, 3);
        sim.expect("it refuses", |sim| sim.is_lost(3))?;
        require_exit_reason(sim, 3, &["/data/snapshots/", "at byte"], "it says where")?;
        require_exit_reason(sim, 3, &["remove this node from the cluster"], "it says what to do")?;
        sim.start(3);
        sim.run_for(Duration::from_secs(5))?;
        sim.require(!sim.is_up(3), "it does not start by itself")?;
        let ticket = begin_write(sim, 1, "without 3");
        sim.expect("the others continue", |sim| is_applied(sim, ticket))?;
        let leader = sim.await_leader()?;
        sim.require(leader != NodeId::from(3), "another server leads")?;
        let lines = read(sim, 2)?;
        sim.require(lines.len() == 17, "the others have all lines")
    });
}
