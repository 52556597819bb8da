//! Every build can open and continue the data directories of earlier builds.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use raft_actor::OnDisk;
use raft_tests::register::DiskRegister;
use raft_tests::released::{
    ClientView, Disks, Expected, IN_BACKUP, LoansKind, RunningGroups, RunningHosts, Scenario, contents,
    continue_date_timers, continue_entities, continue_entry_kinds, continue_guarded, continue_jobs, continue_keys,
    continue_migrated, continue_nested_actors, continue_on_disk, continue_past_fatal_entry, continue_shared_groups,
    continue_unverified, is_within, pack, restore_backup, unpack,
};

/// Returns the directories of all builds whose data is kept.
fn fixture_dirs() -> Vec<PathBuf> {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
    let mut builds: Vec<_> = fs::read_dir(released).expect("it is there").map(|entry| entry.unwrap().path()).collect();
    builds.sort();
    assert!(!builds.is_empty());
    builds
}

/// Returns the files of this name, of all builds that have written one.
pub(crate) fn files(name: &str) -> Vec<PathBuf> {
    let files: Vec<_> = fixture_dirs().iter().map(|build| build.join(name)).filter(|file| file.exists()).collect();
    assert!(!files.is_empty(), "no build has written {name}");
    files
}

/// Returns the data of a scenario, of all builds that have written it.
fn read(scenario: Scenario) -> impl Iterator<Item = (Disks, Expected)> {
    files(&format!("{}.pack", scenario.name())).into_iter().map(|file| {
        let expected = fs::read(file.with_extension("json")).expect("each pack has one");
        let expected = serde_json::from_slice(&expected).expect("it is as raft-released writes it");
        (unpack(&fs::read(file).expect("it is there")), expected)
    })
}

fn check_contents(disks: &Disks, expected: &Expected) {
    assert!(disks.keys().eq(expected.contents.keys()));
    for (node, expected) in &expected.contents {
        let found = contents(&disks[node]);
        assert!(is_within(expected, &found), "node {node}\nexpected {expected}\nfound {found}");
    }
}

async fn continue_cluster(scenario: Scenario, mut disks: Disks, mut expected: Expected) {
    check_contents(&disks, &expected);
    match scenario {
        Scenario::Groups => return continue_groups(&disks, &mut expected).await,
        Scenario::SharedGroups => return continue_shared_groups(&disks, &mut expected.told).await,
        Scenario::Entities => return continue_entities(&disks).await,
        Scenario::Keys => return continue_keys(&disks).await,
        Scenario::Jobs => return continue_jobs(&disks).await,
        Scenario::FatalEntry => return continue_past_fatal_entry(&disks).await,
        Scenario::Guard => return continue_guarded(&disks).await,
        Scenario::EntryKinds => return continue_entry_kinds(&disks).await,
        Scenario::NestedActors => return continue_nested_actors(&disks).await,
        Scenario::DateTimers => return continue_date_timers(&disks, LoansKind::Actor).await,
        Scenario::EntityDateTimers => return continue_date_timers(&disks, LoansKind::Entities).await,
        Scenario::Migrated => return continue_migrated(&disks).await,
        Scenario::Unverified => return continue_unverified(&disks).await,
        Scenario::OnDisk => return continue_on_disk(&disks, &expected.told).await,
        Scenario::Members | Scenario::Grown | Scenario::Restored | Scenario::Recovered => {}
    }
    let told = expected.told.get_mut(&1).expect("the only group");
    let old_disk = if scenario == Scenario::Members { None } else { disks.remove(&3) };
    // Start the hosts twice. The second time, there is also data of this build, and a voter that it has added.
    for new_voter in [7, 8] {
        let mut members = match scenario {
            Scenario::Members => RunningHosts::start(&disks).await,
            _ => RunningHosts::start_grown(&disks).await,
        };
        let old_member = match &old_disk {
            Some(disk) => Some(members.start_old_member(3, disk).await),
            None => None,
        };
        check_and_repeat_writes(&members, told).await;
        disks.insert(new_voter, members.add_voter(new_voter).await);
        told.write(&members.nodes[&new_voter], 20).await;
        if let Some(old_member) = old_member {
            assert_eq!(old_member.status().leader_id, None, "it follows no leader of the new cluster");
            old_member.shutdown().await;
        }
        members.stop().await;
    }
}

