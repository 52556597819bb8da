//! Runs the application's tasks, once for each start of a node.

use std::panic::AssertUnwindSafe;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::node_slot::NodeSlot;
use crate::service::StartedNode;

/// How long a node may take to stop after a task has failed because of that.
const STOPS_WITHIN: Duration = Duration::from_secs(1);

/// Runs the tasks until one fails, or until they have ended after `is_ending` was set.
pub(crate) async fn run(slot: &NodeSlot, mut is_ending: watch::Receiver<bool>) -> Result<(), Failure> {
    let mut starts = slot.watch_node();
    loop {
        let node = starts.borrow_and_update().clone();
        // The handler of an earlier start has a handle that no longer works.
        if let Some(port) = slot.application_port() {
            port.handler.send_replace(None);
        }
        let until_the_end = async {
            if let Some(node) = node {
                run_once(slot, node).await.map_err(|reason| Failure::Task { id: slot.id(), reason })?;
            }
            // An error also means that the process ends.
            let _ = is_ending.wait_for(|is_ending| *is_ending).await;
            Ok(())
        };
        tokio::select! {
            biased;
            _ = starts.changed() => {}
            outcome = until_the_end => return outcome,
        }
    }
}

async fn run_once(slot: &NodeSlot, node: StartedNode) -> Result<(), String> {
    let outcome = AssertUnwindSafe(slot.run_tasks(&node)).catch_unwind().await;
    let Err(error) = outcome.unwrap_or_else(|_| Err("it has panicked".into())) else { return Ok(()) };
    // The requests of a task fail when its node stops. The node's own reason counts then.
    timeout(STOPS_WITHIN, node.admin.stopped()).await.map(drop).map_err(|_| error.to_string())
}
