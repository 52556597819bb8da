//! Runs an earlier cluster with the same name and options, and keeps its disks.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::time::Duration;

use super::LifecycleEvent;
use crate::any_types::TypedWorkload;
use crate::checker::Violation;
use crate::clients::Request;
use crate::event_loop::Engine;
use crate::programs::NoMachine;
use crate::seeded_rng::SimRng;
use crate::sim_setup::SimSetup;

/// Maximum time for which clients use the earlier cluster before and after all servers are added, in milliseconds.
const SERVES_MS_MAX: u64 = 3_000;

impl Engine {
    /// Runs the earlier cluster, if this one is a second founding. `setup` is the configuration of this one.
    pub(crate) fn found_earlier_cluster(&mut self, setup: SimSetup, limit: Duration) -> Result<(), Violation> {
        if !self.setup.life.contains(&LifecycleEvent::SecondFounding) {
            return Ok(());
        }
        let setup = SimSetup { seed: self.life.chance.number(), life: BTreeSet::new(), listener: None, ..setup };
        let no_requests = |_: usize, _: &mut SimRng| -> Request<(), ()> {
            unreachable!("only the cluster that has the workload runs")
        };
        let mut earlier = Self::new(
            setup,
            std::mem::replace(&mut self.workload, Box::new(TypedWorkload(no_requests, PhantomData::<NoMachine>))),
        );
        // The workload only generates the requests, so that its checks concern one cluster.
        earlier.workload_is_over = true;
        let served = earlier.start_all_as_voters(limit);
        std::mem::swap(&mut self.workload, &mut earlier.workload);
        served.map_err(|violation| Violation {
            what: format!("in the earlier cluster, {}", violation.what),
            ..violation
        })?;
        for id in earlier.ids() {
            earlier.crash(id);
            self.life.volumes.insert(id, earlier.node(id).disk.fork());
        }
        self.situations.second_founding += 1;
        Ok(())
    }

    /// Starts the servers, and makes all of them voters while clients write.
    fn start_all_as_voters(&mut self, limit: Duration) -> Result<(), Violation> {
        self.ids().into_iter().for_each(|id| self.start(id));
        for group in 0..self.groups.len() {
            self.with_group(group, |sim| {
                sim.add_clients(2);
                let serves = Duration::from_millis(sim.life.chance.between(0..=SERVES_MS_MAX));
                sim.run_for(serves)?;
                sim.make_all_voters(limit)?;
                sim.check(limit, "all servers know that they vote", |sim| {
                    let knows = |id| sim.status(id).is_some_and(|status| status.voters.len() == sim.nodes.len());
                    sim.leader().is_some() && sim.ids().into_iter().all(knows)
                })?;
                sim.run_for(serves)
            })?;
        }
        Ok(())
    }
}
