//! The options `--history-*`, which limit the changes that are kept for watches.
//!
//! The limits are part of the replicated state, so a node cannot simply use its own. Instead, a node that becomes the
//! leader writes its limits into the log if they differ.

use std::time::Duration;

use clap::Arg;
use raft_actor::{RaftClient, RaftHandle, Role};
use tokio::sync::watch;

use super::store::{Answer, Command, HISTORY_VERSION, HistoryLimits, Query, Store};
use crate::input::parse_time_within;

const CHANGES: &str = "history-changes";
const MEGABYTES: &str = "history-mb";
const AGE: &str = "history-age";
/// How long the leader waits for the version of commands before it says why its limits do not hold yet.
const WARN_AFTER: Duration = Duration::from_secs(30);
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(1);

/// The limits that the operator has chosen. The others stay as the cluster has them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct HistoryOptions {
    changes: Option<u64>,
    megabytes: Option<u64>,
    age: Option<Option<Duration>>,
}

/// Returns the options. They are no fields of [`Node`](super::options::Node), because programs construct that with all
/// its fields.
pub(super) fn arguments() -> [Arg; 3] {
    let option = |name: &'static str, value: &'static str, help: &'static str| {
        Arg::new(name).long(name).value_name(value).help(help)
    };
    [
        option(CHANGES, "N", "How many changes are kept for watches that resume; 32768 in a new cluster. Give all nodes the same --history options")
            .value_parser(clap::value_parser!(u64).range(1..=100_000_000)),
        option(MEGABYTES, "MIB", "How many MiB of changes are kept for watches that resume; 32 in a new cluster")
            .value_parser(clap::value_parser!(u64).range(1..=1 << 20)),
        option(AGE, "TIME", "After how long a change is forgotten at the latest, so that deleted values leave the history, for example 1h; off in a new cluster")
            .value_parser(parse_age),
    ]
}

fn parse_age(text: &str) -> Result<Option<Duration>, String> {
    if text.trim().eq_ignore_ascii_case("off") {
        return Ok(None);
    }
    parse_time_within(text, "1s", "3650d").map(Some).map_err(|why| format!("{why}; or off"))
}

impl HistoryOptions {
    /// `value` returns the checked value of the option with a name.
    pub(super) fn from_values<'a>(value: impl Fn(&str) -> Option<&'a String>) -> Self {
        let number = |name| value(name).and_then(|text| text.parse().ok());
        Self {
            changes: number(CHANGES),
            megabytes: number(MEGABYTES),
            age: value(AGE).and_then(|text| parse_age(text).ok()),
        }
    }

    /// Returns the latest version of commands that this node may use. A cluster without these options needs nothing
    /// that 0.1.1 lacks, so it keeps the way back to that release open.
    pub(super) fn version_max(self) -> u32 {
        if self == Self::default() { HISTORY_VERSION - 1 } else { u32::MAX }
    }

    /// Writes the limits whenever the node becomes the leader. `running` has the node's handle after each start.
    pub(super) async fn enforce(self, mut running: watch::Receiver<Option<RaftHandle<Store>>>) {
        while self != Self::default() {
            let raft = running.borrow_and_update().clone();
            tokio::select! {
                Some(()) = async { self.enforce_at(&raft?).await } => {}
                changed = running.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Returns `None` when the node has stopped.
    async fn enforce_at(self, raft: &RaftHandle<Store>) -> Option<()> {
        let mut written_in = None;
        loop {
            let mut statuses = raft.watch();
            let term = statuses
                .wait_for(|status| status.role == Role::Leader && Some(status.term) != written_in)
                .await
                .ok()?
                .term;
            match self.write(raft).await {
                Ok(()) => written_in = Some(term),
                Err(why) => {
                    tracing::warn!("the --history options do not hold yet: {why}");
                    tokio::time::sleep(PAUSE_AFTER_ERROR).await;
                }
            }
        }
    }

    async fn write(self, raft: &RaftHandle<Store>) -> Result<(), String> {
        let Ok(Ok(())) = tokio::time::timeout(WARN_AFTER, raft.wait_for_version(HISTORY_VERSION)).await else {
            return Err(
                "they need all members to run, each with a --history option and without --commands-version".into()
            );
        };
        let answer = raft.read(Query::HistoryLimits).await.map_err(|error| error.to_string())?;
        let Answer::HistoryLimits(present) = answer else { return Err("the limits cannot be read".into()) };
        let wanted = HistoryLimits {
            changes: self.changes.unwrap_or(present.changes),
            bytes: self.megabytes.map_or(present.bytes, |megabytes| megabytes << 20),
            age: self.age.unwrap_or(present.age),
        };
        if wanted != present {
            RaftClient::write(raft, Command::LimitHistory(wanted)).await.map_err(|error| error.to_string())?;
            tracing::info!(?wanted, "the history of changes has new limits");
        }
        Ok(())
    }
}
