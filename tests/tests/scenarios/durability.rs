//! Servers acknowledge only what is durable.

use std::time::Duration;

use raft_actor::consensus::{AppendOutcome, LogIndex};
use raft_simulator::{InterceptAction, KeepUnsynced, Outcome};

use crate::support::*;

/// Returns the last entry that would remain on this server after a power loss.
fn last_durable_index(sim: &Script, id: u64) -> LogIndex {
    sim.durable(id).expect("the log is intact").state(1.into()).last().index
}

/// A single server is a majority, but only once its own disk has confirmed the entry (etcd #14370).
#[test]
fn single_server_acks_survive_power_loss() {
    run_script(1, |sim| {
        sim.await_leader()?;
        await_converged(sim)?;
        write(sim, 1, "acknowledged")?;
        sim.crash_machine_keeping(1, KeepUnsynced::Nothing);
        sim.start(1);
        sim.await_leader()?;
        require_lines(sim, 1, &["acknowledged"], "the line that was just acknowledged is there")?;

        sim.slow_disk(1, ms(500));
        let ticket = begin_write(sim, 1, "on its way to the disk");
        sim.run_for(ms(499))?;
        sim.require(!sim.is_done(ticket), "nothing is acknowledged during the sync")?;
        sim.crash_machine_keeping(1, KeepUnsynced::Nothing);
        sim.heal_disk(1);
        sim.start(1);
        sim.await_leader()?;
        require_lines(sim, 1, &["acknowledged"], "only the unacknowledged line was lost")
    });
}

/// A follower's acknowledgement counts towards a majority, so the entry must be on its disk (tikv #994).
#[test]
fn follower_acks_survive_power_loss() {
    run_led_by_1(3, |sim| {
        sim.isolate(3);
        let before = state_of(sim, 2).last;
        sim.slow_disk(2, ms(150));
        let ticket = begin_write(sim, 1, "on two disks");
        sim.expect("2 has it", |sim| sim.observed_state(2).is_some_and(|seen| seen.last > before))?;
        sim.require(last_durable_index(sim, 2) == before, "it is not on its disk")?;
        sim.run_for(ms(100))?;
        sim.require(!sim.is_done(ticket), "it is not acknowledged during the sync of 2")?;
        sim.expect("it is acknowledged", |sim| is_applied(sim, ticket))?;
        sim.require(last_durable_index(sim, 2) > before, "by then it is on 2's disk")?;

        // The leader crashes and does not return, so only the copy on server 2 remains.
        sim.crash_machine_keeping(2, KeepUnsynced::Nothing);
        sim.crash(1);
        sim.heal_disk(2);
        sim.heal_network();
        sim.start(2);
        sim.expect("2 leads", |sim| sim.leader() == Some(2.into()))?;
        require_lines(sim, 3, &["on two disks"], "nothing acknowledged is lost")
    });
}

/// The ABA problem (etcd-io/raft #8): a write is overwritten while it is being synced. The end of that sync must not
/// confirm the entries that have replaced it.
#[test]
fn sync_of_overwritten_entries_confirms_no_others() {
    run_led_by_1(3, |sim| {
        let before = state_of(sim, 1).last;
        let sync = ms(400);
        sim.isolate(1);
        sim.slow_disk(1, sync);
        begin_write(sim, 1, "of the first leader");
        sim.run_for(ms(1))?;
        let line = state_of(sim, 1).last;

        // Server 1 votes for server 2 while its first sync is in progress, so the vote waits for a second sync. During
        // the second sync, the entries arrive that replace the first leader's entry.
        sim.heal_network();
        sim.intercept(|sent| match as_append(sent) {
            Some(_) if is_link(sent, 2, 1) => InterceptAction::Held,
            Some(_) if is_link(sent, 1, 2) || is_link(sent, 1, 3) => InterceptAction::Lost,
            _ => InterceptAction::Arrives,
        });
        elect(sim, 2)?;
        let term = state_of(sim, 2).term;
        sim.expect("1 knows the term", |sim| sim.observed_state(1).is_some_and(|seen| seen.term == term))?;
        sim.expect("the second sync is in progress", |sim| last_durable_index(sim, 1) == line)?;
        sim.require(durable_terms(sim, 1).last() < Some(&term.get()), "the first sync has written the line")?;
        intercept_if(sim, InterceptAction::Copied, |sent| is_link(sent, 1, 2) && as_append_reply(sent).is_some());
        sim.send_held();

        let acknowledges = |sim: &Script| {
            sim.held().filter_map(as_append_reply).any(|reply| {
                reply.term == term && matches!(reply.outcome, AppendOutcome::Matched { durable } if durable > before)
            })
        };
        sim.expect("1 acknowledges what 2 has sent", |sim| acknowledges(sim))?;
        sim.require(durable_terms(sim, 1).last() == Some(&term.get()), "by then it is on its disk")?;
        sim.crash_machine_keeping(1, KeepUnsynced::Nothing);
        sim.require(durable_terms(sim, 1).last() == Some(&term.get()), "a power loss does not erase it")
    });
}

