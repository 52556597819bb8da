//! This build writes its entries with the bytes that the released builds have written for the same calls.
//!
//! The offsets are those in `docs/internals/DISK_FORMAT.md`, so that the test does not depend on the library's decoder.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;

use raft_tests::released::{Disks, Scenario, commands, unpack};
use serde_json::Value as Json;

use crate::data_compatibility::files;

/// The groups of the scenario.
const GROUPS: [u64; 3] = [1, 2, 3];

/// The first bytes of the entries with parts that differ from run to run.
const STAMPED: u8 = 1;
const VERSION: u8 = 2;
const PURGE: u8 = 5;
const FAILED: u8 = 7;
const SWITCH: u8 = 8;
const DATE: u8 = 9;

/// The parts of a stamped entry.
const TIME: Range<usize> = 1..9;
const FLAGS_AT: usize = 13;
const SEQUENCE_NUMBERS: Range<usize> = 14..30;
const NAME_LENGTH_AT: usize = 30;
const NAME_AT: usize = 31;
/// The bits of the flags that do not say how far the leader had committed.
const FLAG_BITS: u8 = 0b11;
/// The revision and the history id in an entry with a version.
const REVISION_AND_HISTORY: Range<usize> = 5..17;
/// The flag in a date.
const MAY_GO_BACK_AT: usize = 17;

/// Overwrites all that depends on the clock, on chance, on the compiler or on the newest revision.
fn blank_variable_parts(entry: &mut [u8]) {
    match entry[0] {
        STAMPED => blank_stamped(entry),
        VERSION => entry[REVISION_AND_HISTORY].fill(0),
        // Its index depends on the number of timestamps before it.
        PURGE => entry[1..].fill(0),
        DATE => blank_date(entry),
        FAILED => {
            let handlers = usize::from(u16::from_le_bytes([entry[1], entry[2]]));
            blank_variable_parts(&mut entry[3 + 2 * handlers..]);
        }
        _ => {}
    }
}

/// Only the flag between the times and the seed stays.
fn blank_date(entry: &mut [u8]) {
    entry[1..MAY_GO_BACK_AT].fill(0);
    entry[MAY_GO_BACK_AT + 1..].fill(0);
}

fn blank_stamped(entry: &mut [u8]) {
    entry[TIME].fill(0);
    entry[FLAGS_AT] &= FLAG_BITS;
    let name_bytes = usize::from(entry[NAME_LENGTH_AT]);
    let (name, rest) = entry[NAME_AT..].split_at_mut(name_bytes);
    if name == b"\0first" {
        blank_type_hashes(rest);
    }
    // A session has a random name, after a prefix if it is ordered. The library's other names begin with a zero.
    match name {
        [0, b'>', random @ ..] => random.fill(b'*'),
        [0, ..] => {}
        random => random.fill(b'*'),
    }
}

/// A first state has two hashes of the names of types, which the compiler chooses.
fn blank_type_hashes(first_state: &mut [u8]) {
    for field in [&b"\xa7machine\xcf"[..], b"\xa5types\xcf"] {
        let field_at = first_state.windows(field.len()).position(|bytes| bytes == field).expect("it has this hash");
        first_state[field_at + field.len()..][..8].fill(0);
    }
}

/// Removes the optional hashes that a first state has gained after `types`. Earlier builds skip them.
fn remove_added_hashes(entry: &mut Vec<u8>) {
    let find = |text: &[u8]| entry.windows(text.len()).position(|bytes| bytes == text);
    let Some(name_at) = find(b"\x06\0first") else { return };
    let map_at = find(b"\xa4hash").expect("it has a hash") + 5;
    let added_at = find(b"\xa5types\xcf").expect("it has this hash") + 15;
    let added_end = find(b"\xa6digest").expect("it has this field");
    entry.drain(added_at..added_end);
    // The map has three fields again, and the length of the header is below 256.
    entry[map_at] = 0x83;
    entry[name_at + 7] -= u8::try_from(added_end - added_at).expect("they are short");
}

