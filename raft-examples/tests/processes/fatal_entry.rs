//! Members that stop at an entry, and the recovery that drops it. The service runs in further processes of this test
//! program.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::{env, fs};

use actix_web::web::{self, Json};
use raft_actor::{ApplyContext, OnDisk, RaftHandle, Records, Snapshot, StateMachine};
use raft_actor_server::{BoxError, NodeSetup, Server};
use raft_test_clusters::{Process, ProcessCluster, Program, eventually, service_args};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::kv;
use crate::raftctl::{expect_success_on, run_expecting_failure, run_expecting_success};

const TEST: &str = "fatal_entry::panic_is_dropped";
/// Has the fault of the service's build: `panic`, `decode`, `abort`, `overflow` or `hang` in memory, `fail` or `commit` on disk, or `none`.
const FAULT_VARIABLE: &str = "FATAL_ENTRY_FAULT";
/// The word at which the fault shows.
const FATAL: &str = "fatal";

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Word(String);

impl TryFrom<String> for Word {
    type Error = &'static str;

    fn try_from(word: String) -> Result<Self, &'static str> {
        let is_unknown = word == FATAL && env::var(FAULT_VARIABLE).is_ok_and(|fault| fault == "decode");
        if is_unknown { Err("a bad word") } else { Ok(Self(word)) }
    }
}

/// A list of words, in memory or in a file.
struct Words {
    words: Vec<String>,
    fault: String,
    file: Option<PathBuf>,
    records: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Words {
    fn open(node: &NodeSetup) -> Result<Self, BoxError> {
        let fault = env::var(FAULT_VARIABLE)?;
        let file = Some(node.state_dir()?.join("words")).filter(|_| ["fail", "commit"].contains(&fault.as_str()));
        let stored = file.as_ref().and_then(|file| fs::read(file).ok());
        let (words, records): (_, Pairs) = stored.map_or(Ok(Default::default()), |all| serde_json::from_slice(&all))?;
        Ok(Self { words, fault, file, records: records.into_iter().collect() })
    }
}

impl StateMachine for Words {
    type Command = Word;
    type Response = ();
    type Query = ();
    type Answer = Vec<String>;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, Word(word): Word) {
        assert!(word != FATAL || self.fault != "panic", "a bad word");
        if word == FATAL {
            end_process(&self.fault);
        }
        if word == FATAL && self.fault == "fail" {
            ctx.fail(io::Error::other("a bad word"));
        }
        self.words.push(word);
    }

    fn query(&self, (): ()) -> Vec<String> {
        self.words.clone()
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        self.file.is_some().then_some(self)
    }

    fn is_comparable() -> bool {
        false
    }
}

/// Does not return if this is the fault `abort`, `overflow` or `hang`.
pub(crate) fn end_process(fault: &str) {
    match fault {
        "abort" => std::process::abort(),
        "overflow" => {
            end_process(std::hint::black_box(fault));
            std::hint::black_box(fault);
        }
        "hang" => loop {
            std::thread::park();
        },
        _ => {}
    }
}

impl OnDisk for Words {
    fn commit(&mut self, records: &Records) -> io::Result<()> {
        if self.words.iter().any(|word| word == FATAL) {
            return Err(io::Error::other("a bad word"));
        }
        for (key, value) in records.iter() {
            match value {
                Some(value) => self.records.insert(key.to_vec(), value.to_vec()),
                None => self.records.remove(key),
            };
        }
        let file = self.file.as_ref().expect("it is on disk");
        fs::write(file.with_extension("new"), serde_json::to_vec(&(&self.words, self.records()?))?)?;
        fs::rename(file.with_extension("new"), file)
    }

    fn records(&self) -> io::Result<Pairs> {
        Ok(self.records.clone().into_iter().collect())
    }

    /// These tests kill only processes, which loses no write.
    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Snapshot for Words {
    type Frozen = Vec<String>;

    fn freeze(&self) -> Vec<String> {
        self.words.clone()
    }

    fn save(frozen: Vec<String>, out: &mut dyn Write) -> io::Result<()> {
        Ok(serde_json::to_writer(out, &frozen)?)
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        self.words = serde_json::from_reader(input)?;
        Ok(())
    }
}

async fn add(raft: RaftHandle<Words>, word: String) -> actix_web::Result<Json<()>> {
    Ok(Json(raft.write(Word(word)).await?))
}

async fn list(raft: RaftHandle<Words>) -> actix_web::Result<Json<Vec<String>>> {
    Ok(Json(raft.read(()).await?))
}

fn run_service(args: Vec<std::ffi::OsString>) {
    tracing::subscriber::set_global_default(crate::mistakes::Log).expect("there is no other");
    let server = Server::new("words", Words::open)
        .routes(|app| app.route("/words", web::post().to(add)).route("/words", web::get().to(list)));
    let (config, options) = server.read_config(args, Vec::new()).expect("valid");
    if let Err(failure) = actix_rt::System::new().block_on(server.run_config(config, options, None)) {
        eprintln!("{failure}");
        std::process::exit(1);
    }
}

/// Three nodes, counted from 0, that have acknowledged the words `a`, `b` and `c`.
struct Site {
    cluster: ProcessCluster,
    /// The fault of the build that is started next.
    fault: &'static str,
}

impl Site {
    fn found(fault: &'static str, election_timeout_ms: u64) -> Self {
        let cluster = ProcessCluster::new(Program::test(TEST), election_timeout_ms).with_founders(3, "");
        let mut site = Self { cluster, fault };
        (0..3).for_each(|at| site.start(at, &[]));
        (0..3).for_each(|at| site.await_words(at, &[]));
        ["a", "b", "c"].into_iter().enumerate().for_each(|(at, word)| assert!(site.write(at, word)));
        site
    }

