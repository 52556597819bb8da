//! A cluster of whole servers that runs one sequence of events. It uses no table and compares no states.

use std::collections::VecDeque;

use raft_actor_core::{Raft, Role, Time};
use raft_actor_spec::properties;
use raft_actor_spec::refinement::{Observation, Refinement};

use super::bounds::Bounds;
use super::server::{Event, EventContext, Outcome, Packet, Server, node, place};
use super::story::Story;
use crate::search::{self, Replay, Violation};

/// How many heartbeat intervals a cluster without faults gets to commit an entry.
const PROGRESS_TICKS_MAX: usize = 30;
/// Maximum number of messages that one event may cause before the cluster comes to rest.
const SETTLE_MESSAGES_MAX: usize = 1_000;

#[derive(Clone)]
pub(crate) struct LiveCluster {
    bounds: Bounds,
    pub(super) servers: Vec<Server>,
    pub(super) refinement: Refinement,
    pub(super) in_flight: VecDeque<Packet>,
    story: Option<Story>,
}

/// An event at the server at some place, with the packet that arrives.
pub(super) type Move = (usize, Event, Option<Packet>);

/// Lets the specification follow a server, and checks that the properties of Raft hold afterwards.
pub(super) fn observe(refinement: &mut Refinement, me: usize, observed: &[Observation]) -> Result<(), Violation> {
    if observed.is_empty() {
        return Ok(());
    }
    let before = refinement.cluster.clone();
    observed.iter().try_for_each(|observation| refinement.observe(node(me).get(), observation))?;
    Ok(properties::check(&before, &refinement.cluster)?)
}

impl LiveCluster {
    /// Starts a cluster, up to the state in which a search begins.
    pub(crate) fn start(bounds: &Bounds, has_story: bool) -> Self {
        let mut cluster = Self::of(bounds, Vec::new(), Refinement::default());
        cluster.story = has_story.then(Story::default);
        cluster.open().unwrap_or_else(|violation| panic!("the cluster fails before the search begins: {violation}"));
        cluster
    }

    pub(super) fn of(bounds: &Bounds, servers: Vec<Server>, refinement: Refinement) -> Self {
        Self { bounds: *bounds, servers, refinement, in_flight: VecDeque::new(), story: None }
    }

    fn open(&mut self) -> Result<(), Violation> {
        let joining = (0..self.bounds.servers).filter(|me| !self.bounds.voters.contains(*me));
        let joining: String = joining.map(|me| format!(" n{}", node(me))).collect();
        self.tell(format!("cluster {}", self.bounds.voters.nodes().count()));
        if !joining.is_empty() {
            self.tell(format!("joining{joining}"));
        }
        for me in 0..self.bounds.servers {
            let mut context =
                EventContext { bounds: &self.bounds, story: self.story.as_mut(), outcome: Outcome::default() };
            self.servers.push(Server::new(me, &mut context)?);
            observe(&mut self.refinement, me, &context.outcome.observed)?;
        }
        if self.bounds.begins_with_leader {
            let lines = self.story.as_ref().map_or(0, |story| story.lines.len());
            for _ in ["election", "heartbeat"] {
                self.take(0, Event::Deadline)?;
                self.settle(|_| true)?;
            }
            self.story.iter_mut().for_each(|story| story.lines.truncate(lines));
            self.tell("quietly elect n1".to_owned());
        }
        Ok(())
    }

    pub(crate) fn raft(&self, me: usize) -> &Raft {
        self.servers[me].raft()
    }

    /// Returns the time by the clock of a server.
    pub(crate) fn now(&self, me: usize) -> Time {
        self.servers[me].now()
    }

    /// Returns a value that is equal for clusters that behave alike, when no message is in flight.
    pub(crate) fn key(&self) -> u128 {
        search::fingerprint(&(
            self.servers.iter().map(|server| server.key_with_ages(std::time::Duration::MAX)).collect::<Vec<_>>(),
            &self.refinement,
        ))
    }

    /// Adds a line to the story.
    pub(crate) fn tell(&mut self, line: String) {
        if let Some(story) = &mut self.story {
            story.lines.push(line);
        }
    }

