//! Clients that write and read all the time, and record what they are told.
//!
//! Each client numbers its writes (`Raft-Client-Id`, `Raft-Sequence`). If a node does not answer, or cannot serve the
//! write now, the client sends the same write with the same number to the next node, until it is told the outcome. So
//! every write is applied exactly once, and its waiting time includes all attempts.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use raft_simulator::history::{Action, Answer as Told, History, Key, Operation, Outcome, Value};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::client::{Answer, Client, NoAnswer};

/// Number of keys in use at a time. With few keys, the clients conflict often.
const KEYS: u64 = 8;
/// Number of operations after which the clients use new keys, so that the history of each key stays short.
const OPERATIONS_PER_KEYS: u64 = 4_000;
/// Time between two requests of a client. It leaves processor time for the nodes.
const PAUSE: Duration = Duration::from_millis(1);
/// Time between two attempts if no node could be reached.
const RETRY_AFTER: Duration = Duration::from_millis(5);
/// After this time without an answer, a client gives up. That counts as an error.
const PATIENCE: Duration = Duration::from_secs(60);
/// Maximum length of the description of an operation's attempts, except for the last one.
const ATTEMPTS_BYTES_MAX: usize = 1_000;

/// The running clients.
pub(super) struct Load {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    stop: AtomicBool,
    next_value: AtomicU64,
    book: Mutex<Book>,
    started: Instant,
}

/// Everything that the clients have recorded.
#[derive(Debug, Default)]
struct Book {
    history: History,
    lap: Lap,
    errors: Vec<String>,
}

/// What the clients did since the last call of [`Load::lap`].
#[derive(Debug, Clone, Default)]
pub(super) struct Lap {
    pub(super) writes: u64,
    pub(super) reads: u64,
    pub(super) longest_write: Wait,
    pub(super) longest_read: Wait,
}

/// How long an operation took, and what each node said.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Wait {
    pub(super) took: Duration,
    pub(super) attempts: String,
}

/// The complete record of all clients.
pub(super) struct Record {
    pub(super) operations: Vec<Operation>,
    pub(super) errors: Vec<String>,
}

impl Load {
    /// Starts clients that use all nodes.
    pub(super) fn start(nodes: &[Client], count: u16) -> Self {
        let shared = Arc::new(Shared {
            stop: AtomicBool::new(false),
            next_value: AtomicU64::new(1),
            book: Mutex::default(),
            started: Instant::now(),
        });
        let threads = (0..count).map(|number| {
            let worker = Worker {
                number: u64::from(number),
                nodes: nodes.iter().map(Client::another).collect(),
                shared: Arc::clone(&shared),
                chance: StdRng::seed_from_u64(u64::from(number)),
                seen: BTreeMap::new(),
                sequence: 0,
            };
            thread::spawn(move || worker.run())
        });
        Self { threads: threads.collect(), shared }
    }

    /// Returns what the clients did since the last call.
    pub(super) fn lap(&self) -> Lap {
        std::mem::take(&mut self.shared.book().lap)
    }

    /// Returns the number of writes since the last call of [`lap`](Self::lap).
    pub(super) fn writes(&self) -> u64 {
        self.shared.book().lap.writes
    }

    /// Lets the clients finish their last operations.
    pub(super) fn stop(self) -> Record {
        self.shared.stop.store(true, Ordering::Relaxed);
        let panicked = self.threads.into_iter().filter_map(|thread| thread.join().err()).count();
        let mut book = self.shared.book();
        if panicked > 0 {
            book.errors.push(format!("{panicked} clients panicked"));
        }
        Record { operations: book.history.operations().to_vec(), errors: std::mem::take(&mut book.errors) }
    }
}

impl Shared {
    fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

/// One of the clients that write and read during the upgrade.
struct Worker {
    number: u64,
    nodes: Vec<Client>,
    shared: Arc<Shared>,
    chance: StdRng,
    /// The last value that this client saw for each key.
    seen: BTreeMap<Key, Option<Value>>,
    /// The sequence number of this client's last write.
    sequence: u64,
}

impl Worker {
    fn run(mut self) {
        for turn in 0_u64.. {
            if self.shared.stop.load(Ordering::Relaxed) {
                break;
            }
            let key = turn / OPERATIONS_PER_KEYS * KEYS + self.chance.random_range(0..KEYS);
            let action = self.action(key);
            self.carry_out(key, action);
            thread::sleep(PAUSE);
        }
    }

    fn action(&mut self, key: Key) -> Action {
        // Each write has its own value, so that a value identifies its write.
        let value = || self.shared.next_value.fetch_add(1, Ordering::Relaxed);
        match self.chance.random_range(0..100) {
            0..25 => Action::Get,
            25..65 => Action::Put(value()),
            65..90 => Action::Cas { expect: self.seen.get(&key).copied().flatten(), value: value() },
            _ => Action::Delete,
        }
    }

