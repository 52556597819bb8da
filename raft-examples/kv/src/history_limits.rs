//! The options `--history-*`, which limit the changes that are kept for watches.
//!
//! The limits are part of the replicated state, so a node cannot simply use its own. Instead, a node that becomes the
//! leader writes its limits into the log if they differ.

use std::str::FromStr;
use std::time::Duration;

use clap::{Args, value_parser};
use raft_actor::{RaftClient, RaftHandle, Role, StopReason};
use raft_actor_server::input::parse_time_within;

use super::store::{Answer, Command, HISTORY_VERSION, HistoryLimits, Query, Store};

/// How long the leader waits for the version of commands before it says why its limits do not hold yet.
const WARN_AFTER: Duration = Duration::from_secs(30);
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(1);

/// The limits that the operator has chosen. The others stay as the cluster has them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Args)]
pub(super) struct HistoryOptions {
    /// How many changes are kept for watches that resume; 32768 in a new cluster. Give all nodes the same --history options
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=100_000_000))]
    history_changes: Option<u64>,
    /// How many MiB of changes are kept for watches that resume; 32 in a new cluster
    #[arg(long, value_name = "MIB", value_parser = value_parser!(u64).range(1..=1 << 20))]
    history_mb: Option<u64>,
    /// After how long a change is forgotten at the latest, so that deleted values leave the history, for example 1h; off in a new
    /// cluster
    #[arg(long, value_name = "TIME")]
    history_age: Option<Age>,
}

/// A maximum age, or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Age(Option<Duration>);

impl FromStr for Age {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let age = (!text.trim().eq_ignore_ascii_case("off")).then(|| parse_time_within(text, "1s", "3650d"));
        age.transpose().map(Self).map_err(|why| format!("{why}; or off"))
    }
}

impl HistoryOptions {
    /// Writes the limits whenever the node becomes the leader.
    pub(super) async fn enforce(self, raft: RaftHandle<Store>) -> Result<(), StopReason> {
        let mut written_in = None;
        while self != Self::default() {
            let term = raft
                .watch()
                .wait_for(|status| status.role == Role::Leader && Some(status.term) != written_in)
                .await?
                .term;
            match self.write(&raft).await {
                Ok(()) => written_in = Some(term),
                Err(why) => {
                    tracing::warn!("the --history options do not hold yet: {why}");
                    tokio::time::sleep(PAUSE_AFTER_ERROR).await;
                }
            }
        }
        Ok(())
    }

    async fn write(self, raft: &RaftHandle<Store>) -> Result<(), String> {
        let Ok(Ok(())) = tokio::time::timeout(WARN_AFTER, raft.wait_for_version(HISTORY_VERSION)).await else {
            return Err(format!(
                "they need all members to run, each with a build that has them and with no \
                 --commands-version below {HISTORY_VERSION}"
            ));
        };
        let answer = raft.read(Query::HistoryLimits).await.map_err(|error| error.to_string())?;
        let Answer::HistoryLimits(present) = answer else { return Err("the limits cannot be read".into()) };
        let wanted = HistoryLimits {
            changes: self.history_changes.unwrap_or(present.changes),
            bytes: self.history_mb.map_or(present.bytes, |megabytes| megabytes << 20),
            age: self.history_age.map_or(present.age, |Age(age)| age),
        };
        if wanted != present {
            raft.apply_once(Command::LimitHistory(wanted)).await.map_err(|error| error.to_string())?;
            tracing::info!(?wanted, "the history of changes has new limits");
        }
        Ok(())
    }
}
