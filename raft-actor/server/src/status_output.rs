//! Reports on standard output: sentences for people, or one JSON object per line.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor::internal::log::OneLine;
use raft_actor::{NodeId, Status, Term};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::service::StartedNode;
use crate::output::{LineSender, Output};

/// The output for the reports. If the reader exits, as with `| head`, the program continues.
#[derive(Debug, Clone)]
pub(super) struct StatusPrinter {
    out: LineSender,
    json: bool,
    /// The last leader that was reported. The nodes of this process share it.
    leader: Arc<Mutex<Option<(Term, NodeId)>>>,
}

impl StatusPrinter {
    pub(super) fn new(out: &Output, json: bool) -> Self {
        Self { out: out.lines(), json, leader: Arc::default() }
    }

    /// Prints `object` if JSON output was selected, and `sentence` otherwise.
    pub(super) fn print(&self, sentence: &str, object: &Value) {
        if self.json { self.out.push_line(object) } else { self.out.push_line(OneLine(sentence)) }
    }

    /// Prints a text for people. Programs that read JSON do not get it.
    pub(super) fn print_hint(&self, text: &str) {
        if !self.json {
            self.out.push_line(text);
        }
    }

    /// Reports each new leader that the node learns of, also after restarts of the node.
    pub(super) async fn report_leaders(self, mut runs: watch::Receiver<Option<StartedNode>>) {
        loop {
            let status = runs.borrow_and_update().as_ref().map(|node| node.admin.watch());
            if let Some(mut status) = status {
                while let Ok(now) = status.wait_for(|now| leader_of(now) > *self.lock_last_leader()).await {
                    self.report_leader(&now);
                }
            }
            if runs.changed().await.is_err() {
                return;
            }
        }
    }

    fn lock_last_leader(&self) -> MutexGuard<'_, Option<(Term, NodeId)>> {
        self.leader.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn report_leader(&self, now: &Status) {
        let mut last = self.lock_last_leader();
        // Another node of this process may have reported the same leader meanwhile.
        let Some((term, node)) = leader_of(now) else { return };
        if Some((term, node)) <= *last {
            return;
        }
        *last = Some((term, node));
        drop(last);
        let object = json!({ "event": "leader", "node_id": node, "term": term });
        self.print(&format!("node {node} leads (term {term})"), &object);
    }
}

fn leader_of(status: &Status) -> Option<(Term, NodeId)> {
    status.leader_id.map(|leader| (status.term, leader))
}
