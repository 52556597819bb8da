//! Members that return with an empty disk. The other members must agree on whether such a member counts, even if some
//! of them have never met its old disk.

use raft_actor::consensus::{Role, Settings};
use raft_simulator::SimCluster;

use crate::support::*;

fn is_refused_as_wiped(sim: &Script, from: u64, to: u64) -> bool {
    sim.refusal(from, to).is_some_and(|why| why.to_string().contains("wiped"))
}

/// Server 3 joins the cluster, and server 2 never connects to it. Then the following happens:
///
/// 1. Server 2 leads. Server 3 votes for server 1 in a later term, and server 2 does not notice that.
/// 2. Server 3 returns with an empty disk. It is the first disk of server 3 that server 2 meets.
/// 3. If server 2 counted this disk, servers 2 and 3 would commit entries that the leader of the later term lacks.
#[test]
fn new_leader_does_not_count_replaced_disk() {
    // With a long election timeout, server 2 keeps the leadership long enough while the clocks of the others jump.
    let patient = Settings { election_timeout_ms_min: 3000, ..settings() };
    let cluster: SimCluster<Journal> = SimCluster::of(2).joiners(1).settings(patient);
    run_script_on(&cluster, |sim| {
        cut_both_directions(sim, 2, 3);
        elect_and_converge(sim, 1)?;
        sim.change_membership(1, of_voters(&[1, 2, 3]));
        sim.expect("3 has a vote", |sim| (1..=3).all(|id| voters_at(sim, id) == [1, 2, 3]))?;
        sim.transfer_leadership(1, Some(2.into()));
        sim.expect("2 leads", |sim| sim.leader() == Some(2.into()))?;
        write(sim, 2, "under 2")?;

        cut_both_directions(sim, 1, 2);
        sim.jump_clock(3, ms(4000));
        sim.jump_clock(1, ms(4000));
        elect(sim, 1)?;
        sim.wipe(3);
        cut_both_directions(sim, 1, 3);
        sim.heal(2, 3);
        sim.heal(3, 2);
        sim.start(3);
        sim.require(has_role(sim, 2, Role::Leader), "2 has not noticed")?;
        let ticket = begin_write(sim, 2, "on 2 and the empty disk");
        sim.expect("2 refuses 3", |sim| is_refused_as_wiped(sim, 3, 2))?;
        sim.expect("2 is alone", |sim| sim.observed_state(2).is_some_and(|seen| seen.role != Role::Leader))?;
        sim.require(!is_applied(sim, ticket), "nothing was acknowledged")?;

        sim.heal_network();
        elect(sim, 1)?;
        write(sim, 1, "under 1")?;
        require_lines(sim, 2, &["under 2", "under 1"], "nothing else is there")?;
        // Server 3 counts again only after it was removed and added again.
        sim.change_membership(1, of_voters(&[1, 2]));
        sim.expect("3 is removed", |sim| [1, 2].iter().all(|id| voters_at(sim, *id) == [1, 2]))?;
        sim.run_for(ms(7000))?;
        let leader = sim.await_leader()?.get();
        sim.change_membership(leader, of_voters(&[1, 2, 3]));
        sim.expect("3 is back", |sim| (1..=3).all(|id| voters_at(sim, id) == [1, 2, 3]))?;
        await_converged(sim)
    });
}

/// A new server loses its disk before it becomes a voter. The leader knows the old disk, and continues without the
/// server. The next leader has never met the old disk, and accepts the new one. From then on, the new disk counts for
/// all members.
#[test]
fn wiped_joiner_votes_with_disk_that_caught_up() {
    run_script_on(&cluster_of(3, 1), |sim| {
        cut_both_directions(sim, 2, 4);
        elect_and_converge(sim, 1)?;
        write(sim, 1, "for all")?;
        sim.slow_disk(4, ms(200));
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.expect("4 has begun to catch up", |sim| {
            sim.durable(4).is_ok_and(|log| log.state(1.into()).last().index.get() > 0)
        })?;
        sim.require(voters_at(sim, 1) == [1, 2, 3], "4 is not a voter yet")?;
        sim.wipe(4);
        sim.heal_disk(4);
        sim.start(4);
        sim.heal_network();
        sim.expect("4 gets its vote", |sim| (1..=4).all(|id| voters_at(sim, id) == [1, 2, 3, 4]))?;
        await_converged(sim)?;
        sim.crash_in_silence(1);
        write(sim, 3, "with 4, or there is no majority")?;
        sim.start(1);
        await_converged(sim)?;
        // Servers 1 and 3 have met the first disk of server 4, but that no longer matters.
        sim.crash_in_silence(2);
        elect(sim, 4)?;
        write(sim, 1, "under 4")?;
        sim.wipe(4);
        sim.start(4);
        sim.start(2);
        sim.await_leader()?;
        sim.expect("all know the disk that counts", |sim| (1..=3).all(|id| is_refused_as_wiped(sim, 4, id)))
    });
}

/// Server 3 has returned with an empty disk, which is not accepted. The leader still relies on what server 3 reported
/// with its old disk. So it tells server 3 to campaign, which has no effect.
#[test]
fn transfer_to_wiped_server_keeps_the_leader() {
    run_led_by_1(3, |sim| {
        write(sim, 1, "which 3 has on its disk")?;
        await_converged(sim)?;
        // The leader also has to get the acknowledgement of 3.
        sim.run_for(TIMEOUT / 2)?;
        let term = state_of(sim, 1).term;
        sim.wipe(3);
        sim.start(3);
        sim.expect("3 hears the leader", |sim| {
            sim.durable(3).is_ok_and(|log| log.state(1.into()).hard_state().term == term)
        })?;
        sim.expect("the leader refuses 3", |sim| is_refused_as_wiped(sim, 3, 1))?;
        assert!(sim.transfer_leadership(1, Some(3.into())), "1 runs");
        sim.expect("the transfer is over", |sim| sim.situations().transfer_timed_out == 1)?;
        sim.require(sim.situations().told_to_campaign > 0, "3 was told")?;
        sim.require(
            sim.observed_state(1).map(|seen| (seen.role, seen.term)) == Some((Role::Leader, term)),
            "1 still leads",
        )?;
        write(sim, 1, "under 1")?;
        sim.require(sim.observed_state(3).is_some_and(|seen| seen.applied.get() == 0), "3 gets no entries")
    });
}

/// The old disk holds every entry of the idle group, so it looks as if it had caught up.
#[test]
fn wiped_learner_is_promoted_with_its_new_disk() {
    run_led_by_1_on(&cluster_of(3, 1), |sim| {
        sim.change_membership(1, of_voters(&[1, 2, 3]).learners([4]));
        sim.expect("4 is a learner", |sim| voters_at(sim, 4) == [1, 2, 3])?;
        await_converged(sim)?;
        // Let the learner's acknowledgement reach the leader.
        sim.run_for(ms(100))?;
        sim.wipe(4);
        sim.change_membership(1, of_voters(&[1, 2, 3, 4]));
        sim.run_for(ms(2000))?;
        sim.require(voters_at(sim, 1) == [1, 2, 3], "the lost disk gets no vote")?;
        sim.start(4);
        sim.expect("4 has a vote", |sim| [1, 4].iter().all(|id| voters_at(sim, *id) == [1, 2, 3, 4]))?;
        sim.crash_in_silence(3);
        write(sim, 1, "with the new disk, or there is no majority")
    });
}
