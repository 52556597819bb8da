//! Clients that do not wait for a restore. Their batches have no calls, so they suit any entities, but count as a use of the shard.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;

use super::hosts::{Hosts, RunningHost};
use super::placement_checks::require;
use crate::protocol::{Refusal, ShardAnswer, ShardCommand, ShardQuery};

const TIMEOUT: Duration = Duration::from_secs(1);

/// What the clients have seen, in the only order in which they may see it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Seen {
    #[default]
    Empty,
    Closed,
    Restored,
}

#[derive(Default)]
pub(super) struct RestoreClients {
    pub(super) seen: Cell<Seen>,
    /// Whether they write before they have seen the cluster closed, which may keep the backup out.
    pub(super) write_early: Cell<bool>,
}

impl RestoreClients {
    pub(super) async fn visit_shards(self: Rc<Self>, host: Rc<RunningHost>, hosts: Rc<Hosts>, shards: u32) {
        let router = &host.admin.router;
        for _ in 0..10 {
            router.sleep(Duration::from_millis(hosts.between(0..=20))).await;
            let shard = hosts.between(0..=u64::from(shards) - 1) as u32;
            let before = self.seen.get();
            if (before == Seen::Closed || self.write_early.get()) && hosts.between(0..=3) == 0 {
                // The restore shows what has become of it.
                let _ = router.write(shard, ShardCommand::Calls(Bytes::new()), TIMEOUT).await;
            }
            let now = match router.read(shard, ShardQuery::BlockedBy { from: 0 }, TIMEOUT).await {
                Ok(Err(Refusal::Restoring)) => Seen::Closed,
                Ok(Ok(ShardAnswer::BlockedBy(_))) if before >= Seen::Closed => Seen::Restored,
                Ok(_) => continue,
                Err(_) => return,
            };
            self.seen.set(self.seen.get().max(now));
            let what = || format!("the cluster was closed, then a shard has served, and then shard {shard} is closed");
            if let Err(violation) = require(now >= before, "restore_is_all_or_nothing", what) {
                hosts.violation.borrow_mut().get_or_insert(violation);
            }
        }
    }
}
