//! A run: the seed, the servers, the settings and the actions of the user. They determine everything that happens.

use raft_actor_core as raft;
use serde::Serialize;

use crate::Action;
use crate::json::{FromJson, ObjectFields, Value, as_pair};

/// The version of the format in which a [`Run`] is saved.
const VERSION: u64 = 1;

/// Maximum number of servers.
pub(crate) const SERVERS_MAX: u64 = 9;

/// Maximum length of a run: an hour of virtual time.
pub(crate) const RUN_US_MAX: u64 = 3_600_000_000;

/// Maximum seed. JavaScript rounds larger numbers.
const SEED_MAX: u64 = (1 << 53) - 1;

/// A run as it is saved and shared. The same run has the same events on every machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Run {
    /// The version of the format: 1.
    pub version: u64,
    /// The seed of all random numbers, up to 2^53 - 1.
    pub seed: u64,
    /// The number of servers at the beginning: 1 to 9.
    pub servers: u64,
    /// The settings that differ from the defaults.
    pub settings: SettingsChange,
    /// The actions of the user, each with its virtual time in microseconds, in order.
    pub actions: Vec<(u64, Action)>,
}

impl Run {
    /// Returns a run without actions.
    pub fn new(seed: u64, servers: u64) -> Self {
        Self { version: VERSION, seed, servers, settings: SettingsChange::NONE, actions: Vec::new() }
    }

    /// Fails with a sentence for the user if the run is not possible.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.version != VERSION {
            return Err(format!("This lab reads runs of version {VERSION}, not {}.", self.version));
        }
        if self.seed > SEED_MAX {
            return Err(format!("The seed is a number up to {SEED_MAX}."));
        }
        if !(1..=SERVERS_MAX).contains(&self.servers) {
            return Err(format!("There can be 1 to {SERVERS_MAX} servers."));
        }
        if !self.actions.is_sorted_by_key(|(at_us, _)| *at_us) {
            return Err("The actions of a run are in the order of their times.".to_owned());
        }
        if self.actions.last().is_some_and(|(at_us, _)| *at_us > RUN_US_MAX) {
            return Err("A run lasts an hour at most.".to_owned());
        }
        Settings::default().changed(&self.settings).map(|_| ())
    }
}

/// The rules that the servers follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Rules {
    /// All rules of the core.
    #[default]
    Production,
    /// Those of Figure 2 of the paper; see `paper_rules`.
    Paper,
}

impl FromJson for Rules {
    const WHAT: &'static str = "\"production\" or \"paper\"";

    fn from_json(value: Value) -> Result<Self, String> {
        match value {
            Value::Text(name) if name == "production" => Ok(Self::Production),
            Value::Text(name) if name == "paper" => Ok(Self::Paper),
            _ => Err(format!("The rules are {}.", Self::WHAT)),
        }
    }
}

/// The fields that a run has in JSON besides those of [`Run`]. They hold for the whole run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub(crate) struct RunOptions {
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) rules: Rules,
    /// How long a command takes from its client to a server, in microseconds.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) client_us: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A run as requests and answers contain it.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct RunWithOptions {
    #[serde(flatten)]
    pub(crate) run: Run,
    #[serde(flatten)]
    pub(crate) options: RunOptions,
}

impl FromJson for RunWithOptions {
    const WHAT: &'static str = "a run";

    fn from_json(value: Value) -> Result<Self, String> {
        let mut fields = ObjectFields::from_json(value)?;
        let run = Run {
            version: fields.take("version")?,
            seed: fields.take("seed")?,
            servers: fields.take("servers")?,
            settings: fields.take("settings")?,
            actions: fields.take("actions")?,
        };
        let rules = fields.take::<Option<Rules>>("rules")?.unwrap_or_default();
        let client_us = fields.take::<Option<u64>>("client_us")?.unwrap_or_default();
        if client_us > 0 {
            check_delay(client_us)?;
        }
        // The page saves the moment at which it opens the run again.
        fields.take::<Option<u64>>("at_us")?;
        fields.reject_unknown_fields().map(|()| Self { run, options: RunOptions { rules, client_us } })
    }
}

/// An action of a run: `[at_us, action]`.
impl FromJson for (u64, Action) {
    const WHAT: &'static str = "a time and an action";

