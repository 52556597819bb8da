//! The scenes with unequal distances, and with paths that lose only some of the traffic. They check while the trouble lasts.

use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_simulator::Violation;

use super::leadership::GROUPS;
use super::{CheckResult, PROGRESS, SECOND, Scene};

const IS_NEAR: &str = "leader_is_near";
/// The largest frame that passes a tunnel.
const TUNNEL_BYTES: u64 = 1_400;

/// Moves a minority of the servers away, and restarts them with this priority. Returns them, and the round trip to them.
fn move_minority_away(scene: &mut Scene<'_>, priority: u8) -> Result<(Vec<NodeId>, Duration), Violation> {
    let round_trip = scene.millis(&[15, 40, 70, 100]);
    let mut near = scene.sim.ids();
    let mut distant = Vec::new();
    while distant.len() + 2 < near.len() {
        distant.push(near.remove(scene.chance.between(0..=near.len() as u64 - 1) as usize));
    }
    for &far in &distant {
        near.iter().for_each(|other| scene.sim.set_distance(far, *other, round_trip / 2));
        scene.sim.crash(far);
        scene.sim.set_election_priority(far, priority);
        scene.sim.start(far);
    }
    scene.sim.run_for(4 * SECOND)?;
    Ok((distant, round_trip))
}

fn make_leader(scene: &mut Scene<'_>, node: NodeId) -> CheckResult {
    scene.sim.await_leader()?;
    scene.sim.transfer_leadership(node, Some(node));
    scene.sim.expect("the operator's choice leads", |sim| sim.leader() == Some(node))?;
    scene.write_within(node, 1, 2 * SECOND)
}

/// However a near leader ends, another near member follows within a few round trips. An operator can still choose a distant one.
pub(super) fn distant_minority(scene: &mut Scene<'_>) -> CheckResult {
    let priority = *scene.chance.pick(&[0, 2]);
    let (distant, round_trip) = move_minority_away(scene, priority)?;
    let near = Vec::from_iter(scene.sim.ids().into_iter().filter(|id| !distant.contains(id)));
    for _ in 0..4 {
        let leader = *scene.chance.pick(&near);
        make_leader(scene, leader)?;
        let idle = scene.chance.between(300..=4_000);
        scene.sim.run_for(Duration::from_millis(idle))?;
        match scene.chance.between(0..=2) {
            0 => _ = scene.sim.transfer_leadership(leader, None),
            1 => _ = scene.sim.shut_down(leader),
            _ => scene.sim.crash(leader),
        }
        // The distant members notice a crash after one and a half round trips. Then come a turn, the pre-vote and the vote.
        let limit = 4 * round_trip + SECOND * 2 / 5;
        let is_replaced = scene.sim.run_until(limit, |sim| sim.leader().is_some_and(|new| new != leader))?;
        scene.ensure(PROGRESS, is_replaced, &format!("n{leader} is replaced within {limit:?}"))?;
        scene.ensure(IS_NEAR, scene.sim.leader().is_some_and(|new| near.contains(&new)), "a near member leads")?;
        scene.sim.run_for(2 * SECOND)?;
        scene.sim.start(leader);
        scene.sim.run_for(2 * SECOND)?;
    }
    make_leader(scene, distant[0])?;
    let term = scene.term();
    // A read does not wait for the confirmation of an earlier one.
    scene.sim.read(distant[0], ());
    scene.sim.run_for(Duration::from_millis(2))?;
    let read = scene.sim.read(distant[0], ()).expect("the server runs");
    scene.await_answer(read, round_trip + Duration::from_millis(10))?;
    scene.keep_writing(near[0], 10 * SECOND, 3 * round_trip + SECOND / 10)?;
    scene.ensure_elections(term, 0)
}

