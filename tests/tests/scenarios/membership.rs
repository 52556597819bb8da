//! Changes of the membership.

use std::time::Duration;

use raft_actor::consensus::Role;
use raft_actor::envelope::Body;
use raft_simulator::InterceptAction;

use crate::support::*;

/// Returns whether a server runs and reports exactly these learners.
fn has_learners(sim: &Script, node: u64, learners: &[u64]) -> bool {
    sim.status(node).is_some_and(|status| status.learners.iter().map(|id| id.get()).eq(learners.iter().copied()))
}

/// A bug in Raft's membership changes that was found in 2015: two disjoint majorities are possible if a new leader
/// changes the membership before it knows which configuration is committed.
#[test]
fn new_leader_commits_own_entry_before_any_change() {
    run_led_by_1_on(&cluster_of(4, 1), |sim| {
        // The first leader appends a configuration with server 5, and no other server receives it.
        [2, 3, 4].into_iter().for_each(|other| sim.cut(1, other));
        sim.force_membership(1, of_voters(&[1, 2, 3, 4, 5]));
        let first_term = state_of(sim, 1).term;
        sim.run_for(ms(50))?;
        sim.crash(1);
        sim.heal_network();
        // The second leader is told to remove server 1 before any entry of its own term is committed.
        intercept_if(sim, InterceptAction::Held, move |sent| carries_entry(sent, |at| at.term > first_term));
        elect(sim, 2)?;
        let log = state_of(sim, 2).last;
        sim.change_membership(2, of_voters(&[2, 3, 4]));
        sim.run_for(TIMEOUT)?;
        sim.require(sim.leader() == Some(2.into()), "2 leads and is in contact")?;
        sim.require(state_of(sim, 2).last == log, "nothing is appended")?;
        sim.require(voters_at(sim, 2) == [1, 2, 3, 4], "the previous membership is in force")?;
        sim.intercept_nothing();
        sim.send_held();
        sim.expect("the change continues as soon as its no-op is committed", |sim| voters_at(sim, 2) == [2, 3, 4])?;
        write(sim, 3, "in the new membership")
    });
}

/// A configuration is in force as soon as it is in the log (etcd #7625), so the former single voter no longer decides
/// alone.
#[test]
fn configuration_takes_effect_on_append() {
    run_script_on(&cluster_of(1, 1), |sim| {
        sim.await_leader()?;
        await_converged(sim)?;
        // Server 2 catches up as a learner, and does not receive the configuration that makes it a voter.
        sim.change_membership(1, of_voters(&[1]).learners([2]));
        sim.expect("2 learns", |sim| {
            sim.observed_state(2).is_some_and(|seen| seen.applied == state_of(sim, 1).applied)
        })?;
        let joint = state_of(sim, 1).last.next();
        intercept_if(sim, InterceptAction::Lost, move |sent| carries_entry(sent, |at| at.index > joint));
        sim.change_membership(1, of_voters(&[1, 2]));
        sim.expect("1 has it in its log", |sim| voters_at(sim, 1) == [1, 2])?;
        let ticket = begin_write(sim, 1, "by both or not at all");
        sim.run_for(ms(200))?;
        sim.require(state_of(sim, 1).role == Role::Leader, "1 leads")?;
        sim.require(!is_applied(sim, ticket), "it no longer decides alone")?;
        sim.intercept_nothing();
        sim.expect("it is committed with 2", |sim| is_applied(sim, ticket))
    });
}

/// If a configuration is truncated from the log, the previous one is in force again, also after each restart.
#[test]
fn overwritten_configuration_stays_gone_on_restart() {
    run_led_by_1_on(&cluster_of(3, 2), |sim| {
        sim.isolate(1);
        sim.change_membership(1, of_voters(&[1, 2, 3]).learners([4]));
        sim.expect("it is in force at once", |sim| sim.status(1).is_some_and(|status| !status.learners.is_empty()))?;
        sim.run_for(ms(20))?;
        restart(sim, 1);
        sim.expect("it is in force after a restart", |sim| has_learners(sim, 1, &[4]))?;
        elect(sim, 2)?;
        write(sim, 2, "that takes its place")?;
        sim.heal_network();
        sim.expect("it is no longer in force", |sim| has_learners(sim, 1, &[]) && voters_at(sim, 1) == [1, 2, 3])?;
        await_converged_on(sim, &[1, 2, 3])?;
        sim.crash_machine(1);
        sim.start(1);
        sim.expect("1 is back", |sim| sim.status(1).is_some_and(|status| !status.voters.is_empty()))?;
        let status = sim.status(1).expect("it runs");
        sim.require(status.learners.is_empty() && voters_at(sim, 1) == [1, 2, 3], "it is not in force after a restart")
    });
}

