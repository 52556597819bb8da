//! Disks that are stuck, full, damaged or empty.

use std::time::Duration;

use raft_actor::consensus::{NodeId, Role};
use raft_simulator::{KeepUnsynced, Outcome};

use crate::support::*;

/// A leader with a stuck disk could still send heartbeats. If it kept the leadership, no write would ever succeed (etcd
/// #13527, hashicorp/raft #503).
#[test]
fn leader_with_stuck_disk_is_replaced() {
    run_led_by_1(3, |sim| {
        sim.slow_disk(1, Duration::from_secs(3_600));
        begin_write(sim, 1, "which finds out");
        sim.expect("another server leads", |sim| sim.leader().is_some_and(|leader| leader != 1.into()))?;
        write(sim, 2, "without 1")?;
        write(sim, 3, "without 1 either")?;
        sim.run_for(Duration::from_secs(60))?;
        let role = state_of(sim, 1).role;
        sim.require(role == Role::Follower, "1 does not campaign while its disk is stuck")
    });
}

/// Slow disks of followers must not depose a healthy leader.
#[test]
fn followers_with_slow_disks_keep_their_leader() {
    run_led_by_1(3, |sim| {
        let term = state_of(sim, 1).term;
        sim.slow_disk(2, ms(900));
        sim.slow_disk(3, ms(900));
        write_many(sim, 1, 5)?;
        sim.require(sim.running().iter().all(|seen| seen.term == term), "there was no election")
    });
}

/// A sync stalls during the faults and continues only after their end. If another server is down, the only majority has
/// to wait for this sync. The check after the faults must tolerate that.
#[test]
fn recovery_waits_for_stalled_sync() {
    run_led_by_1(3, |sim| {
        sim.slow_disk(3, Duration::from_secs(20));
        begin_write(sim, 1, "which 3 is busy with");
        sim.run_for(ms(50))?;
        sim.stop_new_requests();
        sim.recover(Duration::from_secs(30))
    });
}

/// A server that is shutting down when the faults end is still running. When it stops, it disturbs the other servers
/// for a moment. The check after the faults must tolerate that.
#[test]
fn recovery_waits_for_server_shutting_down() {
    run_led_by_1(3, |sim| {
        sim.slow_disk(2, ms(150));
        begin_write(sim, 1, "which 2 is busy with");
        sim.run_for(ms(20))?;
        sim.shut_down(2);
        sim.stop_new_requests();
        sim.recover(Duration::from_secs(30))
    });
}

/// The disk becomes full in the middle of a record (etcd #2819). The incomplete record is ignored, and earlier ones are
/// not lost.
#[test]
fn disk_full_mid_record_loses_only_that_record() {
    run_script(1, |sim| {
        await_first_switch(sim)?;
        await_converged(sim)?;
        write(sim, 1, "before")?;
        let on_disk = sim.durable(1).expect("the log is intact").state(1.into()).last();
        sim.fill_disk(1, 700);
        let ticket = begin_write(sim, 1, &"too much".repeat(200));
        await_outcome(sim, ticket, Outcome::Unknown)?;
        sim.require(sim.disk_fault_counts(1).full_writes >= 1, "its record was cut short")?;
        let words = sim.exit_reason(1).unwrap_or_default().to_owned();
        sim.require(
            words.contains("no storage space") || words.contains("full"),
            &format!("the server says why: {words}"),
        )?;

        sim.heal_disk(1);
        sim.expect("it runs again", |sim| sim.leader().is_some())?;
        require_lines(sim, 1, &["before"], "the earlier line is there, and nothing of the record")?;
        write(sim, 1, "after")?;
        let log = sim.durable(1).expect("the log is intact").state(1.into()).last();
        sim.require(log > on_disk, "the log goes on")
    });
}

/// Every disk is full. The cluster refuses commands, but still elects leaders and answers reads. It notices by itself
/// when there is space again.
#[test]
fn cluster_on_full_disks_reads_elects_and_recovers() {
    run_script(3, |sim| {
        (1..=3).for_each(|node| sim.set_disk_size(node, Some(4 << 20)));
        elect_and_converge(sim, 1)?;
        write(sim, 1, "before")?;
        (1..=3).for_each(|node| sim.set_disk_size(node, Some(0)));
        sim.run_for(Duration::from_secs(2))?;
        for node in 1..=3 {
            let ticket = begin_write(sim, node, "too much");
            await_outcome(sim, ticket, Outcome::Failed)?;
        }
        sim.crash(1);
        sim.await_leader()?;
        sim.start(1);
        require_lines(sim, 1, &["before"], "a server that restarted on a full disk serves reads")?;

        (1..=3).for_each(|node| sim.set_disk_size(node, Some(4 << 20)));
        sim.run_for(Duration::from_secs(2))?;
        write(sim, 2, "after")?;
        require_lines(sim, 1, &["before", "after"], "the log goes on")
    });
}