    /// Repeats an operation until a node tells its outcome, and records it.
    fn carry_out(&mut self, key: Key, action: Action) {
        let is_write = action != Action::Get;
        if is_write {
            self.sequence += 1;
        }
        let id = self.shared.book().history.called(self.number, key, action, self.shared.now_us());
        let begun = Instant::now();
        let mut attempts = String::new();
        let mut node = self.chance.random_range(0..self.nodes.len());
        let outcome = loop {
            let sent = Instant::now();
            let answer = self.send(node, key, action);
            if attempts.len() < ATTEMPTS_BYTES_MAX {
                let said = match &answer {
                    Ok(Answer { status: 200, .. }) => "done".to_owned(),
                    Ok(Answer { status, text }) => format!("{status} {text}"),
                    Err(error) => format!("{error:?}"),
                };
                // A String can always be written to.
                let _ = write!(attempts, "node {} after {} ms: {said}; ", node + 1, sent.elapsed().as_millis());
            }
            match answer.as_ref().map(|answer| meaning(action, answer)) {
                Ok(Ok(Some(outcome))) => break Ok(outcome),
                Ok(Err(())) => break Err("an answer that makes no sense"),
                Ok(Ok(None)) | Err(_) if begun.elapsed() > PATIENCE => break Err("no answer for a minute"),
                Ok(Ok(None)) => {}
                Err(_) => thread::sleep(RETRY_AFTER),
            }
            node = (node + 1) % self.nodes.len();
        };
        let wait = Wait { took: begun.elapsed(), attempts };
        let at_us = self.shared.now_us();
        let mut book = self.shared.book();
        match outcome {
            Ok(told) => {
                book.history.returned(id, at_us, Outcome::Done(told));
                self.seen.insert(key, value_after(action, told));
            }
            Err(error) => book.errors.push(format!("client {}, {action}: {error}: {}", self.number, wait.attempts)),
        }
        let lap = &mut book.lap;
        let (count, longest) = match is_write {
            true => (&mut lap.writes, &mut lap.longest_write),
            false => (&mut lap.reads, &mut lap.longest_read),
        };
        *count += 1;
        if *longest < wait {
            *longest = wait;
        }
    }

    fn send(&self, node: usize, key: Key, action: Action) -> Result<Answer, NoAnswer> {
        let (client, sequence) = (format!("client-{}", self.number), self.sequence.to_string());
        let numbers = [("Raft-Client-Id", client.as_str()), ("Raft-Sequence", sequence.as_str())];
        let (node, path) = (&self.nodes[node], path(key));
        match action {
            Action::Get => node.send("GET", &path, "", &[]),
            Action::Put(value) => node.send("PUT", &path, &value.to_string(), &numbers),
            Action::Delete => node.send("DELETE", &path, "", &numbers),
            Action::Cas { expect, value } => {
                let expect = expect.map(|value| value.to_string());
                let body = serde_json::json!({ "expect": expect, "value": value.to_string() }).to_string();
                node.send("POST", &format!("{path}/cas"), &body, &numbers)
            }
        }
    }
}

/// Returns the path of a key.
pub(super) fn path(key: Key) -> String {
    format!("/kv/upgrade-{key}")
}

/// Returns the value of a key after an operation.
fn value_after(action: Action, told: Told) -> Option<Value> {
    match (action, told) {
        (_, Told::Found(value) | Told::Mismatch { current: value }) => value,
        (Action::Put(value) | Action::Cas { value, .. }, Told::Changed { .. }) => Some(value),
        (Action::Delete | Action::Get, Told::Changed { .. }) => None,
    }
}

/// Returns what a response says about an operation. `None`: ask the next node. Fails if the response does not fit.
fn meaning(action: Action, answer: &Answer) -> Result<Option<Told>, ()> {
    let json = answer.json();
    let number = |text: &str| text.parse::<Value>().map_err(|_| ());
    let value_in = |field: &str| json[field].as_str().map(number).transpose();
    let index = || json["index"].as_u64().ok_or(()).map(Some);
    Ok(Some(match (answer.status, action) {
        (200, Action::Get) => Told::Found(Some(number(&answer.text)?)),
        (404, Action::Get) => Told::Found(None),
        (200, Action::Put(_) | Action::Delete) => Told::Changed { index: index()?, previous: value_in("previous")? },
        (200, Action::Cas { expect, .. }) => Told::Changed { index: index()?, previous: expect },
        (409, Action::Cas { .. }) if json["error"].is_null() => Told::Mismatch { current: value_in("current")? },
        // 408: the node was so slow that the body of the request came too late.
        (503 | 408, _) => return Ok(None),
        _ => return Err(()),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_an_outcome_a_reason_to_ask_the_next_node_or_an_error() {
        let answer = |status, text: &str| Answer { status, text: text.to_owned() };
        let swap = Action::Cas { expect: Some(1), value: 2 };
        let changed = |previous| Ok(Some(Told::Changed { index: Some(3), previous }));
        for (action, status, text, meant) in [
            (Action::Get, 200, "7", Ok(Some(Told::Found(Some(7))))),
            (Action::Get, 404, r#"{"error":"no_such_key"}"#, Ok(Some(Told::Found(None)))),
            (Action::Put(2), 200, r#"{"index":3,"previous":"1"}"#, changed(Some(1))),
            (Action::Delete, 200, r#"{"index":3,"previous":null}"#, changed(None)),
            (swap, 200, r#"{"index":3}"#, changed(Some(1))),
            (swap, 409, r#"{"current":"5"}"#, Ok(Some(Told::Mismatch { current: Some(5) }))),
            (swap, 409, r#"{"error":"session_expired","maybe_applied":true}"#, Err(())),
            (Action::Put(2), 409, r#"{"error":"session_expired","maybe_applied":true}"#, Err(())),
            (Action::Put(2), 503, r#"{"error":"timeout","maybe_applied":true}"#, Ok(None)),
            (Action::Put(2), 200, "{}", Err(())),
        ] {
            assert_eq!(meaning(action, &answer(status, text)), meant, "{action} was answered {status} {text}");
        }
    }
}
