//! The requests of the clients of a simulated register.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_actor::StateMachine;
use raft_actor::consensus::GroupId;
use raft_simulator::history::{Action, Answer, Outcome as Ended};
use raft_simulator::{EndedRequest, Outcome, Request, SimRng, StartedRequest, Workload};

use super::key_histories::{CheckCounts, FOR_EVER, KeyHistories, key_in_use_at};
use super::{Command, Get, Key, Response, Value};

/// Clients that read, write and compare-and-swap a few keys, and check the answers.
/// ```
/// use raft_tests::register::{Register, RegisterClients};
/// use raft_simulator::SimCluster;
///
/// let (clients, counts) = RegisterClients::new();
/// let report = SimCluster::<Register>::of(3).fault_duration(std::time::Duration::from_secs(2)).run(7, clients)?;
/// assert!(report.acked_writes > 0 && counts.operations() > report.acked_writes);
/// # Ok::<(), Box<raft_simulator::Failure>>(())
/// ```
#[derive(Debug)]
pub struct RegisterClients {
    /// For each Raft group, the requests of its clients and their outcomes.
    histories: BTreeMap<GroupId, KeyHistories>,
    counts: Arc<CheckCounts>,
    /// The time of the latest event, in microseconds.
    now_us: u64,
    /// The key for which each value was created. Values are numbered from 1.
    made_for: Vec<Key>,
    /// The key that each client used last, and its value as far as the client knows.
    believed: Vec<Option<(Key, Option<Value>)>>,
}

/// Probability that a request concerns the key that is used for the whole run, in parts per million.
const FOR_EVER_PARTS: u32 = 40_000;
/// Probability of a long command, in parts per million.
const LONG_PARTS: u32 = 100_000;
/// Maximum length of a long command, in bytes.
const LONG_BYTES_MAX: u64 = 1_500;

impl RegisterClients {
    /// Creates the clients, and the counters of their checks.
    pub fn new() -> (Self, Arc<CheckCounts>) {
        let counts = Arc::new(CheckCounts::default());
        let histories = BTreeMap::new();
        let told = Arc::clone(&counts);
        (Self { histories, counts, now_us: 0, made_for: Vec::new(), believed: Vec::new() }, told)
    }

    fn histories_of(&mut self, group: GroupId) -> &mut KeyHistories {
        self.histories.entry(group).or_insert_with(|| KeyHistories::new(Arc::clone(&self.counts)))
    }

    fn new_value(&mut self, key: Key) -> Value {
        self.made_for.push(key);
        self.made_for.len() as Value
    }

    /// Returns the value to expect in a compare-and-swap. It is mostly the one that the client saw last, so that most
    /// operations can succeed.
    fn expected_value(&self, client: usize, key: Key) -> Option<Value> {
        let (of, value) = self.believed.get(client).copied().flatten()?;
        value.filter(|_| of == key)
    }

    fn note_value(&mut self, client: usize, key: Key, value: Option<Value>) {
        if self.believed.len() <= client {
            self.believed.resize(client + 1, None);
        }
        self.believed[client] = Some((key, value));
    }

    fn request(&mut self, client: usize, chance: &mut SimRng) -> Request<Command, Get> {
        let mut key =
            if chance.happens(FOR_EVER_PARTS) { FOR_EVER } else { key_in_use_at(self.now_us, chance.number()) };
        match chance.between(0..=99) {
            0..=44 => {
                let length = if chance.happens(LONG_PARTS) { chance.between(0..=LONG_BYTES_MAX) } else { 0 };
                let filler = ".".repeat(usize::try_from(length).expect("it is short"));
                Request::Write(Command::Put { key, value: self.new_value(key), filler })
            }
            45..=64 => {
                // Use the key that this client used last, if it is still in use, because the client knows its value.
                if let Some((known, _)) = self.believed.get(client).copied().flatten() {
                    key = if KeyHistories::is_in_use(known, self.now_us) { known } else { key };
                }
                let expect = self.expected_value(client, key);
                Request::Write(Command::Cas { key, expect, value: self.new_value(key) })
            }
            65..=74 => Request::Write(Command::Delete { key }),
            75..=85 => Request::Read(Get(key)),
            86..=96 => Request::ReadLease(Get(key)),
            _ => Request::ReadLocal(Get(key)),
        }
    }

