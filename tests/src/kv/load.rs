//! Clients that write and read all the time, and record what they are told.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use raft_simulator::history::{Action, Answer as Told, History, Key, Operation, Outcome, Value};
use raft_test_clusters::{Client, DEADLINE, NoResponse, Response, eventually};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Number of operations of each client after which they use new keys, so that the history of each key stays short.
const OPERATIONS_PER_KEYS: u64 = 4_000;
/// Time between two attempts if no node could be reached.
const RETRY_AFTER: Duration = Duration::from_millis(5);
/// Maximum length of the description of an operation's attempts, except for the last one.
const ATTEMPTS_BYTES_MAX: usize = 1_000;

/// What the clients do.
#[derive(Debug, Clone, Copy)]
pub struct LoadPlan {
    /// Number of clients. Each sends one request at a time.
    pub clients: u64,
    /// Number of keys in use at a time. With few keys, the clients conflict often.
    pub keys: u64,
    /// The share of reads, up to 65. Puts fill it up to 65; 25 % are compare-and-swaps, and 10 % are deletes.
    pub reads_percent: u64,
    /// Time between two requests of a client. It leaves processor time for the nodes.
    pub pause: Duration,
    /// The timeout in each request. A client waits twice as long, so that every node that works answers in time.
    pub timeout_ms: u64,
    /// Whether a client asks one node after another until it is told the outcome. It then numbers its writes
    /// (`Raft-Client-Id`, `Raft-Sequence`), so that each is applied exactly once. Otherwise outcomes may stay unknown.
    pub retries: bool,
    /// The seed of the clients' choices.
    pub seed: u64,
}

/// The running clients.
pub struct Load {
    shared: Arc<LoadState>,
    threads: Vec<JoinHandle<()>>,
}

struct LoadState {
    plan: LoadPlan,
    stop: AtomicBool,
    first_key: AtomicU64,
    next_value: AtomicU64,
    log: Mutex<OperationLog>,
    /// All times in the history are counted from this moment.
    started: Instant,
}

/// Everything that the clients have recorded.
#[derive(Debug, Default)]
struct OperationLog {
    history: History,
    interval: IntervalStats,
    errors: Vec<String>,
}

/// What the clients did since the last call of [`Load::take_interval`].
#[derive(Debug, Clone, Default)]
pub(crate) struct IntervalStats {
    pub(crate) writes: u64,
    pub(crate) reads: u64,
    pub(crate) longest_write: OperationLatency,
    pub(crate) longest_read: OperationLatency,
}

/// How long an operation took with all its attempts, and what each node said.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OperationLatency {
    pub(crate) took: Duration,
    pub(crate) attempts: String,
}

/// The complete record of all clients.
pub struct LoadRecord {
    /// All operations, with their times and outcomes.
    pub operations: Vec<Operation>,
    /// The operations that got a senseless response, or none despite all retries.
    pub errors: Vec<String>,
}

impl Load {
    /// Starts clients that use all nodes.
    pub fn start(nodes: &[Client], plan: LoadPlan) -> Self {
        let (stop, first_key, log) = Default::default();
        let shared = Arc::new(LoadState { plan, stop, first_key, next_value: 1.into(), log, started: Instant::now() });
        let threads = (0..plan.clients).map(|number| {
            let worker = Worker::new(number, nodes, &shared);
            thread::spawn(move || worker.run())
        });
        Self { threads: threads.collect(), shared }
    }

    /// Makes the clients use new keys.
    pub fn next_keys(&self) {
        self.shared.next_keys();
    }

    /// Returns what the clients did since the last call.
    pub(crate) fn take_interval(&self) -> IntervalStats {
        std::mem::take(&mut self.shared.operation_log().interval)
    }

    /// Returns the number of acknowledged writes in this interval, which is the whole run unless intervals are taken.
    pub fn writes(&self) -> u64 {
        self.shared.operation_log().interval.writes
    }

    /// Waits until some more writes have been acknowledged.
    pub fn await_progress(&self) {
        let before = self.writes();
        eventually("writes are acknowledged", || (self.writes() >= before + 20).then_some(()));
    }

    /// Returns a line with the numbers of operations, acknowledged writes and unknown outcomes so far.
    pub fn summary(&self) -> String {
        let log = self.shared.operation_log();
        let operations = log.history.operations();
        let unknown = operations.iter().filter(|operation| operation.outcome == Outcome::Unknown).count();
        format!(
            "{} operations, {} writes acknowledged, {unknown} outcomes unknown",
            operations.len(),
            log.interval.writes
        )
    }

