//! One killed host whose logs have the entries of revision 5. Released builds have written data with these types and calls, so they
//! must never change.
//!
//! | group | entries |
//! |---|---|
//! | 1 | a history id, a first state, ordered calls, keys with lifetimes, calls that have failed, a dropped timer, and a state check |
//! | 2 | a first state. A release with a lenient mode has then started with another one, and has written a notice that it keeps that |
//! | 3 | a purge and a repair, which no snapshot has replaced |
//!
//! Times, ids and the names of sessions differ from run to run. So a file beside the data has what the writing build has answered.

use std::io;
use std::path::Path;
use std::time::Duration;

use raft_actor::Snapshot;
use raft_actor::handle::RepairOptions;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_test_clusters::eventually_async;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::client_answers::WAIT_MAX;
use super::disk_archive::write_file;
use super::shared_groups_fixture::host_builder;
use super::snapshot_contents::snapshot_fields;
use super::three_hosts::{WRITER, reader_of};
use super::{Disks, commands, is_within};

const DIARY: u64 = 1;
const BADGE: u64 = 2;
const TALLY: u64 = 3;
const ANSWERS_FILE: &str = "/answers/entry_kinds.json";
const KEY_LIFETIME: Duration = Duration::from_secs(3 * 3600);
/// The text at which a handler panics, unless its build is corrected.
const BLOT: &str = "blot";

/// A text, and all that its handler has learned from the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Line {
    text: String,
    index: LogIndex,
    time: Duration,
    history: u64,
}

#[replicated]
#[derive(Default)]
struct Diary {
    lines: Vec<Line>,
    reminders: Timers<diary::Note>,
    #[serde(skip)]
    is_corrected: bool,
}

#[handlers]
impl Diary {
    fn note(&mut self, text: String, ctx: &mut ApplyContext<'_>) -> Line {
        let line = Line { text, index: ctx.index(), time: ctx.time(), history: ctx.history().get() };
        self.lines.push(line.clone());
        if line.text == BLOT && !self.is_corrected {
            std::panic::resume_unwind(Box::new("the pen leaks"));
        }
        line
    }

    fn remind(&mut self, text: String, ctx: &mut ApplyContext<'_>) {
        self.reminders.set(diary::Note { text }, Duration::ZERO, ctx);
    }

    fn lines(&self) -> Vec<Line> {
        self.lines.clone()
    }
}

/// Has a number that each member gets from its program, and no command changes.
#[derive(Clone, Serialize, Deserialize)]
struct Badge(u64);

impl StateMachine for Badge {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

/// A sum. Its snapshots can be made to fail, because a purge and a repair otherwise remove their own entries from the log.
#[derive(Clone)]
pub(super) struct Tally {
    pub(super) sum: u64,
    pub(super) can_save: bool,
}

impl StateMachine for Tally {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, amount: u64) -> u64 {
        self.sum += amount;
        self.sum
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }

    fn digest(&self) -> Option<Digest> {
        Some(Digest::of(self.sum))
    }
}

impl Snapshot for Tally {
    type Frozen = Self;

    fn freeze(&self) -> Self {
        self.clone()
    }

    fn save(frozen: Self, out: &mut dyn io::Write) -> io::Result<()> {
        if frozen.can_save { out.write_all(&frozen.sum.to_le_bytes()) } else { Err(io::Error::other("it cannot save")) }
    }

    fn load(&mut self, input: &mut dyn io::Read) -> io::Result<()> {
        let mut sum = [0; 8];
        input.read_exact(&mut sum)?;
        self.sum = u64::from_le_bytes(sum);
        Ok(())
    }
}

/// What the build that has written the data knew at its end.
#[derive(Serialize, Deserialize)]
struct Answers {
    lines: Vec<Line>,
    /// The sessions, the keys with their deadlines, and the other fields of the library in a snapshot of the diary.
    snapshot: Json,
}

fn builder(disks: &Disks, executable: u64) -> HostBuilder {
    host_builder(1, disks, &LocalNetwork::default()).executable(executable)
}

/// The scenario is a log without a build in charge.
async fn start_writer(disks: &Disks) -> RaftHost {
    builder(disks, WRITER).allow_mixed_builds().start_host().await.expect("the host starts")
}

