//! Transfers of the leadership, and their effects on clients.

use crate::support::*;

/// A rolling restart. The other servers do not need an election timeout to notice that the leader has stopped.
#[test]
fn graceful_leader_stop_loses_no_time_or_write() {
    run_led_by_1(3, |sim| {
        let term = state_of(sim, 1).term;
        // When the leader is told to stop, these writes are in its queue, in its log, or on their way from followers.
        let before: Vec<_> = (1..=3).map(|node| begin_write(sim, node, "before")).collect();
        assert!(sim.shut_down(1), "it runs");
        let meanwhile: Vec<_> = (2..=3).map(|node| begin_write(sim, node, "meanwhile")).collect();
        sim.run_for(ms(40))?;
        let leader = sim.leader().expect("somebody leads");
        sim.require(leader != 1.into(), "another server leads")?;
        sim.require(state_of(sim, leader).term == term.next(), "it was elected at the first attempt")?;
        let are_applied = before.iter().skip(1).chain(&meanwhile).all(|ticket| is_applied(sim, *ticket));
        sim.require(are_applied, "all writes of the other servers are acknowledged within an election timeout")
    });
}

/// The operating system closes the connections of a process that ends.
#[test]
fn dead_leader_is_replaced_before_election_timeout() {
    run_led_by_1(3, |sim| {
        sim.crash(1);
        sim.run_for(TIMEOUT / 5)?;
        sim.require(sim.leader().is_some_and(|leader| leader != 1.into()), "another server leads")?;
        let leader = sim.leader().expect("there is a leader").get();
        write(sim, leader, "by the next leader")
    });
}

/// The leader runs, and a majority can reach it. A lost connection alone must not lead to another term (dissertation
/// 4.2.3).
#[test]
fn closed_connection_between_two_deposes_no_leader() {
    run_led_by_1(3, |sim| {
        let term = state_of(sim, 1).term;
        for line in 0..20 {
            sim.close_connections(1, 2);
            sim.run_for(ms(17 * line % 100))?;
            write(sim, 2, &format!("line {line}"))?;
        }
        sim.require(sim.leader() == Some(1.into()), "1 still leads")?;
        sim.require(state_of(sim, 2).term == term, "in the same term")
    });
}

/// A leader accepts no commands while it transfers the leadership. If the transfer fails, it accepts them again after
/// an election timeout at the latest. Until then they wait.
#[test]
fn transfer_to_isolated_server_times_out() {
    run_led_by_1(3, |sim| {
        sim.cut(1, 3);
        write(sim, 1, "of which 3 does not hear")?;
        assert!(sim.transfer_leadership(2, Some(3.into())), "2 runs");
        sim.run_for(ms(20))?;
        let held = [1, 2].map(|node| begin_write(sim, node, "held"));
        sim.run_for(TIMEOUT / 2)?;
        sim.require(!held.iter().any(|ticket| is_applied(sim, *ticket)), "the leader accepts no commands meanwhile")?;
        // The leader may answer reads during the transfer, because it still leads.
        read(sim, 2)?;
        sim.run_for(TIMEOUT)?;
        sim.require(sim.leader() == Some(1.into()), "it still leads")?;
        sim.require(held.iter().all(|ticket| is_applied(sim, *ticket)), "the waiting commands are acknowledged")
    });
}

/// The leadership is to be transferred to a server that lacks entries. The leader first waits until that server has
/// them.
#[test]
fn transfer_target_catches_up_before_timeout_now() {
    run_led_by_1(3, |sim| {
        sim.cut(1, 3);
        write(sim, 1, "of which 3 does not hear")?;
        let last = state_of(sim, 1).last;
        sim.require(state_of(sim, 3).last < last, "3 lags")?;
        assert!(sim.transfer_leadership(1, Some(3.into())), "1 runs");
        sim.run_for(ms(20))?;
        sim.require(sim.leader() == Some(1.into()), "no server that lacks entries is told to campaign")?;
        sim.heal_network();
        sim.expect("3 leads", |sim| sim.leader() == Some(3.into()))?;
        require_lines(sim, 3, &["of which 3 does not hear"], "3 has all lines")
    });
}

/// A changed build would otherwise be the first to apply an entry whose caller has its answer.
#[test]
fn stopping_follower_waits_for_the_commit_of_its_entries_when_the_leader_goes() {
    run_led_by_1(3, |sim| {
        drop_acks_to(sim, 1);
        begin_write(sim, 1, "last");
        sim.run_for(ms(10))?;
        assert!(sim.shut_down(3), "it runs");
        sim.crash(1);
        sim.run_for(TIMEOUT / 5)?;
        sim.require(
            state_of(sim, 2).commit.get() == durable_terms(sim, 2).len() as u64,
            "server 3 has helped to commit it",
        )
    });
}
