//! Which disks and which foundings count: processes share a node id, or two groups share a group id.
//!
//! Each process has a disk of its own, and starts with no knowledge of the others. A message for a node may reach any
//! process of that node. The checks do not read the records of disks and foundings. They require one leader in a term,
//! one sequence of committed entries for each group, no stale read, and no exchange between two groups.
//!
//! These runs are long, so a step is a request together with its reply. A request may arrive at any time and repeatedly,
//! until its sender has a reply or another role. The reply arrives at once. Budgets allow a reply to be lost, and any
//! message to be delayed for any time.

mod bounds;
mod process;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use dashmap::DashMap;
use raft_actor_core::LogIndex;
use rustc_hash::{FxBuildHasher, FxHashMap};

pub(crate) use bounds::{Creation, IdentityBounds, ProcessSetup};
use process::{Event, Label, Packet, Process};

use super::require;
use crate::cluster::{Budget, Cost, Interner, Spent, Story, spend};
use crate::search::{self, Expanded, Failure, Model, Path, Replay, Successors, Violation, Witnesses};

const PROCESSES_MAX: usize = 5;
const ENTRIES_MAX: usize = 10;
/// Stands for the state of a process that has ended.
const ENDED: u32 = u32::MAX;

/// All processes. Their states and their packets are numbered, so that the core runs only once for each state and event.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct World {
    processes: [u32; PROCESSES_MAX],
    delayed: Option<u32>,
    spent: Spent,
    /// The committed entries of the two groups, from entry 2 on.
    committed: [[Option<Label>; ENTRIES_MAX]; 2],
}

/// An event at the process at some place.
type Move = (usize, Event);
/// An event, and perhaps the arrival of the reply to it. A step that only delays a packet has neither.
type Step = [Option<Move>; 2];

/// A packet's number, and the places of the processes that it may reach.
type Route = (u32, Vec<usize>);

/// What an event does to one process.
#[derive(Clone)]
struct ProcessStep {
    next: u32,
    replies: Vec<Route>,
    committed: Vec<Label>,
}

/// What may happen next at one process.
struct Choices {
    events: Vec<(Event, Cost)>,
    requests: Vec<Route>,
    introductions: Vec<Route>,
    term: u64,
    awaited_terms: Range<u64>,
    /// The log of the process, if it leads.
    leads_with: Option<Vec<Label>>,
    is_following: bool,
}

/// The steps that one thread has used, so that it needs no locks for them.
#[derive(Default)]
pub(crate) struct ThreadCache {
    choices: FxHashMap<u32, Arc<Choices>>,
    steps: FxHashMap<(u32, Event), Option<Arc<ProcessStep>>>,
}

pub(crate) struct Identities {
    bounds: IdentityBounds,
    processes: Interner<u128, Arc<Process>>,
    packets: Interner<u128, Arc<Packet>>,
    /// `None` stands for a step that leaves the bounds.
    steps: DashMap<(u32, Event), Option<ProcessStep>, FxBuildHasher>,
    witnesses: Witnesses,
}

impl World {
    const EMPTY: Self =
        Self { processes: [ENDED; PROCESSES_MAX], delayed: None, spent: 0, committed: [[None; ENTRIES_MAX]; 2] };

    /// Records the entries that a process regards as committed.
    fn commit(&mut self, labels: &[Label]) -> Result<(), Violation> {
        let mut labels = labels.iter().enumerate();
        let agree = labels.all(|(at, label)| self.committed[label.group()][at].get_or_insert(*label) == label);
        require(agree, "state_machine_safety", "only one entry is committed at an index")
    }

    fn commit_index(&self) -> LogIndex {
        LogIndex::new(1 + self.committed[0].iter().flatten().count() as u64)
    }

    fn lacks_committed_entry(&self, log: &[Label]) -> bool {
        let committed = log.first().into_iter().flat_map(|first| self.committed[first.group()].iter().flatten());
        committed.enumerate().any(|(at, label)| log.get(at) != Some(label))
    }
}

/// Checks the last entries of all processes that lead.
fn check_leaders(ends: impl Iterator<Item = Label> + Clone) -> Result<(), Violation> {
    let is_alone = |end: Label| ends.clone().all(|other| other == end || !other.has_group_and_term_of(end));
    require(ends.clone().all(is_alone), "election_safety", "a term has at most one leader")
}

impl Identities {
    pub(crate) fn new(bounds: IdentityBounds) -> Self {
        let (steps, witnesses) = Default::default();
        Self { bounds, processes: Interner::new(), packets: Interner::new(), steps, witnesses }
    }

    fn number(&self, process: Process) -> u32 {
        self.processes.number(process.key(), || Arc::new(process))
    }

