//! Tests which records machines on disk store for the framework, and what a restart restores from them.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft_actor_core::{Configuration, GroupId, Term};

use super::records::VERSION;
use super::*;
use crate::builds::{BuildId, Charge, Release, Switch};
use crate::state_machine::api::variants::{ProbeDecoder, VariantRecorder};
use crate::state_machine::formats::entry::{CLIENT_BYTES_MAX, LeaderStamp, SessionHeader};
use crate::state_machine::formats::versions::Versions;
use crate::state_machine::parts::sessions::{DuplicateCheck, SharedSessions};

fn owner() -> StateOwner {
    StateOwner { cluster: "bank".into(), group: GroupId::new(3) }
}

/// Keys and values of the records of version 2, in hexadecimal.
const VERSION_2: [&str; 5] = [
    "00 0203000000000000000200000000000000020000000000000007000000000000000100000000000000480000000000000062616e6b",
    "01 82ad636f6e66696775726174696f6e82a6766f74657273920102a96164647265737365738201a9736f6d65776865726502a9736f6d65776\
     8657265ad636f6e666967757265645f617482a47465726d02a5696e64657801",
    "0262 ef030000000000000100000000000000",
    "0301620000000000000002 616e737765722032",
    "04af63dc4c8601ec8c ee03000000000000",
];

/// Records of version 6, which the executable 0xb has written in a trial. The executable 0xa is in charge since entry 2.
const VERSION_6: [&str; 2] = [
    "00 0603000000000000000200000000000000020000000000000000000000000000000000000000000000000000000000000000000000080000006261\
     6e6b",
    "01 84ad636f6e66696775726174696f6e82a6766f74657273920102a96164647265737365738201a9736f6d65776865726502a9736f6d65776\
     8657265ad636f6e666967757265645f617482a47465726d02a5696e64657801a663686172676582a772656c656173659183aa657865637574\
     61626c650aac617263686974656374757265a3783836a772656c65617365c0a573696e636502a96c6f616465645f62790b",
];

/// Stores records in memory, and fails if the test asks for it.
#[derive(Debug, Default)]
struct MemoryRecords {
    records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Number of records that the last commit wrote.
    written: usize,
    removed: usize,
    fails: Option<&'static str>,
}

impl MemoryRecords {
    fn answer(&self) -> io::Result<()> {
        match self.fails {
            None => Ok(()),
            Some("panic") => panic!("asked to"),
            Some(what) => Err(io::Error::other(what)),
        }
    }
}

impl OnDisk for MemoryRecords {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        self.answer()?;
        self.written = 0;
        self.removed = 0;
        for (key, value) in records.iter() {
            assert!(key.len() <= 160, "as its docs say");
            match value {
                Some(value) => {
                    self.written += 1;
                    self.records.insert(key.to_vec(), value.to_vec());
                }
                None => {
                    self.removed += 1;
                    self.records.remove(key);
                }
            }
        }
        Ok(())
    }

    fn records(&self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        self.answer()?;
        Ok(self.records.clone().into_iter().collect())
    }

    fn sync(&mut self) -> io::Result<()> {
        self.answer()
    }
}

/// A state machine on disk, and what the framework knows about it in memory.
struct MachineWithState {
    keeper: MemoryRecords,
    covered: SnapshotMeta,
    sessions: Sessions,
    stored: Option<StoredRecordTracker>,
}

fn at(index: u64) -> LogPosition {
    LogPosition::new(Term::new(2), LogIndex::new(index))
}

fn members(ids: &[u64]) -> Configuration {
    Configuration::of_voters(ids.iter().map(|id| ((*id).into(), "somewhere")))
}

impl MachineWithState {
    fn new() -> Self {
        let covered = SnapshotMeta { position: at(1), configuration: members(&[1, 2]), configured_at: at(1) };
        let mut sessions = Sessions::default();
        sessions.start_tracking_changes();
        Self { keeper: MemoryRecords::default(), covered, sessions, stored: None }
    }

    fn once(&mut self, client: &str, sequence: u64, acknowledged: u64, time_ms: u64) {
        let once = SessionHeader { client, sequence, acknowledged, may_open: acknowledged == 0 };
        let stamp = LeaderStamp { time_ms, lifetime_ms: 1_000 };
        if self.sessions.look_up(&once, stamp) == DuplicateCheck::New {
            self.sessions.remember(client, sequence, Bytes::from(format!("answer {sequence}")));
        }
    }

    fn commit(&mut self, index: u64) -> Result<(), MachineError> {
        self.covered.position = at(index);
        commit(&mut self.keeper, &owner(), &self.covered, &mut self.sessions, &mut self.stored, &LastCommit::default())
    }

    fn in_hexadecimal(&self) -> Vec<String> {
        let digits = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        self.keeper.records.iter().map(|(key, value)| format!("{} {}", digits(key), digits(value))).collect()
    }

