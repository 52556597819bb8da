//! The program of a simulated server: a host of entities with its clients.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::panic::AssertUnwindSafe;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, pending};
use raft_actor::{GroupId, NodeId};
use raft_simulator::programs::{Program, World};
use raft_simulator::{SimRng, Violation};
use tokio::sync::oneshot;
use tokio::task::spawn_local;

use super::{CheckResult, EntityWorkload, RunPlan, SimCaller};
use crate::{EntityAdmin, EntityHost, EntityTypes, SalvageReport};

/// How long a client pauses before each request, in microseconds.
const PAUSE_US: RangeInclusive<u64> = 1..=500_000;

/// What the script of a run shares with the processes.
pub(super) struct Hosts {
    pub(super) now: Box<dyn Fn() -> Duration>,
    chance: RefCell<SimRng>,
    running: RefCell<BTreeMap<NodeId, Weak<RunningHost>>>,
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

/// A build of the application, with its clients.
pub(super) struct Build {
    /// The latest version of commands that it knows.
    pub(super) version: u32,
    pub(super) program: Box<MakeProgram>,
}

type MakeProgram = dyn Fn(&Rc<Hosts>, &RunPlan) -> Program + Send + Sync;

impl Build {
    pub(super) fn of<T: EntityTypes>(workload: impl EntityWorkload<T>) -> Self {
        let (version, workload) =
            (T::default().tables().map(|table| table.version()).max().unwrap_or(0), Arc::new(workload));
        Self { version, program: Box::new(move |hosts, plan| hosts.program(plan, &workload)) }
    }
}

impl Hosts {
    pub(super) fn new(world: &World, seed: u64) -> Rc<Self> {
        let (now, chance) = (world.true_clock(), RefCell::new(SimRng::new(seed ^ u64::from_be_bytes(*b"entities"))));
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

    /// Runs a step of the workload, and keeps the first failure.
    async fn judge(&self, step: impl Future<Output = CheckResult>) {
        let result = AssertUnwindSafe(step).catch_unwind().await.unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
            Err(text.unwrap_or("it has panicked").into())
        });
        if let Err(error) = result {
            let other = Violation { invariant: "workload", node: None, what: error.to_string() };
            self.violation.borrow_mut().get_or_insert(error.downcast().map_or(other, |named| *named));
        }
    }

    pub(super) fn program<T: EntityTypes>(
        self: &Rc<Self>,
        plan: &RunPlan,
        workload: &Arc<impl EntityWorkload<T>>,
    ) -> Program {
        let (hosts, workload, RunPlan { options, zones, clients, key_bytes_max, .. }) =
            (Rc::clone(self), Arc::clone(workload), plan.clone());
        Box::new(move |node, mut builder| {
            if let Some(bytes) = key_bytes_max {
                builder = builder.key_bytes_max(bytes);
            }
            if let Some(zones) = zones {
                builder = builder.label("zone", (node.get() % zones).to_string());
            }
            let (hosts, workload, options) = (Rc::clone(&hosts), Arc::clone(&workload), options.clone());
            Box::pin(async move {
                let host =
                    EntityHost::<T>::start(builder, crate::EntityOptions { is_simulated: true, ..options }).await?;
                let caller =
                    Rc::new(SimCaller { entities: host.entities().clone(), admin: host.admin().clone(), hosts });
                for _ in 0..clients {
                    spawn_local(run_client(Rc::clone(&caller), Arc::clone(&workload)));
                }
                spawn_local(stay_listed(caller, workload));
                Ok(host.admin().host().clone())
            })
        })
    }
}

async fn run_client<T: EntityTypes>(caller: Rc<SimCaller<T>>, workload: Arc<impl EntityWorkload<T>>) {
    loop {
        caller.sleep(Duration::from_micros(caller.between(PAUSE_US))).await;
        if caller.hosts.serving.borrow().contains(&caller.admin.router.node) {
            let _in_progress = Rc::clone(&caller.hosts.requests);
            caller.hosts.judge(workload.request(&caller)).await;
        }
    }
}

/// Lets the script reach this host until its process ends.
async fn stay_listed<T: EntityTypes>(caller: Rc<SimCaller<T>>, workload: Arc<impl EntityWorkload<T>>) {
    let (admin, hosts) = (caller.admin.clone(), Rc::clone(&caller.hosts));
    let (own_caller, own_workload) = (Rc::clone(&caller), Arc::clone(&workload));
    let check = Box::new(move |step| {
        let (caller, workload) = (Rc::clone(&caller), Arc::clone(&workload));
        async move {
            match step {
                FinalStep::Settle => caller.hosts.judge(workload.settle(&caller)).await,
                FinalStep::Check => caller.hosts.judge(workload.check(&caller)).await,
            }
        }
        .boxed_local()
    });
    let host = Rc::new(RunningHost { admin, check });
    hosts.running.borrow_mut().insert(host.admin.router.node, Rc::downgrade(&host));
    hosts.judge(own_workload.background(&own_caller)).await;
    pending().await
}
