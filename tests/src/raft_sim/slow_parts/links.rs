//! The scenes with limited links.

use std::time::Duration;

use raft_actor::handle::SlowPart;

use super::{CheckResult, PROGRESS, SECOND, Scene};

/// Limits all links. Returns a function that says how long some bytes take on one of them.
fn limit_links(scene: &mut Scene<'_>, bytes_per_second: u64, one_way: Duration) -> impl Fn(u64) -> Duration + use<> {
    for from in scene.sim.ids() {
        for to in scene.sim.ids() {
            scene.sim.set_bandwidth(from, to, Some(bytes_per_second));
            scene.sim.set_distance(from, to, one_way);
        }
    }
    move |bytes| Duration::from_micros(bytes * 1_000_000 / bytes_per_second)
}

/// Clients write much more at once than the links carry in an election timeout. They get four fifths of the bandwidth, while
/// reads stay quick and both groups keep their leaders.
pub(super) fn large_writes(scene: &mut Scene<'_>) -> CheckResult {
    const TOTAL_BYTES: u64 = 1_200_000;
    let rate = scene.chance.between(80_000..=200_000);
    let one_way = scene.millis(&[0, 5, 40]);
    let time_of = limit_links(scene, rate, one_way);
    // The largest command takes longer than a leader waits for entries that do not arrive.
    let bytes = *scene.chance.pick(&[10_000, 60_000, 300_000, 600_000]);
    let terms = [2, 1].map(|group| {
        scene.sim.select_group(group);
        (group, scene.term())
    });
    let leader = scene.sim.await_leader()?;
    let began = scene.sim.now();
    let follower = scene.any_but(leader);
    let mut is_named = false;
    let writes: Vec<_> = (0..TOTAL_BYTES / bytes).map(|_| scene.write(leader, bytes)).collect();
    let limit = time_of(TOTAL_BYTES) * 5 / 4;
    while !writes.iter().all(|write| scene.sim.is_done(*write)) && scene.sim.now() < began + limit {
        let read = scene.sim.read(leader, ()).expect("the server runs");
        scene.await_answer(read, 4 * one_way + SECOND / 20)?;
        scene.sim.run_for(SECOND / 5)?;
        let backlog = scene.sim.link_backlog(leader, follower);
        // The first window is sent before anything is measured.
        let is_short = backlog <= time_of(2 * bytes.max(70_000)) + SECOND || scene.sim.now() < began + time_of(270_000);
        scene.ensure(
            "queues_stay_short",
            is_short,
            &format!("{backlog:?} is a short queue for commands of {bytes} bytes"),
        )?;
        is_named |= scene.names(leader, follower, SlowPart::Link);
    }
    writes.into_iter().try_for_each(|write| scene.await_answer(write, Duration::ZERO))?;
    scene.ensure("slow_part_is_named", is_named, "the leader names its link")?;
    terms.into_iter().try_for_each(|(group, term)| {
        scene.sim.select_group(group);
        scene.ensure_elections(term, 0)
    })
}

/// A member needs a snapshot, which takes so long that the leader takes several more meanwhile. The writes use two fifths of
/// the link, and the member catches up with the rest of it.
pub(super) fn snapshot_during_writes(scene: &mut Scene<'_>) -> CheckResult {
    const STATE_BYTES: u64 = 300_000;
    let leader = scene.sim.await_leader()?;
    let term = scene.term();
    let member = scene.any_but(leader);
    scene.sim.crash(member);
    scene.write_within(leader, STATE_BYTES, SECOND)?;
    scene.sim.run_for(2 * SECOND)?;
    let rate = scene.chance.between(40_000..=100_000);
    let time_of = limit_links(scene, rate, Duration::ZERO);
    scene.sim.start(member);
    let began = scene.sim.now();
    let limit = 3 * time_of(STATE_BYTES) + 2 * SECOND;
    let applied = |scene: &Scene<'_>, node| scene.sim.observed_state(node).map(|seen| seen.applied);
    loop {
        let goal = applied(scene, leader);
        scene.write(leader, rate / 5);
        scene.sim.run_for(SECOND / 2)?;
        if applied(scene, member) >= goal {
            return scene.ensure_elections(term, 0);
        }
        scene.ensure(PROGRESS, scene.sim.now() < began + limit, &format!("n{member} catches up within {limit:?}"))?;
    }
}
