//! Measures what the hosts of a healthy cluster send and receive, for the program `raft-scale`.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::consensus::{Effect, Input, Raft};
use raft_actor::envelope::codec;
use raft_actor::internal::observer::Observer;
use raft_actor::{GroupId, Settings};
use raft_simulator::{Failure, InterceptAction};

use super::cluster::SimEntityCluster;
use super::hosts::Hosts;
use super::workload::EntityWorkload;
use crate::shard::types::EntityTypes;

/// How long the shards have for their founding, and for moving their leaders.
const FOUNDING: Duration = Duration::from_secs(15);
/// How long the clients run before the measurement.
const WARM_UP: Duration = Duration::from_secs(1);

/// What one host has sent and received.
#[derive(Debug, Clone, Copy, Default)]
#[non_exhaustive]
pub struct Traffic {
    /// The number of messages.
    pub messages: u64,
    /// The size of their frames.
    pub bytes: u64,
}

/// Takes the place of the checks of Raft, which would read each log once for each group.
struct Unchecked;

impl Observer for Unchecked {
    fn before(&self, _: GroupId, _: &Raft, _: &Input) {}

    fn after(&self, _: GroupId, _: &Raft, _: &[Effect]) {}
}

impl<T: EntityTypes> SimEntityCluster<T> {
    /// Returns the traffic of each host during this time, with the default settings and without faults. It is no part of the API.
    #[doc(hidden)]
    pub fn measure_traffic(
        &self,
        seed: u64,
        duration: Duration,
        workload: impl EntityWorkload<T>,
    ) -> Result<Vec<Traffic>, Box<Failure>> {
        let mut measured = Vec::new();
        self.plan.servers().settings(Settings::default()).run_program(seed, |world| {
            let hosts = Hosts::new(world, seed);
            let program = hosts.program(&self.plan, &Arc::new(workload));
            world.install_program(
                Box::new(move |node, builder| {
                    program(node, builder.observer(Arc::new(Unchecked)).check_state_every(Duration::ZERO))
                }),
                &[],
            );
            world.run_for(FOUNDING)?;
            hosts.serving.replace(world.ids().into_iter().collect());
            world.run_for(WARM_UP)?;

            let traffic = Rc::new(RefCell::new(vec![Traffic::default(); world.ids().len()]));
            let counted = Rc::clone(&traffic);
            let mut frame = Vec::new();
            world.intercept(move |sent| {
                frame.clear();
                codec::encode(sent, u32::MAX, &mut frame).expect("a host sends only what can be encoded");
                for host in [sent.from, sent.to] {
                    let traffic = &mut counted.borrow_mut()[host.get() as usize - 1];
                    traffic.messages += 1;
                    traffic.bytes += frame.len() as u64;
                }
                InterceptAction::Arrives
            });
            world.run_for(duration)?;
            measured.clone_from(&traffic.borrow());
            hosts.violation.take().map_or(Ok(()), Err)
        })?;
        Ok(measured)
    }
}
