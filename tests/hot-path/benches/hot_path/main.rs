//! Counts the instructions of the hot path with callgrind. The result is the same on every run, however busy the
//! machine is.
//!
//! Each benchmark has a limit, which is at least 5 % above the count when it was set. The program fails if a count
//! exceeds its limit; see docs/internals/BENCHMARKS.md. Needs valgrind.

use std::collections::{BTreeMap, VecDeque};
use std::hint::black_box;
use std::process::{Command, ExitCode};
use std::{env, fs};

use bytes::Bytes;
use raft_actor::consensus::{
    AppendEntries, Commands, Configuration, Effect, Effects, Entries, Entry, GroupId, HardState, Input, Log, LogIndex,
    LogPosition, LogWrite, Message, NodeId, Payload, ProposalId, Raft, Role, Round, Settings, StartState, Term, Time,
};
use raft_actor::envelope::{Body, Envelope, codec};
use raft_actor::log_storage::{GroupWrite, LogStorage, Wal, WalOptions};
use tempfile::TempDir;

mod many_groups;

/// Number of commands in a batch.
const BATCH: usize = 64;
const COMMAND_BYTES: usize = 256;
const FRAME_BYTES_MAX: u32 = 8 << 20;

fn commands() -> Commands {
    (0..BATCH).map(|_| Bytes::from(vec![0x5a; COMMAND_BYTES])).collect()
}

/// A cluster of three Raft state machines, with disks and a network that take no time. Server 1 leads.
struct Cluster {
    members: BTreeMap<NodeId, Raft>,
    logs: BTreeMap<NodeId, Entries>,
    inputs: VecDeque<(NodeId, Input)>,
    effects: Effects,
    now: Time,
}

impl Cluster {
    fn with_leader() -> Self {
        let ids = [1, 2, 3].map(NodeId::from);
        let members = ids.map(|id| {
            let voters = ids.map(|voter| (voter, String::new()));
            let raft = Raft::new(StartState {
                id,
                settings: Settings::default(),
                hard_state: HardState::default(),
                log: Log::new(LogPosition::ZERO, Configuration::of_voters(voters)),
                snapshot: None,
                applied: LogIndex::ZERO,
                suffrage: true,
                directory: None,
                seed: id.get(),
                now: Time::ZERO,
            });
            (id, raft)
        });
        let mut cluster = Self {
            members: members.into_iter().collect(),
            logs: ids.into_iter().map(|id| (id, Entries::default())).collect(),
            inputs: VecDeque::new(),
            effects: Effects::new(),
            now: Time::from_millis(60_000),
        };
        cluster.inputs.push_back((ids[0], Input::Deadline));
        cluster.deliver_all();
        assert_eq!(cluster.members[&ids[0]].role(), Role::Leader);
        // Let buffers grow before the measurement.
        (0..4).for_each(|_| cluster.replicate(commands()));
        cluster
    }

    /// Proposes commands, and returns when all three members have applied them.
    fn replicate(&mut self, commands: Commands) {
        self.inputs.push_back((NodeId::from(1), Input::Propose { id: ProposalId(1), commands }));
        self.deliver_all();
    }

    fn deliver_all(&mut self) {
        while let Some((id, input)) = self.inputs.pop_front() {
            self.members.get_mut(&id).expect("a member").step(self.now, input, &mut self.effects);
            let mut effects = std::mem::take(&mut self.effects);
            effects.drain().for_each(|effect| self.execute(id, effect));
            self.effects = effects;
        }
    }

    fn execute(&mut self, id: NodeId, effect: Effect) {
        match effect {
            Effect::Persist { seq, log, .. } => {
                if let Some(LogWrite::Append(entries)) = log {
                    self.logs.insert(id, entries);
                }
                self.inputs.push_back((id, Input::Persisted(seq)));
            }
            Effect::Send { to, message } => self.inputs.push_back((to, Input::Received { from: id, message })),
            Effect::Replicate(order) => {
                // In this benchmark the leader sends only its newest batch of entries, which is all that `logs` keeps.
                let message = Message::AppendEntries(AppendEntries {
                    term: order.term,
                    prev: order.prev,
                    entries: self.logs[&id].clone(),
                    commit: order.commit,
                    round: order.round,
                    rest: false,
                    repair: None,
                });
                self.inputs.push_back((order.peer, Input::Received { from: id, message }));
            }
            Effect::Apply { through } => self.inputs.push_back((id, Input::Applied(through))),
            other => drop(black_box(other)),
        }
    }
}

fn entries(first: u64) -> Entries {
    let entry = |index: u64| Entry {
        position: LogPosition::new(Term::new(1), LogIndex::new(index)),
        payload: Payload::Command(Bytes::from(vec![0x5a; COMMAND_BYTES])),
    };
    (first..first + BATCH as u64).map(entry).collect()
}

fn append() -> Envelope {
    let message = Message::AppendEntries(AppendEntries {
        term: Term::new(1),
        prev: LogPosition::ZERO,
        entries: entries(1),
        commit: LogIndex::ZERO,
        round: Round::default(),
        rest: false,
        repair: None,
    });
    Envelope { group: GroupId::new(1), from: NodeId::from(1), to: NodeId::from(2), body: Body::Raft(message) }
}

fn encoded() -> Vec<u8> {
    let mut frame = Vec::new();
    codec::encode(&append(), FRAME_BYTES_MAX, &mut frame).expect("it fits");
    frame
}

