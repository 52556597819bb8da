//! Numbers the states of servers and of the specification, and remembers each step between them.
//!
//! Millions of clusters consist of a few thousand states of servers. So the core runs once for each pair of a server's
//! state and an event, and a state of the cluster is a few small numbers.

use std::hash::Hash;
use std::sync::{Arc, RwLock};

use dashmap::DashMap;
use raft_actor_spec::refinement::{Observation, Refinement};
use raft_actor_spec::rules::TermHistory;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::bounds::{Bounds, Cost, FOUNDING_TERM, Spent, spend};
use super::live::{LiveCluster, Move, observe};
use super::server::{Event, EventContext, Outcome, Packet, Server, place};
use crate::search::{Violation, Witnesses, fingerprint};

pub(super) const SERVERS: usize = 3;
/// The highest term that a server may store.
const TERMS_MAX: usize = 5;
const NO_HISTORY: u32 = u32::MAX;

/// A cluster without its network.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Cluster {
    pub(super) servers: [u32; SERVERS],
    refinement: u32,
    spent: Spent,
}

/// The bits of each part of a packed cluster. Together they leave 32 bits for the network.
const PACKED_BITS: [u32; SERVERS + 2] = [20, 20, 20, 27, 9];

impl Cluster {
    pub(super) fn pack(self) -> u128 {
        let Self { servers: [first, second, third], refinement, spent } = self;
        [first, second, third, refinement, spent].into_iter().zip(PACKED_BITS).fold(0, |packed, (part, bits)| {
            assert!(part < 1 << bits, "the scope is too large: a part of its states needs more than {bits} bits");
            packed << bits | u128::from(part)
        })
    }

    pub(super) fn unpack(packed: u128) -> Self {
        let mut shift: u32 = PACKED_BITS.iter().sum();
        let [first, second, third, refinement, spent] = PACKED_BITS.map(|bits| {
            shift -= bits;
            (packed >> shift) as u32 & ((1 << bits) - 1)
        });
        Self { servers: [first, second, third], refinement, spent }
    }
}

/// Gives equal values the same number.
pub(crate) struct Interner<Key, Value> {
    numbers: DashMap<Key, u32, FxBuildHasher>,
    values: RwLock<Vec<Value>>,
}

impl<Key: Eq + Hash, Value: Clone> Interner<Key, Value> {
    pub(crate) fn new() -> Self {
        Self { numbers: DashMap::default(), values: RwLock::default() }
    }

    pub(crate) fn number(&self, key: Key, value: impl FnOnce() -> Value) -> u32 {
        *self.numbers.entry(key).or_insert_with(|| {
            let mut values = self.values.write().expect("no thread has panicked");
            values.push(value());
            values.len() as u32 - 1
        })
    }

    pub(crate) fn get(&self, number: u32) -> Value {
        self.values.read().expect("no thread has panicked")[number as usize].clone()
    }
}

/// What an event does to one server.
#[derive(Clone)]
pub(super) struct ServerStep {
    next: u32,
    /// The number of the list of observations, unless that is empty.
    observed: Option<u32>,
    pub(super) sent: Box<[PacketId]>,
}

/// The number of a packet, which also tells its receiver. It is never 0.
pub(super) type PacketId = u16;

pub(super) fn receiver(packet: PacketId) -> usize {
    usize::from(packet) % SERVERS
}

/// The part of the table that one thread has used, so that it needs no locks for it.
#[derive(Default)]
pub(super) struct ThreadCache {
    events: FxHashMap<u32, Box<[(Event, Cost)]>>,
    steps: FxHashMap<(u32, Event), Option<ServerStep>>,
}

/// An event at the server at some place.
pub(super) type Step = (usize, Event);

pub(super) struct StepTable<'a> {
    pub(super) bounds: &'a Bounds,
    servers: Interner<u128, Arc<Server>>,
    packets: [Interner<Packet, Packet>; SERVERS],
    observations: Interner<Vec<Observation>, Arc<[Observation]>>,
    /// There are millions of states of the specification. So each is a list of numbers: that of all but its terms, then
    /// those of its terms.
    refinements: Interner<[u32; TERMS_MAX + 2], [u32; TERMS_MAX + 2]>,
    without_terms: Interner<u128, Arc<Refinement>>,
    term_histories: Interner<u128, Arc<TermHistory>>,
    /// `None` stands for a step that leaves the bounds.
    steps: DashMap<(u32, Event), Option<ServerStep>, FxBuildHasher>,
    /// The next state of the specification for a state, a server and its observations.
    refinement_steps: DashMap<[u32; 2], u32, FxBuildHasher>,
    pub(super) witnesses: Witnesses,
}