/// Returns the entries of the scenario's groups as text, without their variable parts. Timestamps are left out, because
/// the speed of a run decides whether it has any. So is the notice of an own first state, which only lenient programs wrote.
fn entries(disks: &Disks) -> BTreeSet<String> {
    let is_compared = |command: &[u8]| !command.ends_with(b"\0clock") && !command.ends_with(b"\0own");
    let mut entries = BTreeSet::new();
    for group in GROUPS {
        for command in commands(&disks[&1], group).iter().filter(|command| is_compared(command)) {
            let mut entry = command.to_vec();
            blank_variable_parts(&mut entry);
            remove_added_hashes(&mut entry);
            entries.insert(format!("group {group}: {}", entry.escape_ascii()));
        }
    }
    entries
}

#[actix_rt::test]
async fn released_entries_keep_their_bytes() {
    let (disks, _) = Scenario::EntryKinds.write().await;
    let written = entries(&disks);
    for file in files("entry_kinds.pack") {
        let released = entries(&unpack(&fs::read(&file).expect("it is there")));
        // A slow run writes more, such as the retry of a call.
        let missing = Vec::from_iter(released.difference(&written));
        assert!(missing.is_empty(), "{} has {missing:#?}\nthis build writes {written:#?}", file.display());
    }
}

/// Returns the switch, the date and the nested calls on the two disks of [`Scenario::NestedActors`] that have no snapshot. They are text,
/// without their variable parts. The steps of the outboxes are left out, because they have the ids of jobs.
fn entries_of_revision_6(disks: &Disks) -> BTreeSet<String> {
    let mut entries = BTreeSet::new();
    for command in [1, 4].into_iter().flat_map(|disk| commands(&disks[&disk], 1)) {
        let mut entry = command.to_vec();
        blank_variable_parts(&mut entry);
        // The workers use the same session, and the speed of a run decides how many calls they make.
        if entry[0] == STAMPED {
            entry[SEQUENCE_NUMBERS].fill(0);
        }
        let text = entry.escape_ascii().to_string();
        if entry[0] == SWITCH {
            let mut switch: Json = rmp_serde::from_slice(&entry[1..]).expect("it is a map");
            *switch.pointer_mut("/to/0/architecture").expect("it has this field") = Json::Null;
            entries.insert(switch.to_string());
        } else if entry[0] == DATE || (text.contains("@till") && !text.contains("receipts")) {
            entries.insert(text);
        }
    }
    entries
}

#[actix_rt::test]
async fn released_switches_dates_and_nested_calls_keep_their_bytes() {
    let (disks, _) = Scenario::NestedActors.write().await;
    let written = entries_of_revision_6(&disks);
    for file in files("nested_actors.pack") {
        let disks = unpack(&fs::read(&file).expect("it is there"));
        let kinds = BTreeSet::from_iter(disks.values().flat_map(|disk| commands(disk, 1)).map(|entry| entry[0]));
        assert!(kinds.contains(&SWITCH) && kinds.contains(&DATE), "{} has the kinds {kinds:?}", file.display());
        let released = entries_of_revision_6(&disks);
        let missing = Vec::from_iter(released.difference(&written));
        assert!(missing.is_empty(), "{} has {missing:#?}\nthis build writes {written:#?}", file.display());
    }
}

/// A snapshot can replace entries, so the scenario could lose them without failing. Only SQLite's data has the kind 3, a preamble.
/// The test above has the kinds of revision 6.
#[test]
fn released_logs_have_each_kind_of_entry() {
    for file in files("entry_kinds.pack") {
        let disks = unpack(&fs::read(file).expect("it is there"));
        let entries = GROUPS.into_iter().flat_map(|group| commands(&disks[&1], group));
        assert_eq!(BTreeSet::from_iter(entries.map(|entry| entry[0])), BTreeSet::from([0, 1, 2, 5, 6, 7]));
    }
}
