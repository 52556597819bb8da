use super::*;
use crate::testing::{append_entries, at, entries, log_of_terms, noop};
use crate::*;

fn accepted(change: ReceiverLogChange, verified: u64) -> LogMatch {
    LogMatch::Accepted { change, verified: LogIndex::new(verified) }
}

const NONE: LogIndex = LogIndex::ZERO;

#[test]
fn entries_have_no_gaps_or_falling_terms() {
    let check = |prev, list: Entries| is_well_formed(&append_entries(3, prev, list));
    assert!(check(at(1, 4), entries(5, &[1, 2, 3])));
    assert!(check(at(0, 0), Entries::new()));
    assert!(!check(at(1, 4), entries(6, &[1])), "a gap");
    assert!(!check(at(1, 4), entries(4, &[1])), "the first entry has prev's index");
    assert!(!check(at(1, 4), [noop(1, 5), noop(1, 7)].into_iter().collect()), "a gap between the entries");
    assert!(!check(at(2, 4), entries(5, &[1])), "the first term is lower than prev's");
    assert!(!check(at(1, 4), entries(5, &[2, 1])), "the terms decrease");
    assert!(!check(at(1, 4), entries(5, &[4])), "an entry's term is higher than the leader's");
    assert!(!check(at(4, 4), Entries::new()), "prev's term is higher than the leader's");
    assert!(!check(at(1, 0), Entries::new()), "index 0 has no term");
    let is_well_formed = check(at(1, u64::MAX), [noop(1, u64::MAX)].into_iter().collect());
    assert!(!is_well_formed, "no entry can follow the highest index");
}

#[test]
fn entries_that_continue_the_log_are_appended() {
    let new = entries(4, &[2, 2]);
    assert_eq!(
        match_log(&log_of_terms(&[1, 1, 2]), NONE, at(2, 3), new.clone()),
        accepted(ReceiverLogChange::Append(new), 5)
    );
}

#[test]
fn missing_prev_entry_is_refused_with_hint() {
    assert_eq!(match_log(&log_of_terms(&[1, 1]), NONE, at(1, 9), Entries::new()), LogMatch::Refused { hint: at(1, 2) });
}

#[test]
fn conflict_hint_skips_terms_later_than_prev() {
    let fits = match_log(&log_of_terms(&[1, 1, 1, 2, 2, 2, 3, 3, 3]), NONE, at(1, 8), Entries::new());
    assert_eq!(fits, LogMatch::Refused { hint: at(1, 3) });
}

#[test]
fn entries_are_removed_only_on_a_real_conflict() {
    let ours = log_of_terms(&[1, 1, 2, 2]);
    let matched = match_log(&ours, NONE, at(1, 1), entries(2, &[1]));
    assert_eq!(matched, accepted(ReceiverLogChange::Nothing, 2), "a late message that covers fewer entries");
    let matched = match_log(&ours, NONE, at(0, 0), entries(1, &[1, 1, 2, 2]));
    assert_eq!(matched, accepted(ReceiverLogChange::Nothing, 4), "a repeated message");
    assert_eq!(
        match_log(&ours, NONE, at(2, 3), Entries::new()),
        accepted(ReceiverLogChange::Nothing, 3),
        "a heartbeat"
    );
}

#[test]
fn conflict_replaces_from_first_differing_entry() {
    let fits = match_log(&log_of_terms(&[1, 1, 2, 2]), LogIndex::new(2), at(1, 1), entries(2, &[1, 3, 3, 3]));
    assert_eq!(fits, accepted(ReceiverLogChange::Replace(entries(3, &[3, 3, 3])), 5));
}

#[test]
fn overlapping_entries_append_only_new_suffix() {
    let fits = match_log(&log_of_terms(&[1, 1]), NONE, at(1, 1), entries(2, &[1, 1, 2]));
    assert_eq!(fits, accepted(ReceiverLogChange::Append(entries(3, &[1, 2])), 4));
}

#[test]
fn committed_entries_are_never_replaced() {
    let ours = log_of_terms(&[1, 1, 2, 2]);
    let commit = LogIndex::new(3);
    assert_eq!(match_log(&ours, commit, at(1, 2), entries(3, &[3])), LogMatch::ConflictsWithCommitted);
    assert_eq!(match_log(&ours, commit, at(3, 3), Entries::new()), LogMatch::ConflictsWithCommitted);
    assert_eq!(
        match_log(&ours, commit, at(2, 3), entries(4, &[3])),
        accepted(ReceiverLogChange::Replace(entries(4, &[3])), 4)
    );
}

#[test]
fn entries_that_a_snapshot_covers_count_as_matching() {
    let mut ours = Log::new(at(2, 5), Configuration::default());
    ours.append(&entries(6, &[2]));
    let base = LogIndex::new(5);
    assert_eq!(match_log(&ours, base, at(1, 1), entries(2, &[1, 1])), accepted(ReceiverLogChange::Nothing, 3));
    let across = entries(4, &[2, 2, 2, 3]);
    assert_eq!(match_log(&ours, base, at(1, 3), across), accepted(ReceiverLogChange::Append(entries(7, &[3])), 7));
    let wrong_base = entries(4, &[1, 1, 3]);
    assert_eq!(match_log(&ours, base, at(1, 3), wrong_base), LogMatch::ConflictsWithCommitted);
}
