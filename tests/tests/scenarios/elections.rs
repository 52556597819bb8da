//! Votes and candidates.

use raft_actor::consensus::{NodeId, Role};
use raft_simulator::{InterceptAction, KeepUnsynced};

use crate::support::*;

/// Servers must update stable storage before they respond (Figure 2). Two candidates in the same term request the vote
/// of one server. Its machine crashes in between, and returns with the content of its disk.
#[test]
fn vote_survives_power_loss_and_is_given_once() {
    run_led_by_1(5, |sim| {
        sim.crash(1);
        // Neither candidate receives messages from the other.
        cut_both_directions(sim, 2, 3);
        intercept_if(sim, InterceptAction::Held, is_vote_request);
        campaign(sim, 2)?;
        campaign(sim, 3)?;
        let term = state_of(sim, 2).term;
        let campaigns =
            |id: u64| sim.observed_state(id).is_some_and(|seen| (seen.role, seen.term) == (Role::Candidate, term));
        sim.require(campaigns(2) && campaigns(3), "both campaign in the same term")?;
        sim.expect("both ask 4", |sim| [2, 3].into_iter().all(|id| sim.held().any(|held| is_link(held, id, 4))))?;

        sim.intercept(|sent| match as_vote(sent) {
            Some(_) => InterceptAction::Copied,
            None if is_vote_request(sent) => InterceptAction::Held,
            None => InterceptAction::Arrives,
        });
        sim.slow_disk(4, ms(50));
        sim.send_held_if(|held| is_link(held, 2, 4));
        sim.expect("4 votes for 2", |sim| sim.held().any(|sent| as_vote(sent).is_some()))?;
        let hard_state = sim.durable(4).expect("the log is intact").state(1.into()).hard_state();
        sim.require((hard_state.term, hard_state.vote) == (term, Some(2.into())), "by then that is on its disk")?;

        sim.crash_machine_keeping(4, KeepUnsynced::Nothing);
        sim.heal_disk(4);
        sim.start(4);
        sim.expect("4 is back", |sim| sim.observed_state(4).is_some())?;
        sim.send_held_if(|held| is_link(held, 3, 4));
        sim.run_for(ms(100))?;
        sim.require(!sim.held().any(|sent| is_link(sent, 4, 3) && as_vote(sent).is_some()), "4 does not vote for 3")?;
        sim.require(!sim.held().any(|held| is_link(held, 3, 4)), "although it was asked")?;
        sim.intercept_nothing();
        sim.heal_network();
        sim.await_leader()?;
        await_converged(sim)
    });
}

/// §5.4.1: the log with the later last term wins, and the length counts only if these terms are equal.
#[test]
fn longer_log_of_an_older_term_is_not_elected() {
    run_led_by_1(3, |sim| {
        sim.isolate(1);
        for number in 0..5 {
            begin_write(sim, 1, &format!("lost {number}"));
        }
        sim.run_for(ms(10))?;
        elect(sim, 2)?;
        write(sim, 2, "kept")?;
        let longest = |sim: &Script| state_of(sim, 1).last > state_of(sim, 3).last;
        sim.require(longest(sim), "1 has the longest log")?;
        sim.crash(2);
        sim.heal_network();
        for _ in 0..20 {
            sim.jump_clock(1, TIMEOUT * 2);
            sim.run_for(ms(20))?;
            sim.require(sim.leader() != Some(1.into()), "1 is not elected")?;
        }
        sim.expect("3 leads", |sim| sim.leader() == Some(3.into()))?;
        require_lines(sim, 1, &["kept"], "the committed line is there")
    });
}

/// The server with the best log must be elected, even if candidates that cannot win have reached higher terms (etcd
/// #8243).
#[test]
fn better_log_is_elected_despite_lowest_term() {
    run_led_by_1(3, |sim| {
        sim.isolate(1);
        begin_write(sim, 1, "only 1 has it");
        sim.run_for(ms(10))?;
        sim.crash(1);
        sim.heal_network();
        // Servers 2 and 3 campaign without success in term after term.
        intercept_if(sim, InterceptAction::Lost, |sent| as_vote(sent).is_some());
        let term = state_of(sim, 2).term;
        sim.expect("terms grow", |sim| sim.observed_state(2).is_some_and(|seen| seen.term.get() > term.get() + 3))?;
        sim.crash(3);
        sim.intercept_nothing();
        sim.start(1);
        sim.expect("1 leads", |sim| sim.leader() == Some(1.into()))?;
        await_converged(sim)?;
        require_lines(sim, 2, &["only 1 has it"], "the line that only 1 had is there")
    });
}