impl<'a> StepTable<'a> {
    pub(super) fn new(bounds: &'a Bounds) -> Self {
        assert_eq!(bounds.servers, SERVERS, "a packed cluster has three servers");
        assert!(bounds.budget(super::Budget::Heartbeats) <= 2, "keys do not tell ages above two heartbeats apart");
        Self {
            bounds,
            servers: Interner::new(),
            packets: [(); SERVERS].map(|()| Interner::new()),
            observations: Interner::new(),
            refinements: Interner::new(),
            without_terms: Interner::new(),
            term_histories: Interner::new(),
            steps: DashMap::default(),
            refinement_steps: DashMap::default(),
            witnesses: Witnesses::default(),
        }
    }

    pub(super) fn initial(&self) -> Cluster {
        let LiveCluster { servers, refinement, .. } = LiveCluster::start(self.bounds, false);
        let servers = std::array::from_fn(|me| self.number_server(servers[me].clone()));
        Cluster { servers, refinement: self.number_refinement(refinement), spent: 0 }
    }

    fn number_server(&self, server: Server) -> u32 {
        self.servers.number(server.key(), || Arc::new(server))
    }

    fn number_refinement(&self, mut refinement: Refinement) -> u32 {
        let mut parts = [NO_HISTORY; TERMS_MAX + 2];
        for (term, history) in std::mem::take(&mut refinement.cluster.terms) {
            assert!(term as usize <= TERMS_MAX, "the scope is too large: it has more than {TERMS_MAX} terms");
            parts[term as usize + 1] = self.term_histories.number(fingerprint(&history), || Arc::new(history));
        }
        parts[0] = self.without_terms.number(fingerprint(&refinement), || Arc::new(refinement));
        self.refinements.number(parts, || parts)
    }

    fn refinement(&self, number: u32) -> Refinement {
        let [rest, histories @ ..] = self.refinements.get(number);
        let mut refinement = Refinement::clone(&self.without_terms.get(rest));
        let histories = (0..).zip(histories).filter(|(_, history)| *history != NO_HISTORY);
        refinement.cluster.terms =
            histories.map(|(term, at)| (term, TermHistory::clone(&self.term_histories.get(at)))).collect();
        refinement
    }

    fn number_packet(&self, packet: Packet) -> PacketId {
        let to = place(packet.to);
        let number = self.packets[to].number(packet.clone(), || packet) as usize;
        PacketId::try_from((number + 1) * SERVERS + to)
            .expect("the scope is too large: it has too many different messages")
    }

    pub(super) fn packet(&self, id: PacketId) -> Packet {
        self.packets[receiver(id)].get(u32::from(id) / SERVERS as u32 - 1)
    }

    pub(super) fn server(&self, number: u32) -> Arc<Server> {
        self.servers.get(number)
    }

    /// Returns a step with the packet that its number stands for.
    pub(super) fn as_move(&self, (me, event): Step) -> Move {
        (me, event, if let Event::Receive(id) = event { Some(self.packet(id)) } else { None })
    }

    pub(super) fn as_live(&self, cluster: Cluster) -> LiveCluster {
        let servers = cluster.servers.iter().map(|server| Server::clone(&self.server(*server))).collect();
        LiveCluster::of(self.bounds, servers, self.refinement(cluster.refinement))
    }

    /// Adds what can happen in a cluster apart from messages, each with what is spent afterwards.
    pub(super) fn events(&self, cache: &mut ThreadCache, cluster: Cluster, events: &mut Vec<(Step, Spent)>) {
        for (me, server) in cluster.servers.into_iter().enumerate() {
            let own = cache.events.entry(server).or_insert_with(|| self.bounds.events(&self.server(server)).into());
            let afford =
                |(event, cost): &(Event, Cost)| Some(((me, *event), spend(self.bounds.budgets, cluster.spent, *cost)?));
            events.extend(own.iter().filter_map(afford));
        }
    }

    /// Returns the arrival of a packet in the form of [`events`](Self::events).
    pub(super) fn arrival(cluster: Cluster, packet: PacketId) -> (Step, Spent) {
        ((receiver(packet), Event::Receive(packet)), cluster.spent)
    }

