//! Runs a build of the application and its clients in a simulated process.

use std::ops::RangeInclusive;
use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::pending;
use raft_simulator::Violation;
use raft_simulator::internal::programs::Program;
use tokio::task::spawn_local;

use super::hosts::{FinalStep, Hosts, RunningHost};
use super::plan::RunPlan;
use super::workload::{CheckResult, EntityWorkload, SimCaller};
use crate::api::host::EntityHost;
use crate::protocol::EntityOptions;
use crate::shard::types::EntityTypes;

/// How long a client pauses before each request, in microseconds.
const PAUSE_US: RangeInclusive<u64> = 1..=500_000;

/// A build of the application, with its clients.
pub(super) struct Build {
    /// The latest version of commands that it knows.
    pub(super) version: u32,
    pub(super) program: Box<MakeProgram>,
}

type MakeProgram = dyn Fn(&Rc<Hosts>, &RunPlan) -> Program + Send + Sync;

impl Build {
    pub(super) fn of<T: EntityTypes>(workload: impl EntityWorkload<T>) -> Self {
        let version = T::default().tables().map(|table| table.version()).max().unwrap_or(0);
        let workload = Arc::new(workload);
        Self { version, program: Box::new(move |hosts, plan| hosts.program(plan, &workload)) }
    }
}

impl Hosts {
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
        let hosts = Rc::clone(self);
        let workload = Arc::clone(workload);
        let RunPlan { options, zones, clients, key_bytes_max, .. } = plan.clone();
        Box::new(move |node, mut builder| {
            if let Some(bytes) = key_bytes_max {
                builder = builder.key_bytes_max(bytes);
            }
            if let Some(zones) = zones {
                builder = builder.label("zone", (node.get() % zones).to_string());
            }
            let hosts = Rc::clone(&hosts);
            let workload = Arc::clone(&workload);
            let options = options.clone();
            Box::pin(async move {
                let host = EntityHost::<T>::start(builder, EntityOptions { is_simulated: true, ..options }).await?;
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
    let admin = caller.admin.clone();
    let hosts = Rc::clone(&caller.hosts);
    let own_caller = Rc::clone(&caller);
    let own_workload = Arc::clone(&workload);
    let check = Box::new(move |step| {
        let caller = Rc::clone(&caller);
        let workload = Arc::clone(&workload);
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
