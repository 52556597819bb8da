//! Tests when a quiet member takes a snapshot.

use raft_actor_core::Time;

use super::*;
use crate::builds::quiet::STATE_BYTES_MAX;

const HOUR_S: u64 = 3_600;

fn second(seconds: u64) -> Time {
    Time::from_millis(seconds * 1_000)
}

fn command(index: u64, seconds: u64) -> LastCommand {
    LastCommand { index: at(index), at: second(seconds) }
}

/// Returns the seconds of three hours in which a member takes a snapshot, if a command comes every `pause_s`.
fn snapshot_times(pause_s: u64, bytes: u64) -> Vec<u64> {
    let mut rule = QuietRule::default();
    let mut budget = QuietBudget::default();
    let mut last = LastCommand::default();
    let mut times = Vec::new();
    for now in 0..3 * HOUR_S {
        if now.is_multiple_of(pause_s) {
            last = command(now + 1, now);
        }
        if rule.due_at(last, LogIndex::ZERO) <= second(now)
            && rule.on_measured(second(now), last, bytes, last, &mut budget)
        {
            times.push(now);
        }
    }
    times
}

#[test]
fn snapshot_is_due_five_seconds_after_a_command_that_none_covers() {
    let rule = QuietRule::default();
    assert_eq!(rule.due_at(command(7, 100), at(6)), second(105));
    assert_eq!(rule.due_at(command(7, 100), at(7)), Time::NEVER);
    assert_eq!(rule.due_at(LastCommand::default(), at(0)), Time::NEVER);
}

#[test]
fn busy_group_gets_none_and_idle_group_only_one() {
    assert_eq!(snapshot_times(4, 100), [0; 0]);
    assert_eq!(snapshot_times(3 * HOUR_S, 100), [5]);
}

#[test]
fn tiny_state_gets_one_after_each_command() {
    assert_eq!(snapshot_times(6, 100).len() as u64, 3 * HOUR_S / 6);
}

#[test]
fn trickle_of_commands_keeps_the_budget_in_each_hour() {
    for bytes in [200_000, 1 << 20, STATE_BYTES_MAX] {
        let times = snapshot_times(6, bytes);
        for begin in &times {
            let count = times.iter().filter(|time| (*begin..=begin + HOUR_S).contains(time)).count() as u64;
            assert!(count * bytes <= 100_000_000, "{count} of {bytes} bytes from {begin} s on");
        }
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] <= 200), "the budget never ends: {times:?}");
    }
}

#[test]
fn large_state_is_measured_again_only_after_a_rest_and_a_command() {
    let mut rule = QuietRule::default();
    assert!(!rule.on_measured(
        second(5),
        command(1, 0),
        STATE_BYTES_MAX + 1,
        command(1, 0),
        &mut QuietBudget::default()
    ));
    assert_eq!(rule.due_at(command(1, 0), at(0)), Time::NEVER);
    assert_eq!(rule.due_at(command(2, 10), at(0)), second(605));
}

#[test]
fn command_during_the_measurement_postpones_the_snapshot() {
    let mut rule = QuietRule::default();
    assert!(!rule.on_measured(second(6), command(1, 0), 100, command(2, 6), &mut QuietBudget::default()));
    assert_eq!(rule.due_at(command(2, 6), at(0)), second(11));
}

#[test]
fn groups_of_a_host_share_one_budget_and_each_gets_its_snapshot() {
    let mut budget = QuietBudget::default();
    let mut rules = Vec::from_iter((0..200).map(|_| QuietRule::default()));
    let last = command(1, 0);
    let mut times = Vec::new();
    for now in 0..4 * HOUR_S {
        for rule in rules.iter_mut().filter(|rule| rule.due_at(last, LogIndex::ZERO) <= second(now)) {
            times.extend(rule.on_measured(second(now), last, 1 << 20, last, &mut budget).then_some(now));
        }
    }
    assert_eq!(times.len(), 200);
    assert!(times.iter().filter(|time| **time <= HOUR_S).count() << 20 <= 100_000_000, "{times:?}");
}