    /// Checks that a restart would restore the last applied entry, the members and the sessions.
    fn check(&self) {
        let held = read_stored(&self.keeper, &owner()).expect("they are right").expect("something was committed");
        assert_eq!(held.covered, self.covered);
        let mut expected = Vec::new();
        let mut found = Vec::new();
        self.sessions.save(&mut expected).expect("there is room");
        held.sessions.save(&mut found).expect("there is room");
        assert_eq!(found, expected);
        assert_eq!(held.sessions.usage(), self.sessions.usage());
    }
}

#[test]
fn batch_without_sessions_costs_one_small_record() {
    let mut whole = MachineWithState::new();
    whole.commit(2).expect("it works");
    assert_eq!(whole.keeper.written, 2, "the members as well, once");
    for index in 3..10 {
        whole.commit(index).expect("it works");
        assert_eq!((whole.keeper.written, whole.keeper.removed), (1, 0));
        whole.check();
    }
    assert!(whole.keeper.records[&vec![0]].len() <= 50 + "bank".len(), "as the docs say");
}

#[test]
fn empty_batch_is_not_committed() {
    let mut whole = MachineWithState::new();
    whole.commit(2).expect("it works");
    whole.keeper.fails = Some("asked to");
    whole.commit(2).expect("it was not even asked");
}

#[test]
fn session_command_stores_only_its_own_record() {
    let mut whole = MachineWithState::new();
    for client in 0..100 {
        whole.once(&format!("c{client}"), 1, 0, 0);
    }
    whole.commit(2).expect("it works");
    whole.once("c7", 2, 1, 10);
    whole.commit(3).expect("it works");
    assert_eq!((whole.keeper.written, whole.keeper.removed), (3, 1), "position, client, answer; the one it has goes");
    whole.check();
}

#[test]
fn stored_sessions_always_match_memory() {
    let mut whole = MachineWithState::new();
    // In random order, clients open sessions, get answers, acknowledge them, repeat commands and are forgotten, and the
    // members change.
    let mut chance = 1_u64;
    let mut draw = |below: u64| {
        chance = chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (chance >> 33) % below
    };
    let mut time_ms = 0;
    for index in 2..2_000 {
        for _ in 0..draw(4) {
            time_ms += draw(200);
            let client = format!("c{}", draw(8));
            let sequence = 1 + draw(12);
            whole.once(&client, sequence, draw(sequence), time_ms);
        }
        if draw(10) == 0 {
            whole.covered.configuration = members(&[1, 2, 3 + draw(4)]);
            whole.covered.configured_at = at(index);
        }
        if draw(20) == 0 {
            // Replace the sessions as if a snapshot of another member, with other clients, were loaded.
            let mut others = MachineWithState::new();
            (0..draw(5)).for_each(|client| others.once(&format!("c{client}"), 1, 0, time_ms));
            whole.sessions.replace(others.sessions);
        }
        if draw(3) > 0 {
            whole.commit(index).expect("it works");
            whole.check();
        }
    }
}

#[test]
fn longest_name_of_a_client_is_stored() {
    let mut whole = MachineWithState::new();
    whole.once(&"x".repeat(CLIENT_BYTES_MAX), u64::MAX, 0, 0);
    whole.commit(2).expect("it works");
    whole.check();
}

/// Returns the error at the next start, after `damage` has changed the records.
fn refusal(whole: &MachineWithState, damage: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<u8>>)) -> Option<MachineError> {
    let mut keeper = MemoryRecords { records: whole.keeper.records.clone(), ..MemoryRecords::default() };
    damage(&mut keeper.records);
    read_stored(&keeper, &owner()).err()
}

#[test]
fn altered_records_are_refused_without_panic() {
    let mut whole = MachineWithState::new();
    whole.once("a", 1, 0, 5);
    whole.once("b", 1, 0, 5);
    whole.commit(2).expect("it works");
    let records = &whole.keeper.records;
    assert!(refusal(&whole, |_| ()).is_none());
    assert!(matches!(read_stored(&MemoryRecords::default(), &owner()), Ok(None)), "a new machine");
    for key in records.keys() {
        let error = refusal(&whole, |records| drop(records.remove(key)));
        assert!(matches!(error, Some(MachineError::Records { .. })), "without {key:?}: {error:?}");
        for length in 0..records[key].len() {
            // An answer may have any length, but record 0 contains the total size of all answers, so a shortened one is
            // noticed.
            let error = refusal(&whole, |records| records.get_mut(key).expect("it is there").truncate(length));
            assert!(error.is_some(), "{key:?} cut after {length} bytes");
        }
    }
    for key in [&[][..], &[0, 0], &[1, 1], &[4], &[9, 9, 9], &[3], &[3, 200, 1], &[3, 1, b'a'], &[2, 0xff]] {
        let error = refusal(&whole, |records| drop(records.insert(key.to_vec(), vec![0; 16])));
        assert!(matches!(error, Some(MachineError::Records { .. })), "with {key:?}: {error:?}");
    }
    let stale = refusal(&whole, |records| drop(records.insert(b"\x03\x01a\0\0\0\0\0\0\0\x09".to_vec(), vec![1])));
    assert!(matches!(stale, Some(MachineError::Records { .. })), "one that was to be removed: {stale:?}");
}

