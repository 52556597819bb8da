//! A build with a higher schema migrates the state. `raft-examples/tests/processes/releases` has the tests with kills.

mod old_types;
mod wallets;

use std::io::{self, Read};
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use raft_actor::backup::{BackupFile, BackupWriter, NewCluster, load, restore, save};
use raft_actor::handle::BuildStatus;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, HostBuilder, RaftAdmin, WriteError};
use raft_test_support::wait::{eventually_async, wait_until};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::support::{LONG_TIMEOUT, host_on_disk, local_peers};
use wallets::cents::WalletsMethods as _;
use wallets::euros::WalletsMethods as _;
use wallets::{Balances, Total, cents, euros};

type Euros = euros::Wallets;
type Cents = cents::Wallets;

struct Site {
    network: LocalNetwork,
    place: TempDir,
    founders: u64,
}

impl Site {
    fn new(founders: u64) -> Self {
        Self { network: LocalNetwork::default(), place: tempfile::tempdir().expect("a directory"), founders }
    }

    /// Each schema is another executable.
    fn host<S: StateMachine>(&self, id: u64) -> HostBuilder {
        let host = host_on_disk(&self.network, self.place.path(), id).cluster("bank");
        let host = host.peers(local_peers(1..=self.founders.max(id))).found_if_empty().switch_pause_max(LONG_TIMEOUT);
        let host = host.executable(u64::from(S::HOOKS.schema.number()) + 1);
        if id > self.founders { host.join() } else { host }
    }

    async fn start<S: StateMachine + Default>(&self, id: u64) -> RaftHandle<S> {
        start(self.host::<S>(id)).await
    }

    /// Starts all founders, and deposits 3 euros for Ann.
    async fn found(&self) -> Vec<RaftHandle<Euros>> {
        let mut nodes = Vec::new();
        for id in 1..=self.founders {
            nodes.push(self.start::<Euros>(id).await);
        }
        for node in &nodes {
            await_charge(&node.admin()).await;
        }
        deposit(&nodes[0], "ann", 3).await;
        nodes
    }

    async fn back_up(&self, node: &RaftAdmin) -> PathBuf {
        let path = self.place.path().join("backup");
        let mut writer = BackupWriter::create(&path).expect("the name is free");
        io::copy(&mut node.stream_backup().await.expect("it serves"), &mut writer).expect("the node runs");
        writer.finish().expect("it is complete");
        path
    }
}

