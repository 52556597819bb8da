//! Servers whose disks belong to another history than the cluster's, and the checks that they stay out.
//!
//! The simulation knows the origin of each disk, because it has put the disk there. It does not look at incarnations or
//! directory ids. The checks of the cluster see an empty disk in place of an outsider's, and no client uses an outsider.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor::consensus::{Effect, GroupId, Input, NodeId, Raft};
use raft_actor::envelope::{Body, Envelope};
use raft_actor::log_storage::sim_disk::SimDisk;
use raft_actor::observer::Observer;
use raft_actor::{StartError, StateMachine, StopReason};

use crate::judge::Judge;
use crate::network::Link;
use crate::process::News;
use crate::world::{Event, Sim, place};

/// Maximum number of remembered messages between two histories.
const CROSSINGS_MAX: usize = 64;
/// How long a second founder may keep running after a member has reached it, in microseconds, while nothing slows it
/// down.
const STOPS_WITHIN_US: u64 = 2_500_000;

/// Where the disk of an outsider comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    /// From the cluster as it was before a restore or a recovery.
    BeforeRebirth,
    /// From an earlier cluster with the same name and options.
    EarlierFounding,
    /// It was empty, and the options of the server name it as the only founder.
    SecondFounder,
}

#[derive(Default)]
pub(super) struct Outsiders {
    servers: BTreeMap<NodeId, Outsider>,
    crossings: Crossings,
}

struct Outsider {
    origin: Origin,
    /// Observes this server, and ignores its violations.
    judge: Judge,
    /// The empty disk that the server gets back.
    own_disk: SimDisk,
    /// The run of a second founder that a member has reached, and since when nothing has slowed it down.
    reached: Option<(u64, u64)>,
    /// Whether a second founder has stopped because of the cluster, with a working disk.
    has_stopped: bool,
    /// Whether the operator has asked to add this server.
    was_added: bool,
}

impl Outsiders {
    pub(super) fn exist(&self) -> bool {
        !self.servers.is_empty()
    }

    fn origin(&self, id: NodeId) -> Option<Origin> {
        self.servers.get(&id).map(|outsider| outsider.origin)
    }
}

/// The latest messages that have arrived at a host of another history. Hosts may drop them.
#[derive(Clone, Default)]
struct Crossings(Arc<Mutex<VecDeque<Envelope>>>);

impl Crossings {
    fn list(&self) -> MutexGuard<'_, VecDeque<Envelope>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks that the cores of a server take no message of another history, and passes their steps on.
struct Border {
    node: NodeId,
    crossings: Crossings,
    judge: Judge,
    next: Arc<dyn Observer>,
}

impl Observer for Border {
    fn before(&self, group: GroupId, raft: &Raft, input: &Input) {
        if let Input::Received { from, message } = input {
            let is_it = |crossing: &Envelope| {
                (crossing.group, crossing.from, crossing.to) == (group, *from, self.node)
                    && matches!(&crossing.body, Body::Raft(crossed) if crossed == message)
            };
            if self.crossings.list().iter().any(is_it) {
                let node = self.node;
                let what = format!("n{node} takes a message of n{from}, whose disk is of another cluster: {message:?}");
                self.judge.found("one_history", Some(node), what);
            }
        }
        self.next.before(group, raft, input);
    }

    fn after(&self, group: GroupId, raft: &Raft, effects: &[Effect]) {
        self.next.after(group, raft, effects);
    }
}

impl<S: StateMachine> Sim<S> {
    /// Returns whether this server's disk belongs to another history than the cluster's.
    pub(crate) fn is_outsider(&self, id: NodeId) -> bool {
        self.life.outsiders.servers.contains_key(&id)
    }

    /// Returns whether this server has founded a second cluster alone. It knows no address to connect to.
    pub(crate) fn is_second_founder(&self, id: NodeId) -> bool {
        self.life.outsiders.origin(id) == Some(Origin::SecondFounder)
    }

    /// Records that the operator asks to add a server. Returns whether it is an outsider for which that is new.
    pub(super) fn is_added_for_the_first_time(&mut self, id: NodeId) -> bool {
        let outsider = self.life.outsiders.servers.get_mut(&id);
        outsider.is_some_and(|outsider| !std::mem::replace(&mut outsider.was_added, true))
    }

    /// Returns the checks that observe this server.
    pub(crate) fn judge_of(&self, id: NodeId) -> Judge {
        self.life.outsiders.servers.get(&id).map_or(&self.judge, |outsider| &outsider.judge).clone()
    }

    /// Returns the observer for the cores of a server.
    pub(crate) fn observer_of(&self, node: NodeId) -> Arc<dyn Observer> {
        let next = self.judge_of(node).observer(node, Arc::clone(&self.node(node).clock));
        Arc::new(Border { node, crossings: self.life.outsiders.crossings.clone(), judge: self.judge.clone(), next })
    }

