//! Serves the pages of a shard from this host's replica, for a [salvage](crate::api::backup::salvage). A host holds one such copy at a time.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raft_actor::consensus::Time;
use raft_actor::internal::HostExtension;
use raft_actor::{GroupError, GroupId, LogIndex, RaftHost};

use crate::protocol::{Refusal, Replica, ReplicaAnswer, ReplicaRequest};
use crate::routing::Router;
use crate::shard::salvage::SalvagedShard;

/// How long a copy is kept after the last request for it.
const KEPT_FOR: Duration = Duration::from_secs(120);
/// After how many election timeouts without a request a copy gives way to that of another salvage.
const GIVES_WAY_AFTER: u32 = 5;

/// Applies the log of a host's member through an index.
pub(crate) type SalvageShard =
    fn(&RaftHost, GroupId, LogIndex, bool) -> LocalBoxFuture<'_, Result<SalvagedShard, GroupError>>;

struct HeldCopy {
    request: ReplicaRequest,
    asked_at: Time,
    /// `None` while the log is applied.
    outcome: Option<Result<SalvagedShard, GroupError>>,
}

impl HeldCopy {
    fn serves(&self, request: &ReplicaRequest) -> bool {
        let reached = self.outcome.iter().flatten().map(|shard| shard.end.index).next();
        (self.request.salvage, self.request.group) == (request.salvage, request.group)
            && (request.last == self.request.last || (reached.is_some() && request.last == reached))
    }
}

pub(crate) struct ReplicaExporter {
    pub(crate) host: RaftHost,
    pub(crate) salvage_shard: SalvageShard,
    held: RefCell<Option<HeldCopy>>,
}

impl ReplicaExporter {
    pub(crate) fn new(host: RaftHost, salvage_shard: SalvageShard) -> Self {
        Self { host, salvage_shard, held: RefCell::default() }
    }

    pub(crate) fn forget_unused(&self, now: Time) {
        self.held.borrow_mut().take_if(|held| held.outcome.is_some() && now.since(held.asked_at) > KEPT_FOR);
    }

    pub(crate) async fn answer(&self, router: &Router, request: ReplicaRequest) -> ReplicaAnswer {
        let now = router.now();
        let patience = router.election_timeout() * GIVES_WAY_AFTER;
        let gives_way = |held: &HeldCopy| {
            let is_over = held.request.salvage == request.salvage || now.since(held.asked_at) > patience;
            is_over && held.outcome.is_some() && !held.serves(&request)
        };
        if self.held.borrow().as_ref().is_none_or(gives_way) {
            self.held.replace(Some(HeldCopy { request: request.clone(), asked_at: now, outcome: None }));
            let last = request.last.unwrap_or(LogIndex::new(u64::MAX));
            let may_start_threads = !router.host.is_on_one_thread();
            let outcome = (self.salvage_shard)(&self.host, request.group, last, may_start_threads).await;
            if let Some(held) = &mut *self.held.borrow_mut() {
                held.outcome = Some(outcome);
            }
        }
        let mut held = self.held.borrow_mut();
        let Some(held) = held.as_mut().filter(|held| held.serves(&request)) else { return ReplicaAnswer::NotYet };
        held.asked_at = router.now();
        match &held.outcome {
            None => ReplicaAnswer::NotYet,
            Some(Err(error)) if HostExtension::needs_other_build(error) => {
                ReplicaAnswer::OfOtherBuild(error.to_string())
            }
            Some(Err(error)) => ReplicaAnswer::Unusable(error.to_string()),
            Some(Ok(shard)) => match shard.export(request.page, request.offset) {
                Ok(piece) => ReplicaAnswer::Piece(Replica { end: shard.end, remark: shard.remark.clone() }, piece),
                Err(Refusal::NotYet) => ReplicaAnswer::NotYet,
                Err(Refusal::Superseded) => {
                    ReplicaAnswer::Unusable("it ends before the shard has begun to serve".to_owned())
                }
                Err(_) => ReplicaAnswer::Unusable("one of its entities cannot be encoded".to_owned()),
            },
        }
    }
}
