//! Reads the durable content of a data directory with the current build.

use raft_actor::internal::DataDirectory;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::log_storage::{LogReader, LogStorage, Payload, RecoveredGroup, Wal, WalOptions};
use raft_actor::{Bytes, GroupId, LogPosition};
use serde_json::{Value as Json, json};

/// The data directory of the hosts in these scenarios.
pub(super) const DATA: &str = "/data";

/// Returns the identity, and the hard state and the log of each group. The disk is not changed.
///
/// # Panics
/// If the directory cannot be opened.
pub fn contents(disk: &SimDisk) -> Json {
    let (directory, mut wal) = open_copy(disk);
    let groups: serde_json::Map<_, _> = wal
        .groups()
        .into_iter()
        .map(|group| {
            let recovered = wal.recover(group).expect("a group that is listed");
            (group.to_string(), group_contents(group, &recovered, &*wal.reader()))
        })
        .collect();
    json!({ "identity": directory.identity().expect("there is a log"), "groups": groups })
}

/// Returns the bytes of each entry in a group's log, except no-ops and configurations. The disk is not changed.
///
/// # Panics
/// If the directory cannot be opened, or lacks the group.
pub fn commands(disk: &SimDisk, group: u64) -> Vec<Bytes> {
    let (_directory, mut wal) = open_copy(disk);
    let group = GroupId::new(group);
    let log = wal.recover(group).expect("the group is there").log;
    let mut commands = Vec::new();
    let mut next = log.first_index();
    while next <= log.last().index {
        for entry in wal.reader().read(group, next, log.last().index, 1 << 20).expect("the log can be read").iter() {
            next = next.next();
            if let Payload::Command(command) = entry.payload {
                commands.push(command);
            }
        }
    }
    commands
}

fn open_copy(disk: &SimDisk) -> (DataDirectory, Wal) {
    let process = disk.fork().process();
    let directory = DataDirectory::open_on(process.clone(), DATA).expect("the directory opens");
    let options = WalOptions { create: false, repair: false, ..WalOptions::default() };
    let wal = Wal::open_on(process, directory.wal_path(), options).expect("the log opens");
    (directory, wal)
}

fn group_contents(group: GroupId, recovered: &RecoveredGroup, reader: &dyn LogReader) -> Json {
    let log = &recovered.log;
    let (mut configurations, mut commands) = (Vec::new(), crc32fast::Hasher::new());
    let mut next = log.first_index();
    while !recovered.is_destroyed() && next <= log.last().index {
        let entries = reader.read(group, next, log.last().index, 1 << 20).expect("the log can be read");
        for entry in entries.iter() {
            assert_eq!(entry.position.index, next, "the log has no gap");
            next = next.next();
            match entry.payload {
                Payload::Noop => {}
                Payload::Command(command) => {
                    commands.update(&[position_bytes(entry.position), command.to_vec()].concat());
                }
                Payload::Configuration(configuration) => configurations.push(json!([entry.position, configuration])),
            }
        }
    }
    json!({
        "is_destroyed": recovered.is_destroyed(),
        "hard_state": recovered.hard_state,
        "base": log.base(),
        "last": log.last(),
        "configuration": log.configuration(),
        "configurations": configurations,
        "crc_of_commands": commands.finalize(),
    })
}

fn position_bytes(position: LogPosition) -> Vec<u8> {
    [position.term.get().to_le_bytes(), position.index.get().to_le_bytes()].concat()
}

/// Returns whether `found` contains everything in `expected`. Later builds may add more.
pub fn is_within(expected: &Json, found: &Json) -> bool {
    match (expected, found) {
        (Json::Object(expected), Json::Object(found)) => {
            expected.iter().all(|(key, value)| found.get(key).is_some_and(|found| is_within(value, found)))
        }
        (Json::Array(expected), Json::Array(found)) => {
            expected.len() == found.len() && expected.iter().zip(found).all(|(a, b)| is_within(a, b))
        }
        (expected, found) => expected == found,
    }
}
