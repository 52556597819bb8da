//! What clients are told about the outcomes of their requests.

use std::cell::Cell;

use raft_actor::consensus::Role;
use raft_actor::envelope::Body;
use raft_actor::remote::Sequence;
use raft_simulator::{InterceptAction, Outcome, ScriptRequestId, Violation};

use crate::support::*;

/// A leader that steps down does not remove its entries, and does not fail their callers (CCF #5674). The next leader
/// may have the entries and commit them.
#[test]
fn deposed_leader_acks_write_that_survived() {
    run_led_by_1(3, |sim| {
        // Server 2 receives the entry. Its acknowledgement does not reach server 1.
        drop_acks_to(sim, 1);
        let ticket = begin_write(sim, 1, "of the first leader");
        sim.expect("2 has it", |sim| sim.observed_state(2).is_some_and(|seen| seen.last == state_of(sim, 1).last))?;
        sim.isolate(1);
        sim.intercept_nothing();
        sim.expect("1 steps down", |sim| sim.observed_state(1).is_some_and(|seen| seen.role != Role::Leader))?;
        sim.require(!sim.is_done(ticket), "its client has no answer yet")?;
        elect(sim, 2)?;
        sim.heal_network();
        sim.expect("its client is told", |sim| sim.is_done(ticket))?;
        sim.require(is_applied(sim, ticket), "the client is told that it was applied")?;
        await_converged(sim)?;
        require_lines(sim, 1, &["of the first leader"], "it was applied once")
    });
}

/// A leader that is cut off appends entries, and the next leader replaces them. So the commands in them were not
/// applied, and never will be.
#[test]
fn overwritten_writes_are_never_acked() {
    run_led_by_1(3, |sim| {
        sim.isolate(1);
        let lost: Vec<_> = (0..3).map(|number| begin_write(sim, 1, &format!("lost {number}"))).collect();
        sim.run_for(ms(10))?;
        elect(sim, 2)?;
        for number in 0..5 {
            write(sim, 2, &format!("kept {number}"))?;
        }
        sim.heal_network();
        sim.expect("all requests end", |sim| lost.iter().all(|ticket| sim.is_done(*ticket)))?;
        let is_honest = |outcome| matches!(outcome, Some(Outcome::Failed | Outcome::Unknown));
        sim.require(lost.iter().all(|ticket| is_honest(sim.outcome(*ticket))), "none is reported as applied")?;
        await_converged(sim)?;
        let lines = read(sim, 1)?;
        sim.require(lines.len() == 5 && lines.iter().all(|line| line.starts_with("kept")), "none of them was applied")
    });
}

/// Without a session, a retry is indistinguishable from a second command. So the first attempt must not be reported as
/// failed if it may have been applied. The client decides whether to retry, and then the command may be applied twice.
#[test]
fn retry_of_unknown_write_can_apply_it_twice() {
    run_led_by_1(3, |sim| {
        drop_acks_to(sim, 1);
        let first = begin_write(sim, 1, "add one");
        sim.expect("2 has it", |sim| sim.observed_state(2).is_some_and(|seen| seen.last == state_of(sim, 1).last))?;
        sim.run_for(ms(5))?;
        sim.crash(1);
        sim.intercept_nothing();
        await_outcome(sim, first, Outcome::Unknown)?;
        elect(sim, 2)?;
        write(sim, 2, "add one")?;
        require_lines(sim, 3, &["add one", "add one"], "both attempts were applied")
    });
}

/// A follower forwards a write, and the network delivers it twice. It must not be applied twice.
#[test]
fn duplicated_forward_is_applied_once() {
    run_led_by_1(3, |sim| {
        intercept_if(sim, InterceptAction::Copied, |sent| matches!(sent.body, Body::Forward(_)));
        write(sim, 2, "through 2")?;
        sim.require(sim.held().count() == 1, "it was forwarded once")?;
        sim.send_held();
        sim.run_for(ms(100))?;
        await_converged(sim)?;
        require_lines(sim, 3, &["through 2"], "it is applied once")
    });
}

/// The leader appends a forwarded write, crashes, and is elected again. Then the network delivers the write a second
/// time. It was sent to the leader of an earlier term, and the restarted server does not remember that it was this
/// leader.
#[test]
fn forward_repeated_after_restart_is_applied_once() {
    run_script(3, |sim| {
        let ticket = forward_write_without_reply(sim)?;
        sim.crash_in_silence(1);
        sim.start(1);
        elect(sim, 1)?;
        sim.send_held();
        sim.run_for(ms(100))?;
        await_outcome(sim, ticket, Outcome::Unknown)?;
        require_lines(sim, 3, &["through 2"], "it is applied once")
    });
}

