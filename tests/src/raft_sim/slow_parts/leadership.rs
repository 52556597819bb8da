//! The scenes with slow disks and state machines, and who leads in them.

use std::time::Duration;

use raft_actor::consensus::{Message, NodeId};
use raft_actor::envelope::Body;
use raft_actor::handle::SlowPart;
use raft_simulator::{InterceptAction, Violation};

use super::{CAN_SERVE, CheckResult, PROGRESS, SECOND, Scene};

/// Number of groups when a host stops.
pub(super) const GROUPS: u64 = 12;
/// After this time, the selected voter of each group leads.
const SPREAD_AFTER: Duration = Duration::from_secs(6);

/// Kills the leader, and returns it and its successor, which has to be elected within `limit`.
fn replace_leader(scene: &mut Scene<'_>, limit: Duration) -> Result<(NodeId, NodeId), Violation> {
    let leader = scene.sim.await_leader()?;
    if scene.chance.happens(500_000) {
        scene.sim.crash(leader)
    } else {
        scene.sim.crash_in_silence(leader)
    }
    let is_replaced = scene.sim.run_until(limit, |sim| sim.leader().is_some())?;
    scene.ensure(PROGRESS, is_replaced, &format!("n{leader} is replaced within {limit:?}"))?;
    Ok((leader, scene.sim.await_leader()?))
}

/// All disks are slow, and the leader stays. When it dies, the others elect one, also if a minority of them is fast again.
/// Once all are fast, elections take their usual time.
pub(super) fn slow_disks(scene: &mut Scene<'_>) -> CheckResult {
    let sync = scene.millis(&[400, 1_200, 1_900, 3_000, 5_000]);
    let ids = scene.sim.ids();
    let leader = scene.sim.await_leader()?;
    let term = scene.term();
    ids.iter().for_each(|id| scene.sim.slow_disk(*id, sync));
    // The second write waits for the sync of the first one.
    scene.write(leader, 1);
    scene.sim.run_for(SECOND / 10)?;
    scene.keep_writing(leader, 7 * SECOND, 2 * sync + SECOND / 10)?;
    scene.ensure_elections(term, 0)?;
    let follower = scene.any_but(leader);
    scene.ensure(
        "slow_part_is_named",
        scene.names(leader, follower, SlowPart::Disk),
        "the leader names a slow disk",
    )?;
    for _ in 0..scene.chance.between(0..=ids.len() as u64 / 2) {
        let fast = scene.any_but(leader);
        scene.sim.heal_disk(fast);
    }
    replace_leader(scene, 12 * sync + 10 * SECOND)?;
    // A slow leader may still give way to a fast one.
    let began = scene.sim.now();
    while scene.write_within(follower, 1, 12 * sync + 10 * SECOND).is_err() {
        scene.ensure(PROGRESS, scene.sim.now() < began + 12 * sync + 10 * SECOND, "a write is applied")?;
    }
    scene.ensure_elections(term, 5)?;
    ids.iter().for_each(|id| scene.sim.heal_disk(*id));
    scene.sim.start(leader);
    scene.sim.run_for(2 * sync + 2 * SECOND)?;
    scene.keep_writing(follower, SECOND, 4 * sync + 5 * SECOND)?;
    replace_leader(scene, 7 * SECOND).map(drop)
}

/// The leader's disk or state machine gets slow. It hands over once, and gets the leadership back neither by itself nor by
/// request. If each successor gets slow in its place, the leadership does not circle.
pub(super) fn slow_leader(scene: &mut Scene<'_>) -> CheckResult {
    scene.sim.run_for(SPREAD_AFTER)?;
    let slow = scene.sim.await_leader()?;
    let term = scene.term();
    let delay = scene.millis(&[250, 400, 700]);
    let client = scene.any_but(slow);
    let part = *scene.chance.pick(&[SlowPart::Disk, SlowPart::StateMachine]);
    if part == SlowPart::Disk {
        scene.sim.slow_disk(slow, delay)
    } else {
        scene.sim.slow_machine(slow, delay)
    }
    let end = scene.sim.now() + 10 * SECOND;
    while scene.sim.now() < end {
        scene.write(client, 1);
        scene.sim.run_for(delay)?;
    }
    let leader = scene.sim.await_leader()?;
    scene.ensure(CAN_SERVE, leader != slow, &format!("n{slow} has handed over"))?;
    scene.ensure("slow_part_is_named", scene.names(leader, slow, part), "the leader names the slow part")?;
    scene.sim.transfer_leadership(client, Some(slow));
    scene.keep_writing(client, 6 * SECOND, SECOND / 10)?;
    scene.ensure_elections(term, 1)?;
    for _ in 0..if part == SlowPart::Disk { 60 } else { 0 } {
        let leader = scene.sim.await_leader()?;
        scene.sim.ids().into_iter().for_each(|id| scene.sim.heal_disk(id));
        scene.sim.slow_disk(leader, SECOND / 5);
        scene.write(leader, 1);
        scene.sim.run_for(SECOND * 2 / 3)?;
    }
    scene.ensure_elections(term, scene.sim.ids().len() as u64 - 1)
}

