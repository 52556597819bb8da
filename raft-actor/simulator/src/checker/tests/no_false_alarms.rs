//! The checker accepts everything that correct cores do, whatever faults occur.

use raft_actor::consensus::Settings;
use raft_test_support::length::{is_short_run, scaled};

use super::model_cluster::ModelCluster;
use super::node;
use crate::checker::RareSituationCounts;

/// A generator of small pseudorandom numbers.
struct TestRng(u64);

impl TestRng {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % n
    }

    fn one_of<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        let count = u64::try_from(all.len()).unwrap();
        (count > 0).then(|| all[usize::try_from(self.below(count)).unwrap()])
    }
}

fn run_random_event(world: &mut ModelCluster, rng: &mut TestRng) -> Result<(), crate::checker::Violation> {
    let up = world.running_ids();
    match rng.below(1000) {
        0..600 if !world.network.is_empty() => {
            let place = rng.below(4.min(world.network.len() as u64)) as usize;
            let envelope = world.network.remove(place).unwrap();
            match rng.below(30) {
                0 => Ok(()),
                1 => {
                    world.network.push_back(envelope.clone());
                    world.deliver(envelope)
                }
                _ => world.deliver(envelope),
            }
        }
        0..700 => {
            let Some(n) = up.iter().copied().min_by_key(|n| world.raft(*n).next_deadline()) else { return Ok(()) };
            world.fire_deadline(n)
        }
        700..900 => {
            let n = if rng.below(5) == 0 { rng.one_of(&up) } else { world.leader() };
            let Some(n) = n else { return Ok(()) };
            match rng.below(6) {
                0 => world.read(n),
                1..3 => world.read_by_lease(n),
                _ => world.propose(n, &["one", "and another"]),
            }
        }
        900..960 => {
            world.advance_time(rng.below(5000));
            Ok(())
        }
        960..968 => {
            let n = rng.one_of(&[1, 2, 3, 4, 5]).filter(|_| world.held.len() < 2);
            world.held.extend(n.map(node));
            Ok(())
        }
        968..980 => {
            let Some(id) = world.held.last().copied().filter(|id| world.servers[id].raft.is_some()) else {
                world.held.pop();
                return Ok(());
            };
            if rng.below(3) == 0 {
                world.held.pop();
            }
            world.sync(id.get(), 1 + rng.below(3) as usize)
        }
        980..984 => {
            let n = world.leader().filter(|_| world.cut.is_empty());
            world.cut.extend(n.map(node));
            Ok(())
        }
        984..991 => {
            world.cut.pop();
            Ok(())
        }
        991..993 => {
            let Some(n) = rng.one_of(&up) else { return Ok(()) };
            if rng.below(2) == 0 {
                world.network.retain(|envelope| envelope.from != node(n) && envelope.to != node(n));
                Ok(())
            } else {
                let whole = rng.below(4) as usize;
                let some = rng.below(3) as usize;
                world.crash(n, whole, some)?;
                // Damage only one server at a time. With two damaged ones, it might be impossible to elect a leader.
                if world.disks.values().all(|disk| disk.hard_state.damage.is_none()) && rng.below(3) == 0 {
                    let last = world.disks[&node(n)].entries.len() as u64;
                    world.truncate_as_damaged(n, rng.below(last.max(1)));
                }
                Ok(())
            }
        }
        993..998 => {
            let down: Vec<u64> = (1..=5).filter(|n| !up.contains(n)).collect();
            rng.one_of(&down).map_or(Ok(()), |n| world.start(n))
        }
        998 => {
            let leader = world.leader();
            let to = 1 + rng.below(5);
            leader.map_or(Ok(()), |leader| world.transfer(leader, to))
        }
        _ => {
            let Some(leader) = world.leader() else { return Ok(()) };
            let voters: &[u64] = match rng.below(4) {
                0 => &[1, 2, 3],
                1 => &[1, 2, 3, 4, 5],
                2 => &[3, 4, 5],
                _ => &[1, 2, 4, 5],
            };
            world.change_members(leader, voters, &[])
        }
    }
}

const SEEDS: u64 = 60;

#[test]
fn random_faults_are_safe_and_reach_rare_cases() {
    let mut seen = RareSituationCounts::default();
    let mut committed = 0;
    for seed in 1..=scaled(SEEDS) {
        let mut rng = TestRng(seed);
        let settings = Settings { inflight_appends_max: 3, ..Settings::default() };
        let new = if seed % 2 == 0 { ModelCluster::with } else { ModelCluster::with_leases };
        let mut world = new(3, 5, settings);
        for event in 0..10_000 {
            if let Err(violation) = run_random_event(&mut world, &mut rng) {
                panic!("seed {seed}, event {event}: {violation}");
            }
        }
        // Start all servers, because only then do they report what their damaged disks have lost.
        let up = world.running_ids();
        for n in (1..=5).filter(|n| !up.contains(n)) {
            world.start(n).unwrap_or_else(|violation| panic!("seed {seed}, n{n}: {violation}"));
        }
        world.checker.recheck(&world.disks).unwrap_or_else(|violation| panic!("seed {seed}, at the end: {violation}"));
        seen.add(world.checker.situations());
        committed += world.checker.committed().index.get();
    }
    if is_short_run() {
        return;
    }
    // This test has no snapshots, sessions, versions, hosts or operators. The last part of Figure 8 and the removal of
    // a leader are so rare that they have their own tests.
    for name in [
        "leader_elected",
        "figure_8",
        "configuration_rolled_back",
        "suffix_truncated",
        "late_persisted",
        "damage_repaired",
        "step_down_with_writes_pending",
        "step_down_with_uncommitted",
        "step_down_by_stuck_disk",
        "contested_pre_vote",
        "contested_election",
        "election_without_winner",
        "read_over_leader_change",
        "read_by_lease",
        "commit_after_restart",
        "inherited_entries_committed",
        "joint_configuration_committed",
        "told_to_campaign",
        "leadership_handed_over",
        "transfer_timed_out",
    ] {
        assert!(seen.rows().any(|(row, count)| row == name && count > 0), "{name} never came up: {seen:?}");
    }
    assert!(committed > 5_000, "{committed}");
}