async fn check_and_repeat_writes(members: &RunningHosts, told: &ClientView) {
    for raft in members.nodes.values() {
        told.check(raft).await;
    }
    told.retry_commands(members.nodes.values().last().expect("there are members")).await;
    for raft in members.nodes.values() {
        told.check(raft).await;
    }
}

async fn assert_fixture_resumes(scenario: Scenario) {
    for (disks, expected) in read(scenario) {
        continue_cluster(scenario, disks, expected).await;
    }
}

async fn continue_groups(disks: &Disks, expected: &mut Expected) {
    for _ in 0..2 {
        let groups = RunningGroups::start(disks).await;
        let told = expected.told.get_mut(&1).expect("the group in memory");
        told.check(&groups.in_memory).await;
        told.retry_commands(&groups.in_memory).await;
        told.check(&groups.in_memory).await;
        told.write(&groups.in_memory, 20).await;
        let told = expected.told.get_mut(&2).expect("the group on disk");
        told.check(&groups.on_disk).await;
        told.retry_commands(&groups.on_disk).await;
        told.check(&groups.on_disk).await;
        told.write(&groups.on_disk, 20).await;
        groups.kill().await;
    }
}

#[actix_rt::test]
async fn released_cluster_keeps_log_members_and_sessions() {
    assert_fixture_resumes(Scenario::Members).await;
}

/// Groups of a released build continue after a kill, with state machines in memory and on disk.
#[actix_rt::test]
async fn released_groups_resume_after_kill() {
    assert_fixture_resumes(Scenario::Groups).await;
}

#[actix_rt::test]
async fn released_shared_groups_keep_values_voters_and_backups() {
    assert_fixture_resumes(Scenario::SharedGroups).await;
}

#[actix_rt::test]
async fn released_entities_and_their_backup_deliver_each_message_once() {
    assert_fixture_resumes(Scenario::Entities).await;
}

#[actix_rt::test]
async fn released_idempotency_keys_keep_their_first_responses() {
    assert_fixture_resumes(Scenario::Keys).await;
}

#[actix_rt::test]
async fn released_entities_and_their_backup_keep_jobs_changes_and_keys() {
    assert_fixture_resumes(Scenario::Jobs).await;
}

#[actix_rt::test]
async fn released_apply_records_and_evidence_drop_a_fatal_entry() {
    assert_fixture_resumes(Scenario::FatalEntry).await;
}

#[actix_rt::test]
async fn released_first_states_and_states_of_a_stop_keep_their_results() {
    assert_fixture_resumes(Scenario::Guard).await;
}

#[actix_rt::test]
async fn released_entries_replay_to_the_same_state_sessions_and_keys() {
    assert_fixture_resumes(Scenario::EntryKinds).await;
}

#[actix_rt::test]
async fn released_nested_actors_replay_to_the_same_state_and_job_keys() {
    assert_fixture_resumes(Scenario::NestedActors).await;
}

#[actix_rt::test]
async fn released_date_timers_fire_once_after_a_kill_and_a_stop() {
    assert_fixture_resumes(Scenario::DateTimers).await;
}

#[actix_rt::test]
async fn released_date_timers_of_entities_fire_once_after_a_kill_and_a_stop() {
    assert_fixture_resumes(Scenario::EntityDateTimers).await;
}

#[actix_rt::test]
async fn released_migrated_state_passes_to_another_build_after_a_kill_and_a_stop() {
    assert_fixture_resumes(Scenario::Migrated).await;
}

#[actix_rt::test]
async fn released_unverified_snapshots_pass_to_a_corrected_build() {
    assert_fixture_resumes(Scenario::Unverified).await;
}

#[actix_rt::test]
async fn released_state_on_disk_resumes_after_a_kill_and_a_stop() {
    assert_fixture_resumes(Scenario::OnDisk).await;
}

#[actix_rt::test]
async fn released_grown_cluster_survives_replaced_disk() {
    assert_fixture_resumes(Scenario::Grown).await;
}

