//! The state machine of the lab: a key-value store with sessions.

use bytes::Bytes;
use raft_actor_core::{Configuration, Entry, LogIndex, LogPosition, Payload, SnapshotMeta};
use serde::Serialize;

use crate::json::{FromJson, ObjectFields, Value, as_pair};
use crate::random::{HASH_START, hash};
use crate::small_map::SmallMap;

/// A command of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Sets the value of a key.
    Set(String, String),
    /// Reads the value of a key, linearizably.
    Get(String),
}

/// Maximum number of characters of a key or a value.
const TEXT_MAX: usize = 40;

impl Command {
    /// Fails with a sentence for the user if the key or the value is too long to be drawn on the page.
    pub(crate) fn check(&self) -> Result<(), String> {
        let (key, value) = match self {
            Self::Set(key, value) => (key, value.as_str()),
            Self::Get(key) => (key, ""),
        };
        let is_plain = |text: &str| text.chars().count() <= TEXT_MAX && !text.contains(char::is_control);
        if key.is_empty() || key.contains(['=', ' ']) || !is_plain(key) || !is_plain(value) {
            return Err(format!(
                "A key has 1 to {TEXT_MAX} characters without '=' and space, a value up to {TEXT_MAX}."
            ));
        }
        Ok(())
    }
}

impl FromJson for Command {
    const WHAT: &'static str = "a command";

    fn from_json(value: Value) -> Result<Self, String> {
        let mut fields = ObjectFields::from_json(value)?;
        let command = match (fields.take::<Option<KeyValue>>("set")?, fields.take("get")?) {
            (Some(KeyValue(key, value)), None) => Self::Set(key, value),
            (None, Some(key)) => Self::Get(key),
            _ => return Err("A command is {\"set\":[KEY,VALUE]} or {\"get\":KEY}.".to_owned()),
        };
        fields.reject_unknown_fields().map(|()| command)
    }
}

struct KeyValue(String, String);

impl FromJson for KeyValue {
    const WHAT: &'static str = "a key and a value: two texts";

    fn from_json(value: Value) -> Result<Self, String> {
        let [key, value] = as_pair(value).ok_or_else(String::new)?;
        Ok(Self(String::from_json(key)?, String::from_json(value)?))
    }
}

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum Answer {
    /// The answer to [`Command::Set`].
    Written {
        /// The index of the command in the log.
        index: LogIndex,
        /// The value that the key had before this write.
        previous: Option<String>,
    },
    /// The answer to [`Command::Get`].
    Read {
        /// The value, if the key has one.
        value: Option<String>,
    },
}

/// A write command as it is stored in the log, with the client's id and sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LoggedCommand<'a> {
    pub(crate) client: u64,
    pub(crate) sequence: u64,
    pub(crate) key: &'a str,
    pub(crate) value: &'a str,
}

impl<'a> LoggedCommand<'a> {
    pub(crate) fn encode(&self) -> Bytes {
        let Self { client, sequence, key, value } = self;
        Bytes::from(format!("{client}.{sequence} {key}={value}"))
    }

    pub(crate) fn decode(command: &'a [u8]) -> Option<Self> {
        let (sender, setting) = std::str::from_utf8(command).ok()?.split_once(' ')?;
        let (client, sequence) = sender.split_once('.')?;
        let (key, value) = setting.split_once('=')?;
        Some(Self { client: client.parse().ok()?, sequence: sequence.parse().ok()?, key, value })
    }
}

/// The replicated key-value store of one server.
#[derive(Debug, Clone)]
pub(crate) struct KvMachine {
    /// The last entry that was applied.
    pub(crate) applied: LogPosition,
    pub(crate) data: SmallMap<String, String>,
    /// The number of the last write of each client, and the answer to it.
    sessions: SmallMap<u64, (u64, Answer)>,
    /// The latest applied configuration, and its position.
    configuration: (LogPosition, Configuration),
    /// A hash of all applied entries.
    pub(crate) digest: u64,
}

/// A snapshot of the state machine, with what the core needs to know about it.
#[derive(Debug, Clone)]
pub(crate) struct Snapshot {
    pub(crate) meta: SnapshotMeta,
    pub(crate) machine: KvMachine,
}

impl KvMachine {
    /// Returns a state machine that has applied nothing. `first` is the configuration before the first entry.
    pub(crate) fn new(first: Configuration) -> Self {
        Self {
            applied: LogPosition::ZERO,
            data: SmallMap::default(),
            sessions: SmallMap::default(),
            configuration: (LogPosition::ZERO, first),
            digest: HASH_START,
        }
    }

    /// Applies the next entry. Returns the answer if the entry is a command.
    pub(crate) fn apply(&mut self, entry: &Entry) -> Option<Answer> {
        self.applied = entry.position;
        self.digest = hash(self.digest, &entry.position.term.get().to_le_bytes());
        match &entry.payload {
            Payload::Noop => None,
            Payload::Configuration(configuration) => {
                self.configuration = (entry.position, (**configuration).clone());
                None
            }
            Payload::Command(command) => {
                self.digest = hash(self.digest, command);
                Some(self.execute(LoggedCommand::decode(command)?, entry.position.index))
            }
        }
    }

    fn execute(
        &mut self,
        LoggedCommand { client, sequence, key, value }: LoggedCommand<'_>,
        index: LogIndex,
    ) -> Answer {
        if let Some((last, answer)) = self.sessions.get(&client)
            && *last >= sequence
        {
            // The client has sent it twice: return the first answer and change nothing.
            return answer.clone();
        }
        let previous = self.data.insert(key.to_owned(), value.to_owned());
        let answer = Answer::Written { index, previous };
        self.sessions.insert(client, (sequence, answer.clone()));
        answer
    }

    /// Takes a snapshot. Returns `None` while the state machine knows no members, because no server could start from
    /// such a snapshot.
    pub(crate) fn snapshot(&self) -> Option<Snapshot> {
        let (configured_at, configuration) = self.configuration.clone();
        let meta = SnapshotMeta { position: self.applied, configuration, configured_at };
        meta.is_sound().then(|| Snapshot { meta, machine: self.clone() })
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::Term;

    use super::*;

    fn apply(machine: &mut KvMachine, sequence: u64, value: &str) -> Answer {
        let command = LoggedCommand { client: 7, sequence, key: "x", value }.encode();
        let position = LogPosition::new(Term::new(1), machine.applied.index.next());
        machine.apply(&Entry { position, payload: Payload::Command(command) }).expect("a command is answered")
    }

    #[test]
    fn duplicate_command_returns_first_response() {
        let mut machine = KvMachine::new(Configuration::default());
        let first = apply(&mut machine, 1, "a");
        assert_eq!(first, Answer::Written { index: LogIndex::new(1), previous: None });
        assert_eq!(apply(&mut machine, 1, "a"), first);
        let second = Answer::Written { index: LogIndex::new(3), previous: Some("a".to_owned()) };
        assert_eq!(apply(&mut machine, 2, "b=c d"), second);
        assert_eq!(machine.data.get(&"x".to_owned()).map(String::as_str), Some("b=c d"));
    }

    #[test]
    fn invalid_command_is_not_decoded() {
        for text in ["", "1.2", "1.2 x", "1 x=2", "a.b x=2", "-1.2 x=1"] {
            assert_eq!(LoggedCommand::decode(text.as_bytes()), None, "{text}");
        }
        assert_eq!(LoggedCommand::decode(&[0xff]), None);
    }
}
