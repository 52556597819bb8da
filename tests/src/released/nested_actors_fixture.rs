//! Four disks of one host, with a nested actor and the formats of revision 6. Released builds have written data with these calls, so they
//! must never change.
//!
//! | disk | contents |
//! |---|---|
//! | 1 | only the log of a [`Raffle`], with a date, and the calls, timers and jobs of a nested actor |
//! | 2 | the same raffle later, with one build at a time: a snapshot with the build in charge and the calendar, and calls after it |
//! | 3 | the snapshot and the state record of its clean stop |
//! | 4 | a sum whose log still has the switch |
//!
//! Dates, random numbers and the keys of jobs differ from run to run. So each raffle has a file with what the writing build has answered.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::mpsc;

use raft_actor::handle::BuildStatus;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_test_clusters::eventually_async;
use serde::{Deserialize, Serialize};

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::disk_archive::write_file;
use super::entry_kinds_fixture::Tally;
use super::raffle::{Raffle, RaffleMethods, RaffleView, TillMethods, raffle};
use super::shared_groups_fixture::host_builder;
use super::three_hosts::reader_of;

const IN_LOG: u64 = 1;
const AFTER_SNAPSHOT: u64 = 2;
const STOPPED: u64 = 3;
const SWITCH_IN_LOG: u64 = 4;
const ANSWERS_FILE: &str = "/answers/nested_actors.json";
/// The numbers of two executables. With one build at a time, only an executable with the writer's number replays the log.
const WRITER: u64 = 1;
const SUCCESSOR: u64 = 2;
const YEAR_SECONDS: u64 = 365 * 86_400;

/// The idempotency keys that a worker gets with a job.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct JobKeys {
    key: String,
    named_key: String,
}

/// What the writing build has answered for one disk.
#[derive(Serialize, Deserialize)]
struct Answers {
    view: RaffleView,
    /// The keys of each waiting job, by its message.
    jobs: BTreeMap<String, JobKeys>,
}

fn any_build(disk: &SimDisk, executable: u64) -> HostBuilder {
    host_builder(1, &Disks::from([(1, disk.clone())]), &LocalNetwork::default()).executable(executable)
}

/// A quiet node would take a snapshot, but the disks must keep commands that none covers.
fn one_build(disk: &SimDisk, executable: u64) -> HostBuilder {
    any_build(disk, executable).snapshot_every(0).one_build_at_a_time().release_name(&format!("release {executable}"))
}

async fn start<S: StateMachine>(host: HostBuilder, machine: S) -> RaftHandle<S> {
    host.start(machine).await.expect("it starts").with_timeout(WAIT_MAX)
}

/// Reaches the till in each way: through the root's handler, with a call, with an idempotency key, and with a timer.
async fn serve_guest(raffle: &RaftHandle<Raffle>, guest: &str) {
    let till = raffle.till();
    raffle.buy(guest.into()).await.expect("it is answered");
    till.once(Some(guest)).pay(friend_of(guest)).await.expect("it is answered");
    till.settle_in(friend_of(guest), YEAR_SECONDS).await.expect("it is answered");
    till.settle_in(guest.into(), 0).await.expect("it is answered");
    let guest = guest.to_owned();
    raffle.ask_until(raffle::View, move |view| view.settled.contains(&guest)).await.expect("the timer fires");
}

fn friend_of(guest: &str) -> String {
    format!("friend of {guest}")
}

/// Runs workers until both outboxes are empty. Returns the keys of each job, by its message.
async fn deliver_jobs(raffle: &RaftHandle<Raffle>) -> BTreeMap<String, JobKeys> {
    let (sender, delivered) = mpsc::channel();
    let work = move |job: Delivery<String>| {
        let keys = JobKeys { key: job.key(), named_key: job.named_key() };
        std::future::ready(sender.send((job.message, keys)).map_err(|_| Retry))
    };
    let mail = actix::spawn(raffle.deliver_to(DeliveryOptions::default(), work.clone()));
    let receipts = actix::spawn(raffle.till().deliver_to(DeliveryOptions::default(), work));
    raffle.ask_until(raffle::View, |view| view.jobs == 0).await.expect("the workers finish");
    mail.abort();
    receipts.abort();
    delivered.try_iter().collect()
}

/// Returns a copy of the disk, with the answers for it.
async fn store(disk: &SimDisk, view: RaffleView) -> SimDisk {
    let stored = disk.fork();
    let restarted = start(one_build(&stored.fork(), WRITER), Raffle::default()).await;
    let jobs = deliver_jobs(&restarted).await;
    restarted.shutdown().await;
    let answers = serde_json::to_vec(&Answers { view, jobs }).expect("it is JSON");
    write_file(&stored, Path::new(ANSWERS_FILE), &answers);
    stored
}