/// A forwarded write was applied, but its answer was lost. A copy of the write then reaches the former leader, which
/// has restarted and knows only that it does not lead. The answer "not appended, try again" would be wrong.
#[test]
fn restarted_leader_never_claims_not_appended() {
    run_script(3, |sim| {
        let ticket = forward_write_without_reply(sim)?;
        sim.crash_in_silence(1);
        sim.start(1);
        // Server 1 is connected to the others again, and no server campaigns yet.
        sim.run_for(ms(20))?;
        sim.send_held();
        await_outcome(sim, ticket, Outcome::Unknown)?;
        // A new request cannot have been appended before, so it waits for the next leader.
        let fresh = begin_write(sim, 2, "later");
        elect(sim, 3)?;
        sim.expect("it is answered", |sim| sim.is_done(fresh))?;
        sim.require(is_applied(sim, fresh), "it is applied")?;
        require_lines(sim, 3, &["through 2", "later"], "each is applied once")
    });
}

/// Makes server 2 forward a write to server 1, which applies it. The answer is lost, and the network holds a copy of
/// the write.
fn forward_write_without_reply(sim: &mut Script) -> Result<ScriptRequestId, Violation> {
    elect(sim, 1)?;
    await_first_switch(sim)?;
    sim.intercept(|sent| match sent.body {
        Body::Forward(_) => InterceptAction::Copied,
        Body::ForwardReply(_) => InterceptAction::Lost,
        _ => InterceptAction::Arrives,
    });
    let ticket = begin_write(sim, 2, "through 2");
    sim.run_for(ms(20))?;
    sim.intercept_nothing();
    await_converged(sim)?;
    sim.require(sim.held().count() == 1 && !sim.is_done(ticket), "it is applied, and no client is told")?;
    Ok(ticket)
}

/// A follower forwards a write, and the answer is lost on the way back. The client must not be told that the write has
/// failed.
#[test]
fn forward_with_lost_reply_is_unknown() {
    run_led_by_1(3, |sim| {
        intercept_if(sim, InterceptAction::Lost, |sent| {
            is_link(sent, 1, 2) && matches!(sent.body, Body::ForwardReply(_))
        });
        let ticket = begin_write(sim, 2, "through 2");
        await_outcome(sim, ticket, Outcome::Unknown)?;
        sim.intercept_nothing();
        require_lines(sim, 2, &["through 2"], "it was applied")
    });
}

/// The write was never sent to a server that could apply it, so the client is told that it certainly failed.
#[test]
fn unappended_write_is_certainly_not_applied() {
    run_led_by_1(3, |sim| {
        sim.crash(1);
        sim.crash(3);
        let ticket = begin_write(sim, 2, "to nobody");
        await_outcome(sim, ticket, Outcome::Failed)?;
        sim.start(1);
        sim.start(3);
        sim.await_leader()?;
        write(sim, 2, "later")?;
        require_lines(sim, 1, &["later"], "it was not applied")
    });
}

/// A connection breaks in one direction for one message. The client gets its answer well before its deadline of two
/// seconds. A write without a session may have been applied, so it is not repeated.
#[test]
fn lost_reply_fails_no_retryable_request() {
    run_led_by_1(3, |sim| {
        write(sim, 2, "before")?;
        let lose_one_answer = |sim: &mut Script| {
            let lost = Cell::new(false);
            sim.intercept(move |sent| {
                // The highest ids are those of the carrier and of notices.
                let is_answer = matches!(&sent.body, Body::ForwardReply(reply) if reply.id < u64::MAX - 5);
                if is_answer && sent.to == 2.into() && !lost.replace(true) {
                    InterceptAction::Lost
                } else {
                    InterceptAction::Arrives
                }
            });
        };
        lose_one_answer(sim);
        let ticket = sim.read(2, ()).expect("it runs");
        sim.run_for(ms(1_000))?;
        sim.require(matches!(sim.outcome(ticket), Some(Outcome::Answered(_))), "the read is answered")?;
        lose_one_answer(sim);
        let first = Sequence { client: "till-7", sequence: 1, acknowledged: 0, may_open: true };
        let ticket = sim.write_sequenced(2, first, "once".to_owned()).expect("it runs");
        sim.run_for(ms(1_000))?;
        sim.require(sim.outcome(ticket) == Some(Outcome::Applied(&2)), "the command of a session is answered")?;
        lose_one_answer(sim);
        let ticket = begin_write(sim, 2, "plain");
        await_outcome(sim, ticket, Outcome::Unknown)?;
        require_lines(sim, 3, &["before", "once", "plain"], "each was applied once")
    });
}