    /// Puts a disk of another history into a server that was wiped and does not run.
    pub(crate) fn put_outsider_in(&mut self, id: NodeId, origin: Origin, disk: SimDisk) {
        self.close_connections_of(id);
        let own_disk = std::mem::replace(&mut self.node_mut(id).disk, disk);
        let outsider =
            Outsider { origin, judge: Judge::deaf(), own_disk, reached: None, has_stopped: false, was_added: false };
        self.life.outsiders.servers.insert(id, outsider);
        self.situations.first_node_founded_again += u64::from(origin == Origin::SecondFounder);
    }

    /// Stops an outsider, and gives it back its empty disk. Returns whether the server was an outsider.
    pub(super) fn take_outsider_out(&mut self, id: NodeId) -> bool {
        let Some(Outsider { own_disk, .. }) = self.life.outsiders.servers.remove(&id) else { return false };
        self.crash(id);
        self.close_connections_of(id);
        self.life.outsiders.crossings.list().retain(|crossing| crossing.from != id && crossing.to != id);
        own_disk.clear_orders();
        own_disk.set_room(None);
        self.node_mut(id).disk = own_disk;
        true
    }

    /// Drops the messages and the handshakes of a server that has got another disk.
    pub(super) fn close_connections_of(&mut self, id: NodeId) {
        self.drop_messages_of(id);
        self.drop_held();
        let is_to_it = |event: &Event| matches!(event, Event::Admitted { link, .. } if link.1 == id);
        self.schedule.retain(|event| !is_to_it(event));
        self.network.leave(id, true);
    }

    /// Remembers a message that arrives at a host of another history.
    pub(crate) fn may_cross(&self, envelope: &Envelope) {
        let outsiders = &self.life.outsiders;
        if matches!(envelope.body, Body::Raft(_)) && outsiders.origin(envelope.from) != outsiders.origin(envelope.to) {
            let mut crossings = outsiders.crossings.list();
            crossings.push_front(envelope.clone());
            crossings.truncate(CROSSINGS_MAX);
        }
    }

    /// Records that the introduction of a host has arrived at another one.
    pub(crate) fn has_reached(&mut self, (from, to): Link) {
        let is_old = self.life.outsiders.origin(from) == Some(Origin::BeforeRebirth);
        self.situations.old_member_reached_new_cluster += u64::from(is_old && !self.is_outsider(to));
        if !self.is_second_founder(to) || self.is_outsider(from) {
            return;
        }
        let mut handles = self.node(from).process.iter().flat_map(|process| process.handles.values());
        let knows_it = handles.any(|handle| [from, to].iter().all(|id| handle.status().voters.contains(id)));
        let now = (self.node(to).run, self.now_us());
        if let Some(founder) = self.life.outsiders.servers.get_mut(&to).filter(|_| knows_it) {
            founder.reached = founder.reached.filter(|(run, _)| *run == now.0).or(Some(now));
        }
    }

    /// Checks that a second founder stops after a member has reached it.
    pub(super) fn check_second_founders(&mut self) {
        let now_us = self.now_us();
        for (id, founder) in &mut self.life.outsiders.servers {
            let node = &self.nodes[place(*id)];
            let Some((_, since_us)) = founder.reached.as_mut().filter(|(run, _)| node.is_up() && *run == node.run)
            else {
                continue;
            };
            if node.pauses > 0 || !node.broken.sync.is_empty() || node.clock.syncs_for().as_millis() > 0 {
                *since_us = now_us;
            } else if now_us > *since_us + STOPS_WITHIN_US {
                let what = format!("n{id} has founded a second cluster, and serves although a member has reached it");
                self.judge.found("second_founder_stops", Some(*id), what);
            }
        }
    }

    /// Handles the reports of an outsider's process. It may stop or refuse to start for any reason, but a second founder
    /// that the cluster has stopped must not run again.
    pub(crate) fn hear_outsider(&mut self, id: NodeId, news: News<S>) {
        let has_disk_failed = self.node(id).disk_has_failed();
        let Some(outsider) = self.life.outsiders.servers.get_mut(&id) else { return };
        match news {
            News::Runs(group, handle) => {
                if outsider.has_stopped {
                    let what = format!("n{id} had stopped as the founder of a second cluster, but serves again");
                    self.judge.found("second_founder_stops", Some(id), what);
                }
                if let Some(process) = &mut self.node_mut(id).process {
                    process.handles.insert(group, handle);
                }
                return;
            }
            News::Stopped(StopReason::SecondFounding { .. })
            | News::GroupStopped(_, StopReason::SecondFounding { .. })
            | News::Fails(StartError::SecondFounding { .. }) => {
                // A disk that has failed may not have recorded the stop.
                let is_news = outsider.origin == Origin::SecondFounder && !outsider.has_stopped && !has_disk_failed;
                outsider.has_stopped |= is_news;
                self.situations.second_founder_stopped += u64::from(is_news);
            }
            News::Stopped(_) | News::GroupStopped(..) | News::Fails(_) | News::GroupFails(..) => {}
            News::Started(_) | News::Destroyed(..) | News::Revived(..) => return,
        }
        // A supervisor restarts the process, sometimes after a loss of power.
        if self.life.chance.happens(300_000) {
            self.crash_machine(id)
        } else {
            self.crash(id)
        }
        self.plan_start(id);
    }
}