/// A restarted member needs minutes for its log. It does not become the leader, however the present one ends.
pub(super) fn replaying_member(scene: &mut Scene<'_>) -> CheckResult {
    let leader = scene.sim.await_leader()?;
    let member = scene.any_but(leader);
    scene.sim.crash(member);
    scene.sim.start(member);
    scene.sim.slow_machine(member, 60 * SECOND);
    scene.keep_writing(leader, 3 * SECOND, SECOND / 10)?;
    if scene.chance.happens(500_000) {
        // A leader of an older build reads no reports. So the member has to refuse by itself.
        scene.sim.intercept(move |envelope| match &envelope.body {
            Body::ForwardReply(reply)
                if envelope.from == member
                    && reply.outcomes.iter().flatten().any(|item| item.starts_with(b"\x81\xa5Speed")) =>
            {
                InterceptAction::Lost
            }
            _ => InterceptAction::Arrives,
        });
        scene.keep_writing(leader, 4 * SECOND, SECOND / 10)?;
    }
    scene.sim.transfer_leadership(leader, Some(member));
    scene.keep_writing(leader, SECOND, SECOND / 10)?;
    if scene.chance.happens(300_000) {
        scene.sim.shut_down(leader);
        scene.sim.run_for(SECOND / 2)?;
    } else {
        replace_leader(scene, 7 * SECOND)?;
    }
    scene.ensure(
        CAN_SERVE,
        scene.sim.leader().is_some_and(|new| new != member && new != leader),
        "a quick member leads",
    )
}

/// The voter that should lead an idle group has a slow disk, which deposes no leader. Or it gets no votes, so that each
/// attempt costs two elections, and the attempts become rare.
pub(super) fn selected_voter_cannot_win(scene: &mut Scene<'_>) -> CheckResult {
    scene.sim.run_for(SPREAD_AFTER)?;
    let selected = scene.sim.await_leader()?;
    scene.sim.transfer_leadership(selected, None);
    scene.sim.run_for(SECOND)?;
    let term = scene.term();
    if scene.chance.happens(500_000) || scene.sim.ids().len() > 3 {
        let sync = scene.millis(&[700, 3_000]);
        scene.sim.slow_disk(selected, sync);
        scene.sim.run_for(20 * SECOND)?;
        scene.ensure_elections(term, 0)?;
        scene.sim.heal_disk(selected);
        let leads = scene.sim.run_until(20 * SECOND, |sim| sim.leader() == Some(selected))?;
        return scene.ensure(PROGRESS, leads, "the selected voter leads once it is fast");
    }
    scene.sim.intercept(move |envelope| match envelope.body {
        Body::Raft(Message::RequestVoteReply(_) | Message::PreVoteReply(_)) if envelope.to == selected => {
            InterceptAction::Lost
        }
        _ => InterceptAction::Arrives,
    });
    scene.sim.run_for(90 * SECOND)?;
    // Each of the two other members tries at once, and after 6, 18 and 42 seconds. Two votes may be split.
    scene.ensure_elections(term, 2 * 4 * 2 + 2)
}

/// A host that stops divides its groups between the other two.
pub(super) fn host_stops(scene: &mut Scene<'_>) -> CheckResult {
    scene.sim.run_for(SPREAD_AFTER)?;
    let host = NodeId::from(scene.chance.between(1..=3));
    let other = scene.any_but(host);
    scene.sim.shut_down(host);
    scene.sim.run_for(SECOND / 2)?;
    let leads = |group: &u64| {
        scene.sim.select_group(*group);
        scene.sim.leader() == Some(other)
    };
    let led = (1..=GROUPS).filter(leads).count() as u64;
    scene.ensure(CAN_SERVE, led.abs_diff(GROUPS / 2) <= 1, &format!("{led} groups at n{other} are about half"))
}