/// The states are checked only on request, so that each run writes the same entries.
fn options() -> GroupOptions {
    founded_by_majority(GroupOptions::default().check_state_every(Duration::ZERO), [(1, "local:1")])
}

/// Ends the process, so that no state of a stop can take the place of a replay.
async fn kill(host: RaftHost, disks: &Disks) {
    disks[&1].kill_process();
    host.shutdown().await;
}

async fn await_entry(disks: &Disks, group: u64, what: &str, is_wanted: impl Fn(&[u8]) -> bool) {
    eventually_async(what, async || commands(&disks[&1], group).iter().any(|entry| is_wanted(entry)).then_some(()))
        .await;
}

/// A purge concerns all groups of a host, so this group comes first.
async fn write_tally(disks: &Disks) {
    let host = start_writer(disks).await;
    let tally = host.create_group(TALLY, Tally { sum: 0, can_save: false }, options()).await.expect("it is new");
    let tally = tally.with_timeout(WAIT_MAX);
    tally.write_once("before", 1, 1).await.expect("it is answered");

    let purge = actix::spawn(tally.admin().purge(WAIT_MAX));
    await_entry(disks, TALLY, "the purge erases", |entry| matches!(entry, [5, index, ..] if *index > 0)).await;
    tally.write_once("between", 1, 10).await.expect("it is answered");
    let repair = actix::spawn(tally.admin().repair(1, RepairOptions::default()));
    await_entry(disks, TALLY, "the repair begins", |entry| entry[0] == 6).await;
    tally.write_once("after", 1, 100).await.expect("it is answered");

    purge.abort();
    repair.abort();
    kill(host, disks).await;
}

async fn write_badge(disks: &Disks) {
    let host = start_writer(disks).await;
    let badge = host.create_group(BADGE, Badge(1), options()).await.expect("it is new");
    badge.with_timeout(WAIT_MAX).write(()).await.expect("it is answered");
    kill(host, disks).await;
}

async fn write_diary(diary: &RaftHandle<Diary>) {
    diary.note("session".into()).await.expect("it is answered");
    for text in ["first in order", "second in order"] {
        let sent = diary.addr().send(Call(diary::Note { text: text.into() })).await;
        sent.expect("the address lives").expect("it is answered");
    }
    diary.once(Some("plain")).note("plain key".into()).await.expect("it is answered");
    diary.once(Some("\"quoted\"")).note("quoted key".into()).await.expect("it is answered");
    // A key lives for at least twice the timeout of its call.
    let patient = diary.with_timeout(KEY_LIFETIME);
    patient.once(Some("patient")).note("patient key".into()).await.expect("it is answered");

    diary.note(BLOT.into()).await.expect_err("it panics");
    diary.once(Some("failed")).note(BLOT.into()).await.expect_err("it panics");
    diary.remind("timer".into()).await.expect("it is answered");
    diary.ask_until(diary::Lines, |lines| lines.iter().any(|line| line.text == "timer")).await.expect("it fires");
    diary.remind(BLOT.into()).await.expect("it is answered");
    eventually_async("the timer fails", async || diary.admin().drop_failing_timer().await.ok()).await;

    assert!(diary.admin().check_state().await.expect("it has a digest").agree);
    diary.note("last".into()).await.expect("it is answered");
}

/// Takes a snapshot, and returns the library's fields in it. The log time is left out, because any later entry can change it.
async fn take_snapshot(diary: &RaftHandle<Diary>, disks: &Disks) -> Json {
    diary.snapshot().await.expect("there is space");
    let mut fields = snapshot_fields(&disks[&1], DIARY);
    fields.remove("time_ms").expect("each snapshot has the log time");
    fields.into()
}