/// After kill -9, the page cache still contains data that never reached the disk. A restarted server must not rely on
/// that data.
#[test]
fn restarted_server_syncs_page_cache_before_acking() {
    run_led_by_1(3, |sim| {
        sim.isolate(3);
        let before = state_of(sim, 2).last;
        sim.slow_disk(2, Duration::from_secs(60));
        let ticket = begin_write(sim, 1, "in 2's page cache");
        sim.run_for(ms(5))?;
        sim.require(last_durable_index(sim, 2) == before, "it is not on its disk")?;
        sim.crash(2);
        sim.heal_disk(2);
        sim.start(2);
        sim.expect("it is acknowledged", |sim| is_applied(sim, ticket))?;
        sim.crash_machine_keeping(2, KeepUnsynced::Nothing);
        sim.require(last_durable_index(sim, 2) > before, "2 had it on its disk")
    });
}

/// After a failed sync, the page cache marks its pages as clean (fsyncgate). So a later successful sync proves nothing.
#[test]
fn failed_sync_stops_server_without_ack() {
    run_script(1, |sim| {
        sim.await_leader()?;
        await_converged(sim)?;
        write(sim, 1, "before")?;
        sim.fail_next_sync(1);
        let ticket = begin_write(sim, 1, "not on the disk");
        await_outcome(sim, ticket, Outcome::Unknown)?;
        sim.require(sim.disk_fault_counts(1).failed_syncs == 1, "the sync failed")?;
        sim.expect("the server stops", |sim| sim.exit_reason(1).is_some())?;

        // The server is started again. Everything that reads return from now on must be durable.
        sim.expect("it runs again", |sim| sim.leader().is_some())?;
        let shown = read(sim, 1)?;
        sim.require(shown.first().is_some_and(|line| line == "before"), "all acknowledged lines are there")?;
        sim.crash_machine_keeping(1, KeepUnsynced::Nothing);
        sim.start(1);
        sim.expect("it runs again", |sim| sim.leader().is_some())?;
        let shown_again = read(sim, 1)?;
        sim.require(shown_again == shown, "it still has everything that it has shown")
    });
}

/// If a sync fails in a cluster, the other servers continue, and the failed server catches up.
#[test]
fn leader_with_failed_sync_is_replaced_without_loss() {
    run_led_by_1(3, |sim| {
        write(sim, 1, "before")?;
        sim.fail_next_sync(1);
        let ticket = begin_write(sim, 1, "while the sync fails");
        sim.expect("the request ends", |sim| sim.is_done(ticket))?;
        sim.require(!matches!(sim.outcome(ticket), Some(Outcome::Failed)), "it is not reported as failed")?;
        sim.await_leader()?;
        write(sim, 2, "after")?;
        sim.expect("1 is back", |sim| sim.is_up(1) && sim.observed_state(1).is_some())?;
        await_converged(sim)?;
        let lines = read(sim, 1)?;
        sim.require(lines.first().is_some_and(|line| line == "before"), "nothing acknowledged is lost")?;
        sim.require(lines.last().is_some_and(|line| line == "after"), "the last acknowledged line is there")?;
        sim.require(lines.len() <= 3, "nothing was applied twice")
    });
}