    fn route(&self, packet: Packet) -> Route {
        let places = self.bounds.places_of(packet.to).collect();
        (self.packets.number(search::fingerprint(&packet), || Arc::new(packet)), places)
    }

    fn choices(&self, number: u32) -> Choices {
        let process = self.processes.get(number);
        let mut others: BTreeSet<_> = self.bounds.processes.iter().map(ProcessSetup::id).collect();
        others.remove(&process.raft().id());
        Choices {
            events: self.bounds.events(&process),
            requests: process.requests().map(|packet| self.route(packet)).collect(),
            introductions: others.into_iter().map(|to| self.route(process.packet(to, None))).collect(),
            term: process.raft().term().get(),
            awaited_terms: self.bounds.awaited_terms(&process),
            leads_with: process.leads_with(),
            is_following: process.raft().leader().is_some_and(|leader| leader != process.raft().id()),
        }
    }

    /// Lets an event happen at a process, and returns its replies.
    fn run(&self, process: &mut Process, event: Event, story: Option<&mut Story>) -> Result<Vec<Packet>, Violation> {
        let packet = if let Event::Receive(number) = event { Some(self.packets.get(number)) } else { None };
        process.take(event, packet.as_deref(), &self.bounds, &self.witnesses, story)
    }

    fn process_step(&self, number: u32, event: Event) -> Result<Option<ProcessStep>, Violation> {
        if let Some(step) = self.steps.get(&(number, event)) {
            return Ok(step.clone());
        }
        let mut process = Process::clone(&self.processes.get(number));
        let replies = self.run(&mut process, event, None)?;
        let step = self.bounds.admits(event, &process).then(|| ProcessStep {
            replies: replies.into_iter().map(|reply| self.route(reply)).collect(),
            committed: process.committed().to_vec(),
            next: self.number(process),
        });
        self.steps.insert((number, event), step.clone());
        Ok(step)
    }

    /// Returns the world after an event, or `None` if the event cannot happen within the bounds.
    fn play<'c>(
        &self,
        cache: &'c mut ThreadCache,
        mut world: World,
        (me, event): Move,
    ) -> Result<Option<(World, &'c Arc<ProcessStep>)>, Violation> {
        let before = world.processes[me];
        let step = match cache.steps.entry((before, event)) {
            _ if before == ENDED => return Ok(None),
            std::collections::hash_map::Entry::Occupied(known) => known.into_mut(),
            std::collections::hash_map::Entry::Vacant(new) => {
                new.insert(self.process_step(before, event)?.map(Arc::new))
            }
        };
        let Some(step) = step else { return Ok(None) };
        world.processes[me] = step.next;
        world.commit(&step.committed)?;
        Ok(Some((self.while_running(world, me), step)))
    }

    /// Ends the earlier processes of the node of a process that runs, unless processes may overlap.
    fn while_running(&self, mut world: World, me: usize) -> World {
        if !self.bounds.overlaps {
            let earlier = self.bounds.places_of(self.bounds.processes[me].id()).take_while(|other| *other < me);
            earlier.for_each(|other| world.processes[other] = ENDED);
        }
        world
    }

    fn afford(&self, world: World, cost: Cost) -> Option<World> {
        Some(World { spent: spend(self.bounds.budgets, world.spent, cost)?, ..world })
    }

    fn delay(&self, world: World, packet: u32) -> Option<World> {
        self.afford(World { delayed: Some(packet), ..world }, Cost::Spends(Budget::Delays))
    }

    /// Adds the steps that begin with an event: each reply is lost, is delayed, or arrives at one process.
    fn branch(
        &self,
        cache: &mut ThreadCache,
        world: World,
        first: Move,
        next: &mut Successors<Self>,
    ) -> Expanded<Self> {
        let fails = |step| move |violation| Failure { step: Some(step), violation };
        let alone = [Some(first), None];
        let Some((world, step)) = self.play(cache, world, first).map_err(fails(alone))? else { return Ok(()) };
        let cost = if step.replies.is_empty() { Cost::Free } else { Cost::Spends(Budget::LostReplies) };
        next.extend(self.afford(world, cost).map(|after| (alone, after)));
        for (reply, places) in &Arc::clone(step).replies {
            next.extend(self.delay(world, *reply).map(|after| (alone, after)));
            for second in places.iter().map(|to| (*to, Event::Receive(*reply))) {
                let both = [Some(first), Some(second)];
                next.extend(self.play(cache, world, second).map_err(fails(both))?.map(|(after, _)| (both, after)));
            }
        }
        Ok(())
    }

    fn start(&self) -> Vec<Process> {
        (0..self.bounds.processes.len()).map(|me| Process::new(me, &self.bounds)).collect()
    }
}