    fn from_json(value: Value) -> Result<Self, String> {
        let [at_us, action] = as_pair(value).ok_or("An action of a run is [TIME, ACTION].")?;
        Ok((u64::from_json(at_us).map_err(|_| "The time of an action is a whole number.")?, Action::from_json(action)?))
    }
}

/// Defines [`Settings`] with their defaults, and [`SettingsChange`].
macro_rules! settings {
    ($($(#[$doc:meta])* $name:ident: $default:expr,)*) => {
        /// Times and limits of the world and of its servers.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
        pub struct Settings {
            $($(#[$doc])* pub $name: u64,)*
        }

        /// A change of some [`Settings`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
        pub struct SettingsChange {
            $($(#[$doc])* #[serde(skip_serializing_if = "Option::is_none")] pub $name: Option<u64>,)*
        }

        impl Default for Settings {
            fn default() -> Self {
                Self { $($name: $default,)* }
            }
        }

        impl SettingsChange {
            /// A change that leaves all settings as they are.
            pub const NONE: Self = Self { $($name: None,)* };

            fn of(&self, old: &Settings) -> Settings {
                Settings { $($name: self.$name.unwrap_or(old.$name),)* }
            }
        }

        impl FromJson for SettingsChange {
            const WHAT: &'static str = "an object";

            fn from_json(value: Value) -> Result<Self, String> {
                let mut fields = ObjectFields::from_json(value)?;
                let change = Self::take_field(&mut fields, "")?;
                fields.reject_unknown_fields().map(|()| change)
            }

            fn default_if_missing() -> Option<Self> {
                Some(Self::NONE)
            }

            fn take_field(fields: &mut ObjectFields, _: &str) -> Result<Self, String> {
                Ok(Self { $($name: fields.take(stringify!($name))?,)* })
            }
        }
    };
}

settings! {
    /// The shortest election timeout, in milliseconds.
    election_ms_min: 150,
    /// The longest election timeout, in milliseconds.
    election_ms_max: 300,
    /// The time between two heartbeats, in milliseconds.
    heartbeat_ms: 50,
    /// The minimum delay of a message, in microseconds. The actual delay is up to half of that longer.
    one_way_us: 10_000,
    /// How long a disk takes to make writes durable, in microseconds.
    disk_us: 1_000,
    /// How many entries a server applies before it takes the next snapshot. 0: it takes none by itself.
    snapshot_entries: 200,
    /// How many entries stay in the log although a snapshot covers them.
    log_tail_entries: 20,
    /// Maximum size of the entries in one AppendEntries, in bytes. With 1, each entry is sent alone.
    append_batch_bytes_max: 1 << 20,
}

impl Settings {
    /// Returns these settings with a change. Fails with a sentence for the user if they are not possible.
    pub(crate) fn changed(&self, change: &SettingsChange) -> Result<Self, String> {
        let new = change.of(self);
        if new.heartbeat_ms == 0 || new.heartbeat_ms >= new.election_ms_min {
            return Err("Heartbeats have to be more frequent than the shortest election timeout.".to_owned());
        }
        if new.election_ms_max < new.election_ms_min || new.election_ms_max > 60_000 {
            return Err("The longest election timeout lies between the shortest one and 60 000 ms.".to_owned());
        }
        check_delay(new.one_way_us)?;
        check_disk_delay(new.disk_us)?;
        Ok(new)
    }

    /// Returns the settings for the Raft core of a server.
    pub(crate) fn core_settings(&self) -> raft::Settings {
        raft::Settings {
            election_timeout_ms_min: self.election_ms_min,
            election_timeout_ms_max: self.election_ms_max,
            heartbeat_ms: self.heartbeat_ms,
            snapshot_entries: self.snapshot_entries,
            log_tail_entries: self.log_tail_entries,
            append_batch_bytes_max: self.append_batch_bytes_max,
            ..raft::Settings::DEFAULT
        }
    }
}

/// Checks the delay of a link. Without any delay, the servers could exchange any number of messages in a second.
pub(crate) fn check_delay(us: u64) -> Result<(), String> {
    if (100..=10_000_000).contains(&us) { Ok(()) } else { Err("A message takes 100 us to 10 s.".to_owned()) }
}

pub(crate) fn check_disk_delay(us: u64) -> Result<(), String> {
    if us <= 60_000_000 { Ok(()) } else { Err("A disk takes 60 s at most.".to_owned()) }
}
