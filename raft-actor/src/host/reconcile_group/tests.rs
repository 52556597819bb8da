//! What a host does if log, snapshot and state machine do not agree when it starts.

use std::path::Path;
use std::sync::Arc;

use raft_actor_core::{Configuration, Entry, Payload};

use super::*;
use crate::host::open_storage::GROUP;
use crate::host::open_storage::tests::open_in;
use crate::state_machine::Sessions;
use crate::tests::position as at;

fn members(ids: &[u64]) -> Configuration {
    Configuration::of_voters(ids.iter().map(|id| (NodeId::from(*id), "somewhere")))
}

fn meta(position: LogPosition) -> SnapshotMeta {
    SnapshotMeta { position, configuration: members(&[1, 2, 3]), configured_at: at(1, 1) }
}

/// Stores a snapshot that covers the log up to this position.
fn store_snapshot(path: &Path, position: LogPosition) {
    let directory = path.join("snapshots/1");
    let store = SnapshotStore::open(Arc::new(crate::log_storage::disk::RealDisk), &directory, GROUP).expect("opens");
    let fill = |out: &mut dyn std::io::Write| Sessions::default().save(out).and_then(|()| out.write_all(b"\xa1x"));
    store.write(&meta(position), fill).expect("room");
}

/// Appends entries 2 to 6 of term 2 to the founding entry.
fn append_entries(path: &Path) {
    let mut opened = open_in(path).expect("opens");
    let entries = (2..=6).map(|index| Entry { position: at(2, index), payload: Payload::Noop });
    let log = Some(LogWrite::Append(entries.collect()));
    opened.storage.write(&[GroupWrite { group: GROUP, hard_state: None, log }]).expect("room");
    opened.storage.sync().expect("a disk that works");
}

/// A crash has come between the installation of a snapshot and the reset of the log.
#[test]
fn interrupted_log_reset_completes_at_start() {
    for lacking in [at(2, 9), at(3, 5)] {
        let place = tempfile::tempdir().expect("a directory");
        append_entries(place.path());
        store_snapshot(place.path(), lacking);
        for _ in 0..2 {
            let opened = open_in(place.path()).expect("opens");
            assert_eq!((opened.recovered.log.base(), opened.recovered.log.last()), (lacking, lacking));
        }
    }
}

#[test]
fn log_containing_snapshots_last_entry_is_kept() {
    let place = tempfile::tempdir().expect("a directory");
    append_entries(place.path());
    store_snapshot(place.path(), at(2, 4));
    let opened = open_in(place.path()).expect("opens");
    assert_eq!((opened.recovered.log.base(), opened.recovered.log.last()), (LogPosition::ZERO, at(2, 6)));
    let mut machine = String::new();
    let mut body = opened.snapshots.newest().expect("it was stored").body();
    crate::state_machine::Sessions::load(&mut body).expect("the sessions come first");
    crate::state_machine::Snapshot::load(&mut machine, &mut body).expect("the state follows");
    assert_eq!(machine, "x");
}

#[test]
fn log_that_begins_above_the_snapshot_is_refused() {
    let place = tempfile::tempdir().expect("a directory");
    append_entries(place.path());
    store_snapshot(place.path(), at(2, 9));
    drop(open_in(place.path()).expect("opens"));
    for file in place.path().join("snapshots/1").read_dir().expect("it is there") {
        std::fs::remove_file(file.expect("readable").path()).expect("removes");
    }
    let error = open_in(place.path()).err();
    assert!(matches!(error, Some(StartError::SnapshotMissing { .. })), "{error:?}");
    store_snapshot(place.path(), at(2, 8));
    let error = open_in(place.path()).err();
    assert!(matches!(error, Some(StartError::SnapshotMissing { .. })), "{error:?}");
}

#[test]
fn applied_state_metadata_comes_from_snapshot_and_log() {
    let mut log = Log::new(at(1, 3), Configuration::default());
    let mut push = |position, configuration: Option<&[u64]>| {
        let payload = configuration.map_or(Payload::Noop, |ids| Payload::Configuration(Box::new(members(ids))));
        log.push(&Entry { position, payload });
    };
    push(at(2, 4), None);
    push(at(2, 5), Some(&[1, 2]));
    push(at(2, 6), None);
    push(at(3, 7), Some(&[1]));
    let snapshot = meta(at(2, 4));
    let covered = |applied| applied_meta(&log, Some(&snapshot), LogIndex::new(applied));
    assert_eq!(covered(4).expect("the snapshot's own"), snapshot);
    // A state machine on disk may have applied more entries than the snapshot covers.
    for (applied, position, ids, configured_at) in
        [(5, at(2, 5), &[1, 2][..], at(2, 5)), (6, at(2, 6), &[1, 2][..], at(2, 5)), (7, at(3, 7), &[1][..], at(3, 7))]
    {
        let expected = SnapshotMeta { position, configuration: members(ids), configured_at };
        assert_eq!(covered(applied).expect("the log holds it"), expected);
    }
    let earlier = meta(at(1, 3));
    let between = applied_meta(&log, Some(&earlier), LogIndex::new(4)).expect("the log holds it");
    assert_eq!(between, SnapshotMeta { position: at(2, 4), ..earlier }, "the configuration is the snapshot's still");
    assert!(matches!(covered(8), Err(StartError::MachineMismatch { .. })), "it is ahead of the log");
    assert!(matches!(covered(2), Err(StartError::MachineMismatch { .. })), "the log does not reach back to it");
    let nothing = applied_meta(&Log::default(), None, LogIndex::ZERO);
    assert!(nothing.is_ok_and(|meta| meta.position == LogPosition::ZERO));
}
