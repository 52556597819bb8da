//! A network that holds one or two messages. Any of them may arrive, again and again, or be lost.
//!
//! A message that stays in flight need never arrive. So after each step the network keeps as many as it can, and the
//! search tries every choice of them.

use std::collections::VecDeque;

use xxhash_rust::xxh3::xxh3_128;

use super::bounds::Spent;
use super::live::LiveCluster;
use super::server::Packet;
use super::step_table::{Cluster, PacketId, Step, StepTable, ThreadCache};
use crate::search::{Expanded, Failure, Model, Path, Replay, Successors, Witnesses};

pub(super) struct BoundedNetwork<'a> {
    pub(super) table: StepTable<'a>,
    capacity: usize,
}

/// What a thread remembers, and its buffers.
#[derive(Default)]
pub(super) struct Worker {
    cache: ThreadCache,
    events: Vec<(Step, Spent)>,
    packets: Vec<PacketId>,
}

/// Returns a state. An empty place of the network holds 0.
fn pack(cluster: Cluster, one: PacketId, other: PacketId) -> u128 {
    cluster.pack() << 32 | u128::from(one.max(other)) << 16 | u128::from(one.min(other))
}

fn in_flight(state: u128) -> impl Iterator<Item = PacketId> {
    [(state >> 16) as PacketId, state as PacketId].into_iter().filter(|packet| *packet != 0)
}

impl<'a> BoundedNetwork<'a> {
    pub(super) fn new(table: StepTable<'a>, capacity: usize) -> Self {
        assert!((1..=2).contains(&capacity), "a packed state has two places for messages");
        Self { table, capacity }
    }

    /// Returns the packets of a state, in an order that does not depend on their numbers.
    fn packets_of(&self, state: u128) -> VecDeque<Packet> {
        let mut packets: Vec<Packet> = in_flight(state).map(|id| self.table.packet(id)).collect();
        packets.sort_by_cached_key(crate::search::fingerprint);
        packets.into()
    }
}

impl Model for BoundedNetwork<'_> {
    type State = u128;
    type Step = Step;
    type Cache = Worker;

    fn initial(&self) -> u128 {
        pack(self.table.initial(), 0, 0)
    }

    fn fingerprint(&self, state: &u128) -> u128 {
        xxh3_128(&state.to_le_bytes())
    }

    fn expand(&self, worker: &mut Worker, state: &u128, next: &mut Successors<Self>) -> Expanded<Self> {
        let Worker { cache, events, packets } = worker;
        let cluster = Cluster::unpack(state >> 32);
        if self.table.bounds.checks_progress {
            let mut live = self.table.as_live(cluster);
            live.in_flight = self.packets_of(*state);
            live.check_progress().map_err(|violation| Failure { step: None, violation })?;
        }
        events.clear();
        self.table.events(cache, cluster, events);
        events.extend(in_flight(*state).map(|packet| StepTable::arrival(cluster, packet)));
        for event @ (step, _) in events.iter().copied() {
            let taken = self.table.take(cache, cluster, event);
            let Some((after, sent)) = taken.map_err(|violation| Failure { step: Some(step), violation })? else {
                continue;
            };
            packets.clear();
            packets.extend(in_flight(*state).chain(sent.iter().copied()));
            packets.sort_unstable();
            packets.dedup();
            let mut add =
                |one, other| next.extend(Some((step, pack(after, one, other))).filter(|(_, next)| next != state));
            match packets[..] {
                [] => add(0, 0),
                _ if packets.len().min(self.capacity) == 1 => packets.iter().for_each(|one| add(*one, 0)),
                _ => (0..packets.len()).for_each(|at| packets[..at].iter().for_each(|other| add(packets[at], *other))),
            }
        }
        Ok(())
    }

    fn replay(&self, path: Path<Self>, last: &u128, failure: &Failure<Step>) -> Replay {
        let steps = path.into_iter().map(|(_, step)| step).chain(failure.step);
        let moves: Vec<_> = steps.map(|step| self.table.as_move(step)).collect();
        match failure.step {
            Some(_) => LiveCluster::replay(self.table.bounds, &moves).unwrap_or_default(),
            None => LiveCluster::replay_progress(self.table.bounds, &moves, self.packets_of(*last)),
        }
    }

    fn witnesses(&self) -> &Witnesses {
        &self.table.witnesses
    }
}
