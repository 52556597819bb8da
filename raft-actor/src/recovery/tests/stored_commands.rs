//! Reading the commands of a log.

use std::ops::RangeInclusive;

use super::*;
use crate::recovery::evidence::GROUP;
use crate::recovery::stored_log::LogSource;
use crate::state_machine::entry::{self, SessionHeader};

/// A log that is open for writing, as that of a running node.
struct Running {
    process: Arc<dyn crate::log_storage::disk::Disk>,
    disk: SimDisk,
    wal: Wal,
}

impl Running {
    fn new() -> Self {
        let disk = SimDisk::new(5);
        let process = disk.process();
        let wal = Wal::open_on(Arc::clone(&process), Path::new(DATA).join("wal"), options()).expect("a new log");
        Self { process, disk, wal }
    }

    fn write(&mut self, group: u64, log: LogWrite) {
        let hard_state = Some(HardState { term: Term::new(9), vote: None, damage: None });
        self.wal.write(&[GroupWrite { group: group.into(), hard_state, log: Some(log) }]).expect("a write");
        self.wal.sync().expect("a sync");
    }

    fn append(&mut self, group: u64, term: u64, indexes: RangeInclusive<u64>) {
        for at in indexes {
            self.write(group, LogWrite::Append(vec![entry(term, at, entry::plain(&text(group, term, at)))].into()));
        }
    }

    fn compact(&mut self, group: u64, through: u64) {
        self.write(group, LogWrite::Compact { through: index(through) });
    }

    fn open(&self, group: u64, from: u64, window_entries_max: usize) -> Result<StoredLog, RecoveryError> {
        let disk = Arc::clone(&self.process);
        let group = group.into();
        StoredLog::open_source(LogSource { disk, path: DATA.into(), group, window_entries_max }, index(from))
    }
}

fn text(group: u64, term: u64, at: u64) -> String {
    format!("<{group} {term} {at}>{}", "-".repeat(200))
}

fn entry(term: u64, at: u64, framed: impl Into<bytes::Bytes>) -> Entry {
    Entry { position: LogPosition::new(Term::new(term), index(at)), payload: Payload::Command(framed.into()) }
}

/// Returns the index and the term of a command, and checks its content.
fn position(group: u64, command: Result<StoredCommand, RecoveryError>) -> (u64, u64) {
    let command = command.expect("it can be read");
    let at = command.index.get();
    let term = command.term.get();
    assert_eq!(command.to_json(), format!("\"{}\"", text(group, term, at)));
    (at, term)
}

#[test]
fn every_window_size_gives_the_present_entries_of_one_group() {
    let mut node = Running::new();
    node.append(1, 1, 1..=60);
    node.write(1, LogWrite::Replace(vec![entry(2, 41, entry::plain(&text(1, 2, 41)))].into()));
    node.append(1, 2, 42..=50);
    node.compact(1, 20);
    // The other group makes the log move those entries out of their segments.
    for round in 0..20 {
        node.append(2, 1, round * 50 + 1..=round * 50 + 50);
        node.compact(2, round * 50 + 45);
    }
    assert!(!node.disk.files().iter().any(|file| file.ends_with("segment-0000000001.wal")));
    node.append(1, 2, 51..=55);
    for (from, window) in [(0, 1), (0, 7), (0, 1_000), (39, 3), (55, 1), (56, 1), (u64::MAX, 1)] {
        let log = node.open(1, from, window).expect("it opens");
        assert_eq!((log.first_index(), log.committed_index(), log.last_index()), (index(21), index(20), index(55)));
        let expected = (from.max(21)..=55).map(|at| (at, if at > 40 { 2 } else { 1 }));
        assert_eq!(
            Vec::from_iter(log.map(|command| position(1, command))),
            Vec::from_iter(expected),
            "{from} {window}"
        );
    }
    assert_eq!(node.open(2, 0, 2).expect("it opens").count(), 5);
    let refusal = node.open(3, 0, 2).expect_err("there is no such group").to_string();
    assert!(refusal.contains("no group 3") && refusal.contains("1, 2"), "{refusal}");
}

#[test]
fn sessions_and_keys_are_shown_and_entries_of_the_library_are_not() {
    let mut in_session = Vec::new();
    let mut with_key = entry::keyed_header((5_u128.to_le_bytes(), None), 0, std::time::Duration::ZERO);
    let header = SessionHeader { client: "till", sequence: 7, acknowledged: 0, may_open: true };
    entry::begin_in_session(&header, &mut in_session).expect("a valid header");
    entry::note_commit_lag(&mut with_key, 2);
    let framed = [entry::check_entry(), [in_session, vec![1]].concat(), [with_key, vec![2]].concat(), vec![0, 0x92]];
    let mut node = Running::new();
    node.write(1, LogWrite::Append(Vec::from_iter((1..).zip(framed).map(|(at, framed)| entry(1, at, framed))).into()));
    let log = node.open(GROUP.get(), 0, 9).expect("it opens");
    assert_eq!(log.committed_index(), index(1));
    let found =
        log.map(|found| found.expect("it can be read")).map(|found| (found.to_json(), found.session, found.key_hash));
    let expected = [("1", Some(("till".to_owned(), 7)), None), ("2", None, Some(5)), (r#"{"$hex":"92"}"#, None, None)];
    assert_eq!(Vec::from_iter(found), expected.map(|(json, session, key)| (json.to_owned(), session, key)));
}

#[test]
fn entries_that_the_node_removes_meanwhile_are_named() {
    let mut node = Running::new();
    node.append(1, 1, 1..=300);
    let mut log = node.open(1, 0, 10).expect("it opens");
    assert_eq!(log.by_ref().take(10).map(|command| position(1, command)).last(), Some((10, 1)));
    node.compact(1, 290);
    node.append(1, 1, 301..=500);
    let gap = log.next();
    assert!(
        matches!(gap, Some(Err(RecoveryError::EntriesCompacted { first, last })) if (first, last) == (index(11), index(290)))
    );
    assert_eq!(Vec::from_iter(log.map(|command| position(1, command).0)), Vec::from_iter(291..=300));
}

#[test]
fn damaged_entry_is_named_and_the_later_ones_follow() {
    // The second byte is in the header of the record.
    for (distance, has_holes) in [(0, false), (20, true)] {
        let mut node = Running::new();
        node.append(1, 1, 1..=20);
        let file = Path::new(DATA).join("wal/segment-0000000001.wal");
        let find = |bytes: &[u8]| bytes.windows(7).position(|bytes| bytes == b"<1 1 7>");
        let offset = node.disk.with_durable(&file, find).flatten().expect("the entry is there") - distance;
        node.process.open(&file).and_then(|file| file.write_at(b"?", offset as u64)).expect("a write");
        let (commands, errors): (Vec<_>, Vec<_>) = node.open(1, 0, 8).expect("it opens").partition(Result::is_ok);
        let indexes = commands.into_iter().map(|command| position(1, command).0);
        assert_eq!(Vec::from_iter(indexes), Vec::from_iter((1..=20).filter(|at| *at != 7)));
        assert!(
            matches!(errors[0], Err(RecoveryError::EntriesUnreadable { first, last }) if [first, last] == [index(7); 2])
        );
        assert_eq!(errors.len(), 1 + usize::from(has_holes), "{errors:?}");
    }
}