/// Two servers cannot reach each other, but the third one reaches both (Cloudflare, November 2020). The leader and the
/// term must stay.
#[test]
fn partial_partition_causes_no_election() {
    run_led_by_1(3, |sim| {
        let term = state_of(sim, 1).term;
        cut_both_directions(sim, 1, 3);
        // At first, server 3 has all entries, so its log is no reason to refuse a vote. Server 2 refuses only because
        // it hears the leader.
        sim.run_for(TIMEOUT * 20)?;
        for number in 0..100 {
            write(sim, 1, &format!("line {number}"))?;
            sim.run_for(ms(200))?;
            sim.require(sim.leader() == Some(1.into()), "1 stays the leader")?;
        }
        sim.require(sim.running().iter().all(|seen| seen.term == term), "no term has changed")?;
        sim.require(state_of(sim, 3).role != Role::Leader, "3 never led")?;
        sim.heal_network();
        await_converged(sim)
    });
}

/// If only one server can reach a majority, that server must become the leader, whichever servers campaign most often.
#[test]
fn only_server_hearing_a_majority_is_elected() {
    run_led_by_1(5, |sim| {
        let hub = 3;
        let others = [1, 2, 4, 5];
        for from in others {
            others.into_iter().filter(|to| *to != from).for_each(|to| sim.cut(from, to));
        }
        sim.expect("the hub leads", |sim| sim.leader() == Some(hub.into()))?;
        let term = state_of(sim, hub).term;
        for number in 0..20 {
            write(sim, 5, &format!("line {number}"))?;
            sim.run_for(ms(500))?;
        }
        sim.require(sim.running().iter().all(|seen| seen.term == term), "there is one election and no more")?;
        sim.require(sim.leader() == Some(hub.into()), "the hub still leads")
    });
}

/// A server that was cut off for long begins with a pre-vote, so it disturbs no other server when it returns
/// (dissertation 9.6).
#[test]
fn long_isolated_server_returns_without_election() {
    run_led_by_1(3, |sim| {
        let term = state_of(sim, 1).term;
        sim.isolate(3);
        sim.run_for(TIMEOUT * 50)?;
        sim.require(state_of(sim, 3).term == term, "its term has not grown")?;
        sim.heal_network();
        write(sim, 3, "after it is back")?;
        sim.require(sim.leader() == Some(NodeId::from(1)), "1 still leads")?;
        sim.require(sim.running().iter().all(|seen| seen.term == term), "the term stays the same")
    });
}

/// Two servers request the same votes at the same time. The loser must not prevent the winner from leading.
#[test]
fn simultaneous_candidates_yield_one_leader() {
    run_led_by_1(3, |sim| {
        sim.crash(1);
        // Neither candidate receives the other's request before both have sent theirs, so each votes for itself.
        intercept_if(sim, InterceptAction::Held, |sent| is_link(sent, 2, 3) || is_link(sent, 3, 2));
        sim.run_for(TIMEOUT + ms(1))?;
        sim.jump_clock(2, TIMEOUT * 2);
        sim.jump_clock(3, TIMEOUT * 2);
        let has_asked = |sim: &Script, from, to| sim.held().any(|sent| is_link(sent, from, to));
        sim.expect("both ask", |sim| has_asked(sim, 2, 3) && has_asked(sim, 3, 2))?;
        sim.intercept_nothing();
        sim.send_held();
        let leader = sim.await_leader()?;
        await_converged(sim)?;
        let roles: Vec<Role> = sim.running().iter().filter(|seen| seen.node != leader).map(|seen| seen.role).collect();
        sim.require(roles == [Role::Follower], "the other one follows")
    });
}