async fn await_writer_in_charge<S: StateMachine>(raft: &RaftHandle<S>) -> BuildStatus {
    eventually_async("the status names the writer's build as the one in charge", async || {
        let builds = raft.status().builds.clone()?;
        (builds.in_charge.as_deref() == Some("00000001")).then_some(*builds)
    })
    .await
}

/// Ends the process, so that it does not wait for a snapshot that it cannot take.
async fn kill<S: StateMachine>(raft: RaftHandle<S>, disk: &SimDisk) {
    disk.kill_process();
    raft.shutdown().await;
}

/// A snapshot follows each switch, and removes it from the log. So this state cannot be saved.
async fn write_switch() -> SimDisk {
    let disk = SimDisk::new(SWITCH_IN_LOG);
    let tally = start(one_build(&disk, WRITER), Tally { sum: 0, can_save: false }).await;
    await_writer_in_charge(&tally).await;
    tally.write(7).await.expect("it is answered");
    kill(tally, &disk).await;
    disk
}

pub(super) async fn write() -> Disks {
    let disk = SimDisk::new(1);
    let raffle = start(any_build(&disk, WRITER).allow_mixed_builds(), Raffle::default()).await;
    serve_guest(&raffle, "ada").await;
    deliver_jobs(&raffle).await;
    serve_guest(&raffle, "bob").await;
    assert!(raffle.admin().check_state().await.expect("it has a digest").agree);
    let in_log = store(&disk, raffle.view().await.expect("it is answered")).await;
    raffle.shutdown().await;

    let raffle = start(one_build(&disk, WRITER), Raffle::default()).await;
    await_writer_in_charge(&raffle).await;
    serve_guest(&raffle, "cy").await;
    raffle.snapshot().await.expect("there is space");
    serve_guest(&raffle, "dee").await;
    let view = raffle.view().await.expect("it is answered");
    let after_snapshot = store(&disk, view.clone()).await;
    raffle.shutdown().await;
    let stopped = store(&disk, view).await;

    let switch = write_switch().await;
    Disks::from([(IN_LOG, in_log), (AFTER_SNAPSHOT, after_snapshot), (STOPPED, stopped), (SWITCH_IN_LOG, switch)])
}

/// The log has commands that no snapshot covers, so another executable must wait for the one in charge.
async fn check_successor_waits<S: StateMachine>(disk: &SimDisk, machine: S) {
    let copy = disk.fork();
    let raft = start(one_build(&copy, SUCCESSOR), machine).await;
    assert!(await_writer_in_charge(&raft).await.is_standby);
    kill(raft, &copy).await;
}

async fn continue_switch(disk: &SimDisk) {
    let empty = Tally { sum: 0, can_save: true };
    check_successor_waits(disk, empty.clone()).await;
    let tally = start(one_build(disk, WRITER), empty).await;
    assert_eq!(tally.read(()).await.expect("it is answered"), 7);
    kill(tally, disk).await;
}

async fn continue_raffle(disk: &SimDisk, host: HostBuilder) {
    let answers = disk.with_durable(Path::new(ANSWERS_FILE), |bytes| serde_json::from_slice::<Answers>(bytes));
    let Answers { view, jobs } = answers.expect("it was written").expect("it is JSON");
    let raffle = start(host, Raffle::default()).await;
    assert_eq!(raffle.view().await.expect("it is answered"), view);

    for guest in view.tickets.keys() {
        let repeated = raffle.till().once(Some(guest)).pay(friend_of(guest)).await.expect("it is the same request");
        assert_eq!(repeated, view.payments[&friend_of(guest)], "the first response to {guest}");
    }
    assert_eq!(deliver_jobs(&raffle).await, jobs);
    assert_eq!(jobs.len(), view.jobs);
    assert!(jobs["ticket for bob"].named_key.starts_with("mail-"), "{jobs:?}");
    assert!(jobs["receipt for bob"].key.starts_with("till.receipts-"), "{jobs:?}");

    serve_guest(&raffle, "eve").await;
    raffle.shutdown().await;
}

/// Replays the logs of [`Scenario::NestedActors`](super::Scenario::NestedActors), and switches the stopped raffle to another build.
///
/// # Panics
/// If the state, a response or the keys of a job differ from those of the writing build, or a request fails.
pub async fn continue_nested_actors(disks: &Disks) {
    let [in_log, after_snapshot, stopped] = [IN_LOG, AFTER_SNAPSHOT, STOPPED].map(|copy| &disks[&copy]);
    continue_raffle(in_log, any_build(in_log, reader_of([in_log]))).await;
    check_successor_waits(after_snapshot, Raffle::default()).await;
    continue_raffle(after_snapshot, one_build(after_snapshot, WRITER)).await;
    continue_raffle(stopped, one_build(stopped, SUCCESSOR)).await;
    continue_switch(&disks[&SWITCH_IN_LOG]).await;
}