impl Model for Identities {
    type State = World;
    type Step = Step;
    type Cache = ThreadCache;

    fn initial(&self) -> World {
        let mut world = World::EMPTY;
        self.start().into_iter().enumerate().for_each(|(me, process)| world.processes[me] = self.number(process));
        world
    }

    fn fingerprint(&self, World { processes, delayed, spent, committed }: &World) -> u128 {
        let mut bytes = [0; 4 * (PROCESSES_MAX + 2) + 2 * ENTRIES_MAX];
        let (labels, numbers) = bytes.split_at_mut(2 * ENTRIES_MAX);
        labels.iter_mut().zip(committed.as_flattened()).for_each(|(byte, label)| *byte = label.map_or(0, Label::get));
        let values = processes.iter().copied().chain([delayed.unwrap_or(u32::MAX), *spent]);
        numbers.as_chunks_mut().0.iter_mut().zip(values).for_each(|(bytes, value)| *bytes = value.to_le_bytes());
        xxhash_rust::xxh3::xxh3_128(&bytes)
    }

    fn expand(&self, cache: &mut ThreadCache, before: &World, next: &mut Successors<Self>) -> Expanded<Self> {
        let all = before.processes.map(|number| {
            let new = || Arc::new(self.choices(number));
            (number != ENDED).then(|| Arc::clone(cache.choices.entry(number).or_insert_with(new)))
        });
        let leaders = all.iter().flatten().filter_map(|choices| choices.leads_with.as_ref()?.last().copied());
        check_leaders(leaders).map_err(|violation| Failure { step: None, violation })?;
        for (me, choices) in all.iter().enumerate().filter_map(|(me, choices)| Some((me, choices.as_ref()?))) {
            let world = self.while_running(*before, me);
            // Only a leader that lacks a committed entry is asked to read, so any answer is stale.
            let is_outdated = choices.leads_with.as_ref().is_some_and(|log| world.lacks_committed_entry(log));
            let read = match self.bounds.reads_at_followers {
                true => choices.is_following.then_some(Event::FollowerRead(world.commit_index())),
                false => is_outdated.then_some(Event::Read),
            };
            let read = read.map(|read| (read, Cost::Spends(Budget::Reads)));
            for (event, cost) in choices.events.iter().chain(&read) {
                self.afford(world, *cost).map_or(Ok(()), |world| self.branch(cache, world, (me, *event), next))?;
            }
            for (packet, places) in &choices.requests {
                places.iter().try_for_each(|to| self.branch(cache, world, (*to, Event::Receive(*packet)), next))?;
            }
            let paid = self.afford(world, Cost::Spends(Budget::Introductions));
            for (packet, to) in
                choices.introductions.iter().flat_map(|(packet, places)| places.iter().map(|to| (*packet, *to)))
            {
                let is_awaited = all[to].as_ref().is_some_and(|theirs| theirs.awaited_terms.contains(&choices.term));
                if let Some(world) = if is_awaited { Some(world) } else { paid } {
                    self.branch(cache, world, (to, Event::Receive(packet)), next)?;
                }
            }
            let packets = choices.requests.iter().chain(&choices.introductions);
            next.extend(packets.map_while(|(packet, _)| Some(([None; 2], self.delay(world, *packet)?))));
        }
        if let Some(packet) = before.delayed {
            for to in self.bounds.places_of(self.packets.get(packet).to) {
                self.branch(cache, World { delayed: None, ..*before }, (to, Event::Receive(packet)), next)?;
                if self.packets.get(packet).is_read() {
                    // A copy of it stays on its way.
                    self.afford(*before, Cost::Spends(Budget::Delays))
                        .map_or(Ok(()), |world| self.branch(cache, world, (to, Event::Receive(packet)), next))?;
                }
            }
        }
        next.retain(|(_, after)| after != before);
        Ok(())
    }

    fn replay(&self, path: Path<Self>, _: &World, failure: &Failure<Step>) -> Replay {
        let mut processes = self.start();
        let mut world = World::EMPTY;
        let mut story = Story::default();
        story.lines.extend((0..processes.len()).map(|me| self.bounds.describe(me)));
        let mut moves = path.into_iter().map(|(_, step)| step).chain(failure.step).flatten().flatten();
        let played = moves.try_for_each(|(me, event)| {
            self.run(&mut processes[me], event, Some(&mut story))?;
            world.commit(processes[me].committed())
        });
        let played =
            played.and_then(|()| check_leaders(processes.iter().filter_map(|process| process.leads_with()?.pop())));
        // The page cannot draw two processes of one node.
        Replay { story: story.lines, recording: Vec::new(), violation: played.err() }
    }

    fn witnesses(&self) -> &Witnesses {
        &self.witnesses
    }
}
