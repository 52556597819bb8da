//! The answers that clients of a group got, and the repetition of their commands.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::{RaftHandle, StateMachine};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::is_within;
use crate::register::{Command, Get, Key, Response, Value};

/// How long a request may take on a machine that is busy with other tests.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(60);
/// Number of different keys. Commands use the keys from 0 to `KEYS - 1`.
const KEYS: Key = 8;

/// Returns a command with its client and sequence number. Commands are numbered from 0. Earlier builds have written
/// data with this function, so it must never change.
fn command(number: u64) -> (&'static str, u64, Command) {
    let key = number * 5 % KEYS;
    let command = match number % 7 {
        3 => Command::Delete { key },
        // The command eight numbers earlier was the last one to change this key, so expect its value.
        5 => Command::Cas { key, expect: (number >= 8).then(|| 992 + number), value: 1_000 + number },
        6 => Command::Cas { key, expect: Some(0), value: 1 },
        _ => Command::Put { key, value: 1_000 + number, filler: "-".repeat(700) },
    };
    let (round, turn) = (number / 3, number % 3);
    if turn == 2 { ("till-2", round + 1, command) } else { ("till-1", 2 * round + turn + 1, command) }
}

/// A register in memory or on a disk.
pub trait AnyRegister:
    StateMachine<Command = Command, Response = Response, Query = Get, Answer = Option<Value>>
{
}

impl<S> AnyRegister for S where
    S: StateMachine<Command = Command, Response = Response, Query = Get, Answer = Option<Value>>
{
}

/// The content of a group, as its clients see it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ClientView {
    /// Voters, learners and addresses.
    pub members: Json,
    /// The value of each key, or `None` if the key is absent.
    pub values: BTreeMap<Key, Option<Value>>,
    /// The response to each command, in order.
    pub answers: Vec<Response>,
}

impl ClientView {
    /// Writes `count` more commands, and records the responses.
    ///
    /// # Panics
    /// If a command fails.
    pub async fn write<S: AnyRegister>(&mut self, raft: &RaftHandle<S>, count: u64) {
        let raft = &raft.with_timeout(WAIT_MAX);
        for _ in 0..count {
            let (client, sequence, command) = command(self.answers.len() as u64);
            let key = command.key();
            self.answers.push(raft.write_once(client, sequence, command).await.expect("it is applied"));
            self.values.insert(key, raft.read(Get(key)).await.expect("it is answered"));
        }
        self.members = members(raft);
    }

    /// Checks the members and the values on this node.
    ///
    /// # Panics
    /// If the members or the values differ from the expected ones.
    pub async fn check<S: AnyRegister>(&self, raft: &RaftHandle<S>) {
        let raft = &raft.with_timeout(WAIT_MAX);
        // This read is linearizable. Once it is answered, the node has applied all commands that were answered before.
        raft.read(Get(0)).await.expect("it is answered");
        for (key, value) in &self.values {
            assert_eq!(raft.read_local(Get(*key)).await.expect("it is answered"), *value, "key {key}");
        }
        let found = members(raft);
        assert!(is_within(&self.members, &found), "expected {}\nfound {found}", self.members);
    }

    /// Sends all commands again. Each must get its first response.
    ///
    /// # Panics
    /// If a repeated command gets another response than the first time.
    pub async fn retry_commands<S: AnyRegister>(&self, raft: &RaftHandle<S>) {
        let raft = &raft.with_timeout(WAIT_MAX);
        for (number, first) in self.answers.iter().enumerate() {
            let (client, sequence, command) = command(number as u64);
            let again = raft.write_once(client, sequence, command).await.expect("it is remembered");
            assert_eq!(again, *first, "command {sequence} of {client}");
        }
    }
}

fn members<S: AnyRegister>(raft: &RaftHandle<S>) -> Json {
    let status = raft.status();
    json!({ "voters": status.voters, "learners": status.learners, "addresses": status.addresses })
}