#[actix_rt::test]
async fn released_restored_cluster_runs_beside_old_member() {
    assert_fixture_resumes(Scenario::Restored).await;
}

#[actix_rt::test]
async fn released_recovered_cluster_runs_beside_old_member() {
    assert_fixture_resumes(Scenario::Recovered).await;
}

#[actix_rt::test]
async fn released_backup_restores_values_and_sessions() {
    for (disks, mut expected) in read(Scenario::Restored) {
        let members = RunningHosts::start_grown(&Disks::from([(1, restore_backup(&disks[&3]))])).await;
        let told = expected.told.get_mut(&IN_BACKUP).expect("the content of the backup");
        told.members = serde_json::json!({ "voters": [1], "learners": [] });
        check_and_repeat_writes(&members, told).await;
        told.write(&members.nodes[&1], 20).await;
        members.stop().await;
    }
}

/// A group writes version 2 of snapshots, and version 3 of the records of a state machine on disk, only since it uses a
/// version of its commands, and the next versions since it uses a revision or remembers idempotency keys. So there is
/// data of builds whose groups do that.
#[test]
fn fixtures_cover_every_snapshot_and_record_version() {
    let (mut snapshots, mut records) = (BTreeSet::new(), BTreeSet::new());
    for disk in read(Scenario::Groups).chain(read(Scenario::Keys)).flat_map(|(disks, _)| disks.into_values()) {
        let version = |bytes: &[u8]| bytes.strip_prefix(b"raft-sn\n").map(|rest| rest[0]);
        snapshots.extend(disk.files().iter().filter_map(|path| disk.with_durable(path, version).flatten()));
        let stored = DiskRegister::open(disk.process()).records().expect("they can be read");
        records.extend(stored.iter().filter(|(key, _)| *key == [0]).map(|(_, head)| head[0]));
    }
    assert_eq!((snapshots, records), (BTreeSet::from([1, 2, 3, 4]), BTreeSet::from([1, 3, 4, 5])));
}

/// These formats are written only under a condition, so a scenario could lose them without failing.
#[test]
fn fixtures_cover_the_later_formats_of_shards_and_sqlite_and_the_apply_record() {
    let formats: [(&str, &[u8]); 23] = [
        ("entities.pack", b"\xa4Live\xa5depot"),
        ("jobs.pack", b"\xa7outside"),
        ("sqlite.pack", b"raft_sqlite_settings"),
        ("fatal_entry.pack", b"raft-ap\n"),
        ("fatal_entry.pack", b"raft-ev\n"),
        ("guard.pack", b"raft-st\n"),
        ("guard.pack", b"\0first"),
        ("guard.pack", b"written-state-at-stop"),
        ("entry_kinds.pack", b"\xa5marks\x91"),
        ("entry_kinds.pack", b"\0check"),
        ("entry_kinds.pack", b"\0key"),
        ("entry_kinds.pack", b"\0own"),
        ("entry_kinds.pack", b"\x1a\0>"),
        ("nested_actors.pack", b"\xa6charge"),
        ("nested_actors.pack", b"\xa9in_charge"),
        ("nested_actors.pack", b"\xa8calendar"),
        ("nested_actors.pack", b"\xa5@till"),
        ("nested_actors.pack", b"\xa5spare\xdf"),
        ("kv.pack", b"raft-an\n"),
        ("date_timers.pack", b"\xa5dates"),
        ("entity_date_timers.pack", b"\xa5dates"),
        ("migrated.pack", b"\xa6schema\x01"),
        ("unverified.pack", b"raft-un\n"),
    ];
    for (name, mark) in formats {
        let has_mark = |file: &PathBuf| fs::read(file).expect("it is there").windows(mark.len()).any(|at| at == mark);
        assert!(files(name).iter().any(has_mark), "{name} lacks {}", mark.escape_ascii());
    }
}

/// Later builds are tested with packed copies of the data directories that this build writes. So packing must not lose
/// anything.
#[actix_rt::test]
async fn current_data_can_be_packed_as_fixture() {
    for scenario in Scenario::ALL {
        let (disks, expected) = scenario.write().await;
        continue_cluster(scenario, unpack(&pack(&disks)), expected).await;
    }
}
