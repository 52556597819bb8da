//! Links that lose all messages, and servers of other clusters.

use raft_actor::transport::Refusal;
use raft_simulator::InterceptAction;

use crate::support::*;

/// All messages to one peer are lost without notice. The other servers are not affected.
#[test]
fn black_holed_link_does_not_delay_others() {
    run_led_by_1(3, |sim| {
        let term = state_of(sim, 1).term;
        sim.cut(1, 3);
        for number in 0..50 {
            // The round trip to server 2 is shorter than a heartbeat interval. If the write is applied by then, it did
            // not wait for server 3.
            let ticket = begin_write(sim, 1, &format!("line {number}"));
            sim.run_for(ms(10))?;
            sim.require(is_applied(sim, ticket), "the write takes only the round trip to 2")?;
            sim.run_for(ms(100))?;
        }
        sim.require(
            [1, 2].into_iter().all(|id| sim.observed_state(id).is_some_and(|seen| seen.term == term)),
            "no election",
        )?;
        sim.require(sim.leader() == Some(1.into()), "1 still leads")?;
        sim.heal_network();
        await_converged(sim)?;
        let lines = read(sim, 3)?;
        sim.require(lines.len() == 50, "3 catches up when the link is back")
    });
}

/// A server of another cluster was started with the addresses of this one. It is told the reason of the refusal, and
/// has no effect here.
#[test]
fn server_of_other_cluster_is_refused_with_reason() {
    run_led_by_1(3, |sim| {
        write(sim, 1, "ours")?;
        let term = state_of(sim, 1).term;
        sim.wipe(3);
        intercept_if(sim, InterceptAction::Copied, |sent| sent.from == 3.into() || sent.to == 3.into());
        sim.start_in(3, "another");
        sim.expect("it has started", |sim| sim.status(3).is_some())?;
        for _ in 0..20 {
            sim.jump_clock(3, ms(600));
            sim.run_for(ms(500))?;
        }
        let is_told = |to: u64| matches!(sim.refusal(3, to), Some(Refusal::Cluster { ours }) if ours == "simulated");
        sim.require(is_told(1) && is_told(2), "both name their cluster in the refusal")?;
        sim.require(sim.held().count() == 0, "no server has exchanged a message with it")?;
        sim.require(
            [1, 2].into_iter().all(|id| sim.observed_state(id).is_some_and(|seen| seen.term == term)),
            "no election",
        )?;
        sim.require(sim.leader() == Some(1.into()), "1 still leads")?;
        write(sim, 2, "ours as well")
    });
}

/// Messages may arrive after their sender has crashed and restarted. They count for their own term, not for the
/// sender's current state.
#[test]
fn late_messages_of_old_leader_change_nothing() {
    run_led_by_1(3, |sim| {
        intercept_if(sim, InterceptAction::Held, |sent| {
            is_link(sent, 1, 3) && (as_append(sent).is_some() || as_append_reply(sent).is_some())
        });
        begin_write(sim, 1, "of the past");
        sim.run_for(ms(100))?;
        restart(sim, 1);
        sim.intercept_nothing();
        sim.await_leader()?;
        write(sim, 2, "of the present")?;
        await_converged(sim)?;
        let before = state_of(sim, 3);
        sim.require(sim.held().next().is_some(), "something is late")?;
        sim.send_held();
        sim.run_for(ms(20))?;
        let after = state_of(sim, 3);
        sim.require(
            (before.term, before.last, before.commit) == (after.term, after.last, after.commit),
            "3 has not changed",
        )
    });
}