    pub(crate) fn take(&mut self, me: usize, event: Event) -> Result<(), Violation> {
        self.play(&(me, event, None))
    }

    fn play(&mut self, (me, event, packet): &Move) -> Result<(), Violation> {
        self.story.iter_mut().for_each(|story| story.command(node(*me), *event, packet.as_ref()));
        let mut context =
            EventContext { bounds: &self.bounds, story: self.story.as_mut(), outcome: Outcome::default() };
        self.servers[*me].take(*event, packet.as_ref(), &mut context)?;
        self.in_flight.extend(context.outcome.sent);
        observe(&mut self.refinement, *me, &context.outcome.observed)
    }

    /// Completes all writes and delivers the messages that `arrives` accepts, until nothing is left to do.
    pub(crate) fn settle(&mut self, arrives: impl Fn(&Packet) -> bool) -> Result<(), Violation> {
        for _ in 0..SETTLE_MESSAGES_MAX {
            for me in 0..self.servers.len() {
                self.servers[me].snapshot_events().try_for_each(|event| self.take(me, event))?;
                while let writes @ 1.. = self.servers[me].unsynced_writes() {
                    self.take(me, Event::Sync(writes))?;
                }
            }
            let Some(packet) = self.in_flight.pop_front() else { return Ok(()) };
            if arrives(&packet) {
                self.play(&(place(packet.to), Event::Receive(0), Some(packet)))?;
            }
        }
        Err(Violation { invariant: "progress", what: "the servers answer each other for ever".to_owned() })
    }

    /// Checks that a run without further faults elects a leader, and that all members commit a new entry. The servers
    /// time out one after another, as random timeouts make them do sooner or later.
    pub(super) fn check_progress(&mut self) -> Result<(), Violation> {
        self.tell("# No further faults happen.".to_owned());
        self.settle(|_| true)?;
        let mut proposed = None;
        for me in (0..self.servers.len()).cycle().take(self.servers.len() * PROGRESS_TICKS_MAX) {
            self.take(me, Event::Tick)?;
            if self.raft(me).role() == Role::Leader && proposed.is_none_or(|(term, _)| term < self.raft(me).term()) {
                self.take(me, Event::Propose)?;
                proposed = Some((self.raft(me).term(), self.raft(me).log().last()));
            }
            self.settle(|_| true)?;
            let mut rafts = self.servers.iter().map(Server::raft);
            if proposed
                .is_some_and(|(_, entry)| rafts.all(|raft| raft.commit() >= entry.index && raft.log().contains(entry)))
            {
                return Ok(());
            }
        }
        Err(Violation {
            invariant: "progress",
            what: "without further faults, no new entry reaches all servers".to_owned(),
        })
    }

    /// Plays moves on new cores. Returns `None` if one of them cannot happen after the ones before.
    pub(super) fn replay(bounds: &Bounds, moves: &[Move]) -> Option<Replay> {
        let mut cluster = Self::start(bounds, true);
        for next @ (me, event, packet) in moves {
            let is_possible = match packet {
                Some(packet) => cluster.in_flight.contains(packet),
                None => bounds.events(&cluster.servers[*me]).iter().any(|(possible, _)| possible == event),
            };
            if let Err(violation) = is_possible.then(|| cluster.play(next))? {
                return Some(cluster.into_replay(Some(violation)));
            }
        }
        Some(cluster.into_replay(None))
    }

    /// Plays moves on new cores, and then checks progress with these messages in flight.
    pub(super) fn replay_progress(bounds: &Bounds, moves: &[Move], in_flight: VecDeque<Packet>) -> Replay {
        let mut cluster = Self::start(bounds, true);
        let played = moves.iter().try_for_each(|next| cluster.play(next));
        cluster.in_flight = in_flight;
        let violation = played.and_then(|()| cluster.check_progress()).err();
        cluster.into_replay(violation)
    }

    pub(crate) fn into_replay(self, violation: Option<Violation>) -> Replay {
        let Story { lines, recording, .. } = self.story.unwrap_or_default();
        Replay { story: lines, recording, violation }
    }
}