    fn data_dir(&self, at: usize) -> String {
        self.cluster.data_dir(at).display().to_string()
    }

    fn start(&mut self, at: usize, more: &[&str]) {
        let args = self.cluster.args(at).into_iter().chain(more.iter().map(ToString::to_string)).collect();
        self.cluster.nodes[at].variables.insert(FAULT_VARIABLE.into(), self.fault.into());
        self.cluster.nodes[at].restart_with(args);
    }

    /// Returns whether the write is acknowledged.
    fn write(&self, at: usize, word: &str) -> bool {
        self.cluster.ports.client(at).send("POST", "/words", word.as_bytes()).is_ok_and(|answer| answer.status == 200)
    }

    fn await_words(&self, at: usize, expected: &[&str]) {
        let read =
            || self.cluster.ports.client(at).send("GET", "/words", b"").ok().filter(|answer| answer.status == 200);
        assert_eq!(eventually("the node serves", read).json(), json!(expected));
    }

    /// Restarts these nodes as a supervisor does, until each has stopped twice by itself. Then kills them.
    fn restart_until_all_have_stopped(&mut self, nodes: &[usize]) {
        let mut stops = [0; 3];
        eventually("all members stop at every start", || {
            for &at in nodes {
                if !self.cluster.nodes[at].is_running() {
                    self.cluster.nodes[at].kill();
                    stops[at] += 1;
                    self.start(at, &[]);
                }
            }
            nodes.iter().all(|at| stops[*at] >= 2).then_some(())
        });
        for &at in nodes {
            self.cluster.nodes[at].kill();
            let printed = self.cluster.nodes[at].printed();
            assert!(printed.contains("a bad word") && printed.contains("raftctl recover --fatal-entry"), "{printed}");
        }
    }

    fn refusal(&self, at: usize) -> String {
        run_expecting_failure(&["recover", "--data-dir", &self.data_dir(at), "--fatal-entry", "--yes"])
    }

    /// Lets the other members write the evidence that node `at` asks for, and returns the files.
    fn gather_evidence(&self, at: usize) -> Vec<String> {
        let refusal = self.refusal(at);
        let entry = refusal.split("--evidence-for ").nth(1).and_then(|rest| rest.split(' ').next());
        let entry = entry.unwrap_or_else(|| panic!("{refusal}"));
        let write = |other| {
            let data_dir = self.data_dir(other);
            let file = format!("{data_dir}/evidence-{}", other + 1);
            run_expecting_success(&["recover", "--data-dir", &data_dir, "--evidence-for", entry]);
            assert!(fs::metadata(&file).is_err(), "it needs --yes");
            run_expecting_success(&["recover", "--data-dir", &data_dir, "--evidence-for", entry, "--yes"]);
            file
        };
        (0..3).filter(|other| *other != at).map(write).collect()
    }

    /// Recovers node `at`, and lets the others join it.
    fn recover(&mut self, at: usize) {
        let data_dir = self.data_dir(at);
        let files = self.gather_evidence(at);
        let command = ["recover", "--data-dir", &data_dir, "--fatal-entry", "--evidence", &files[0]];
        assert!(run_expecting_failure(&command).contains("evidence of these nodes is missing"));
        let intended = run_expecting_success(&[&command[..], &[&files[1]]].concat());
        assert!(intended.contains("Nothing was changed yet") && intended.contains("a bad word"), "{intended}");
        let done = run_expecting_success(&[&command[..], &[&files[1], "--yes", "--json"]].concat());
        let done: Value = serde_json::from_str(&done).expect("one object");
        assert!(done["fatal_entry"]["dropped"].is_array() && done["copy"].is_string(), "{done}");
        self.join_recovered(at, &done);
    }

