//! Locks with leases, waiters and fencing tokens. A holder that crashes loses its lock when the lease ends.
//!
//! Run it with: cargo run -p raft-demos --bin lock_service

use std::{collections::BTreeMap, time::Duration};

use actix::Message;
use raft_actor::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Locks {
    /// The tokens that want each lock, with their leases. The lowest token holds it.
    queues: BTreeMap<String, BTreeMap<u64, Duration>>,
    leases: Timers<Release>,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")] // the fencing token: each holder has a higher one than all before it
struct Acquire(String, Duration);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Release(String, u64);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Option<u64>")]
struct Holder(String);

impl Update<Acquire> for Locks {
    fn update(&mut self, Acquire(name, lease): Acquire, ctx: &mut ApplyContext<'_>) -> u64 {
        let (queue, token) = (self.queues.entry(name.clone()).or_default(), ctx.index().get());
        if queue.is_empty() {
            self.leases.set(Release(name, token), lease, ctx);
        }
        queue.insert(token, lease);
        token
    }
}

impl Update<Release> for Locks {
    fn update(&mut self, Release(name, token): Release, ctx: &mut ApplyContext<'_>) {
        self.leases.cancel(&Release(name.clone(), token));
        let queue = self.queues.entry(name.clone()).or_default();
        match queue.remove(&token).and(queue.first_key_value()) {
            Some((&next, &lease)) if next > token => self.leases.set(Release(name, next), lease, ctx),
            _ if queue.is_empty() => drop(self.queues.remove(&name)),
            _ => {} // a waiter has given up, or a lease had ended already
        }
    }
}

impl Answer<Holder> for Locks {
    fn answer(&self, Holder(name): Holder, _: &QueryContext) -> Option<u64> {
        self.queues.get(&name)?.keys().next().copied()
    }
}

replicated_actor!(Locks { commands { acquire: Acquire, release: Release } queries { holder: Holder } timers { leases } });

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = LocalCluster::<Locks>::start(3).await?;
    for (node, lease) in [(1, Duration::from_millis(500)), (2, Duration::from_secs(30))] {
        let raft = cluster.node(node);
        let token = raft.call(Acquire("printer".into(), lease)).await?;
        let holder = raft.ask_until(Holder("printer".into()), |holder| holder.is_none_or(|at| at >= token)).await?;
        println!("node {node} has token {token}, and the printer is held by {holder:?}; it never releases it");
    }
    Ok(())
}