    /// Returns the cluster after a step, and the packets that the step sends. `None` if the step leaves the bounds.
    pub(super) fn take<'c>(
        &self,
        cache: &'c mut ThreadCache,
        mut cluster: Cluster,
        ((me, event), spent): (Step, Spent),
    ) -> Result<Option<(Cluster, &'c [PacketId])>, Violation> {
        let step = match cache.steps.entry((cluster.servers[me], event)) {
            std::collections::hash_map::Entry::Occupied(known) => known.into_mut(),
            std::collections::hash_map::Entry::Vacant(new) => new.insert(self.server_step(cluster.servers[me], event)?),
        };
        let Some(ServerStep { next, observed, sent }) = step else { return Ok(None) };
        cluster.servers[me] = *next;
        cluster.spent = spent;
        if let Some(observed) = observed {
            cluster.refinement = self.refinement_step(cluster.refinement, me, *observed)?;
        }
        Ok(Some((cluster, sent)))
    }

    fn server_step(&self, number: u32, event: Event) -> Result<Option<ServerStep>, Violation> {
        if let Some(step) = self.steps.get(&(number, event)) {
            return Ok(step.clone());
        }
        let mut server = Server::clone(&self.server(number));
        let Outcome { sent, observed, witnesses } = self.run(&mut server, event)?;
        let step = self.bounds.admits(event, &server).then(|| {
            witnesses.into_iter().for_each(|witness| self.witnesses.add(witness));
            if server.raft().log().term_at(server.raft().commit()).map(|term| term.get())
                == Some(FOUNDING_TERM + self.bounds.terms)
            {
                self.witnesses.add("the last term commits");
            }
            let sent = sent.into_iter().filter(|packet| self.bounds.delivers(&packet.message));
            ServerStep {
                next: self.number_server(server),
                observed: (!observed.is_empty())
                    .then(|| self.observations.number(observed.clone(), || observed.into())),
                sent: sent.map(|packet| self.number_packet(packet)).collect(),
            }
        });
        self.steps.insert((number, event), step.clone());
        Ok(step)
    }

    fn run(&self, server: &mut Server, event: Event) -> Result<Outcome, Violation> {
        let (_, _, packet) = self.as_move((0, event));
        let mut context = EventContext { bounds: self.bounds, story: None, outcome: Outcome::default() };
        server.take(event, packet.as_ref(), &mut context)?;
        Ok(context.outcome)
    }

    fn refinement_step(&self, number: u32, me: usize, observed: u32) -> Result<u32, Violation> {
        let key = [number, observed * SERVERS as u32 + me as u32];
        if let Some(next) = self.refinement_steps.get(&key) {
            return Ok(*next);
        }
        let mut refinement = self.refinement(number);
        observe(&mut refinement, me, &self.observations.get(observed))?;
        let next = self.number_refinement(refinement);
        self.refinement_steps.insert(key, next);
        Ok(next)
    }
}

/// Checks that keys hide nothing: whenever a step reaches a server with a known key, both servers must answer all their
/// events and all packets of the scope alike. Returns the number of comparisons.
#[cfg(test)]
pub(crate) fn audit_keys(bounds: &Bounds, options: crate::SearchOptions<'_>) -> usize {
    let model = super::few_messages::BoundedNetwork::new(StepTable::new(bounds), 1);
    assert!(crate::search::explore(&model, options).is_exhausted);
    let table = &model.table;
    let packets: Vec<Packet> = table
        .packets
        .iter()
        .flat_map(|packets| packets.values.read().expect("no thread has panicked").clone())
        .collect();
    let packets: Vec<PacketId> = packets.into_iter().map(|packet| table.number_packet(packet)).collect();
    let mut comparisons = 0;
    for entry in &table.steps {
        let ((before, event), Some(step)) = entry.pair() else { continue };
        let mut reached = Server::clone(&table.server(*before));
        let known = table.server(step.next);
        table.run(&mut reached, *event).expect("it has run before");
        // Most pairs are the same in every detail.
        if format!("{:?}", reached.raft()) == format!("{:?}", known.raft()) {
            continue;
        }
        let arrivals = packets.iter().filter(|packet| receiver(**packet) == place(known.raft().id()));
        for event in
            bounds.events(&known).into_iter().map(|(event, _)| event).chain(arrivals.map(|id| Event::Receive(*id)))
        {
            let after = |mut server: Server| (table.run(&mut server, event).ok(), server.key());
            assert_eq!(after(reached.clone()), after(Server::clone(&known)), "{event:?} at {:?}", known.raft());
            comparisons += 1;
        }
    }
    comparisons
}
