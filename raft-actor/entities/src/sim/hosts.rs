//! The simulated hosts, as the script of a run reaches them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raft_actor::{GroupId, NodeId};
use raft_simulator::internal::programs::World;
use raft_simulator::{SimRng, Violation};
use tokio::sync::oneshot;

use crate::api::admin::EntityAdmin;
use crate::api::backup::file::SalvageReport;

/// What the script of a run shares with the processes.
pub(super) struct Hosts {
    pub(super) now: Box<dyn Fn() -> Duration>,
    chance: RefCell<SimRng>,
    pub(super) running: RefCell<BTreeMap<NodeId, Weak<RunningHost>>>,
    /// The hosts whose clients send requests.
    pub(super) serving: RefCell<BTreeSet<NodeId>>,
    /// The hosts that start with the old build.
    pub(super) not_upgraded: RefCell<BTreeSet<NodeId>>,
    /// Each request in progress holds a clone.
    pub(super) requests: Rc<()>,
    pub(super) stalled: Cell<Option<GroupId>>,
    pub(super) has_stalled_directory: Cell<bool>,
    pub(super) restored_from: Cell<Option<Duration>>,
    pub(super) salvage: RefCell<Option<SalvageReport>>,
    pub(super) violation: RefCell<Option<Violation>>,
}

/// A host without its entity types. Only its own process keeps it alive.
pub(super) struct RunningHost {
    pub(super) admin: EntityAdmin,
    /// Runs a step of the workload after the faults.
    pub(super) check: Box<dyn Fn(FinalStep) -> LocalBoxFuture<'static, ()>>,
}

#[derive(Clone, Copy)]
pub(super) enum FinalStep {
    Settle,
    Check,
}

impl Hosts {
    pub(super) fn new(world: &World, seed: u64) -> Rc<Self> {
        let now = world.true_clock();
        let chance = RefCell::new(SimRng::new(seed ^ u64::from_be_bytes(*b"entities")));
        let (running, serving, not_upgraded, requests, stalled, restored_from, salvage, violation) = Default::default();
        Rc::new(Self {
            now,
            chance,
            running,
            serving,
            not_upgraded,
            requests,
            stalled,
            has_stalled_directory: Cell::new(false),
            restored_from,
            salvage,
            violation,
        })
    }

    pub(super) fn between(&self, range: RangeInclusive<u64>) -> u64 {
        self.chance.borrow_mut().between(range)
    }

    pub(super) fn pick(&self, among: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
        let among: Vec<_> = among.into_iter().collect();
        (!among.is_empty()).then(|| *self.chance.borrow_mut().pick(&among))
    }

    pub(super) fn get(&self, node: NodeId) -> Option<Rc<RunningHost>> {
        self.running.borrow().get(&node)?.upgrade()
    }

    /// Runs a task on one of these hosts. The result is dropped if none of them runs, or if the chosen one crashes.
    pub(super) fn spawn<R: 'static>(
        &self,
        world: &World,
        among: &BTreeSet<NodeId>,
        task: impl AsyncFnOnce(Rc<RunningHost>) -> R + 'static,
    ) -> oneshot::Receiver<R> {
        let (done, result) = oneshot::channel();
        let node = self.pick(among.iter().copied().filter(|node| self.get(*node).is_some()));
        if let Some((node, host)) = node.and_then(|node| Some((node, self.get(node)?))) {
            world.spawn_on(node, Box::pin(async move { drop(done.send(task(host).await)) }));
        }
        result
    }
}