    /// Lets the clients finish their last operations, and then reads every key once more.
    pub fn stop(self, nodes: &[Client]) -> LoadRecord {
        self.shared.stop.store(true, Ordering::Relaxed);
        let panicked = self.threads.into_iter().filter_map(|thread| thread.join().err()).count();
        let mut reader = Worker::new(u64::MAX, nodes, &self.shared);
        let keys = self.shared.first_key.load(Ordering::Relaxed) + self.shared.plan.keys;
        // Stop at the first error, because each further one could take a minute.
        for key in (0..keys).take_while(|_| self.shared.operation_log().errors.is_empty()) {
            reader.execute(key, Action::Get, true);
        }
        let mut log = self.shared.operation_log();
        if panicked > 0 {
            log.errors.push(format!("{panicked} clients panicked"));
        }
        LoadRecord { operations: log.history.operations().to_vec(), errors: std::mem::take(&mut log.errors) }
    }
}

impl LoadState {
    fn operation_log(&self) -> MutexGuard<'_, OperationLog> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    fn next_keys(&self) {
        self.first_key.fetch_add(self.plan.keys, Ordering::Relaxed);
    }
}

/// One of the clients.
struct Worker {
    number: u64,
    nodes: Vec<Client>,
    shared: Arc<LoadState>,
    chance: StdRng,
    /// The last value that this client saw for each key.
    seen: BTreeMap<Key, Option<Value>>,
    /// The sequence number of this client's last write.
    sequence: u64,
}

impl Worker {
    fn new(number: u64, nodes: &[Client], shared: &Arc<LoadState>) -> Self {
        let nodes =
            nodes.iter().map(|node| node.impatient(Duration::from_millis(2 * shared.plan.timeout_ms))).collect();
        let chance = StdRng::seed_from_u64(shared.plan.seed.wrapping_add(number));
        Self { number, nodes, shared: Arc::clone(shared), chance, seen: BTreeMap::new(), sequence: 0 }
    }

    fn run(mut self) {
        let plan = self.shared.plan;
        for turn in 1_u64.. {
            if self.shared.stop.load(Ordering::Relaxed) {
                break;
            }
            if self.number == 0 && turn.is_multiple_of(OPERATIONS_PER_KEYS) {
                self.shared.next_keys();
            }
            let key = self.shared.first_key.load(Ordering::Relaxed) + self.chance.random_range(0..plan.keys);
            let action = self.random_action(key);
            self.execute(key, action, plan.retries);
            thread::sleep(plan.pause);
        }
    }

    fn random_action(&mut self, key: Key) -> Action {
        // Each write has its own value, so that a value identifies its write.
        let value = || self.shared.next_value.fetch_add(1, Ordering::Relaxed);
        match self.chance.random_range(0..100) {
            percent if percent < self.shared.plan.reads_percent => Action::Get,
            0..65 => Action::Put(value()),
            65..90 => Action::Cas { expect: self.seen.get(&key).copied().flatten(), value: value() },
            _ => Action::Delete,
        }
    }

    /// Performs an operation, and records its times and its outcome.
    fn execute(&mut self, key: Key, action: Action, retries: bool) {
        let is_write = action != Action::Get;
        self.sequence += u64::from(is_write);
        let id = self.shared.operation_log().history.called(self.number, key, action, self.shared.now_us());
        let begun = Instant::now();
        let mut attempts = String::new();
        let mut node = self.chance.random_range(0..self.nodes.len());
        let outcome = loop {
            let sent = Instant::now();
            let answer = self.send(node, key, action);
            if attempts.len() < ATTEMPTS_BYTES_MAX {
                // A String can always be written to.
                let _ = write!(attempts, "node {} after {} ms: {answer:?}; ", node + 1, sent.elapsed().as_millis());
            }
            let outcome = match &answer {
                Ok(answer) => outcome_of(action, answer),
                Err(NoResponse::NotSent) => Some(Outcome::Failed),
                Err(NoResponse::Unknown) => Some(Outcome::Unknown),
            };
            match outcome {
                None => break Err("an answer that makes no sense"),
                Some(outcome) if !retries || matches!(outcome, Outcome::Done(_)) => break Ok(outcome),
                Some(_) if begun.elapsed() > DEADLINE => break Err("no answer for a minute"),
                Some(_) if answer.is_err() => thread::sleep(RETRY_AFTER),
                Some(_) => {}
            }
            node = (node + 1) % self.nodes.len();
        };
        let wait = OperationLatency { took: begun.elapsed(), attempts };
        let at_us = self.shared.now_us();
        let mut log = self.shared.operation_log();
        match outcome {
            Ok(outcome) => log.history.returned(id, at_us, outcome),
            Err(error) => log.errors.push(format!("client {}, {action}: {error}: {}", self.number, wait.attempts)),
        }
        let interval = &mut log.interval;
        let (count, longest) = match is_write {
            true => (&mut interval.writes, &mut interval.longest_write),
            false => (&mut interval.reads, &mut interval.longest_read),
        };
        if let Ok(Outcome::Done(told)) = outcome {
            self.seen.insert(key, value_after(action, told));
            *count += 1;
        }
        if *longest < wait {
            *longest = wait;
        }
    }

