//! Crashes of processes and machines, and failures of disks, at any point. Each command of the client is applied once.

use raft_actor::internal::sim_disk::{KeepUnsynced, SimDisk};
use raft_tests::length::scaled;

use crate::register_host::{SessionClient, kill, start};

const WRITES: usize = 16;
/// Which unsynced data survives each simulated power loss. With `None`, only the process dies.
const CRASH_MODES: [Option<KeepUnsynced>; 4] = [
    None,
    Some(KeepUnsynced::Nothing),
    Some(KeepUnsynced::Bits(0b1010_1010_0110_1001)),
    Some(KeepUnsynced::Bits(0x5555_3333_0f0f_00ff)),
];

/// Runs a process that writes until something fails or it has written enough. Returns whether nothing has failed.
async fn run_host(disk: &SimDisk, client: &mut SessionClient) -> bool {
    let Ok(raft) = start(disk).await else { return false };
    let mut is_well = true;
    for write in 0..WRITES {
        is_well = is_well && client.write(&raft).await.is_ok();
        // Wait for one snapshot, so that faults also strike while it is written, however busy the computer is.
        is_well = is_well && (write != WRITES / 2 || raft.snapshot().await.is_ok());
    }
    kill(disk, raft).await;
    is_well
}

/// Runs three processes on one disk, one after the other. The first one meets no fault. `strikes` causes a fault in the
/// second one. The third one checks that nothing is lost. Returns whether the second one ended without a fault.
async fn assert_survives(seed: u64, keep: Option<KeepUnsynced>, strikes: impl Fn(&SimDisk)) -> bool {
    let disk = SimDisk::new(seed);
    let mut client = SessionClient::default();
    assert!(run_host(&disk, &mut client).await, "there is no fault yet");
    strikes(&disk);
    let is_unhurt = run_host(&disk, &mut client).await;
    disk.cancel_pending_faults();
    disk.set_room(None);
    if let Some(keep) = keep {
        disk.crash_machine_keeping(keep);
    }
    let raft = start(&disk).await.expect("it opens its data");
    client.check_applied_once(&raft).await;
    kill(&disk, raft).await;
    is_unhurt
}

#[actix_rt::test]
async fn crash_at_any_disk_change_applies_exactly_once() {
    for keep in CRASH_MODES {
        let mut changes = 0;
        while !assert_survives(u64::from(changes), keep, |disk| disk.kill_process_after(changes)).await {
            // The first changes to the disk belong to the start. Kill the process at each of them, and later only at
            // some.
            changes += 1 + changes / scaled(24).max(6) as u32;
        }
        assert!(changes > 40, "{changes}");
    }
}

#[actix_rt::test]
async fn failed_sync_stops_host_and_keeps_acked_writes() {
    for keep in CRASH_MODES {
        for syncs in (0..40).step_by(3) {
            assert_survives(u64::from(syncs), keep, |disk| disk.fail_sync_after(syncs)).await;
        }
    }
}

#[actix_rt::test]
async fn full_disk_stops_host_and_keeps_acked_writes() {
    for keep in CRASH_MODES {
        for room in (0..6_000).step_by(379) {
            assert_survives(room, keep, |disk| disk.set_room(Some(room))).await;
        }
    }
}
