//! Reads that must not return old data.

use raft_simulator::InterceptAction;

use crate::support::*;

/// §8: a leader does not know what is committed before an entry of its own term is committed (tikv #9239).
#[test]
fn new_leader_serves_no_read_before_no_op_commits() {
    run_led_by_1(3, |sim| {
        // Servers 2 and 3 have the entry, but only server 1 knows that it is committed.
        intercept_if(sim, InterceptAction::Lost, |sent| {
            as_append(sent).is_some_and(|message| message.entries.is_empty())
        });
        write(sim, 1, "acknowledged by 1")?;
        sim.crash(1);
        sim.require(
            sim.observed_state(2).is_some_and(|seen| seen.commit < seen.last),
            "2 does not know that it is committed",
        )?;

        let first_term = state_of(sim, 2).term;
        // The heartbeats of the new leader arrive, so the other servers confirm that it leads. Its first entry, the
        // no-op, does not arrive.
        intercept_if(sim, InterceptAction::Held, move |sent| carries_entry(sent, |at| at.term > first_term));
        elect(sim, 2)?;
        let ticket = sim.read(2, ()).expect("it runs");
        sim.run_for(TIMEOUT)?;
        sim.require(sim.leader() == Some(2.into()), "2 leads and is in contact")?;
        sim.require(!sim.is_done(ticket), "it does not answer before it knows")?;
        sim.intercept_nothing();
        sim.send_held();
        sim.expect("it answers then", |sim| sim.is_done(ticket))?;
        let lines = read_result(sim, ticket);
        sim.require(lines.as_deref() == Some(&["acknowledged by 1".to_owned()]), "2 knows the line")
    });
}

/// A leader that was paused (SIGSTOP, or a long pause of its machine) does not know that there is a new leader.
#[test]
fn paused_leader_answers_no_read_locally() {
    run_led_by_1(3, |sim| {
        write(sim, 1, "old")?;
        await_converged(sim)?;
        // One read arrives before the pause, one during the pause, and one when the leader continues.
        let mut tickets = vec![sim.read(1, ()).expect("it runs")];
        sim.pause(1);
        elect(sim, 2)?;
        write(sim, 2, "new")?;
        tickets.push(sim.read(1, ()).expect("it runs"));
        sim.resume(1);
        tickets.push(sim.read(1, ()).expect("it runs"));
        sim.expect("all requests end", |sim| tickets.iter().all(|ticket| sim.is_done(*ticket)))?;
        for ticket in &tickets[1..] {
            let lines = read_result(sim, *ticket);
            sim.require(
                lines.is_none_or(|lines| lines == ["old", "new"]),
                "no read misses a line that was acknowledged before it",
            )?;
        }
        require_lines(sim, 1, &["old", "new"], "finally, 1 answers as well")
    });
}

/// A leader that is cut off cannot know whether it still leads, so it must not answer.
#[test]
fn isolated_leader_answers_no_linearizable_read() {
    run_led_by_1(3, |sim| {
        write(sim, 1, "old")?;
        sim.isolate(1);
        let tickets = send_paced(sim, 5, ms(20), |sim, _| sim.read(1, ()).expect("it runs"))?;
        elect(sim, 2)?;
        write(sim, 2, "new")?;
        sim.expect("all requests end", |sim| tickets.iter().all(|ticket| sim.is_done(*ticket)))?;
        sim.require(tickets.iter().all(|ticket| read_result(sim, *ticket).is_none()), "none gets an answer")
    });
}
