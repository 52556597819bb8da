//! Disks that the log or the state fills. The clusters take no snapshots by their settings.

use std::io::Read;
use std::time::Duration;

use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::log_storage::DiskSpace;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, RaftHost, StateMachine, TakeSnapshotError};
use raft_simulator::{InterceptAction, Outcome, Report, Sim, SimCluster, Violation};
use serde::{Deserialize, Serialize};

use crate::support::{ScriptResult, as_append, restart, settings};

/// The size of a segment of the log in simulations, and so of its reserve.
const SEGMENT: u64 = 64 << 10;

/// A text to which commands add.
#[derive(Clone, Default, Serialize, Deserialize)]
struct TextMachine(String);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Edit {
    Set(String),
    Add(String),
    Clear,
}

impl StateMachine for TextMachine {
    type Command = Edit;
    type Response = ();
    type Query = ();
    type Answer = usize;

    fn apply(&mut self, _: &mut ApplyContext<'_>, edit: Edit) {
        match edit {
            Edit::Set(text) => self.0 = text,
            Edit::Add(text) => self.0 += &text,
            Edit::Clear => self.0.clear(),
        }
    }

    fn query(&self, (): ()) -> usize {
        self.0.len()
    }

    fn frees_space(edit: &Edit) -> bool {
        matches!(edit, Edit::Clear)
    }
}

type Script = Sim<TextMachine>;

/// Runs a script on servers whose disks have these sizes, in segments. It begins when each group has a leader.
fn run_on_disks(segments: &[u64], groups: u64, script: impl FnOnce(&mut Script) -> ScriptResult + Send) -> Report {
    let cluster = SimCluster::<TextMachine>::of(segments.len() as u64).groups(groups).settings(settings());
    let played = cluster.run_script(7, |sim| {
        (1..).zip(segments).for_each(|(node, count): (u64, _)| sim.set_disk_size(node, Some(count * SEGMENT)));
        sim.run_for(Duration::from_secs(3))?;
        script(sim)
    });
    played.unwrap_or_else(|failure| panic!("{failure}"))
}

fn kilobyte_text() -> String {
    "x".repeat(1_000)
}

/// Returns whether a write at this server is acknowledged. Pauses after it, as long as a fast disk takes for as large a
/// part of a real segment.
fn try_write(sim: &mut Script, node: u64, edit: Edit) -> Result<bool, Violation> {
    let ticket = sim.write(node, edit).expect("the server runs");
    sim.expect("the request ends", |sim| sim.is_done(ticket))?;
    sim.require(sim.outcome(ticket) != Some(Outcome::Unknown), "its outcome is known")?;
    sim.run_for(Duration::from_millis(5))?;
    Ok(sim.outcome(ticket) != Some(Outcome::Failed))
}

fn overwrite(sim: &mut Script, times: u32) -> ScriptResult {
    (0..times).try_for_each(|number| {
        let is_written = try_write(sim, 1, Edit::Set(kilobyte_text()))?;
        sim.require(is_written, &format!("write {number} succeeds"))
    })
}

fn has_space(sim: &Script, node: u64, room: DiskSpace) -> bool {
    sim.status(node).is_some_and(|status| status.disk_room == room)
}

/// Overwriting one value never fills a disk, and an idle node takes no snapshots.
#[test]
fn overwriting_one_value_never_fills_disk() {
    for segments in
        [&[6, 6, 6][..], &[6], &[1_000, 4, 5]].into_iter().take(raft_tests::length::scaled(3).max(1) as usize)
    {
        run_on_disks(segments, 1, |sim| {
            overwrite(sim, 1_000)?;
            // The last snapshot comes when the node has been quiet for a while.
            sim.run_for(Duration::from_secs(30))?;
            let taken = sim.situations().snapshot_taken;
            sim.require(taken <= segments.len() as u64 * 1_100_000 / (SEGMENT / 8), "each snapshot frees some log")?;
            sim.run_for(Duration::from_secs(100))?;
            sim.require(sim.situations().snapshot_taken == taken, "no more are taken")?;
            sim.require(
                (1..=segments.len() as u64).all(|node| has_space(sim, node, DiskSpace::Enough)),
                "all have space",
            )
        });
    }
}

#[test]
fn large_disk_causes_no_snapshot() {
    let report = run_on_disks(&[100], 1, |sim| overwrite(sim, 1_000));
    assert_eq!(report.situations.snapshot_taken, 1, "only the first switch causes one");
}

/// The few entries of the idle groups are in the oldest segment, and are not worth a snapshot.
#[test]
fn idle_groups_keep_no_space_from_a_busy_one() {
    run_on_disks(&[5, 5, 5], 3, |sim| overwrite(sim, 1_000));
}

#[test]
fn groups_sharing_full_disk_free_it_together() {
    run_on_disks(&[4], 20, |sim| {
        (0..1_000).try_for_each(|number: u64| {
            sim.select_group(number % 20 + 1);
            sim.run_for(Duration::from_millis(20))?;
            let is_written = try_write(sim, 1, Edit::Set("x".repeat(300)))?;
            sim.require(is_written, &format!("write {number} succeeds"))
        })
    });
}

/// Not a byte is free, so the snapshot fits only into the reserve.
#[test]
fn externally_filled_disk_is_freed_by_snapshot() {
    for restarts in [false, true] {
        run_on_disks(&[1_000, 1_000, 1_000], 1, |sim| {
            overwrite(sim, 300)?;
            for node in 1..=3 {
                let used = sim.durable(node).expect("the log is intact").disk().bytes();
                sim.set_disk_size(node, Some(used));
                if restarts {
                    restart(sim, node);
                }
            }
            sim.run_for(Duration::from_secs(5))?;
            sim.require((1..=3).all(|node| has_space(sim, node, DiskSpace::Enough)), "all have space")?;
            overwrite(sim, 300)
        });
    }
}

