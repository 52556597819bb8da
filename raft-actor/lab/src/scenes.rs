//! Scenes: prepared scenarios that the user can watch. A scene sets the initial logs on the disks, and the Raft core
//! reaches all later states by itself.

use std::fmt;

use raft_actor_core::{Entry, HardState, LogIndex, LogPosition, NodeId, Payload, Raft, Role, Term};

use crate::disk::DiskImage;
use crate::kv_machine::LoggedCommand;
use crate::run_config::{Settings, SettingsChange};
use crate::server::Server;
use crate::simulation::Simulation;
use crate::{Action, Command};

mod extra_scenes;
mod membership_and_snapshots;
mod paper_figures;
mod tour;

/// A scene: how it begins, what happens, and how it ends.
pub(crate) struct Scene {
    pub(crate) name: &'static str,
    /// The title of the scene. It tells the user what the scene shows.
    pub(crate) title: &'static str,
    servers: u64,
    settings: SettingsChange,
    /// The terms of the entries on the disk of each server, from S1 on.
    logs: &'static [&'static [u64]],
    /// The steps that set the scene up, before the user begins to watch.
    before: &'static [SceneStep],
    /// The steps of the scene that the user watches.
    then: &'static [SceneStep],
    /// Returns whether the final state of the scene has been reached.
    promise: fn(&Simulation) -> bool,
}

/// Actions that are taken as soon as a condition holds.
struct SceneStep {
    when: fn(&Simulation) -> bool,
    act: fn(&Simulation) -> Vec<Action>,
}

/// The progress of a scene.
#[derive(Clone, Copy)]
pub(crate) struct ScenePlayback {
    pub(crate) scene: &'static Scene,
    since_us: u64,
    /// Number of steps of the scene that have been taken.
    done: usize,
    /// When the setup of the scene ended and the user began to watch. `None` until then.
    pub(crate) begins_us: Option<u64>,
    /// When the scene ended. `None` until then.
    pub(crate) ends_us: Option<u64>,
    /// Whether the user has acted since the scene began. The scene then takes no more steps.
    pub(crate) is_taken_over: bool,
}

impl fmt::Debug for ScenePlayback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} after {} steps", self.scene.name, self.done)
    }
}

/// Returns all scenes: first the chapters of the tour, in order.
pub(crate) fn all() -> impl Iterator<Item = &'static Scene> {
    [tour::SCENES, paper_figures::SCENES, membership_and_snapshots::SCENES, extra_scenes::SCENES].into_iter().flatten()
}

/// Default values for the fields of a scene.
const PLAIN: Scene = Scene {
    name: "",
    title: "",
    servers: 5,
    settings: SettingsChange::NONE,
    logs: &[],
    before: &[],
    then: &[],
    promise: |_| true,
};

/// Lets S1 be elected, and waits until all servers have committed its first entry.
const S1_IS_ELECTED: [SceneStep; 2] = [
    SceneStep { when: |_| true, act: |_| vec![Action::TimeOut { server: 1 }] },
    SceneStep { when: |world| world.is_leader(1) && world.have_all_committed(1), act: |_| vec![] },
];

impl Simulation {
    /// Replaces the simulated cluster by the beginning of the scene with this name.
    pub(crate) fn begin_scene(&mut self, name: &str) -> Result<(), String> {
        let scene = all().find(|scene| scene.name == name).ok_or_else(|| format!("There is no scene \"{name}\"."))?;
        self.settings = Settings::default().changed(&scene.settings)?;
        self.reset_servers(scene.servers, |id| initial_disk(scene.logs, id));
        let since_us = self.now_us;
        let is_taken_over = false;
        self.scene = Some(ScenePlayback { scene, since_us, done: 0, begins_us: None, ends_us: None, is_taken_over });
        Ok(())
    }

    /// Returns whether the current scene has begun at this very moment, and the user has not acted since.
    pub(crate) fn has_begun_scene(&self) -> bool {
        self.scene.is_some_and(|playback| playback.since_us == self.now_us && !playback.is_taken_over)
    }

