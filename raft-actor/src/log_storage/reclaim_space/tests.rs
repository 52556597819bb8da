//! Tests when snapshots are taken for space. The unit is 64 bytes, so the sizes read like MiB.

use super::*;

fn disk(level: DiskSpace, free_bytes: u64) -> MeasuredSpace {
    MeasuredSpace { level, free_bytes, unit_bytes: 64 }
}

fn group(id: u64, log_bytes: u64, snapshot_bytes: u64) -> GroupSpace {
    GroupSpace { group: id.into(), log_bytes, snapshot_bytes, planned_bytes: None, attempt: LogReclaimState::Succeeded }
}

fn at(seconds: u64) -> Time {
    Time::ZERO.after(Duration::from_secs(seconds))
}

fn chosen(disk: MeasuredSpace, groups: &[GroupSpace]) -> Vec<u64> {
    SpaceReclaimer::default().plan(at(0), &disk, groups).groups.iter().map(|group| group.get()).collect()
}

#[test]
fn snapshot_starts_while_largest_size_still_fits() {
    assert_eq!(chosen(disk(DiskSpace::Enough, 1_428), &[group(1, 300, 1_000)]), [0; 0]);
    assert_eq!(chosen(disk(DiskSpace::Enough, 1_427), &[group(1, 300, 1_000)]), [1]);
}

#[test]
fn no_snapshot_for_small_gain_or_without_space() {
    assert_eq!(chosen(disk(DiskSpace::Low, 10), &[group(1, 15, 1)]), [0; 0]);
    assert_eq!(chosen(disk(DiskSpace::Low, 10), &[group(1, 16, 1)]), [1]);
    assert_eq!(chosen(disk(DiskSpace::Enough, 1_100), &[group(1, 60, 1_000)]), [0; 0], "much work for little log");
    assert_eq!(chosen(disk(DiskSpace::Enough, 900), &[group(1, 500, 1_000)]), [0; 0], "it would fill the disk");
    assert_eq!(chosen(disk(DiskSpace::Low, 50), &[group(1, 20, 1_000)]), [1], "the state may have become smaller");
}

#[test]
fn groups_snapshot_by_log_size_as_space_allows() {
    let groups = [group(1, 5, 0), group(2, 12, 0), group(3, 1, 900), group(4, 10, 0), group(5, 9, 0)];
    assert_eq!(chosen(disk(DiskSpace::Enough, 120), &groups), [2, 4], "the rest is no gain");
    assert_eq!(chosen(disk(DiskSpace::Low, 20), &groups), [2]);
    let plan = SpaceReclaimer::default().plan(at(0), &disk(DiskSpace::Low, 20), &groups[..4]);
    assert_eq!(plan.tail_bytes_max, 2, "all tails together are no reason for another round");
}

/// A snapshot that does not fit gets the reserve once, and is then tried only rarely.
#[test]
fn oversized_snapshot_gets_reserve_once() {
    let mut relief = SpaceReclaimer::default();
    let low = disk(DiskSpace::Low, 10);
    let failed = [GroupSpace { attempt: LogReclaimState::Failed, ..group(1, 300, 0) }];
    let mut attempts = Vec::new();
    for second in 0..2_000 {
        let plan = relief.plan(at(second), &low, &failed);
        attempts.extend(plan.groups.iter().map(|_| (second, plan.lends_reserve)));
    }
    assert_eq!(attempts, [(0, false), (1, true), (122, true), (363, true), (844, true), (1_445, true)]);
    assert_eq!(relief.plan(at(2_000), &disk(DiskSpace::Low, 26), &failed).groups.len(), 1, "there is more space");
}

#[test]
fn reserve_is_lent_until_snapshot_or_group_ends() {
    let mut relief = SpaceReclaimer::default();
    let low = disk(DiskSpace::Low, 10);
    let with = |attempt| [GroupSpace { attempt, ..group(1, 300, 0) }];
    relief.plan(at(0), &low, &with(LogReclaimState::Succeeded));
    relief.plan(at(1), &low, &with(LogReclaimState::Failed));
    let plan = relief.plan(at(2), &low, &with(LogReclaimState::UnderWay));
    assert!(plan.lends_reserve && plan.groups.is_empty());
    assert!(!relief.plan(at(3), &low, &[]).lends_reserve);
}

#[test]
fn commands_never_get_the_last_quarter_of_the_reserve() {
    assert_eq!([64, 1_000, 20, 16].map(|left| allowance_bytes(left, 64, 1)), [24, 24, 2, 0]);
    assert_eq!(allowance_bytes(64, 64, 3), 8);
}