#[test]
fn state_that_has_outgrown_its_disks_can_be_deleted() {
    run_on_disks(&[8, 8, 8], 1, |sim| {
        // A snapshot that hardly fits lets writes fail while it is written, so go on after a pause.
        while try_write(sim, 1, Edit::Add(kilobyte_text()))? {
            while try_write(sim, 1, Edit::Add(kilobyte_text()))? {}
            sim.run_for(Duration::from_secs(3))?;
        }
        let failed_writes = |sim: &Script| (1..=3).map(|node| sim.disk_fault_counts(node).full_writes).sum::<u64>();
        sim.require(failed_writes(sim) == 0, "no snapshot has taken the last free space")?;
        let is_added = try_write(sim, 1, Edit::Add(kilobyte_text()))?;
        sim.require(!is_added && (1..=3).all(|node| has_space(sim, node, DiskSpace::Low)), "no snapshot helps")?;
        let is_cleared = try_write(sim, 2, Edit::Clear)?;
        sim.require(is_cleared, "a command that frees space is taken")?;
        sim.run_for(Duration::from_secs(610))?;
        sim.require((1..=3).all(|node| has_space(sim, node, DiskSpace::Enough)), "all have space")?;
        overwrite(sim, 10)
    });
}

/// The leader has space, so only its followers can tell it to stop taking commands.
#[test]
fn full_follower_disks_block_writes_but_not_reads() {
    run_on_disks(&[1_000, 1_000, 1_000], 1, |sim| {
        let leader = sim.await_leader()?.get();
        (1..=3).filter(|node| *node != leader).for_each(|node| sim.set_disk_size(node, Some(0)));
        let mut written = 0;
        while try_write(sim, leader, Edit::Add(kilobyte_text()))? {
            written += 1_000;
        }
        sim.require((1..=3).all(|node| sim.is_up(node)), "no server has stopped")?;
        sim.crash(leader);
        let next = sim.await_leader()?;
        let ticket = sim.read(next, ()).expect("the server runs");
        sim.expect("it answers", |sim| sim.outcome(ticket) == Some(Outcome::Answered(&written)))
    });
}

#[tokio::test]
async fn backup_needs_no_space_on_the_disk() {
    let disk = SimDisk::new(0);
    disk.set_quota(Some(100 * SEGMENT));
    let builder = RaftHost::builder().node(1).disk(disk.process()).data_dir("/data").log_segment_bytes(SEGMENT);
    let builder = builder.transport(LocalNetwork::default().transport(1)).peers([(1, "local:1")]).found_if_empty();
    let raft = builder.start(TextMachine::default()).await.expect("it starts");
    // The snapshot after the first switch is not later than this one.
    raft.write(Edit::Clear).await.expect("there is space");
    let covered = raft.admin().snapshot().await.expect("there is space");
    raft.write(Edit::Set("x".repeat(500_000))).await.expect("there is space");
    disk.set_quota(Some(0));
    let refused = raft.admin().snapshot().await.expect_err("the disk is full");
    assert!(
        matches!(refused, TakeSnapshotError::Failed(_)) && refused.to_string().contains("larger disk"),
        "{refused}"
    );

    let mut backup = raft.admin().backup().await.expect("it is made in memory");
    let mut bytes = Vec::new();
    backup.read_to_end(&mut bytes).expect("it is readable");
    assert!(bytes.len() > 500_000 && bytes.len() as u64 == backup.info().size_bytes);
    assert_eq!(raft.status().snapshot_index, covered, "the log is kept");
    raft.shutdown().await;
}

/// A new leader knows the log time only when it has applied its no-op.
#[test]
fn deletion_on_a_nearly_full_leader_waits_for_its_noop() {
    run_on_disks(&[100, 100, 100], 1, |sim| {
        overwrite(sim, 1)?;
        let are_low = |sim: &Script| (1..=3).all(|node| has_space(sim, node, DiskSpace::Low));
        for quarters in (0..40).rev() {
            if !are_low(sim) {
                (1..=3).for_each(|node: u64| sim.set_disk_size(node, Some(quarters * SEGMENT / 4)));
                sim.run_for(Duration::from_secs(2))?;
            }
        }
        sim.require(are_low(sim), "all are nearly full")?;
        let old = sim.await_leader()?;
        sim.intercept(|sent| match as_append(sent) {
            Some(append) if !append.entries.is_empty() => InterceptAction::Lost,
            Some(_) | None => InterceptAction::Arrives,
        });
        sim.crash(old);
        let new = sim.await_leader()?;
        // Its attempt to hand over ends meanwhile.
        sim.run_for(settings().election_timeout_min() * 2)?;
        let last = |sim: &Script| sim.observed_state(new).map(|seen| seen.last);
        let noop = last(sim);
        let ticket = sim.write(new, Edit::Clear).expect("it runs");
        sim.run_for(Duration::from_millis(100))?;
        sim.require(last(sim) == noop && !sim.is_done(ticket), "the deletion waits, and is not appended yet")?;
        sim.intercept_nothing();
        sim.expect("the deletion is applied", |sim| matches!(sim.outcome(ticket), Some(Outcome::Applied(_))))
    });
}