/// Builds that do not know evicted clients can open the records as long as there are none.
#[test]
fn only_evictions_raise_record_version() {
    let mut whole = MachineWithState::new();
    whole.once("a", 1, 0, 5);
    whole.commit(2).expect("it works");
    assert_eq!(whole.keeper.records[&vec![0]][0], 1);
    for client in ["b", "c"] {
        let once = SessionHeader { client, sequence: 1, acknowledged: 0, may_open: true };
        assert_eq!(whole.sessions.look_up(&once, LeaderStamp { time_ms: 6, lifetime_ms: 1_000 }), DuplicateCheck::New);
        whole.sessions.remember(client, 1, Bytes::from(vec![0; 40 << 20]));
    }
    whole.commit(3).expect("it works");
    assert_eq!(whole.keeper.records[&vec![0]][0], 2);
    let held = read_stored(&whole.keeper, &owner()).expect("they are right").expect("something was committed");
    assert!(!held.sessions.may_begin("a", 7, true) && held.sessions.may_begin("d", 7, true));
    whole.once("d", 1, 0, 5_000);
    whole.commit(4).expect("it works");
    assert_eq!(whole.keeper.records[&vec![0]][0], 1, "all of them are forgotten");
    whole.check();
}

/// The records are those that the first build with version 2 wrote.
#[test]
fn records_of_version_2_are_read() {
    let mut whole = MachineWithState::new();
    for client in ["a", "b"] {
        let once = SessionHeader { client, sequence: 1, acknowledged: 0, may_open: true };
        assert_eq!(whole.sessions.look_up(&once, LeaderStamp { time_ms: 6, lifetime_ms: 1_000 }), DuplicateCheck::New);
        whole.sessions.remember(client, 1, Bytes::from(vec![0; 40 << 20]));
    }
    whole.once("b", 2, 1, 7);
    whole.commit(2).expect("it works");
    assert_eq!(whole.in_hexadecimal(), VERSION_2);
    let held = read_stored(&whole.keeper, &owner()).expect("they are right").expect("something was committed");
    assert!(!held.sessions.may_begin("a", 7, true) && held.sessions.may_begin("c", 7, true));
}

fn charge_of(executable: u64, since: u64) -> Charge {
    let build = BuildId { executable, architecture: "x86".to_owned(), ..BuildId::default() };
    Switch::to(Release::of(&build, [])).charge_at(LogIndex::new(since))
}

/// The records are those that the first build with version 6 wrote.
#[test]
fn records_of_version_6_are_read() {
    let mut whole = MachineWithState::new();
    whole.sessions.raise_versions(Versions { commands: 0, revision: 8 });
    whole.sessions.charge = charge_of(0xa, 2);
    assert!(whole.sessions.begin_trial(Some(0xb)));
    whole.commit(2).expect("it works");
    assert_eq!(whole.in_hexadecimal(), VERSION_6);
    let held = read_stored(&whole.keeper, &owner()).expect("they are right").expect("something was committed");
    assert_eq!(held.sessions.charge, charge_of(0xa, 2));
    assert_eq!([0xa, 0xb].map(|own| held.sessions.is_trial_of_other(Some(own))), [true, false]);
}

/// Until then, an earlier release can return.
#[test]
fn only_a_switch_raises_records_to_version_6_and_each_one_is_stored() {
    let mut whole = MachineWithState::new();
    whole.sessions.raise_versions(Versions { commands: 0, revision: 7 });
    whole.commit(2).expect("it works");
    assert_eq!(whole.keeper.records[&vec![0]][0], 4);
    for (executable, index) in [(0xa, 3), (0xb, 7)] {
        whole.sessions.charge = charge_of(executable, index);
        whole.commit(index + 1).expect("it works");
        assert_eq!(whole.keeper.records[&vec![0]][0], 6);
        whole.check();
        whole.commit(index + 2).expect("it works");
        assert_eq!(whole.keeper.written, 1);
    }
}

