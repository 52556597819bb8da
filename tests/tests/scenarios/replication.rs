//! Replication of entries.

use raft_actor::consensus::{AppendEntries, LogIndex, Role, Settings};
use raft_simulator::{InterceptAction, SimCluster};

use crate::support::*;

/// Figure 8: an entry of an older term is on a majority, but that does not commit it (§5.4.2).
#[test]
fn older_term_entry_on_majority_can_be_overwritten() {
    // With one entry in each message, an old entry can arrive without the one that would commit it.
    let one_by_one = Settings { append_batch_bytes_max: 1, ..settings() };
    run_led_by_1_on(&SimCluster::of(5).settings(one_by_one), |sim| {
        sim.expect("all have the entry with the first revision", |sim| {
            sim.ids().into_iter().all(|id| sim.status(id).is_some_and(|status| status.revision > 0))
        })?;
        let committed = state_of(sim, 1).commit;

        // (a) S1 leads and replicates an entry to S2 only.
        [3, 4, 5].into_iter().for_each(|other| sim.cut(1, other));
        let lost = begin_write(sim, 1, "of S1");
        sim.run_for(ms(1))?;
        let old = state_of(sim, 1).last;
        sim.expect("S2 has it", |sim| sim.observed_state(2).is_some_and(|seen| seen.last == old))?;
        let first_term = state_of(sim, 1).term;
        sim.run_for(ms(5))?;

        // (b) S1 crashes. S5 is elected by S3 and S4, and has a different entry at that index, which reaches no other
        // server.
        sim.crash_in_silence(1);
        sim.heal_network();
        intercept_if(sim, InterceptAction::Lost, |sent| {
            as_append(sent).is_some_and(|message| !message.entries.is_empty())
        });
        sim.isolate(2);
        elect(sim, 5)?;
        sim.run_for(ms(5))?;
        let overwriting_term = state_of(sim, 5).term;
        sim.crash_in_silence(5);
        sim.heal_network();

        // (c) S1 restarts, is elected, and replicates its old entry to S3 and S4. No entry of its new term arrives.
        intercept_if(sim, InterceptAction::Lost, move |sent| carries_entry(sent, |at| at.term > first_term));
        sim.start(1);
        elect(sim, 1)?;
        sim.expect("S1 knows that the old entry is on a majority", |sim| {
            let holds = |id: u64| durable_terms(sim, id).get(old.get() as usize - 1) == Some(&first_term.get());
            let Some(status) = sim.status(1) else { return false };
            let is_known = |id: u64| status.peers.get(&id.into()).is_some_and(|peer| peer.match_index == old);
            [3, 4].into_iter().all(|id| holds(id) && is_known(id)) && holds(1) && holds(2)
        })?;
        sim.run_for(ms(200))?;
        let commits: Vec<LogIndex> = sim.running().iter().map(|seen| seen.commit).collect();
        sim.require(commits.iter().all(|commit| *commit <= committed), "no server considers the old entry committed")?;

        // (d) S1 crashes again. S5 is elected, also by S2 and S3, and overwrites the entry.
        sim.crash_in_silence(1);
        sim.intercept_nothing();
        sim.start(5);
        sim.expect("S5 runs", |sim| sim.observed_state(5).is_some())?;
        elect(sim, 5)?;
        await_converged(sim)?;
        let overwritten = |id| durable_terms(sim, id).get(old.get() as usize - 1) >= Some(&overwriting_term.get());
        sim.require([2, 3, 4, 5].into_iter().all(overwritten), "the old entry is overwritten everywhere")?;
        sim.require(!is_applied(sim, lost), "no client was told that it was applied")?;
        let lines = read(sim, 5)?;
        sim.require(lines.is_empty(), "it was not applied")
    });
}

/// §5.3: only an entry that conflicts is a reason to truncate the log.
#[test]
fn late_duplicate_append_truncates_nothing() {
    run_led_by_1(3, |sim| {
        intercept_if(sim, InterceptAction::Copied, |sent| as_append(sent).is_some() && is_link(sent, 1, 2));
        write(sim, 1, "first")?;
        sim.intercept_nothing();
        write(sim, 1, "second")?;
        write(sim, 1, "third")?;
        await_converged(sim)?;
        let before = state_of(sim, 2);
        let terms = durable_terms(sim, 2);
        sim.require(
            sim.held().any(|late| !as_append(late).expect("only such").entries.is_empty()),
            "the first is held",
        )?;

        // Server 2 restarts and receives nothing from other servers, so it knows neither what is committed nor what it
        // has acknowledged.
        sim.isolate(2);
        restart(sim, 2);
        sim.expect("2 is back", |sim| {
            sim.observed_state(2).is_some_and(|seen| (seen.last, seen.term) == (before.last, before.term))
        })?;
        sim.send_held();
        sim.run_for(ms(100))?;
        sim.require(sim.observed_state(2).is_some_and(|seen| seen.last == before.last), "the log of 2 is unchanged")?;
        sim.require(durable_terms(sim, 2) == terms, "its disk is unchanged")
    });
}

