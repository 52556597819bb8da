//! Moves forwards and backwards in the time of a simulation. To go back, it replays from a saved copy of an earlier
//! state.

use crate::Action;
use crate::events::{self, Event};
use crate::random::HASH_START;
use crate::run_config::{RUN_US_MAX, Run, RunWithOptions};
use crate::simulation::Simulation;
use crate::small_map::SmallMap;
use crate::view_model::SceneView;

/// Initial time between two saved copies of the simulation's state. It doubles whenever there are too many copies.
const FIRST_SPACING_US: u64 = 2_000_000;

/// Maximum duration of a scene, in microseconds of virtual time.
const SCENE_US_MAX: u64 = 10_000_000;

/// Maximum number of saved copies of the simulation's state, which are used to go back in time.
const COPIES_MAX: usize = 64;

/// A run of the simulation, and its state at the moment that the user is looking at.
#[derive(Debug)]
pub(crate) struct Timeline {
    run: Run,
    world: Simulation,
    /// Saved copies of the simulation's state by their virtual times, including the initial state.
    copies: SmallMap<u64, Simulation>,
    spacing_us: u64,
}

impl Timeline {
    /// Returns the beginning of a run, and the events of its actions at time 0.
    pub(crate) fn new(RunWithOptions { run, options }: RunWithOptions) -> Result<(Self, Vec<Event>), String> {
        run.check()?;
        let world = Simulation::new(&run, options)?;
        let mut copies = SmallMap::default();
        copies.insert(0, world.clone());
        let mut timeline = Self { run, world, copies, spacing_us: FIRST_SPACING_US };
        let events = timeline.advance(0);
        Ok((timeline, events))
    }

    pub(crate) fn run(&self) -> RunWithOptions {
        RunWithOptions { run: self.run.clone(), options: self.world.options }
    }

    pub(crate) fn world(&self) -> &Simulation {
        &self.world
    }

    /// Applies an action now and removes all later actions from the run. If the action fails, nothing changes.
    pub(crate) fn act(&mut self, action: Action) -> Result<Vec<Event>, String> {
        let mut world = self.world.clone();
        world.events.set_collecting(true);
        world.apply_action(&action)?;
        self.world = world;
        self.run.actions.truncate(self.world.actions_done);
        self.run.actions.push((self.world.now_us, action));
        self.world.actions_done += 1;
        let now_us = self.world.now_us;
        self.copies.retain(|at_us| *at_us <= now_us);
        Ok(self.world.events.take())
    }

    /// Returns the current scene, with the times at which its setup ends and at which the scene ends. Finds these times
    /// by advancing a copy of the simulation.
    pub(crate) fn scene_with_end_times(&self) -> Option<SceneView> {
        let mut ahead = self.world.clone();
        let until_us = ahead.now_us + SCENE_US_MAX;
        while ahead.scene.is_some_and(|scene| scene.ends_us.is_none()) && ahead.now_us < until_us {
            ahead.advance(ahead.now_us + 50_000);
        }
        ahead.scene_view()
    }

    /// Advances to a later time. Returns the events on the way.
    pub(crate) fn advance(&mut self, to_us: u64) -> Vec<Event> {
        self.world.events.set_collecting(true);
        self.run_to(to_us);
        self.world.events.take()
    }

    /// Advances to the next time at which anything happens.
    pub(crate) fn step(&mut self) -> Vec<Event> {
        let action_us = self.run.actions.get(self.world.actions_done).map(|(at_us, _)| *at_us);
        let next_us = self.world.next_event_us().into_iter().chain(action_us).min();
        self.advance(next_us.unwrap_or(self.world.now_us))
    }

    /// Moves to any time, forwards or backwards. If `events_from_us` is given, returns the events from then on.
    pub(crate) fn seek(&mut self, to_us: u64, events_from_us: Option<u64>) -> Vec<Event> {
        let from_us = events_from_us.map_or(to_us, |from_us| from_us.min(to_us));
        let copy = self.copies.at_or_before(&from_us);
        if let Some((at_us, copy)) = copy
            && (self.world.now_us > from_us || *at_us > self.world.now_us)
        {
            self.world = copy.clone();
        }
        self.world.events.set_collecting(false);
        self.run_to(from_us);
        self.world.events.set_collecting(events_from_us.is_some());
        self.run_to(to_us);
        self.world.events.take()
    }

    /// Returns a hash of the JSON of all events up to `to_us`, and the number of events.
    pub(crate) fn hash(&self, to_us: u64) -> Result<(u64, usize), String> {
        let (mut timeline, events) = Self::new(self.run())?;
        let mut hash = events::hash(HASH_START, &events);
        let mut count = events.len();
        while timeline.world.now_us < to_us.min(RUN_US_MAX) {
            let events = timeline.advance((timeline.world.now_us + 1_000_000).min(to_us));
            hash = events::hash(hash, &events);
            count += events.len();
        }
        Ok((hash, count))
    }

    /// Advances the simulation to `to_us`. On the way, applies the recorded actions and saves copies of the state.
    fn run_to(&mut self, to_us: u64) {
        let to_us = to_us.min(RUN_US_MAX);
        loop {
            let copy_us = (self.world.now_us / self.spacing_us + 1) * self.spacing_us;
            let action =
                self.run.actions.get(self.world.actions_done).filter(|(at_us, _)| *at_us <= to_us.min(copy_us));
            if let Some((at_us, action)) = action {
                self.world.advance(*at_us);
                // Ignore the result, because a failed action is reported by an event.
                let _ = self.world.apply_action(action);
                self.world.actions_done += 1;
            } else if copy_us <= to_us {
                self.world.advance(copy_us);
                self.save_checkpoint();
            } else {
                return self.world.advance(to_us);
            }
        }
    }

    fn save_checkpoint(&mut self) {
        let now_us = self.world.now_us;
        if self.copies.get(&now_us).is_none() {
            self.copies.insert(now_us, self.world.clone());
        }
        if self.copies.len() > COPIES_MAX {
            self.spacing_us *= 2;
            let spacing_us = self.spacing_us;
            self.copies.retain(|at_us| at_us % spacing_us == 0);
        }
    }
}