/// A build that does not know versions of commands refuses these records, because it would apply later commands in
/// another way.
#[test]
fn command_version_survives_restart() {
    let mut whole = MachineWithState::new();
    whole.once("a", 1, 0, 5);
    whole.commit(2).expect("it works");
    assert_eq!(whole.keeper.records[&vec![0]][0], 1);
    whole.sessions.raise_versions(Versions { commands: 7, revision: 0 });
    whole.commit(3).expect("it works");
    assert_eq!(whole.keeper.records[&vec![0]][0], 3);
    let held = read_stored(&whole.keeper, &owner()).expect("they are right").expect("something was committed");
    assert_eq!(held.sessions.version(), 7);
    whole.check();
    let cut = refusal(&whole, |records| records.get_mut(&vec![0]).expect("it is there").truncate(51));
    assert!(matches!(cut, Some(MachineError::Records { .. })), "{cut:?}");
}

#[test]
fn records_keep_revision_and_variants() {
    let mut whole = MachineWithState::new();
    whole.commit(2).expect("it works");
    let sessions = SharedSessions::from(Sessions::default());
    VariantRecorder::new(sessions.variants(), 7, ProbeDecoder::of(|_| Ok(()))).record(&Ok::<u8, u8>(1));
    whole.sessions.variants = sessions.frozen().variants;
    whole.commit(3).expect("it works");
    assert_eq!(whole.keeper.records[&vec![0]][0], 1, "earlier builds can read records with variants");
    whole.sessions.raise_versions(Versions { commands: 7, revision: 1 });
    whole.commit(4).expect("it works");
    let head = &whole.keeper.records[&vec![0]];
    assert_eq!((head[0], &head[49..]), (4, &b"\x07\0\0\0\x01\0\0\0bank"[..]));
    let held = read_stored(&whole.keeper, &owner()).expect("they are right").expect("something was committed");
    assert_eq!(held.sessions.versions(), Versions { commands: 7, revision: 1 });
    assert_eq!(held.sessions.variants.latest_version(), 7);
}

#[test]
fn records_of_later_version_or_other_group_fail() {
    let mut whole = MachineWithState::new();
    whole.commit(2).expect("it works");
    let later = refusal(&whole, |records| {
        records.insert(vec![77], Vec::new());
        records.get_mut(&vec![0]).expect("it is there")[0] = VERSION + 1;
    });
    assert!(matches!(later, Some(MachineError::Version { found: 7, supported: 6 })), "{later:?}");
    for other in [StateOwner { group: GroupId::new(4), ..owner() }, StateOwner { cluster: "shop".into(), ..owner() }] {
        let error = read_stored(&whole.keeper, &other).expect_err("it is another's");
        let said = format!("holds the state of group 3 of the cluster \"bank\", not of {other}; start each");
        assert!(error.to_string().contains(&said), "{error}");
    }
}

#[test]
fn machine_failure_names_the_operation() {
    for (fails, said) in [("no room", "no room"), ("panic", "it panicked: asked to")] {
        let mut whole = MachineWithState::new();
        whole.keeper.fails = Some(fails);
        let error = whole.commit(2).expect_err("asked to");
        assert_eq!(error.to_string(), format!("the state machine cannot commit: {said}"));
        let error = sync(&mut whole.keeper).expect_err("asked to");
        assert!(error.to_string().ends_with(said), "{error}");
        assert!(read_stored(&whole.keeper, &owner()).is_err());
        // The records of a failed commit do not count as stored.
        whole.keeper.fails = None;
        assert_eq!(whole.stored, None);
    }
}

/// Each variant replaces one record, or adds one. It consists of the length of the key, the key and the value.
#[test]
fn mutated_records_are_refused_or_round_trip() {
    let mut whole = MachineWithState::new();
    whole.once("a", 1, 0, 5);
    whole.sessions.raise_versions(Versions { commands: 7, revision: 0 });
    whole.commit(2).expect("it works");
    let mut records = whole.keeper.records;
    records.insert(vec![4; 9], vec![9; 8]); // an evicted client
    let joined: Vec<Vec<u8>> =
        records.iter().map(|(key, value)| [&[key.len() as u8][..], &key[..], &value[..]].concat()).collect();
    let samples: Vec<&[u8]> = joined.iter().map(Vec::as_slice).collect();
    let mut accepted = 0;
    for bytes in crate::fuzz::mutations(&samples) {
        let Some((length, rest)) = bytes.split_first() else { continue };
        let Some((key, value)) = rest.split_at_checked(usize::from(*length)) else { continue };
        let mut keeper = MemoryRecords { records: records.clone(), ..MemoryRecords::default() };
        keeper.records.insert(key.to_vec(), value.to_vec());
        let Ok(Some(held)) = read_stored(&keeper, &owner()) else { continue };
        let mut copy = MachineWithState { covered: held.covered, ..MachineWithState::new() };
        copy.sessions.replace(held.sessions);
        commit(&mut copy.keeper, &owner(), &copy.covered, &mut copy.sessions, &mut copy.stored, &LastCommit::default())
            .expect("it works");
        copy.check();
        accepted += 1;
    }
    assert!(accepted > 0);
}