/// Only the leader's disk is full. Another server takes over, and the former leader catches up when it has space again.
#[test]
fn leader_on_full_disk_hands_over_and_no_write_fails() {
    run_script(3, |sim| {
        sim.set_disk_size(1, Some(4 << 20));
        elect_and_converge(sim, 1)?;
        sim.set_disk_size(1, Some(0));
        for number in 0..100 {
            write(sim, 1, &format!("line {number} {}", "long ".repeat(1_000)))?;
        }
        sim.require(sim.leader().is_some_and(|leader| leader != 1.into()), "another server leads")?;
        let behind = sim.status(1).expect("it runs").last_log_index;
        sim.require(behind < sim.status(2).expect("it runs").last_log_index, "1 stores no commands")?;
        sim.set_disk_size(1, Some(4 << 20));
        await_converged(sim)
    });
}

/// Records at the end of the log that a power loss has damaged were never acknowledged. The log continues after the
/// last intact record.
#[test]
fn torn_tail_is_cut_and_server_continues() {
    run_script(1, |sim| {
        sim.await_leader()?;
        await_converged(sim)?;
        write(sim, 1, "before")?;
        for (round, bits) in [0b1011, 0b1110, 0b0001, 0b0101_0101].into_iter().enumerate() {
            sim.slow_disk(1, ms(100));
            begin_write(sim, 1, &"torn ".repeat(500));
            sim.run_for(ms(50))?;
            sim.crash_machine_keeping(1, KeepUnsynced::Bits(bits));
            sim.heal_disk(1);
            sim.start(1);
            sim.expect("it runs again", |sim| sim.leader().is_some())?;
            let lines = read(sim, 1)?;
            sim.require(
                lines.len() == 1 + round,
                "all acknowledged lines are there, and nothing of the damaged record",
            )?;
            write(sim, 1, &format!("after {round}"))?;
        }
        sim.require(sim.disk_fault_counts(1).lost_sectors > 0, "sectors were lost")
    });
}

/// Damage before the end of the log is different, because acknowledged data is missing. If no later record contains the
/// server's vote, its peers cannot repair it. The server refuses to start and names the position of the damage, and the
/// others continue.
#[test]
fn server_with_possibly_lost_vote_refuses_to_start() {
    // The snapshot after a switch would write the vote again.
    run_led_by_1_on(&cluster_of(3, 0).allow_mixed_builds(), |sim| {
        write_many(sim, 1, 1)?;
        sim.run_for(ms(500))?;
        assert!(sim.damage_disk(3), "a bit flips");
        sim.expect("it refuses", |sim| sim.is_lost(3))?;
        require_exit_reason(sim, 3, &["/data/wal/", "at byte"], "it says where")?;
        require_exit_reason(sim, 3, &["whom it voted for"], "it says why")?;
        sim.start(3);
        sim.run_for(Duration::from_secs(5))?;
        sim.require(!sim.is_up(3), "it does not start by itself")?;
        write(sim, 1, "without 3")?;
        let lines = read(sim, 2)?;
        sim.require(lines.len() == 2, "the others have all lines")
    });
}

/// The leader restores the entries of a damaged follower without any action by an operator.
#[test]
fn damaged_follower_is_repaired_automatically() {
    run_led_by_1(3, |sim| {
        write_long_lines(sim)?;
        assert!(sim.damage_disk(3), "a bit flips");
        write(sim, 1, "without 3")?;
        sim.expect("it is repaired", |sim| sim.situations().damage_repaired == 1)?;
        // After the repair, the entries on server 3 count towards a majority again, and so does its vote.
        sim.crash(2);
        write(sim, 1, "with 3")?;
        sim.start(2);
        sim.crash(1);
        sim.await_leader()?;
        let lines = read(sim, 3)?;
        sim.require(lines.len() == 22 && lines[21] == "with 3", "it has all lines")
    });
}

