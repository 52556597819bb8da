//! Locks with leases, waiters and fencing tokens. A holder that crashes loses its lock when the lease ends.
//!
//! Run it with: cargo run -p raft-demos --bin lock_service

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use raft_actor::prelude::*;

#[replicated]
#[derive(Default)]
struct Locks {
    /// The tokens that want each lock, with their leases. The lowest token holds it.
    queues: BTreeMap<String, BTreeMap<u64, Duration>>,
    leases: Timers<locks::Release>,
}

#[handlers]
impl Locks {
    /// Returns the fencing token: each holder has a higher one than all before it.
    fn acquire(&mut self, name: String, lease: Duration, ctx: &mut ApplyContext<'_>) -> u64 {
        let queue = self.queues.entry(name.clone()).or_default();
        let token = ctx.index().get();
        if queue.is_empty() {
            self.leases.set(locks::Release { name, token }, lease, ctx);
        }
        queue.insert(token, lease);
        token
    }

    fn release(&mut self, name: String, token: u64, ctx: &mut ApplyContext<'_>) {
        self.leases.cancel(&locks::Release { name: name.clone(), token });
        let Some(queue) = self.queues.get_mut(&name) else { return };
        if queue.remove(&token).is_none() {
            // The lease had ended already.
            return;
        }

        let Some((&next, &lease)) = queue.first_key_value() else {
            self.queues.remove(&name);
            return;
        };
        // If only a waiter has given up, the holder keeps its lease.
        let was_holder = token < next;
        if was_holder {
            self.leases.set(locks::Release { name, token: next }, lease, ctx);
        }
    }

    fn holder(&self, name: String) -> Option<u64> {
        self.queues.get(&name)?.keys().next().copied()
    }
}

/// Asks for the lock, and waits until all earlier tokens have lost it.
async fn take_printer(node: u64, locks: &RaftHandle<Locks>, lease: Duration) -> Result<(), Box<dyn Error>> {
    let token = locks.acquire("printer".into(), lease).await?;

    let ask_holder = locks::Holder { name: "printer".into() };
    let holder = locks.ask_until(ask_holder, |holder| holder.is_none_or(|holder| holder >= token)).await?;

    println!("node {node} has token {token}, and the printer is held by {holder:?}; it never releases it");
    Ok(())
}

#[actix::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let cluster = LocalCluster::<Locks>::start(3).await?;

    // Node 1 never releases the printer, so node 2 gets it when the first lease ends.
    take_printer(1, cluster.node(1), Duration::from_millis(500)).await?;
    take_printer(2, cluster.node(2), Duration::from_secs(30)).await?;
    Ok(())
}