/// The leaders of many groups spread over the near hosts alone, and stay there when one of those stops.
pub(super) fn groups_avoid_a_distant_host(scene: &mut Scene<'_>) -> CheckResult {
    let (distant, _) = move_minority_away(scene, 0)?;
    scene.sim.run_for(15 * SECOND)?;
    let count_led_by = |scene: &mut Scene<'_>, host| {
        let leads = |group: &u64| {
            scene.sim.select_group(*group);
            scene.sim.leader() == Some(host)
        };
        (1..=GROUPS).filter(leads).count() as u64
    };
    let stopped = scene.any_but(distant[0]);
    let led = [distant[0], stopped].map(|host| count_led_by(scene, host));
    scene.ensure(
        IS_NEAR,
        led[0] == 0 && led[1].abs_diff(GROUPS / 2) <= 1,
        &format!("{led:?} are none and about half"),
    )?;
    scene.sim.shut_down(stopped);
    scene.sim.run_for(SECOND)?;
    let led = count_led_by(scene, distant[0]);
    scene.ensure(IS_NEAR, led == 0, &format!("the distant host leads none of the groups, and not {led}"))
}

/// One server's large frames are dropped. As a leader it gives way, unless the others are no majority. As a follower it harms no write.
pub(super) fn tunnel(scene: &mut Scene<'_>) -> CheckResult {
    scene.sim.run_for(6 * SECOND)?;
    let leader = scene.sim.await_leader()?;
    let follower = scene.any_but(leader);
    let term = scene.term();
    let others = Vec::from_iter(scene.sim.ids().into_iter().filter(|id| ![leader, follower].contains(id)));
    let case = scene.chance.between(0..=3);
    let behind = if case == 0 { follower } else { leader };
    let is_one_way = behind == leader && scene.chance.happens(500_000);
    for other in scene.sim.ids() {
        scene.sim.limit_frames(behind, other, Some(TUNNEL_BYTES));
        scene.sim.limit_frames(other, behind, (!is_one_way).then_some(TUNNEL_BYTES));
    }
    scene.write(leader, 2 * TUNNEL_BYTES);
    if case == 0 {
        scene.keep_writing(leader, 15 * SECOND, SECOND / 10)?;
        return scene.ensure_elections(term, 0);
    }
    if case == 1 {
        others.iter().take(others.len() / 2 + 1).for_each(|id| scene.sim.crash(*id));
        scene.sim.run_for(15 * SECOND)?;
        return scene.ensure("slow_is_not_dead", scene.sim.leader() == Some(leader), "the only possible leader stays");
    }
    // The leader waits for three election timeouts. The others then need up to two more, and may split their votes.
    let limit = 10 * SECOND;
    let is_replaced = scene.sim.run_until(limit, |sim| sim.leader().is_some_and(|new| new != leader))?;
    scene.ensure(PROGRESS, is_replaced, &format!("n{leader} is replaced within {limit:?}"))?;
    let term = scene.term();
    for _ in 0..20 {
        scene.write_within(follower, 2 * TUNNEL_BYTES, SECOND)?;
        scene.sim.run_for(SECOND)?;
    }
    scene.ensure_elections(term, 0)?;
    scene.sim.ids().into_iter().for_each(|other| {
        scene.sim.limit_frames(leader, other, None);
        scene.sim.limit_frames(other, leader, None);
    });
    scene.sim.run_for(4 * SECOND)?;
    make_leader(scene, leader)
}

/// A firewall forgets the connections of one server, or all of them. New ones work, so writes succeed after a few election timeouts.
pub(super) fn firewall_forgets(scene: &mut Scene<'_>) -> CheckResult {
    let ids = scene.sim.ids();
    let only = scene.chance.happens(500_000).then(|| *scene.chance.pick(&ids));
    for &one in ids.iter().filter(|id| only.is_none_or(|only| only == **id)) {
        ids.iter().filter(|other| **other != one).for_each(|other| scene.sim.kill_connections_in_silence(one, *other));
    }
    // A forwarded write that is lost may have been applied, so its caller learns nothing. A quiescent group notices the loss with it.
    ids.iter().for_each(|id| _ = scene.write(*id, 1));
    scene.sim.run_for(4 * SECOND)?;
    ids.iter().try_for_each(|id| scene.write_within(*id, 1, 5 * SECOND))
}