    /// Checks the answer to a local read. It may be an old value of the key, but not one that was never written to it.
    fn check_stale_read(&self, key: Key, value: Option<Value>) -> Result<(), String> {
        let Some(value) = value else { return Ok(()) };
        let place = usize::try_from(value).ok().and_then(|value| value.checked_sub(1));
        if place.and_then(|place| self.made_for.get(place)) == Some(&key) {
            return Ok(());
        }
        Err(format!("a local read of key {key} found {value}, which was never written to it"))
    }
}

impl<S> Workload<S> for RegisterClients
where
    S: StateMachine<Command = Command, Response = Response, Query = Get, Answer = Option<Value>>,
{
    fn next(&mut self, client: usize, chance: &mut SimRng) -> Request<Command, Get> {
        self.request(client, chance)
    }

    fn called(&mut self, call: &StartedRequest<'_, S>) {
        self.now_us = call.at_us;
        let (key, action) = match call.what {
            Request::Write(command) => (command.key(), action_of(command)),
            Request::Read(Get(key)) | Request::ReadLease(Get(key)) => (*key, Action::Get),
            Request::ReadLocal(Get(key)) => return self.histories_of(call.group).record_stale_read(call.request, *key),
        };
        self.histories_of(call.group).record_call(call.request, call.client, key, action, call.at_us);
    }

    fn returned(&mut self, returned: &EndedRequest<'_, S>) -> Result<(), String> {
        self.now_us = returned.at_us;
        let client = returned.client;
        if let Some(key) = self.histories_of(returned.group).take_stale_read(returned.request) {
            return match returned.outcome {
                Outcome::Answered(value) => self.check_stale_read(key, *value),
                Outcome::Applied(_) | Outcome::Failed | Outcome::Unknown => Ok(()),
            };
        }
        let index = returned.index.map(|index| index.get());
        let ended = match returned.outcome {
            Outcome::Applied(Response::Changed { previous }) => {
                Ended::Done(Answer::Changed { index, previous: *previous })
            }
            Outcome::Applied(Response::Mismatch { current }) => Ended::Done(Answer::Mismatch { current: *current }),
            Outcome::Answered(value) => Ended::Done(Answer::Found(*value)),
            Outcome::Failed => Ended::Failed,
            Outcome::Unknown => Ended::Unknown,
        };
        let (key, action) = self.histories_of(returned.group).record_outcome(returned.request, returned.at_us, ended);
        match (ended, action) {
            (Ended::Done(Answer::Found(value) | Answer::Mismatch { current: value }), _) => {
                self.note_value(client, key, value);
            }
            (Ended::Done(Answer::Changed { .. }), Action::Put(value) | Action::Cas { value, .. }) => {
                self.note_value(client, key, Some(value));
            }
            (Ended::Done(Answer::Changed { .. }), Action::Delete | Action::Get) => self.note_value(client, key, None),
            (Ended::Failed | Ended::Unknown, _) => {}
        }
        self.histories_of(returned.group).check_finished_keys(returned.at_us)
    }

    fn finished(&mut self) -> Result<(), String> {
        self.histories.values_mut().try_for_each(KeyHistories::check_remaining_keys)
    }
}

fn action_of(command: &Command) -> Action {
    match command {
        Command::Put { value, .. } => Action::Put(*value),
        Command::Delete { .. } => Action::Delete,
        Command::Cas { expect, value, .. } => Action::Cas { expect: *expect, value: *value },
    }
}