/// A server that was removed and does not know it campaigns for ever (hashicorp/raft #524).
#[test]
fn unaware_removed_server_causes_no_election() {
    run_led_by_1_on(&cluster_of(4, 0), |sim| {
        sim.isolate(4);
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("4 is removed", |sim| [1, 2, 3].into_iter().all(|id| voters_at(sim, id) == [1, 2, 3]))?;
        write(sim, 1, "without 4")?;
        let term = state_of(sim, 1).term;
        sim.heal_network();
        for number in 0..20 {
            sim.jump_clock(4, TIMEOUT * 2);
            sim.run_for(ms(500))?;
            write(sim, 2, &format!("line {number}"))?;
            sim.require(sim.leader() == Some(1.into()), "1 still leads")?;
        }
        sim.require(
            [1, 2, 3].into_iter().all(|id| sim.observed_state(id).is_some_and(|seen| seen.term == term)),
            "the term stays the same",
        )
    });
}

/// A learner that has become a voter without knowing it is needed for a majority, so it must not refuse to vote.
#[test]
fn server_believing_itself_learner_still_votes() {
    run_led_by_1_on(&cluster_of(3, 1), |sim| {
        sim.change_membership(1, of_voters(&[1, 2, 3]).learners([4]));
        sim.expect("4 learns", |sim| {
            sim.observed_state(4).is_some_and(|seen| seen.role == Role::Learner && seen.last.get() >= 3)
        })?;
        await_converged(sim)?;
        // Let the learner's acknowledgement reach the leader, so that the promotion takes no further entry.
        sim.run_for(ms(100))?;
        let learned = state_of(sim, 4).last;
        intercept_if(sim, InterceptAction::Lost, move |sent| {
            sent.to == 4.into() && carries_entry(sent, |at| at.index > learned)
        });
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.expect("it is a voter", |sim| [1, 2, 3].into_iter().all(|id| voters_at(sim, id) == [1, 2, 3, 4]))?;
        await_converged_on(sim, &[1, 2, 3])?;
        sim.require(state_of(sim, 4).role == Role::Learner, "4 does not know that it is a voter")?;

        // A majority needs three of the four voters.
        sim.crash(1);
        sim.intercept(move |sent| match as_append(sent) {
            Some(message) if sent.to == 4.into() && !message.entries.is_empty() => InterceptAction::Held,
            _ if as_vote(sent).is_some() && sent.from == 4.into() => InterceptAction::Copied,
            _ => InterceptAction::Arrives,
        });
        let leader = sim.await_leader()?;
        sim.require(sim.held().any(|sent| as_vote(sent).is_some() && sent.to == leader), "it voted for the leader")?;
        sim.require(state_of(sim, 4).role == Role::Learner, "4 considers itself a learner")?;
        sim.intercept_nothing();
        write(sim, 2, "with the vote of 4")
    });
}

/// A majority must not depend on a server that has nothing of the log yet.
#[test]
fn majority_never_depends_on_lagging_joiner() {
    run_led_by_1_on(&cluster_of(3, 1), |sim| {
        write(sim, 1, "before")?;
        sim.cut(1, 4);
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.run_for(ms(500))?;
        sim.require(voters_at(sim, 1) == [1, 2, 3], "4 has no vote yet")?;
        // Without the vote of server 4, two servers are a majority. With four voters, they would not be enough.
        sim.isolate(3);
        write(sim, 1, "by 1 and 2")?;
        sim.heal_network();
        sim.expect("4 gets its vote when it has caught up", |sim| voters_at(sim, 1) == [1, 2, 3, 4])?;
        sim.require(sim.observed_state(4).is_some_and(|seen| seen.last >= state_of(sim, 2).commit.prev()), "it has")?;
        require_lines(sim, 4, &["before", "by 1 and 2"], "4 serves")
    });
}

/// Two leaders of different terms each change the membership. The first change is lost, and all members agree on the
/// second.
#[test]
fn competing_membership_changes_converge_on_one() {
    run_led_by_1_on(&cluster_of(3, 2), |sim| {
        sim.cut(1, 2);
        sim.cut(1, 3);
        sim.change_membership(1, of_voters(&[1, 2, 3]).learners([4]));
        sim.expect("1 considers 4 a member", |sim| has_learners(sim, 1, &[4]))?;
        sim.isolate(1);
        elect(sim, 2)?;
        sim.change_membership(2, of_voters(&[2, 3, 5]));
        sim.expect("the second one is in force", |sim| {
            voters_at(sim, 2) == [2, 3, 5] && voters_at(sim, 5) == [2, 3, 5]
        })?;
        write(sim, 5, "in the second membership")?;
        sim.heal_network();
        sim.run_for(TIMEOUT * 10)?;
        sim.require([2, 3, 5].into_iter().all(|id| voters_at(sim, id) == [2, 3, 5]), "it stays in force")?;
        sim.require(sim.leader().is_some_and(|leader| [2, 3, 5].contains(&leader.get())), "one of its voters leads")?;
        let from_first = |sent: &raft_actor::envelope::Envelope| is_link(sent, 1, 4) && as_append(sent).is_some();
        intercept_if(sim, InterceptAction::Copied, move |sent| from_first(sent));
        sim.run_for(TIMEOUT * 10)?;
        sim.require(sim.held().next().is_none(), "1 has no followers")?;
        write(sim, 3, "still in the second")
    });
}