pub(super) async fn write() -> Disks {
    let running = Disks::from([(1, SimDisk::new(1))]);
    write_tally(&running).await;
    write_badge(&running).await;

    let host = start_writer(&running).await;
    let diary = host.create_group(DIARY, Diary::default(), options().key_lifetime(KEY_LIFETIME)).await;
    let diary = diary.expect("it is new").with_timeout(WAIT_MAX);
    write_diary(&diary).await;
    // The stored copy has no snapshot, so a later build has to compute the same one from the log.
    let stored = running[&1].fork();
    let lines = diary.lines().await.expect("it is answered");
    let snapshot = take_snapshot(&diary, &running).await;
    host.shutdown().await;

    let answers = serde_json::to_vec(&Answers { lines, snapshot }).expect("it is JSON");
    write_file(&stored, Path::new(ANSWERS_FILE), &answers);
    Disks::from([(1, stored)])
}

async fn check_keys(diary: &RaftHandle<Diary>, lines: &[Line]) {
    for (key, text) in [("plain", "plain key"), ("quoted", "quoted key"), ("patient", "patient key")] {
        let repeated = diary.once(Some(key)).note(text.into()).await.expect("it is answered");
        assert_eq!(Some(&repeated), lines.iter().find(|line| line.text == text), "the first response to {key}");
        let other = diary.once(Some(key)).note("other".into()).await;
        assert!(matches!(other, Err(WriteError::KeyReused { .. })), "{key}: {other:?}");
    }
    let unused = diary.once(Some("failed")).note("other".into()).await.expect("a panic leaves its key unused");
    assert_eq!(unused.history, lines[0].history);
}

async fn check_tally(host: &RaftHost) {
    // A program with a handwritten `Snapshot` has to ask for snapshots.
    let options = options().snapshot_every(1_000);
    let tally = host.open_group(TALLY, Tally { sum: 0, can_save: true }, options).await.expect("it opens");
    let tally = tally.with_timeout(WAIT_MAX);
    let erased = tally.write_once("before", 1, 1).await;
    assert!(matches!(erased, Err(WriteError::SessionExpired { .. })), "the purge erases this response: {erased:?}");
    assert_eq!(tally.write_once("between", 1, 10).await.expect("the purge came before it"), 11);
    assert_eq!(tally.write_once("after", 1, 100).await.expect("the source passes its repair"), 111);
    assert_eq!(tally.read(()).await.expect("it is answered"), 111);
}

/// Replays the groups of [`Scenario::EntryKinds`](super::Scenario::EntryKinds) with a build whose handlers no longer panic.
///
/// # Panics
/// If the replay gives another state, other sessions or other keys than the writing build had, or a request fails.
pub async fn continue_entry_kinds(disks: &Disks) {
    let answers = disks[&1].with_durable(Path::new(ANSWERS_FILE), |bytes| serde_json::from_slice::<Answers>(bytes));
    let answers = answers.expect("it was written").expect("it is JSON");
    let host = builder(disks, reader_of(disks.values())).start_host().await.expect("the host starts");

    let corrected = Diary { is_corrected: true, ..Diary::default() };
    let diary = host.open_group(DIARY, corrected, options()).await.expect("it opens").with_timeout(WAIT_MAX);
    let lines = diary.lines().await.expect("it is answered");
    assert_eq!(lines, answers.lines);
    assert_eq!(
        Vec::from_iter(lines.iter().map(|line| line.text.as_str())),
        ["session", "first in order", "second in order", "plain key", "quoted key", "patient key", "timer", "last"]
    );
    let mut snapshot = take_snapshot(&diary, disks).await;
    // The group rises to a later revision for its first switch.
    assert!(snapshot["revision"].as_u64() >= answers.snapshot["revision"].as_u64());
    snapshot["revision"] = answers.snapshot["revision"].clone();
    assert!(is_within(&answers.snapshot, &snapshot), "expected {}\nfound {snapshot}", answers.snapshot);
    check_keys(&diary, &lines).await;
    diary.note(BLOT.into()).await.expect("this build is corrected");

    let keeps_own = commands(&disks[&1], BADGE).iter().any(|entry| entry.ends_with(b"\0own"));
    let badge = host.open_group(BADGE, Badge(3), options()).await.expect("it opens");
    assert_eq!(badge.with_timeout(WAIT_MAX).read(()).await.expect("it is answered"), if keeps_own { 3 } else { 1 });
    check_tally(&host).await;
    host.shutdown().await;
}