    fn join_recovered(&mut self, at: usize, done: &Value) {
        self.start(at, &["--join"]);
        self.await_words(at, &["a", "b", "c"]);
        let status = self.cluster.ports.client(at).status().expect("an answer");
        assert!(status["last_applied"].as_u64() > done["fatal_entry"]["dropped"][1].as_u64(), "{status}");
        assert!(self.write(at, "d"));
        for other in (0..3).filter(|other| *other != at) {
            self.start(other, &[]);
            assert!(
                !self.cluster.nodes[other].exited().success()
                    && self.cluster.nodes[other].printed().contains("must not run")
            );
            self.cluster.destroy(other);
            self.start(other, &["--join"]);
            eventually("it waits to be added", || self.cluster.ports.client(other).status().ok());
            expect_success_on(
                &self.cluster.ports.client(at),
                &["add", &format!("{}={}", other + 1, self.cluster.ports.raft(other))],
            );
            self.await_words(other, &["a", "b", "c", "d"]);
        }
    }
}

fn stop_all(fault: &'static str) -> Site {
    let mut site = Site::found(fault, 1_000);
    assert!(!site.write(eventually("a node leads", || site.cluster.leader()), FATAL));
    site.restart_until_all_have_stopped(&[0, 1, 2]);
    site
}

#[test]
fn panic_is_dropped() {
    match service_args() {
        Some(args) => run_service(args),
        None => stop_all("panic").recover(0),
    }
}

#[test]
fn failure_on_disk_is_dropped() {
    stop_all("fail").recover(1);
}

#[test]
fn failed_commit_is_not_acknowledged_and_is_dropped() {
    stop_all("commit").recover(2);
}

/// The leader is ended while it has the entry and does not know its fate. Returns that member, and the two that
/// have not received the entry.
fn end_leader_in_front_of_the_entry(end: impl FnOnce(&mut Site, usize)) -> (Site, [usize; 3]) {
    let mut site = Site::found("panic", kv::STEADY_TIMEOUT_MS);
    let leader = eventually("a node leads", || site.cluster.leader());
    let second = (leader + 1) % 3;
    let third = (leader + 2) % 3;
    [second, third].into_iter().for_each(|at| site.cluster.nodes[at].kill());
    let client = site.cluster.ports.client(leader);
    let last = || client.status().ok().and_then(|status| status["last_log_index"].as_u64());
    let before = last();
    std::thread::scope(|scope| {
        scope.spawn(|| assert!(!client.send("POST", "/words", FATAL.as_bytes()).is_ok_and(|a| a.status == 200)));
        eventually("the leader has the entry", || (last() > before).then_some(()));
        assert!(site.refusal(leader).contains("in use by another process"));
        end(&mut site, leader);
    });
    (site, [leader, second, third])
}

/// Lets the first two members stop at the entry, and recovers the second.
fn recover_without_starting_the_third((mut site, [leader, second, third]): (Site, [usize; 3])) {
    [leader, second].into_iter().for_each(|at| site.start(at, &[]));
    site.restart_until_all_have_stopped(&[leader, second]);
    assert!(site.refusal(third).contains("no record that it has stopped"));
    site.recover(second);
}

#[test]
fn member_that_is_shut_down_in_front_of_the_entry_can_show_that() {
    recover_without_starting_the_third(end_leader_in_front_of_the_entry(shut_down));
}

fn shut_down(site: &mut Site, at: usize) {
    site.cluster.terminate(at);
}

/// A member that cannot decode an entry keeps running.
#[test]
fn undecodable_entry_is_dropped() {
    let (mut site, [leader, second, _]) = end_leader_in_front_of_the_entry(shut_down);
    site.fault = "decode";
    [leader, second].into_iter().for_each(|at| site.start(at, &[]));
    let halted = |at| site.cluster.ports.client(at).status().ok().filter(|status| !status["cannot_apply"].is_null());
    eventually("both members halt", || halted(leader).and(halted(second)));
    [leader, second].into_iter().for_each(|at| site.cluster.nodes[at].kill());
    site.recover(leader);
}

#[test]
fn member_without_a_leader_can_show_that_even_after_a_kill() {
    recover_without_starting_the_third(end_leader_in_front_of_the_entry(|site, at| {
        let record = format!("{}/snapshots/1/written-apply-limit.tmp", site.data_dir(at));
        eventually("the member records its limit", || fs::metadata(&record).ok());
        site.cluster.nodes[at].kill();
    }));
}

/// A corrected build passes the entry, and acknowledges a later one. Then the faulty build returns.
#[test]
fn entry_that_an_earlier_run_has_applied_is_not_dropped() {
    let mut site = stop_all("panic");
    site.fault = "none";
    (0..3).for_each(|at| site.start(at, &[]));
    (0..3).for_each(|at| site.await_words(at, &["a", "b", "c", FATAL]));
    assert!(site.write(0, "d"));
    site.cluster.nodes.iter_mut().for_each(Process::kill);
    assert!(site.refusal(0).contains("no record that it has stopped"));
    site.fault = "panic";
    (0..3).for_each(|at| site.start(at, &[]));
    site.restart_until_all_have_stopped(&[0, 1, 2]);
    (0..3).for_each(|at| assert!(site.refusal(at).contains("may have applied entry")));
}

/// The leader ends or hangs in the entry.
fn drop_without_proof(fault: &'static str) {
    let mut site = Site::found(fault, kv::STEADY_TIMEOUT_MS);
    let at = eventually("a node leads", || site.cluster.leader());
    let client = site.cluster.ports.client(at);
    let data_dir = site.data_dir(at);
    let index = std::thread::scope(|scope| {
        scope.spawn(|| assert!(!client.send("POST", "/words", FATAL.as_bytes()).is_ok_and(|a| a.status == 200)));
        let unfinished = || {
            let note = fs::read(format!("{data_dir}/snapshots/1/written-apply-note.tmp")).ok()?;
            let index = u64::from_le_bytes(note.get(40..48)?.try_into().ok()?);
            let log = raft_actor::recovery::StoredLog::open(&data_dir, 1.into(), raft_actor::LogIndex::new(index))
                .ok()?
                .next()?
                .ok()?;
            (log.index.get() == index && log.to_json().contains(FATAL)).then_some(index)
        };
        let index = eventually("the leader has begun the entry", unfinished);
        site.cluster.nodes.iter_mut().for_each(Process::kill);
        index
    });
    site.start(at, &[]);
    let named = format!("has not finished entry {index}.");
    eventually("the next start names the entry", || site.cluster.nodes[at].printed().contains(&named).then_some(()));
    site.cluster.nodes[at].kill();
    assert!(site.refusal(at).contains(&format!("--without-proof {index}")), "{}", site.refusal(at));

    let fatal = index.to_string();
    let acknowledged = (index - 1).to_string();
    let mut command = vec!["recover", "--data-dir", &data_dir, "--fatal-entry", "--without-proof", &fatal];
    assert!(run_expecting_failure(&command).contains(&format!("--evidence-for {index}")));
    let files = Vec::from_iter((0..3).filter(|other| *other != at).map(|other| {
        run_expecting_success(&["recover", "--data-dir", &site.data_dir(other), "--evidence-for", &fatal, "--yes"]);
        format!("{}/evidence-{}", site.data_dir(other), other + 1)
    }));
    command.extend(["--evidence", &files[0], &files[1]]);
    let too_early = [&command[..5], &[&acknowledged], &command[6..], &["--yes"]].concat();
    assert!(run_expecting_failure(&too_early).contains(&format!("has applied entry {acknowledged}")));
    let intended = run_expecting_success(&command);
    assert!(intended.contains("would be LOST") && intended.contains("Nothing was changed yet"), "{intended}");
    let done = run_expecting_success(&[&command[..], &["--yes", "--json"]].concat());
    let done: Value = serde_json::from_str(&done).expect("one object");
    assert_eq!((&done["dropped"][0], &done["done"]), (&json!(index), &json!(true)), "{done}");
    site.join_recovered(at, &done);
}

#[test]
fn abort_is_dropped_without_a_proof() {
    drop_without_proof("abort");
}

#[test]
fn stack_overflow_is_dropped_without_a_proof() {
    drop_without_proof("overflow");
}

#[test]
fn endless_loop_is_dropped_without_a_proof() {
    drop_without_proof("hang");
}

#[test]
fn entry_that_a_plain_recovery_has_kept_is_named_and_dropped() {
    let mut site = Site::found("abort", kv::STEADY_TIMEOUT_MS);
    let at = eventually("a node leads", || site.cluster.leader());
    assert!(!site.write(at, FATAL));
    site.cluster.nodes.iter_mut().for_each(Process::kill);
    let data_dir = site.data_dir(at);
    run_expecting_success(&["recover", "--data-dir", &data_dir, "--yes"]);
    site.start(at, &["--join"]);
    assert!(!site.cluster.nodes[at].exited().success());
    let refusal = site.refusal(at);
    let index = refusal.rsplit_once("--without-proof ").unwrap_or_else(|| panic!("{refusal}")).1.trim();
    run_expecting_success(&["recover", "--data-dir", &data_dir, "--fatal-entry", "--without-proof", index, "--yes"]);
    site.start(at, &["--join"]);
    site.await_words(at, &["a", "b", "c"]);
}

#[test]
fn host_of_entities_is_sent_to_the_salvage() {
    let dir = TempDir::new().expect("a temporary directory");
    fs::write(dir.path().join("program"), "bank\nentities").expect("a file");
    let refusal = run_expecting_failure(&["recover", "--data-dir", &dir.path().to_string_lossy(), "--fatal-entry"]);
    assert!(refusal.contains("raftctl backup --salvage"), "{refusal}");
}