fn await_converged_on(sim: &mut Script, ids: &[u64]) -> ScriptResult {
    sim.expect("they have applied the whole log", |sim| {
        let seen: Vec<_> = ids.iter().filter_map(|id| sim.observed_state(*id)).collect();
        seen.len() == ids.len()
            && seen
                .iter()
                .all(|one| (one.last, one.applied) == (one.commit, one.commit) && one.commit == seen[0].commit)
    })
}

/// A server that was removed and added again has to introduce itself again. Otherwise the others do not record its
/// disk, and it could return with another one and vote.
#[test]
fn server_that_was_added_again_is_known_by_its_disk() {
    run_led_by_1_on(&cluster_of(4, 0), |sim| {
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("4 is removed", |sim| (1..=3).all(|id| voters_at(sim, id) == [1, 2, 3]))?;
        sim.run_for(Duration::from_secs(2))?;
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.expect("4 is back", |sim| (1..=4).all(|id| voters_at(sim, id) == [1, 2, 3, 4]))?;
        write(sim, 4, "through 4")?;
        await_converged(sim)?;
        sim.wipe(4);
        sim.start(4);
        sim.run_for(Duration::from_secs(2))?;
        let why = sim.refusal(4, 1).map(|why| why.to_string()).unwrap_or_default();
        sim.require(why.contains("wiped"), &format!("the leader refuses it: {why:?}"))?;
        write(sim, 2, "without 4")
    });
}

/// A process that dies while it records a peer must end at once, even if it needs its disk for nothing else.
#[test]
fn crash_while_recording_peer_is_recoverable() {
    run_script_on(&cluster_of(3, 1), |sim| {
        // Server 3 learns that server 4 is a member, but does not connect to it. So server 3 does not know the disk of
        // server 4, because the configuration does not contain the disk of a learner.
        sim.cut(4, 3);
        elect_and_converge(sim, 1)?;
        sim.change_membership(1, of_voters(&[1, 2, 3]).learners([4]));
        sim.expect("3 knows that 4 is a member", |sim| has_learners(sim, 3, &[4]))?;
        sim.run_for(Duration::from_secs(1))?;
        sim.kill_after(3, 0);
        sim.run_for(Duration::from_secs(1))?;
        sim.require(sim.is_up(3), "nothing else is written")?;
        sim.heal_network();
        sim.expect("it dies when it first writes something", |sim| !sim.is_up(3))?;
        sim.expect("it is started again", |sim| sim.is_up(3))?;
        await_converged(sim)
    });
}

/// A new server whose disk is emptied before it is a member has lost no vote or acknowledgement that counted. With its
/// second disk it is a normal member, and the check after the faults must accept it as leader.
#[test]
fn joiner_wiped_before_being_added_may_lead() {
    run_script_on(&cluster_of(3, 1), |sim| {
        sim.wipe(4);
        sim.start(4);
        elect_and_converge(sim, 1)?;
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.expect("4 is a voter", |sim| voters_at(sim, 1) == [1, 2, 3, 4] && voters_at(sim, 4) == [1, 2, 3, 4])?;
        await_converged(sim)?;
        sim.transfer_leadership(1, Some(4.into()));
        sim.expect("4 leads", |sim| sim.leader() == Some(4.into()))?;
        sim.stop_new_requests();
        sim.recover(Duration::from_secs(30))
    });
}

/// The network delivers a forwarded membership change once more, after the leader has carried it out and restarted.
/// Meanwhile the change was undone.
#[test]
fn change_repeated_after_restart_is_made_once() {
    run_led_by_1_on(&cluster_of(3, 1), |sim| {
        intercept_if(sim, InterceptAction::Copied, |sent| matches!(sent.body, Body::Forward(_)));
        sim.change_membership(2, of_voters(&[1, 2, 3]).learners([4]));
        sim.expect("4 is a learner", |sim| has_learners(sim, 1, &[4]))?;
        sim.require(sim.held().count() == 1, "the change was forwarded once")?;
        sim.intercept_nothing();
        await_converged(sim)?;
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("4 was removed", |sim| has_learners(sim, 1, &[]))?;
        await_converged(sim)?;
        sim.crash_in_silence(1);
        sim.start(1);
        elect(sim, 1)?;
        await_converged(sim)?;
        sim.send_held();
        sim.run_for(ms(500))?;
        sim.require(has_learners(sim, 1, &[]), "4 is not added again")
    });
}
