//! Members that a cluster adds and replaces without an operator.

use crate::support::*;

/// Returns the voters that the leader knows, or none while they change.
fn voters(sim: &Script) -> Vec<u64> {
    let leader = sim.leader().and_then(|leader| sim.status(leader)).filter(|leader| leader.changing_to.is_none());
    leader.map(|leader| leader.voters.iter().map(|id| id.get()).collect()).unwrap_or_default()
}

#[test]
fn single_node_cluster_adds_pending_servers() {
    run_script_on(&cluster_of(1, 2).add_nodes(true), |sim| {
        sim.await_leader()?;
        write(sim, 1, "alone")?;
        sim.expect("all are voters", |sim| voters(sim) == [1, 2, 3])?;
        await_converged(sim)?;
        sim.crash_in_silence(1);
        write(sim, 2, "without the founder")?;
        require_lines(sim, 3, &["alone", "without the founder"], "nothing is lost")
    });
}

#[test]
fn removed_running_server_is_not_readded() {
    run_script_on(&cluster_of(3, 1).add_nodes(true), |sim| {
        sim.expect("server 4 is a voter", |sim| voters(sim) == [1, 2, 3, 4])?;
        await_converged(sim)?;
        sim.change_membership(1, raft_actor::DesiredMembership::of_voters([1, 2, 3]));
        sim.expect("it is removed", |sim| voters(sim) == [1, 2, 3])?;
        sim.run_for(ms(20_000))?;
        sim.require(voters(sim) == [1, 2, 3], "an operator's removal lasts")
    });
}

/// A server that loses its disk has forgotten its votes. So it must be removed before it can join again with the same
/// id and its new disk.
#[test]
fn member_with_replaced_disk_rejoins_automatically() {
    run_script_on(&cluster_of(3, 1).add_nodes(true), |sim| {
        sim.expect("server 4 is a voter", |sim| voters(sim) == [1, 2, 3, 4])?;
        write(sim, 1, "on the old disk")?;
        sim.wipe(4);
        sim.run_for(ms(20_000))?;
        sim.require(voters(sim) == [1, 2, 3, 4], "it may still come back with its old disk")?;
        sim.start(4);
        sim.expect("the old disk is removed", |sim| voters(sim) == [1, 2, 3])?;
        sim.expect("the new disk has a vote", |sim| voters(sim) == [1, 2, 3, 4])?;
        await_converged(sim)?;
        sim.crash_in_silence(1);
        write(sim, 2, "with the new disk, or there is no majority")
    });
}

#[test]
fn pending_server_replaces_dead_voter() {
    run_script_on(&cluster_of(3, 2).replace_after(ms(30_000)), |sim| {
        sim.await_leader()?;
        write(sim, 1, "under three")?;
        sim.run_for(ms(60_000))?;
        sim.require(voters(sim) == [1, 2, 3], "all voters are there, so the others wait")?;
        sim.crash_in_silence(3);
        sim.run_for(ms(20_000))?;
        sim.require(voters(sim) == [1, 2, 3], "it may come back")?;
        sim.expect("server 4 takes its place", |sim| voters(sim) == [1, 2, 4])?;
        await_converged(sim)?;
        sim.crash_in_silence(1);
        write(sim, 2, "with the new voter, or there is no majority")?;
        sim.run_for(ms(30_000))?;
        sim.expect("server 5 takes the next place", |sim| voters(sim) == [2, 4, 5])?;
        await_converged(sim)?;
        sim.start(3);
        sim.expect("server 3 learns that it was replaced", |sim| sim.status(3).is_some_and(|status| status.was_removed))
    });
}