    fn send(&self, node: usize, key: Key, action: Action) -> Result<Response, NoResponse> {
        let (method, route, body) = match action {
            Action::Get => ("GET", "", String::new()),
            Action::Put(value) => ("PUT", "", value.to_string()),
            Action::Delete => ("DELETE", "", String::new()),
            Action::Cas { expect, value } => {
                let expect = expect.map(|value| value.to_string());
                ("POST", "/cas", serde_json::json!({ "expect": expect, "value": value.to_string() }).to_string())
            }
        };
        let client = format!("client-{}", self.number);
        let sequence = self.sequence.to_string();
        let numbers = [("Raft-Client-Id", client.as_str()), ("Raft-Sequence", sequence.as_str())];
        let headers: &[_] = if self.shared.plan.retries && action != Action::Get { &numbers } else { &[] };
        let path = format!("/kv/{}{route}?timeout_ms={}", key_name(key), self.shared.plan.timeout_ms);
        self.nodes[node].send_with(method, &path, body.as_bytes(), headers)
    }
}

/// Returns the name of a key on the nodes.
pub(crate) fn key_name(key: Key) -> String {
    format!("load-{key}")
}

/// Returns the value of a key after an operation.
fn value_after(action: Action, told: Told) -> Option<Value> {
    match (action, told) {
        (_, Told::Found(value) | Told::Mismatch { current: value }) => value,
        (Action::Put(value) | Action::Cas { value, .. }, Told::Changed { .. }) => Some(value),
        (Action::Delete | Action::Get, Told::Changed { .. }) => None,
    }
}

/// Returns the outcome that a response means for an operation, or `None` if the response does not fit.
fn outcome_of(action: Action, answer: &Response) -> Option<Outcome> {
    let json = answer.json();
    let value_in = |field: &str| json[field].as_str().map(str::parse::<Value>).transpose().ok();
    let changed = |previous| Some(Told::Changed { index: Some(json["index"].as_u64()?), previous });
    Some(Outcome::Done(match (answer.status, action) {
        (200, Action::Get) => Told::Found(Some(answer.text.parse().ok()?)),
        (404, Action::Get) => Told::Found(None),
        (200, Action::Put(_) | Action::Delete) => changed(value_in("previous")?)?,
        (200, Action::Cas { expect, .. }) => changed(expect)?,
        (409, Action::Cas { .. }) if json["error"].is_null() => Told::Mismatch { current: value_in("current")? },
        // A read changes nothing. With 408, the node was so slow that the body of the request came too late.
        (503, Action::Get) | (408, _) => return Some(Outcome::Failed),
        (503, _) => return Some(if json["maybe_applied"].as_bool()? { Outcome::Unknown } else { Outcome::Failed }),
        _ => return None,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_map_to_documented_outcomes() {
        let swap = Action::Cas { expect: Some(1), value: 2 };
        let done = |told| Some(Outcome::Done(told));
        let changed = |previous| done(Told::Changed { index: Some(3), previous });
        for (action, status, text, meant) in [
            (Action::Get, 200, "7", done(Told::Found(Some(7)))),
            (Action::Get, 404, r#"{"error":"no_such_key"}"#, done(Told::Found(None))),
            (Action::Get, 503, r#"{"error":"timeout","maybe_applied":false}"#, Some(Outcome::Failed)),
            (Action::Put(2), 200, r#"{"index":3,"previous":"1"}"#, changed(Some(1))),
            (Action::Delete, 200, r#"{"index":3,"previous":null}"#, changed(None)),
            (swap, 200, r#"{"index":3}"#, changed(Some(1))),
            (swap, 409, r#"{"current":"5"}"#, done(Told::Mismatch { current: Some(5) })),
            (swap, 409, r#"{"error":"session_expired","maybe_applied":true}"#, None),
            (Action::Put(2), 409, r#"{"error":"session_expired","maybe_applied":true}"#, None),
            (Action::Put(2), 503, r#"{"error":"timeout","maybe_applied":true}"#, Some(Outcome::Unknown)),
            (Action::Put(2), 503, r#"{"error":"no_leader","maybe_applied":false}"#, Some(Outcome::Failed)),
            (Action::Put(2), 200, "{}", None),
        ] {
            let answer = Response { status, text: text.to_owned() };
            assert_eq!(outcome_of(action, &answer), meant, "{action} was answered {status} {text}");
        }
    }
}