async fn start<S: StateMachine + Default>(host: HostBuilder) -> RaftHandle<S> {
    host.start(S::default()).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

async fn deposit(node: &RaftHandle<Euros>, name: &str, euros: u32) {
    node.deposit(name.to_owned(), euros).await.expect("the old build serves");
}

fn builds(node: &RaftAdmin) -> BuildStatus {
    *node.status().builds.clone().unwrap_or_default()
}

async fn await_charge(node: &RaftAdmin) {
    let serves = |builds: BuildStatus| !builds.is_standby && builds.in_charge == Some(builds.own);
    wait_until(|| serves(builds(node))).await;
}

async fn await_ready(node: &RaftAdmin) {
    wait_until(|| builds(node).not_ready.is_none()).await;
}

async fn await_refusal(node: &RaftAdmin, part: &str) {
    let is_refused = async || builds(node).not_ready.filter(|reason| reason.contains(part));
    eventually_async(&format!("the node says {part:?}"), is_refused).await;
    assert_ne!(builds(node).in_charge, Some(builds(node).own));
}

/// The old build refuses this query for as long as it leads.
async fn await_cents(node: &RaftHandle<Cents>) -> (Balances, u64) {
    eventually_async("the new build leads", async || node.cents().await.ok()).await
}

fn only_ann(amount: u64) -> Balances {
    Balances::from([("ann".to_owned(), amount)])
}

#[actix_rt::test]
async fn rollout_migrates_the_root_and_its_actor_and_a_new_member_gets_the_result() {
    let site = Site::new(3);
    let old = site.found().await;
    old[2].shutdown().await;
    let third = site.start::<Cents>(3).await;
    await_ready(&third.admin()).await;
    deposit(&old[0], "ann", 4).await;
    old[1].shutdown().await;
    let second = site.start::<Cents>(2).await;
    assert_eq!(await_cents(&third).await, (only_ann(700), 700));
    third.deposit_cents("ann".to_owned(), 5).await.expect("the new build serves");
    assert_eq!(await_cents(&second).await, (only_ann(705), 705));

    old[0].shutdown().await;
    let first = site.start::<Cents>(1).await;
    let fourth = site.start::<Cents>(4).await;
    let members = DesiredMembership::of_voters([1, 2, 3]).learners([4]).address(4, "local:4");
    second.admin().change_membership(members).await.expect("a majority runs");
    let commit = second.status().commit_index;
    for late in [&first, &fourth] {
        wait_until(|| late.status().last_applied >= commit).await;
        await_charge(&late.admin()).await;
        assert_eq!(await_cents(late).await, (only_ann(705), 705));
    }
    let check = second.admin().check_state().await.expect("all members run");
    assert!(check.agree && check.digests.len() == 4, "{check:?}");
}

#[actix_rt::test]
async fn migration_that_fails_only_at_the_switch_leaves_the_old_build_in_charge() {
    let site = Site::new(3);
    let old = site.found().await;
    let holder = start::<Euros>(site.host::<Euros>(4).hold_switch()).await;
    let voters = DesiredMembership::of_voters([1, 2, 3]);
    let with_holder = voters.clone().learners([4]).address(4, "local:4");
    old[0].admin().change_membership(with_holder).await.expect("all members run");
    old[2].shutdown().await;
    let third = site.start::<Cents>(3).await;
    await_ready(&third.admin()).await;
    old[1].shutdown().await;
    let second = site.start::<Cents>(2).await;
    await_refusal(&second.admin(), "waits for the switch").await;

    deposit(&old[0], "panic", 1).await;
    old[0].admin().change_membership(voters).await.expect("all members run");
    holder.shutdown().await;
    let has_failed = |node: &RaftHandle<Cents>| builds(&node.admin()).not_ready.is_some_and(|it| it.contains("cursed"));
    wait_until(|| has_failed(&second) || has_failed(&third)).await;

    // The next snapshot has the corrected data.
    old[0].close("panic".to_owned()).await.expect("the old build goes on");
    old[0].admin().snapshot().await.expect("it has a state");
    assert_eq!(await_cents(&third).await, (only_ann(300), 400));
}

#[actix_rt::test]
#[expect(clippy::disallowed_methods, reason = "this test runs in real time")]
async fn call_of_a_new_handler_fails_before_the_switch_and_waits_during_it() {
    let site = Site::new(3);
    let old = site.found().await;
    let holder = start::<Euros>(site.host::<Euros>(4).hold_switch()).await;
    let voters = DesiredMembership::of_voters([1, 2, 3]);
    let with_holder = voters.clone().learners([4]).address(4, "local:4");
    old[0].admin().change_membership(with_holder).await.expect("all members run");
    old[2].shutdown().await;
    let third = site.start::<Cents>(3).await;
    await_ready(&third.admin()).await;
    old[1].shutdown().await;
    let second = site.start::<Cents>(2).await;
    await_refusal(&second.admin(), "waits for the switch").await;

    let lock = wallets::SLOW_MIGRATION.write();
    deposit(&old[0], "slow", 0).await;
    let early = third.deposit_cents("ann".to_owned(), 1).await;
    assert!(matches!(early, Err(WriteError::UnknownToLeader { .. })), "{early:?}");

    old[0].admin().change_membership(voters).await.expect("all members run");
    holder.shutdown().await;
    wait_until(|| builds(&old[0].admin()).waits_for.is_some_and(|it| it.contains("writes are paused"))).await;
    let mut write = pin!(async { third.deposit_cents("ann".to_owned(), 5).await });
    let mut read = pin!(async { second.cents().await });
    let moment = Duration::from_millis(200);
    assert!(timeout(moment, &mut write).await.is_err(), "the write waits");
    assert!(timeout(moment, &mut read).await.is_err(), "the read waits");

    drop(lock);
    write.await.expect("the new build takes it");
    read.await.expect("the new build answers it");
    assert_eq!(third.cents().await.expect("the new build leads").1, 305);
}

#[actix_rt::test]
async fn faulty_or_missing_migration_never_takes_charge_of_a_single_voter() {
    let site = Site::new(1);
    let mut old = site.found().await.remove(0);
    let faults = [
        ("panic", "it has panicked: this wallet is cursed"),
        ("note", "does not read the stored values of `note`"),
        ("hash", "different results in two runs"),
    ];
    for (name, reason) in faults {
        deposit(&old, name, 0).await;
        old.shutdown().await;
        let new = site.start::<Cents>(1).await;
        await_refusal(&new.admin(), reason).await;
        new.shutdown().await;
        old = site.start::<Euros>(1).await;
        old.close(name.to_owned()).await.expect("the old build finds its state");
    }
    old.shutdown().await;
    let total = site.start::<Total>(1).await;
    await_refusal(&total.admin(), "Add migrate(0 = FUNCTION)").await;
    total.shutdown().await;

    let new = site.start::<Cents>(1).await;
    assert_eq!(await_cents(&new).await, (only_ann(300), 300));
    new.shutdown().await;
    let old = site.start::<Euros>(1).await;
    await_refusal(&old.admin(), "this build has the earlier schema 0").await;
    old.shutdown().await;
    await_charge(&site.start::<Total>(1).await.admin()).await;
}

#[actix_rt::test]
async fn backup_without_a_build_in_charge_is_migrated_once() {
    let site = Site::new(1);
    let old = start::<Euros>(site.host::<Euros>(1).allow_mixed_builds()).await;
    deposit(&old, "ann", 3).await;
    let backup = BackupFile::open(site.back_up(&old.admin()).await).expect("it is complete");
    old.shutdown().await;

    let restored = Site::new(1);
    restore(&[backup], restored.place.path().join("1"), &NewCluster::of(1)).expect("the directory is new");
    for expected in [301, 302] {
        let new = restored.start::<Cents>(1).await;
        new.deposit_cents("ann".to_owned(), 1).await.expect("it leads alone");
        assert_eq!(new.cents().await.expect("it leads alone"), (only_ann(expected), expected));
        await_charge(&new.admin()).await;
        new.shutdown().await;
    }
}

#[actix_rt::test]
async fn schema_in_the_release_that_ends_mixed_builds_runs_no_old_command() {
    const REASON: &str = "start the earlier build on all nodes";
    let site = Site::new(1);
    // The directory of an earlier release refuses no second executable. With one number for both builds, neither does this one.
    let start_old = || start::<Euros>(site.host::<Cents>(1).allow_mixed_builds());
    let old = start_old().await;
    deposit(&old, "ann", 3).await;
    old.shutdown().await;
    let new = site.start::<Cents>(1).await;
    let halt = eventually_async("it halts at the first state", async || new.status().cannot_apply.clone()).await;
    assert!(format!("{halt:?}").contains(REASON), "{halt:?}");
    new.shutdown().await;

    let old = start_old().await;
    deposit(&old, "ann", 1).await;
    old.admin().snapshot().await.expect("it has a state");
    deposit(&old, "ann", 1).await;
    old.shutdown().await;
    let error = site.host::<Cents>(1).start(Cents::default()).await.expect_err("a command follows the snapshot");
    assert!(error.to_string().contains(REASON), "{error}");
    assert_eq!(start_old().await.euros().await.expect("it finds its state"), only_ann(5));
}

#[actix_rt::test]
async fn new_cluster_begins_with_its_schema() {
    let site = Site::new(1);
    for expected in [5, 10] {
        let node = site.start::<Cents>(1).await;
        await_charge(&node.admin()).await;
        node.deposit_cents("ann".to_owned(), 5).await.expect("it leads alone");
        assert_eq!(node.cents().await.expect("it leads alone"), (only_ann(expected), expected));
        node.shutdown().await;
    }

    let cluster = LocalCluster::<Cents>::start(3).await.expect("it starts");
    let node = cluster.node(1).with_timeout(LONG_TIMEOUT);
    node.deposit_cents("ann".to_owned(), 5).await.expect("it serves");
    let backup = BackupFile::open(site.back_up(&node.admin()).await).expect("it is complete");
    let mut saved = Vec::new();
    backup.state().and_then(|mut state| state.read_to_end(&mut saved)).expect("it can be read");
    assert_eq!(saved, include_bytes!("../released/schema/wallets.bin"));
}

#[actix_rt::test]
async fn backup_is_loaded_with_the_types_of_the_next_release() {
    #[replicated]
    #[derive(Debug, Default)]
    struct Renamed {
        #[serde(default)]
        balances: Balances,
    }
    #[handlers]
    impl Renamed {}

    let site = Site::new(1);
    let old = site.found().await;
    let backup = site.back_up(&old[0].admin()).await;
    assert_eq!(load::<Euros>(&backup).expect("the same type").euros(), only_ann(3));
    assert_eq!(load::<Cents>(&backup).expect("it has a migration").cents(), (only_ann(300), 300));
    let again = site.place.path().join("again");
    save(&again, "bank", &load::<Cents>(&backup).expect("it has a migration")).expect("the name is free");
    assert_eq!(load::<Cents>(&again).expect("the same type").cents(), (only_ann(300), 300), "it is migrated once");
    let lacks_migration = load::<Total>(&backup).err().expect("it migrates only cents").to_string();
    assert!(lacks_migration.contains("migrate(0 = FUNCTION)"), "{lacks_migration}");
    let drops_values = load::<Renamed>(&backup).expect_err("it lacks two fields").to_string();
    assert!(drops_values.contains("would drop the stored values of `books`, `euros`"), "{drops_values}");
}