    /// Takes the next step of the scene if its condition holds. Returns whether it did.
    pub(crate) fn play_scene_step(&mut self) -> bool {
        let now_us = self.now_us;
        let Some(playback) = &mut self.scene else { return false };
        if playback.ends_us.is_some() || playback.is_taken_over {
            return false;
        }
        let ScenePlayback { scene, done, .. } = *playback;
        if done >= scene.before.len() {
            playback.begins_us.get_or_insert(now_us);
        }
        let Some(step) = scene.before.iter().chain(scene.then).nth(done) else {
            if (scene.promise)(self) {
                self.scene.iter_mut().for_each(|playback| playback.ends_us = Some(now_us));
            }
            return false;
        };
        let is_due = (step.when)(self);
        if is_due {
            self.scene.iter_mut().for_each(|playback| playback.done += 1);
            for action in (step.act)(self) {
                // Ignore errors. After a failed action, the scene does not reach its final state, and the test of the
                // scenes fails.
                let _ = self.begin_action(&action);
            }
        }
        is_due
    }

    // ---- conditions ----

    /// Returns the Raft core of a server, or `None` if the server is stopped.
    fn running_core(&self, server: u64) -> Option<&Raft> {
        self.core(NodeId::new(server))
    }

    fn is_leader(&self, server: u64) -> bool {
        self.running_core(server).is_some_and(|core| core.role() == Role::Leader)
    }

    /// Returns whether all running servers know the same leader.
    fn all_know_same_leader(&self) -> bool {
        let leader = self.leader();
        leader.is_some() && self.running_cores().all(|core| core.leader() == leader)
    }

    /// Returns whether a server has heard from a leader within the minimum election timeout.
    fn hears_leader(&self, server: u64) -> bool {
        let server = self.servers.get(&NodeId::new(server));
        let hears =
            |server: &Server| server.core.as_ref().map(|core| core.hears_leader(server.clock.read(self.now_us)));
        server.and_then(hears).unwrap_or(false)
    }

    fn running_cores(&self) -> impl Iterator<Item = &Raft> {
        self.servers.iter().filter_map(|(_, server)| server.core.as_deref())
    }

    /// Returns whether all running servers have committed the entry at `index`.
    fn have_all_committed(&self, index: u64) -> bool {
        self.running_cores().all(|core| core.commit() >= LogIndex::new(index))
    }

    /// Returns the term of an entry in the log of a running server.
    fn term_in_log(&self, server: u64, index: u64) -> Option<u64> {
        self.running_core(server)?.log().term_at(LogIndex::new(index)).map(Term::get)
    }
}

/// Returns the action by which a client requests a write.
fn write(key: &str, value: &str, server: Option<u64>) -> Action {
    let command = Some(Command::Set(key.to_owned(), value.to_owned()));
    Action::Request { command, client: None, server }
}

/// Returns the content of the disk of a server at the beginning of a scene.
fn initial_disk(logs: &[&[u64]], id: NodeId) -> DiskImage {
    let place = usize::try_from(id.get().saturating_sub(1)).unwrap_or(usize::MAX);
    let terms = logs.get(place).copied().unwrap_or_default();
    let entry = |(index, term): (u64, &u64)| {
        // Entries with the same term and index are equal in all logs (Log Matching, §5.3).
        let sequence = term * 100 + index;
        let command = LoggedCommand { client: 0, sequence, key: "x", value: &sequence.to_string() }.encode();
        let position = LogPosition::new(Term::new(*term), LogIndex::new(index));
        Entry { position, payload: Payload::Command(command) }
    };
    // All servers begin in the highest term that occurs in any of the logs.
    let latest = logs.iter().filter_map(|terms| terms.last()).max().copied().unwrap_or(0);
    let hard_state = HardState { term: Term::new(latest), ..HardState::default() };
    DiskImage { hard_state, base: LogPosition::ZERO, entries: (1..).zip(terms).map(entry).collect() }
}
