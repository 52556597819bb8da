//! Locks with leases, waiters and fencing tokens. A holder that crashes loses its lock when the lease ends.
//!
//! Run it with: cargo run -p raft-demos --bin lock_service

use std::{collections::BTreeMap, time::Duration};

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
        let queue = self.queues.entry(name.clone()).or_default();
        match queue.remove(&token).and(queue.first_key_value()) {
            Some((&next, &lease)) if next > token => self.leases.set(locks::Release { name, token: next }, lease, ctx),
            _ if queue.is_empty() => drop(self.queues.remove(&name)),
            _ => {} // a waiter has given up, or a lease had ended already
        }
    }

    fn holder(&self, name: String) -> Option<u64> {
        self.queues.get(&name)?.keys().next().copied()
    }
}

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = LocalCluster::<Locks>::start(3).await?;
    for (node, lease) in [(1, Duration::from_millis(500)), (2, Duration::from_secs(30))] {
        let raft = cluster.node(node);
        let token = raft.acquire("printer".into(), lease).await?;
        let query = locks::Holder { name: "printer".into() };
        let holder = raft.ask_until(query, |holder| holder.is_none_or(|at| at >= token)).await?;
        println!("node {node} has token {token}, and the printer is held by {holder:?}; it never releases it");
    }
    Ok(())
}