/// Returns a log that contains some batches, and the next batch for it.
fn log() -> (Wal, GroupWrite, TempDir) {
    let directory = TempDir::new().expect("a directory for temporary files");
    let mut wal = Wal::open(directory.path(), WalOptions::default()).expect("the log opens");
    let write =
        |first| GroupWrite { group: GroupId::new(1), hard_state: None, log: Some(LogWrite::Append(entries(first))) };
    // Write two batches at once, so that the buffer does not have to grow during the measurement.
    for batches in [[0, 1], [2, 3]] {
        wal.write(&batches.map(|batch| write(batch * BATCH as u64 + 1))).expect("it is written");
        wal.sync().expect("it is synced");
    }
    (wal, write(4 * BATCH as u64 + 1), directory)
}

fn core_propose_commit_apply() {
    let mut cluster = Cluster::with_leader();
    let commands = commands();
    run_measured(|| cluster.replicate(black_box(commands)));
}

fn append_encode() {
    let envelope = append();
    run_measured(|| {
        let mut frame = Vec::new();
        codec::encode(black_box(&envelope), FRAME_BYTES_MAX, &mut frame).expect("it fits");
        frame
    });
}

fn append_decode() {
    let frame = encoded();
    run_measured(|| codec::decode(black_box(&frame[4..])).expect("it is a frame"));
}

fn wal_write_and_sync() {
    let (mut wal, write, _directory) = log();
    run_measured(|| {
        wal.write(black_box(&[write])).expect("it is written");
        wal.sync().expect("it is synced");
    });
}

/// Runs the work whose instructions are counted. The caller drops the result, which is not counted.
#[inline(never)]
fn run_measured<T>(work: impl FnOnce() -> T) -> T {
    work()
}

/// A piece of work, and how much it may cost.
struct Benchmark {
    name: &'static str,
    run: fn(),
    /// How often `run` does the work. The limits hold for one time.
    times: u64,
    instructions_max: u64,
    allocations_max: Option<f64>,
}

const fn once(name: &'static str, instructions_max: u64, run: fn()) -> Benchmark {
    Benchmark { name, run, times: 1, instructions_max, allocations_max: None }
}

const PATHS: [Benchmark; 5] = [
    once("core_propose_commit_apply", 43_000, core_propose_commit_apply),
    once("append_encode", 20_500, append_encode),
    once("append_decode", 24_700, append_decode),
    once("wal_write_and_sync", 65_600, wal_write_and_sync),
    Benchmark {
        name: "write_in_1000_groups",
        run: many_groups::run,
        times: many_groups::WRITES,
        instructions_max: 52_000,
        allocations_max: Some(15.0),
    },
];

/// Argument that tells this program to run a single benchmark without counting. The name of the benchmark follows it.
const RUN_ONE_FLAG: &str = "--alone";

/// Runs a benchmark in a second process of this program, under callgrind. Returns the numbers of instructions and of
/// allocations in [`run_measured`].
fn count(name: &str) -> (u64, u64) {
    let program = env::current_exe().expect("this program has a path");
    let directory = TempDir::new().expect("a directory for temporary files");
    let out = Command::new("valgrind")
        .args(["--tool=callgrind", "--compress-strings=no", "--callgrind-out-file=profile"])
        .args(["--zero-before=hot_path::run_measured", "--dump-after=hot_path::run_measured"])
        .args([program.as_os_str(), RUN_ONE_FLAG.as_ref(), name.as_ref()])
        .current_dir(&directory)
        .output()
        .expect("valgrind is installed");
    let profile = fs::read_to_string(directory.path().join("profile.1")).unwrap_or_default();
    let total = profile.lines().find_map(|line| line.strip_prefix("summary: ")?.parse().ok());
    let instructions = total
        .filter(|count| out.status.success() && *count > 0)
        .unwrap_or_else(|| panic!("nothing was counted: {}", String::from_utf8_lossy(&out.stderr)));
    (instructions, count_allocations(&profile))
}

/// Counts the calls of the allocator in a profile of callgrind. The line after a called function has their number.
fn count_allocations(profile: &str) -> u64 {
    let allocates = |line: &str| matches!(line, "cfn=malloc" | "cfn=calloc" | "cfn=realloc" | "cfn=posix_memalign");
    let calls = |line: &str| line.strip_prefix("calls=")?.split(' ').next()?.parse::<u64>().ok();
    profile
        .lines()
        .zip(profile.lines().skip(1))
        .filter(|(line, _)| allocates(line))
        .filter_map(|(_, next)| calls(next))
        .sum()
}

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    if let [RUN_ONE_FLAG, name] = arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        let path = PATHS.iter().find(|path| path.name == name);
        path.map(|path| (path.run)()).expect("a path of that name");
        return ExitCode::SUCCESS;
    }
    // `cargo bench` passes this argument. `cargo test` does not, and builds without the optimisation that the limits
    // assume.
    if !arguments.iter().any(|argument| argument == "--bench") {
        return ExitCode::SUCCESS;
    }
    let filter = arguments.iter().find(|argument| !argument.starts_with('-'));
    let mut are_kept = true;
    for Benchmark { name, times, instructions_max, allocations_max, .. } in PATHS {
        if filter.is_some_and(|filter| !name.contains(filter.as_str())) {
            continue;
        }
        let (instructions, allocations) = count(name);
        let instructions = instructions / times;
        let allocations = allocations as f64 / times as f64;
        println!("{name:26} {instructions:>8} instructions, at most {instructions_max}; {allocations:.1} allocations");
        are_kept &= instructions <= instructions_max && allocations_max.is_none_or(|max| allocations <= max);
    }
    if are_kept {
        return ExitCode::SUCCESS;
    }
    eprintln!("the hot path has become longer; docs/internals/BENCHMARKS.md says what to do");
    ExitCode::FAILURE
}
