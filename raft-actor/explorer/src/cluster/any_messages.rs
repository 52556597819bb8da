//! A network that keeps every message for ever. Each may arrive at any time, any number of times, or never.
//!
//! More messages can only allow more. So a step that only adds messages is taken at once, and a state is left out if
//! the same cluster is known with all its messages. A counterexample has the fewest steps that change a server.

use raft_actor_core::{Message, Term};
use rustc_hash::FxHashMap;
use xxhash_rust::xxh3::xxh3_128;

use super::live::LiveCluster;
use super::step_table::{Cluster, PacketId, Step, StepTable, ThreadCache, receiver};
use crate::search::{Expanded, Failure, Model, Path, Replay, Successors, Witnesses};

pub(super) struct UnboundedNetwork<'a> {
    table: StepTable<'a>,
}

/// The packets that were sent, one bit for each number.
#[derive(Clone, Copy, Default)]
pub(super) struct PacketSet([u64; 16]);

impl PacketSet {
    /// Returns whether the packet is new.
    fn insert(&mut self, packet: PacketId) -> bool {
        let word = self.0.get_mut(usize::from(packet / 64));
        let word = word.expect("the scope is too large: it has too many different messages");
        std::mem::replace(word, *word | 1 << (packet % 64)) != *word
    }

    fn packets(self) -> impl Iterator<Item = PacketId> {
        (0..).zip(self.0).flat_map(|(word, mut bits): (PacketId, u64)| {
            std::iter::from_fn(move || {
                let bit = (bits != 0).then(|| bits.trailing_zeros() as PacketId)?;
                bits &= bits - 1;
                Some(word * 64 + bit)
            })
        })
    }
}

#[derive(Default)]
pub(super) struct Worker {
    cache: ThreadCache,
    /// For each packet, the term that its receiver has to leave before it no longer matters.
    last_terms: FxHashMap<PacketId, Term>,
    /// The steps of the last expansion that only added messages.
    quiet: Vec<Step>,
}

impl<'a> UnboundedNetwork<'a> {
    pub(super) fn new(table: StepTable<'a>) -> Self {
        Self { table }
    }

    /// Removes the replies of terms that their receiver has left for good. That they do nothing is assumed here, and
    /// checked in the scopes with few messages.
    fn without_dead_replies(&self, worker: &mut Worker, cluster: Cluster, me: usize, packets: PacketSet) -> PacketSet {
        let stored = self.table.server(cluster.servers[me]).stored_term();
        let mut alive = PacketSet::default();
        for packet in packets.packets() {
            let last_term =
                *worker.last_terms.entry(packet).or_insert_with(|| match self.table.packet(packet).message {
                    Message::PreVoteReply(reply) if reply.granted => Term::new(reply.term.get() - 1),
                    Message::RequestVoteReply(reply) => reply.term,
                    Message::AppendEntriesReply(reply) => reply.term,
                    _ => Term::new(u64::MAX),
                });
            if receiver(packet) != me || stored <= last_term {
                alive.insert(packet);
            }
        }
        alive
    }
}

impl Model for UnboundedNetwork<'_> {
    type State = (Cluster, PacketSet);
    type Step = Step;
    type Cache = Worker;

    const HAS_SUBSUMPTION: bool = true;

    fn initial(&self) -> Self::State {
        (self.table.initial(), PacketSet::default())
    }

    fn fingerprint(&self, (cluster, _): &Self::State) -> u128 {
        xxh3_128(&cluster.pack().to_le_bytes())
    }

    fn subsumes(&self, (_, ours): &Self::State, (_, theirs): &Self::State) -> bool {
        ours.0.iter().zip(theirs.0).all(|(ours, theirs)| theirs & !ours == 0)
    }

    fn expand(&self, worker: &mut Worker, state: &Self::State, next: &mut Successors<Self>) -> Expanded<Self> {
        let (cluster, mut network) = *state;
        let first = next.len();
        let mut events: Vec<_> = network.packets().map(|packet| StepTable::arrival(cluster, packet)).collect();
        self.table.events(&mut worker.cache, cluster, &mut events);
        worker.quiet.clear();
        while let Some(event @ (step, _)) = events.pop() {
            let taken = self.table.take(&mut worker.cache, cluster, event);
            let Some((after, sent)) = taken.map_err(|violation| Failure { step: Some(step), violation })? else {
                continue;
            };
            if after == cluster {
                for packet in sent.iter().filter(|packet| network.insert(**packet)) {
                    events.push(StepTable::arrival(cluster, *packet));
                    worker.quiet.push(step);
                }
            } else {
                let mut packets = PacketSet::default();
                sent.iter().for_each(|packet| _ = packets.insert(*packet));
                next.push((step, (after, packets)));
            }
        }
        for ((me, event), (after, packets)) in &mut next[first..] {
            packets.0.iter_mut().zip(network.0).for_each(|(new, old)| *new |= old);
            if matches!(event, super::Event::Sync(_) | super::Event::Crash(_)) || !self.table.bounds.has_slow_disks {
                *packets = self.without_dead_replies(worker, *after, *me, *packets);
            }
        }
        Ok(())
    }

    fn replay(&self, path: Path<Self>, last: &Self::State, failure: &Failure<Step>) -> Replay {
        let mut worker = Worker::default();
        let mut moves = Vec::new();
        for (state, step) in path.into_iter().chain(failure.step.map(|step| (*last, step))) {
            // The expansion of the last state fails, after the same quiet steps as in the search.
            let _ = self.expand(&mut worker, &state, &mut Vec::new());
            moves.extend(worker.quiet.iter().chain([&step]).map(|step| self.table.as_move(*step)));
        }
        let replay = |moves: &[_]| LiveCluster::replay(self.table.bounds, moves).unwrap_or_default();
        // Leave out the quiet steps that the failure does not need.
        for at in (0..moves.len()).rev() {
            let fewer = [&moves[..at], &moves[at + 1..]].concat();
            if replay(&fewer).violation.as_ref() == Some(&failure.violation) {
                moves = fewer;
            }
        }
        replay(&moves)
    }

    fn witnesses(&self) -> &Witnesses {
        &self.table.witnesses
    }
}