/// The commit index never decreases, whatever the order in which acknowledgements arrive.
#[test]
fn reordered_acks_commit_monotonically() {
    run_led_by_1(3, |sim| {
        sim.isolate(3);
        intercept_if(sim, InterceptAction::Held, |sent| as_append_reply(sent).is_some());
        let before = state_of(sim, 1).commit;
        let tickets = send_paced(sim, 4, ms(5), |sim, number| begin_write(sim, 1, &format!("line {number}")))?;
        sim.require(sim.held().count() >= 4, "each was acknowledged on its own")?;
        sim.require(state_of(sim, 1).commit == before, "no acknowledgement arrived")?;
        let mut commit = before;
        while sim.held().next().is_some() {
            sim.send_newest_held();
            intercept_if(sim, InterceptAction::Lost, |sent| as_append_reply(sent).is_some());
            sim.run_for(ms(1))?;
            let now = state_of(sim, 1).commit;
            sim.require(now >= commit, "the commit index never decreases")?;
            commit = now;
        }
        sim.require(commit == state_of(sim, 1).last, "all acknowledged entries are committed")?;
        sim.require(tickets.iter().all(|ticket| is_applied(sim, *ticket)), "the clients know")
    });
}

/// A leader decides to send entries to a follower. Before they are read from the log, it steps down, and the next
/// leader overwrites them. Now there are other entries at these indexes, which must not be sent with the old term.
#[test]
fn later_entries_are_never_sent_under_older_term() {
    let one_by_one = Settings { inflight_appends_max: 1, ..settings() };
    run_led_by_1_on(&SimCluster::of(3).settings(one_by_one), |sim| {
        let first_term = state_of(sim, 1).term;
        // When server 1 is paused, one message is on its way to server 3, and three more entries wait behind it.
        sim.cut(1, 2);
        intercept_if(sim, InterceptAction::Held, |sent| is_link(sent, 3, 1));
        for number in 0..4 {
            begin_write(sim, 1, &format!("of the first leader {number}"));
            sim.run_for(ms(3))?;
        }
        sim.pause(1);
        // The first input that server 1 will process is the reply that allows it to send these entries. The second is a
        // message of the new leader.
        sim.send_held();
        sim.run_for(ms(3))?;
        intercept_if(sim, InterceptAction::Copied, |sent| as_append(sent).is_some());
        sim.jump_clock(2, TIMEOUT);
        sim.jump_clock(3, TIMEOUT * 2);
        sim.expect("3 leads", |sim| sim.leader() == Some(3.into()))?;
        for number in 0..4 {
            write(sim, 3, &format!("of the second leader {number}"))?;
        }
        sim.resume(1);
        sim.expect("1 follows", |sim| has_role(sim, 1, Role::Follower))?;
        await_converged(sim)?;
        let sent: Vec<_> = sim.held().filter_map(as_append).collect();
        sim.require(sent.iter().any(|message| message.term > first_term), "3 led in a later term")?;
        let fits = |message: &AppendEntries| message.entries.iter().all(|entry| entry.position.term <= message.term);
        sim.require(sent.into_iter().all(fits), "no message contains an entry of a later term than its own")
    });
}

/// A follower that does not answer gets as many messages as the window allows, and then only heartbeats.
#[test]
fn paused_follower_costs_at_most_one_window() {
    let narrow = Settings { inflight_appends_max: 4, append_batch_bytes_max: 1_000, ..settings() };
    run_led_by_1_on(&SimCluster::of(3).settings(narrow), |sim| {
        sim.pause(3);
        intercept_if(sim, InterceptAction::Copied, |sent| is_link(sent, 1, 3));
        for number in 0..200 {
            write(sim, 1, &format!("{number} {}", "x".repeat(500)))?;
        }
        let with_entries = sim.held().filter(|sent| as_append(sent).is_some_and(|m| !m.entries.is_empty())).count();
        sim.require((1..=4).contains(&with_entries), "the paused follower gets no more than the window allows")?;
        sim.intercept_nothing();
        sim.resume(3);
        await_converged(sim)
    });
}

/// Without a majority, nothing is committed. The requests of clients must not fill the leader's memory.
#[test]
fn stalled_leader_bounds_uncommitted_entries() {
    let tight = Settings { uncommitted_bytes_max: 10_000, ..settings() };
    run_led_by_1_on(&SimCluster::of(3).settings(tight), |sim| {
        let before = state_of(sim, 1).last;
        intercept_if(sim, InterceptAction::Lost, |sent| {
            as_append(sent).is_some_and(|message| !message.entries.is_empty())
        });
        let tickets = send_paced(sim, 100, ms(1), |sim, _| begin_write(sim, 1, &"x".repeat(1_000)))?;
        let leader = state_of(sim, 1);
        sim.require(leader.role == Role::Leader, "it is still in contact with its followers")?;
        let refused = tickets.iter().filter(|ticket| sim.is_done(**ticket)).count();
        sim.require(refused >= 90, "it refused at once what exceeds its limit")?;
        sim.require(leader.last > before, "it accepted some")?;
        sim.intercept_nothing();
        sim.expect("all accepted entries are committed", |sim| {
            tickets.iter().all(|ticket| sim.is_done(*ticket))
                && sim.observed_state(1).is_some_and(|s| s.commit == s.last)
        })
    });
}

/// A server that lacks committed entries must not be elected while the leader is cut off from it.
#[test]
fn follower_whose_log_is_behind_is_not_elected() {
    run_led_by_1(3, |sim| {
        sim.isolate(3);
        write(sim, 1, "that 3 does not have")?;
        sim.crash(1);
        sim.heal_network();
        for _ in 0..5 {
            sim.jump_clock(3, TIMEOUT * 2);
            sim.run_for(ms(50))?;
            sim.require(sim.leader() != Some(3.into()), "3 does not lead")?;
        }
        sim.expect("2 leads", |sim| sim.leader() == Some(2.into()))?;
        require_lines(sim, 2, &["that 3 does not have"], "nothing is lost")
    });
}
