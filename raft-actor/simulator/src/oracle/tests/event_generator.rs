//! Generates random runs of a correct cluster for the oracle.

use rand::RngExt;

use super::*;

/// An event that is reported to the oracle.
#[derive(Debug, Clone)]
pub(super) enum Event {
    Called {
        request: u64,
        kind: RequestKind,
    },
    Started {
        node: NodeId,
    },
    Applied {
        node: NodeId,
        after: LogIndex,
        index: LogIndex,
        request: u64,
    },
    /// A client is told the outcome of its request. `older` is a state that is too old to give this answer, or `None`
    /// if there is no such state.
    Returned {
        request: u64,
        fate: ReportedOutcome,
        kind: RequestKind,
        older: Option<LogIndex>,
    },
}

impl Event {
    pub(super) fn report_to(self, oracle: &mut Oracle) -> Verdict {
        match self {
            Self::Called { request, kind } => oracle.called(request, request, kind),
            Self::Started { node } => oracle.started(node),
            Self::Applied { node, after, index, request } => {
                oracle.applied(node, after, at(index.get()), request, request)?;
            }
            Self::Returned { request, fate, .. } => oracle.returned(request, request, fate)?,
        }
        Ok(())
    }

    /// Returns a copy of the event in which one detail is falsified.
    pub(super) fn falsified(&self, rng: &mut StdRng) -> Option<Self> {
        match *self {
            Self::Called { .. } | Self::Started { .. } => None,
            Self::Applied { node, after, index, request } => Some(match rng.random_range(0..3) {
                0 => Self::Applied { node, after, index, request: request + 1_000_000 },
                1 => Self::Applied { node, after: index, index, request },
                _ => Self::Applied { node, after: after.next(), index, request },
            }),
            Self::Returned { request, fate: ReportedOutcome::Done { answer, .. }, kind, older } => {
                let index = match kind {
                    RequestKind::Write => LogIndex::new(rng.random_range(1..1_000_000) * 1_000),
                    RequestKind::Read | RequestKind::LocalRead(_) if rng.random_bool(0.2) => LogIndex::new(1_000_000),
                    RequestKind::Read | RequestKind::LocalRead(_) => older?,
                };
                Some(Self::Returned { request, fate: ReportedOutcome::Done { index, answer }, kind, older })
            }
            Self::Returned { .. } => None,
        }
    }
}

struct Node {
    applied: usize,
    /// The latest state from which this node has answered a client since its start.
    told: usize,
}

/// A request in progress. `floor` is the oldest state that may answer it.
struct PendingRequest {
    request: u64,
    kind: RequestKind,
    floor: usize,
    /// For a write, its position in the log. For a read, the state that answers it.
    place: Option<usize>,
}

/// Returns the log index of a state. The tests number a state by how many commands it contains, and only every second
/// log index holds a command.
fn index_of(state: usize) -> LogIndex {
    LogIndex::new(2 * state as u64)
}

struct Cluster<'a> {
    rng: &'a mut StdRng,
    log: Vec<u64>,
    nodes: [Node; 3],
    under_way: Vec<PendingRequest>,
    told: usize,
    last_request: u64,
    events: Vec<Event>,
}

pub(super) fn random_events(rng: &mut StdRng, steps: usize) -> Vec<Event> {
    let nodes = [(); 3].map(|()| Node { applied: 0, told: 0 });
    let log = Vec::new();
    let under_way = Vec::new();
    let events = Vec::new();
    let mut cluster = Cluster { rng, log, nodes, under_way, told: 0, last_request: 0, events };
    for _ in 0..steps {
        cluster.step();
    }
    cluster.events
}

impl Cluster<'_> {
    fn step(&mut self) {
        let node = self.rng.random_range(0..3);
        match self.rng.random_range(0..200) {
            0..40 => self.call(node),
            40..110 => self.apply(node),
            110..199 => self.advance_request(),
            _ => {
                // The node restarts. It continues from a snapshot, or from the beginning.
                let applied = self.nodes[node].applied;
                self.nodes[node].applied = self.rng.random_range(applied.saturating_sub(20)..=applied);
                self.nodes[node].told = 0;
                self.events.push(Event::Started { node: NodeId::from(node as u64) });
                // Local reads that this node had not answered get no answer.
                let lost = RequestKind::LocalRead(NodeId::from(node as u64));
                self.under_way.retain(|request| request.kind != lost);
            }
        }
    }

    fn call(&mut self, node: usize) {
        let local = RequestKind::LocalRead(NodeId::from(node as u64));
        let (kind, floor) = match self.rng.random_range(0..3) {
            0 => (RequestKind::Write, self.told),
            1 => (RequestKind::Read, self.told),
            _ => (local, self.nodes[node].told),
        };
        self.last_request += 1;
        let request = self.last_request;
        self.under_way.push(PendingRequest { request, kind, floor, place: None });
        self.events.push(Event::Called { request, kind });
    }

    fn apply(&mut self, node: usize) {
        let state = self.nodes[node].applied;
        let Some(request) = self.log.get(state).copied() else { return };
        self.nodes[node].applied += 1;
        let after = index_of(state);
        let index = index_of(state + 1);
        self.events.push(Event::Applied { node: NodeId::from(node as u64), after, index, request });
    }

    /// Lets a request enter the log, or answers a client.
    fn advance_request(&mut self) {
        if self.under_way.is_empty() {
            return;
        }
        let chosen = self.rng.random_range(0..self.under_way.len());
        let end = self.nodes.iter().map(|node| node.applied).max().unwrap_or(0).max(self.told);
        let PendingRequest { request, kind, floor, place } = self.under_way[chosen];
        let Some(place) = place else {
            let (from, to) = match kind {
                RequestKind::Write => {
                    self.log.push(request);
                    (self.log.len(), self.log.len())
                }
                RequestKind::Read => (floor, end),
                RequestKind::LocalRead(node) => {
                    let state = self.nodes[node.get() as usize].applied;
                    (state, state)
                }
            };
            self.under_way[chosen].place = Some(self.rng.random_range(from..=to));
            return;
        };
        if kind == RequestKind::Write && place > end {
            return; // No node has applied it yet.
        }
        self.under_way.swap_remove(chosen);
        let fate = match (kind, self.rng.random_range(0..10)) {
            (_, 0) => ReportedOutcome::Unknown,
            (RequestKind::Read | RequestKind::LocalRead(_), 1) => ReportedOutcome::Failed,
            _ => ReportedOutcome::Done { index: index_of(place), answer: request },
        };
        if fate != ReportedOutcome::Unknown && fate != ReportedOutcome::Failed {
            match kind {
                RequestKind::Write | RequestKind::Read => self.told = self.told.max(place),
                RequestKind::LocalRead(node) => {
                    let node = &mut self.nodes[node.get() as usize];
                    node.told = node.told.max(place);
                }
            }
        }
        let older = floor.checked_sub(1).map(index_of);
        self.events.push(Event::Returned { request, fate, kind, older });
    }
}
