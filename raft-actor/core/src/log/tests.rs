use proptest::prelude::*;

use super::*;
use crate::testing::{at, configuration, entries, id};

/// Returns a log that begins after `base` entries of term 1, and the positions and sizes of its entries as a plain
/// list.
fn log_with_model(base: u64, steps: &[(u64, u8)]) -> (Log, Vec<(LogPosition, u64)>) {
    let base = if base == 0 { LogPosition::ZERO } else { at(1, base) };
    let mut log = Log::new(base, configuration([1]));
    let mut list = Vec::new();
    let mut before = base;
    for (term_step, payload_bytes) in steps {
        let position = LogPosition::new(Term::new(before.term.get() + term_step), before.index.next());
        let entry = Entry { position, payload: Payload::Command(vec![0; usize::from(*payload_bytes)].into()) };
        log.push(&entry);
        list.push((position, u64::from(entry.size_bytes())));
        before = position;
    }
    (log, list)
}

fn any_log_steps() -> impl Strategy<Value = Vec<(u64, u8)>> {
    proptest::collection::vec((prop_oneof![3 => Just(0_u64), 1 => 1..4_u64], any::<u8>()), 0..40)
}

proptest! {
    #[test]
    fn log_behaves_like_a_vec(
        base in 0..5_u64, steps in any_log_steps(), cut in 0..45_u64, compact in 0..45_u64,
        probe in 0..50_u64, term in 0..20_u64, bytes_max in 0..3000_u64
    ) {
        let (mut log, mut list) = log_with_model(base, &steps);
        let through = LogIndex::new(cut.max(base));
        log.truncate_after(through);
        list.retain(|(position, _)| position.index <= through);
        let compact = LogIndex::new(compact).min(log.last().index);
        log.compact(compact);
        if let Some(gone) = list.iter().rposition(|(position, _)| position.index <= compact) {
            prop_assert_eq!(log.base(), list[gone].0);
            list.drain(..=gone);
        }
        let probe = LogIndex::new(probe);

        prop_assert_eq!(log.last(), list.last().map_or(log.base(), |(position, _)| *position));
        let found = list.iter().map(|(position, _)| *position).chain([log.base()]).find(|p| p.index == probe);
        prop_assert_eq!(log.term_at(probe), found.map(|position| position.term));

        let at_most = |p: &&(LogPosition, u64)| p.0.term <= Term::new(term) && p.0.index <= probe;
        let expected = list.iter().rfind(at_most).map_or(log.base(), |(position, _)| *position);
        prop_assert_eq!(log.last_index_at_most(Term::new(term), probe), expected);

        let after = probe.max(log.base().index);
        let mut end = None;
        for (position, bytes) in list.iter().filter(|(position, _)| position.index > after) {
            let sum = end.map_or(0, |(_, sum)| sum) + bytes;
            if end.is_some() && sum > bytes_max {
                break;
            }
            end = Some((position.index, sum));
        }
        prop_assert_eq!(log.batch_end(after, bytes_max), end);

        let within = |from: &LogIndex| list.iter().filter(|(p, _)| p.index > *from && p.index <= probe).map(|(_, b)| b).sum::<u64>();
        let mut starts = std::iter::successors(Some(log.base().index), |index| Some(index.next()));
        let start = starts.find(|from| within(from) <= bytes_max);
        prop_assert_eq!(Some(log.compaction_point_keeping(bytes_max, probe)), start);

        let all: u64 = list.iter().filter(|(position, _)| position.index > probe).map(|(_, bytes)| bytes).sum();
        prop_assert_eq!(log.bytes_between(probe, log.last().index), all);
    }
}

fn log_with_configurations() -> Log {
    let mut log = Log::new(LogPosition::ZERO, configuration([1, 2, 3]));
    log.append(&entries(1, &[1]));
    let payload = Payload::Configuration(Box::new(configuration([2, 3, 4])));
    log.push(&Entry { position: at(1, 2), payload });
    log.append(&entries(3, &[1]));
    log
}

#[test]
fn configuration_follows_append_and_truncation() {
    let mut log = log_with_configurations();
    assert_eq!(log.configuration_entry(), (LogIndex::new(2), &configuration([2, 3, 4])));
    log.truncate_after(LogIndex::new(1));
    assert_eq!(log.configuration_entry(), (LogIndex::ZERO, &configuration([1, 2, 3])));
}

#[test]
fn member_may_be_voter_until_removal_commits() {
    let log = log_with_configurations();
    assert!(log.may_be_voter(id(1), LogIndex::new(1)), "the removal can be rolled back");
    assert!(!log.may_be_voter(id(1), LogIndex::new(2)), "the removal is committed");
    assert!(log.may_be_voter(id(4), LogIndex::new(1)), "an added voter counts at once");
}

#[test]
#[should_panic(expected = "a log has no gaps")]
fn appending_with_a_gap_panics() {
    log_with_configurations().append(&entries(9, &[1]));
}

#[test]
fn compact_keeps_configuration_and_its_position() {
    let mut log = log_with_configurations();
    log.append(&entries(4, &[1, 1]));
    log.compact(LogIndex::new(4));
    assert_eq!(log.base(), at(1, 4));
    assert_eq!(log.configured_at(), at(1, 2));
    assert_eq!(log.configuration_entry(), (LogIndex::new(2), &configuration([2, 3, 4])));
    assert!(log.may_be_voter(id(4), LogIndex::new(4)) && !log.may_be_voter(id(1), LogIndex::new(4)));
    let payload = Payload::Configuration(Box::new(configuration([5])));
    log.push(&Entry { position: at(2, 6), payload });
    log.truncate_after(LogIndex::new(5));
    assert_eq!(log.configuration(), &configuration([2, 3, 4]), "the configuration is rolled back to the compacted one");
    log.compact(LogIndex::new(2));
    assert_eq!(log.base(), at(1, 4), "compacting compacted entries changes nothing");
}

#[test]
fn compacted_log_equals_log_that_began_there() {
    let mut log = Log::new(LogPosition::ZERO, configuration([1]));
    log.append(&entries(1, &[1, 2, 2, 2, 3]));
    log.compact(LogIndex::new(3));
    let mut read = Log::new(at(2, 3), configuration([1]));
    read.append(&entries(4, &[2, 3]));
    let snapshot =
        SnapshotMeta { position: at(2, 4), configuration: configuration([1]), configured_at: LogPosition::ZERO };
    read.adopt_snapshot_configuration(&snapshot);
    assert_eq!(log, read);
}
