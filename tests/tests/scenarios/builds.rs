//! A simulated cluster treats the builds of a script as a real cluster treats executables.

use crate::support::*;

fn build_in_charge(sim: &Script, node: u64) -> Option<String> {
    sim.status(node)?.builds.as_ref()?.in_charge.clone()
}

fn is_standby(sim: &Script, node: u64) -> bool {
    sim.status(node).is_some_and(|status| status.builds.as_ref().is_some_and(|builds| builds.is_standby))
}

fn restart_with_other_build(sim: &mut Script, node: u64) -> ScriptResult {
    sim.install_build::<String>(node, Journal::default);
    restart(sim, node);
    sim.expect("the server runs again", |sim| sim.status(node).is_some())
}

#[test]
fn installed_build_stands_by_until_most_voters_have_it() {
    run_led_by_1(3, |sim| {
        sim.expect("a build is in charge", |sim| build_in_charge(sim, 3).is_some())?;
        let old = build_in_charge(sim, 3);
        write(sim, 1, "before")?;
        restart_with_other_build(sim, 3)?;
        sim.expect("n3 stands by", |sim| is_standby(sim, 3))?;
        write(sim, 3, "through the standby")?;
        restart_with_other_build(sim, 2)?;
        sim.expect("the new build takes charge", |sim| build_in_charge(sim, 3) != old && !is_standby(sim, 3))?;
        sim.expect("n1 stands by", |sim| is_standby(sim, 1))?;
        write(sim, 1, "after")?;
        require_lines(sim, 2, &["before", "through the standby", "after"], "the state has passed")
    });
}

#[test]
fn installed_build_applies_commands_if_builds_may_mix() {
    run_led_by_1_on(&cluster_of(3, 0).allow_mixed_builds(), |sim| {
        restart_with_other_build(sim, 3)?;
        write(sim, 3, "line")?;
        await_converged(sim)?;
        sim.require(build_in_charge(sim, 3).is_none() && !is_standby(sim, 3), "no build is in charge")
    });
}