/// A leader restarts with a damaged log, and so loses the leadership. The next leader restores the entries.
#[test]
fn damaged_leader_is_repaired_by_successor() {
    run_led_by_1(3, |sim| {
        write_long_lines(sim)?;
        assert!(sim.damage_disk(1), "a bit flips");
        let leader = sim.await_leader()?;
        sim.require(leader != NodeId::from(1), "another server leads")?;
        sim.expect("it is repaired", |sim| sim.situations().damage_repaired == 1)?;
        let lines = read(sim, 1)?;
        sim.require(lines.len() == 20, "it has all lines")
    });
}

/// Servers 1 and 3 have the last entry. Then server 1 stops, and the log of server 3 is damaged. If server 3 could
/// vote, server 2 could lead without that entry.
#[test]
fn damaged_server_does_not_vote_until_repaired() {
    run_led_by_1(3, |sim| {
        write_long_lines(sim)?;
        sim.isolate(2);
        write(sim, 1, "on 1 and 3")?;
        assert!(sim.damage_disk(3), "a bit flips");
        sim.crash(1);
        sim.heal_network();
        sim.expect("3 has started", |sim| sim.status(3).is_some())?;
        for _ in 0..20 {
            sim.jump_clock(2, ms(600));
            sim.jump_clock(3, ms(600));
            sim.run_for(ms(500))?;
            sim.require(sim.leader().is_none(), "no server is elected with the vote of 3")?;
            restart(sim, 3);
        }
        sim.start(1);
        sim.await_leader()?;
        sim.expect("it is repaired", |sim| sim.situations().damage_repaired == 1)?;
        let lines = read(sim, 2)?;
        sim.require(lines.last().is_some_and(|last| last == "on 1 and 3"), "all acknowledged lines are there")
    });
}

/// A server returns with the same id and an empty disk (etcd #3504). It has forgotten its votes and its
/// acknowledgements, so its vote must not count.
#[test]
fn server_returning_with_empty_disk_gets_no_vote() {
    run_led_by_1(3, |sim| {
        sim.isolate(2);
        write(sim, 1, "on 1 and 3")?;
        sim.wipe(3);
        sim.start(3);
        sim.crash(1);
        sim.heal_network();
        // Server 2 lacks the last entry. With the vote of server 3, it could lead without that entry.
        sim.expect("3 has started", |sim| sim.status(3).is_some())?;
        for _ in 0..20 {
            sim.jump_clock(2, ms(600));
            sim.jump_clock(3, ms(600));
            sim.run_for(ms(500))?;
            sim.require(sim.leader().is_none(), "no server is elected with the vote of 3")?;
        }
        sim.require(sim.refusal(3, 2).is_some_and(|why| why.to_string().contains("wiped")), "2 tells 3 why")?;
        sim.start(1);
        sim.await_leader()?;
        require_lines(sim, 2, &["on 1 and 3"], "all acknowledged lines are there")
    });
}

/// A server acknowledges an entry and then loses its disk. Only then does the leader, whose own disk was slower, count
/// the acknowledgement. That is safe: the server has no vote with its empty disk, and all other servers that can be
/// elected have the entry.
#[test]
fn ack_from_before_wipe_still_counts() {
    run_led_by_1(3, |sim| {
        sim.cut(1, 2);
        // Slow down the leader's disk, so that it is the last one to confirm the entry.
        sim.slow_disk(1, ms(200));
        let ticket = begin_write(sim, 1, "on 1, and for a moment on 3");
        let position = |sim: &Script| sim.durable(3).expect("the log is intact").state(1.into()).last();
        let before = position(sim);
        sim.expect("it is on the disk of 3", |sim| position(sim) != before)?;
        sim.run_for(ms(5))?;
        sim.wipe(3);
        sim.require(!is_applied(sim, ticket), "it is not counted yet")?;
        sim.expect("it is counted", |sim| is_applied(sim, ticket))?;
        sim.heal_disk(1);
        sim.heal_network();
        sim.start(3);
        sim.crash(1);
        sim.run_for(Duration::from_secs(5))?;
        sim.require(sim.leader().is_none(), "2 alone decides nothing")?;
        sim.start(1);
        require_lines(sim, 2, &["on 1, and for a moment on 3"], "all acknowledged lines are there")
    });
}
