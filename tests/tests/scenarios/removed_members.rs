//! Removed servers: they no longer count, and they are notified.

use std::cell::Cell;

use raft_actor::consensus::{LogIndex, Role};
use raft_simulator::InterceptAction;

use crate::support::*;

fn last_index(sim: &Script, node: u64) -> LogIndex {
    sim.observed_state(node).map(|seen| seen.last).unwrap_or_default()
}

fn commit_index(sim: &Script, node: u64) -> LogIndex {
    sim.observed_state(node).map(|seen| seen.commit).unwrap_or_default()
}

/// Makes server 1 the leader of the voters 1 to 3, and then cuts it off from all servers except 4, a learner that is
/// being removed.
fn remove_the_only_follower(sim: &mut Script) -> ScriptResult {
    elect_and_converge(sim, 1)?;
    sim.change_membership(1, of_voters(&[1, 2, 3]).learners([4]));
    sim.expect("4 learns", |sim| sim.status(1).is_some_and(|status| status.learners.len() == 1))?;
    await_converged(sim)?;
    [2, 3].into_iter().for_each(|other| cut_both_directions(sim, 1, other));
    let before = last_index(sim, 1);
    sim.change_membership(1, of_voters(&[1, 2, 3]));
    sim.expect("4 has the configuration without it", |sim| last_index(sim, 4) > before)?;
    sim.require(sim.status(1).is_some_and(|status| status.learners.is_empty()), "1 has removed it")?;
    sim.require(commit_index(sim, 1) == before, "which is not committed")
}

/// A removed server still follows the leader that sends to it, but it does not count towards a quorum (dissertation
/// 6.2).
#[test]
fn removed_member_does_not_count_for_check_quorum() {
    run_script_on(&cluster_of(3, 1), |sim| {
        remove_the_only_follower(sim)?;
        [2, 3].into_iter().for_each(|other| sim.cut(other, 4));
        let is_over =
            sim.run_until(TIMEOUT * 2, |sim| sim.observed_state(1).is_some_and(|seen| seen.role != Role::Leader))?;
        sim.require(is_over, "1 no longer leads")
    });
}

/// The removed server has heard of a later leader, and its replies contain the later term. They must not depose the
/// current leader (dissertation 4.2.3).
#[test]
fn removed_members_term_deposes_no_leader() {
    run_script_on(&cluster_of(3, 1), |sim| {
        remove_the_only_follower(sim)?;
        let term = state_of(sim, 1).term;
        sim.intercept(move |sent| match as_append_reply(sent) {
            Some(reply) if is_link(sent, 4, 1) && reply.term > term => InterceptAction::Copied,
            _ => InterceptAction::Arrives,
        });
        sim.jump_clock(3, TIMEOUT);
        elect(sim, 2)?;
        sim.expect("4 answers 1 in a later term", |sim| sim.held().count() > 0)?;
        sim.run_for(ms(10))?;
        let seen = state_of(sim, 1);
        sim.require((seen.role, seen.term) == (Role::Leader, term), "1 leads until it checks its quorum")
    });
}

/// The notice that tells a server of its removal may be lost, so it must be repeated.
#[test]
fn lost_removal_notice_is_resent() {
    run_led_by_1_on(&cluster_of(4, 0), |sim| {
        // The removal appends two entries: the joint configuration, and then the configuration without server 4.
        let removed_by = last_index(sim, 1).plus(2);
        let is_lost = Cell::new(false);
        intercept_if(sim, InterceptAction::Lost, move |sent| {
            is_link(sent, 1, 4)
                && as_append(sent).is_some_and(|notice| notice.commit >= removed_by)
                && !is_lost.replace(true)
        });
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("4 knows that it was removed", |sim| commit_index(sim, 4) >= removed_by)?;
        sim.require(has_role(sim, 4, Role::Learner), "it is no longer a voter")
    });
}

/// The leader crashes before it can notify the removed servers.
#[test]
fn next_leader_sends_removal_notice() {
    run_led_by_1_on(&cluster_of(5, 0), |sim| {
        let removed_by = last_index(sim, 1).plus(2);
        intercept_if(sim, InterceptAction::Lost, move |sent| {
            !is_link(sent, 1, 2) && carries_entry(sent, |at| at.index >= removed_by)
        });
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("2 has the configuration without 4 and 5", |sim| last_index(sim, 2) >= removed_by)?;
        sim.crash(1);
        sim.intercept_nothing();
        sim.require([4, 5].into_iter().all(|id| last_index(sim, id) < removed_by), "they do not have it")?;
        elect(sim, 2)?;
        sim.expect("4 and 5 know that they were removed", |sim| {
            [4, 5].into_iter().all(|id| commit_index(sim, id) >= removed_by)
        })
    });
}

/// Two election timeouts after a removal, the other hosts close their connections to the removed server. It can still
/// forward writes to the leader, whose answer then has to open a connection.
#[test]
fn write_that_a_removed_server_forwards_is_answered() {
    run_led_by_1_on(&cluster_of(4, 0), |sim| {
        let removed_by = last_index(sim, 1).plus(2);
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("4 knows that it was removed", |sim| commit_index(sim, 4) >= removed_by)?;
        sim.run_for(TIMEOUT * 3)?;
        // The first write fails because there is no connection to the leader, and causes 4 to connect.
        begin_write(sim, 4, "too early");
        sim.run_for(ms(50))?;
        let ticket = begin_write(sim, 4, "forwarded");
        let is_prompt = sim.run_until(TIMEOUT, |sim| is_applied(sim, ticket))?;
        sim.require(is_prompt, "the answer reaches 4")
    });
}
