use proptest::prelude::*;

use super::*;
use crate::testing::{at, noop};

fn indexes(list: &Entries) -> Vec<u64> {
    list.iter().map(|entry| entry.position.index.get()).collect()
}

fn command(entry: &Entry) -> &[u8] {
    let Payload::Command(command) = &entry.payload else { panic!("{entry:?} is not a command") };
    command
}

/// Returns entries with the indexes 10, 11, .. in pieces of these lengths.
fn entries_in_chunks(lengths: &[usize]) -> Entries {
    let mut all = Entries::new();
    let mut next = 10;
    for length in lengths {
        let end = next + u64::try_from(*length).expect("small");
        let entry = |index| Entry { position: at(1, index), payload: Payload::Command(index.to_string().into()) };
        all.append((next..end).map(entry).collect());
        next = end;
    }
    all
}

proptest! {
    #[test]
    fn entries_slice_and_split_like_a_vec(
        lengths in proptest::collection::vec(0..5_usize, 0..6), from in 5..40_u64, through in 5..40_u64
    ) {
        let mut all = entries_in_chunks(&lengths);
        let plain = indexes(&all);
        let wanted: Vec<u64> = plain.iter().copied().filter(|index| (from..=through).contains(index)).collect();
        let range = all.range(LogIndex::new(from), LogIndex::new(through));
        prop_assert_eq!(indexes(&range), wanted.clone());
        prop_assert_eq!((range.len(), range.is_empty()), (wanted.len(), wanted.is_empty()));
        prop_assert!(range.runs().all(|run| run.count() > 0));
        prop_assert_eq!(range.first_index().map(LogIndex::get), wanted.first().copied());
        prop_assert_eq!(range.last_position().map(|last| last.index.get()), wanted.last().copied());

        all.truncate_after(LogIndex::new(through));
        prop_assert_eq!(indexes(&all), plain.into_iter().filter(|index| *index <= through).collect::<Vec<_>>());
        prop_assert!(all.runs().all(|run| run.count() > 0));
    }
}

#[test]
fn slice_of_entries_shares_its_buffer() {
    let all = entries_in_chunks(&[4]);
    let part = all.range(LogIndex::new(11), LogIndex::new(12));
    let places = |entries: &Entries| entries.iter().map(|entry| command(&entry).as_ptr()).collect::<Vec<_>>();
    assert_eq!(places(&all)[1..3], places(&part));
}

#[test]
fn run_holds_consecutive_commands_of_one_term() {
    let command = |term, index| Entry { position: at(term, index), payload: Payload::Command("x".into()) };
    let all = [noop(1, 1), command(1, 2), command(1, 3), command(2, 4), noop(2, 5), command(2, 6), command(2, 8)];
    let entries: Entries = all.iter().cloned().collect();
    assert!(entries.iter().eq(all));
    assert_eq!(entries.runs().map(|run| run.count()).collect::<Vec<_>>(), [1, 2, 1, 1, 1, 1]);
    let end = [command(1, u64::MAX), command(1, u64::MAX)];
    assert_eq!(Entries::from_iter(end).runs().count(), 2, "no entry can follow the highest index");
}

#[test]
fn equality_of_entries_ignores_run_boundaries() {
    assert_eq!(entries_in_chunks(&[1, 2, 3]), entries_in_chunks(&[6]));
    assert_ne!(entries_in_chunks(&[1, 2]), entries_in_chunks(&[6]));
}
