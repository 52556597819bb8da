//! Tells the developer why nodes do not serve. The library's own advice is for production, where an earlier build and `raftctl` exist.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use raft_actor::Status;
use raft_actor::handle::{Fault, FaultCause};
use raft_actor::internal::{CommandComparison, Remedy};
use serde_json::json;

use super::one_state::{is_halted, members_of};
use super::switch;
use crate::advice::options_for;
use crate::node_slot::NodeSlot;
use crate::status_output::StatusPrinter;

/// Time between two looks at the nodes.
pub(super) const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The kinds of problems. Each is printed once while it lasts, however many nodes and shards have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Problem {
    Halted,
    NotDeterministic,
    Diverged,
    StalledSwitch,
    RefusedMigration,
}

pub(super) struct ProblemPrinter {
    report: StatusPrinter,
    fresh_start: Arc<str>,
    comparison: Arc<CommandComparison>,
    /// The problems of the last look. The nodes learn of a repair one after another, so a single look could show a difference that has ended.
    suspected: BTreeSet<Problem>,
    printed: BTreeSet<Problem>,
}

impl ProblemPrinter {
    /// A halt and a stalled switch are printed at the first look, so that they come before the first request. So is a command that the
    /// nodes have applied differently.
    pub(super) fn new(report: StatusPrinter, fresh_start: Arc<str>, comparison: Arc<CommandComparison>) -> Self {
        Self {
            report,
            fresh_start,
            comparison,
            suspected: BTreeSet::from([Problem::Halted, Problem::NotDeterministic, Problem::StalledSwitch]),
            printed: BTreeSet::new(),
        }
    }

    pub(super) fn look_at(&mut self, slots: &[Arc<NodeSlot>]) {
        let mut found = BTreeMap::from_iter(members_of(slots).iter().filter_map(|member| describe(&member.status())));
        if let Some(difference) = self.comparison.difference() {
            found.insert(Problem::NotDeterministic, difference);
        }
        self.printed.retain(|problem| found.contains_key(problem));
        for (problem, what) in &found {
            if self.suspected.contains(problem) && self.printed.insert(*problem) {
                let detail = format!("{what}. {}", self.fresh_start);
                self.report.print(&detail, &json!({ "event": "problem", "detail": detail }));
            }
        }
        self.suspected = found.into_keys().collect();
    }
}

/// Returns the problem of a member, with what has happened and how to keep the data.
fn describe(status: &Status) -> Option<(Problem, String)> {
    if let Some(entry) = &status.cannot_apply
        && is_halted(status)
    {
        let what =
            format!("{}. The log's advice on raftctl and earlier builds is for production", describe_halt(entry));
        return Some((Problem::Halted, what));
    }
    let is_outvoted = status.cannot_apply.as_ref().is_some_and(|entry| entry.cause == FaultCause::Diverged);
    if is_outvoted || !status.diverged.is_empty() {
        let what = "the nodes have different states, and the log has the likely causes. If no node serves, first run the repair that \
            the log names. Correct the program, and start it again";
        return Some((Problem::Diverged, what.to_owned()));
    }
    if let Some(reason) = switch::waits_for(status) {
        let options = options_for(status.builds.as_ref()?.remedy());
        return Some((Problem::StalledSwitch, format!("the nodes serve nothing yet, because {reason}{options}")));
    }
    let reason = status.refused_migration.as_ref()?;
    Some((Problem::RefusedMigration, format!("{reason}. Correct the script, and start the program again")))
}

fn describe_halt(entry: &Fault) -> String {
    let index = entry.index;
    match entry.cause {
        FaultCause::Undecodable => format!(
            "this build cannot load the data, so it serves nothing. It cannot decode entry {index}: {}. To keep the data, undo the \
             edit, or give new fields #[serde(default)]",
            entry.reason
        ),
        FaultCause::Panicked => format!(
            "a handler has panicked at entry {index}, so the node serves nothing. To keep the data, correct the handler, and start \
             the program again"
        ),
        FaultCause::ReplayDiffers if entry.remedy() == Some(Remedy::AcceptLoss) => {
            format!("{}{}", entry.reason, options_for(entry.remedy()))
        }
        _ => format!(
            "this build cannot load the data, so it serves nothing. The log says why it has stopped at entry {index}. To keep the \
             data, correct or undo the edit"
        ),
    }
}
