//! Rolling upgrades of a state machine whose builds understand different versions of its commands.

use raft_actor::consensus::Role;

use crate::support::*;

/// Returns the version that the group uses, if all running members agree on it.
fn active_version(sim: &Script) -> Option<u32> {
    let statuses = sim.ids().into_iter().filter_map(|id| sim.status(id));
    let mut versions: Vec<u32> = statuses.map(|status| status.commands_version).collect();
    versions.dedup();
    if let [version] = versions[..] { Some(version) } else { None }
}

/// Replaces the first builds of three servers, which know no versions, and waits until the group uses version 1.
fn begin_with_version_1(sim: &mut Script) -> ScriptResult {
    elect_and_converge(sim, 1)?;
    for id in [2, 3, 1] {
        sim.require(active_version(sim) == Some(0), "the group uses no version yet")?;
        replace_build(sim, id, 1)?;
    }
    elect_and_converge(sim, 1)?;
    sim.expect("the group uses version 1", |sim| active_version(sim) == Some(1))
}

/// Replaces the build of a server, and waits until the server runs again.
fn replace_build(sim: &mut Script, id: u64, version: u32) -> ScriptResult {
    sim.crash(id);
    sim.install_version(id, version);
    sim.start(id);
    sim.expect(&format!("n{id} runs again"), |sim| sim.observed_state(id).is_some())
}

/// The simulator's checker also verifies that all members see the same version at each command.
#[test]
fn version_is_used_once_all_members_support_it() {
    run_script_on(&cluster_of(3, 0).allow_mixed_builds(), |sim| {
        begin_with_version_1(sim)?;
        for id in [3, 2, 1] {
            // A server that has restarted applies its log again, and so gets to version 1 a moment later.
            sim.expect("the group still uses version 1", |sim| active_version(sim) == Some(1))?;
            replace_build(sim, id, 2)?;
            write(sim, id, &format!("through {id}"))?;
        }
        sim.expect("the group uses version 2", |sim| active_version(sim) == Some(2))?;
        write(sim, 1, "last")?;
        await_converged(sim)
    });
}

/// A member that is away prevents a newer version of commands, because it could come back with an older build, which
/// would stop applying entries.
#[test]
fn absent_member_holds_version_back() {
    run_script_on(&cluster_of(3, 0).allow_mixed_builds(), |sim| {
        begin_with_version_1(sim)?;
        sim.crash(3);
        replace_build(sim, 2, 2)?;
        replace_build(sim, 1, 2)?;
        elect(sim, 1)?;
        write(sim, 1, "without 3")?;
        sim.run_for(ms(10_000))?;
        sim.require(active_version(sim) == Some(1), "the group still uses version 1")?;
        sim.install_version(3, 2);
        sim.start(3);
        sim.expect("the group uses version 2", |sim| active_version(sim) == Some(2))
    });
}

/// A member whose build is too old for the group's version stops applying, because it would apply later commands
/// differently from the others. As a follower it is still useful.
#[test]
fn downgraded_member_stops_applying_until_upgraded() {
    run_script_on(&cluster_of(3, 0).allow_mixed_builds(), |sim| {
        begin_with_version_1(sim)?;
        write(sim, 1, "under version 1")?;
        replace_build(sim, 3, 0)?;
        let cannot_apply = |sim: &Script| sim.status(3).and_then(|status| status.cannot_apply.clone());
        sim.expect("3 says so", |sim| cannot_apply(sim).is_some())?;
        let reason = cannot_apply(sim).map(|cannot| cannot.reason.to_string()).unwrap_or_default();
        sim.require(
            reason.contains("uses version 1 of its commands, and this build knows them up to version 0"),
            &reason,
        )?;
        // The log of the downgraded server still counts towards a majority.
        sim.crash(2);
        sim.expect("1 leads", |sim| has_role(sim, 1, Role::Leader))?;
        let ticket = begin_write(sim, 1, "with the log of 3");
        sim.expect("it is acknowledged", |sim| is_applied(sim, ticket))?;
        replace_build(sim, 3, 1)?;
        sim.start(2);
        await_converged(sim)?;
        require_lines(sim, 3, &["under version 1", "with the log of 3"], "3 has applied everything")
    });
}
