//! Servers whose disks belong to another history than the cluster's, and the checks that they stay out.
//!
//! The simulation knows the origin of each disk, because it has put the disk there. It does not look at incarnations or
//! directory ids. The checks of the cluster see an empty disk in place of an outsider's, and no client uses an outsider.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_actor::consensus::{Effect, GroupId, Input, NodeId, Raft};
use raft_actor::envelope::{Body, Envelope};
use raft_actor::internal::observer::Observer;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::{StartError, StopReason};

use crate::event_loop::{Engine, Event, node_index};
use crate::invariant_checks::ClusterChecks;
use crate::network::Link;
use crate::server_process::ProcessReport;

/// Maximum number of remembered messages between two histories.
const FOREIGN_MESSAGES_MAX: usize = 64;
/// How long a second founder may keep running after a member has reached it, in microseconds, while nothing slows it
/// down.
const STOPS_WITHIN_US: u64 = 2_500_000;

/// Where the disk of an outsider comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ForeignDiskOrigin {
    /// From the cluster as it was before a restore or a recovery.
    BeforeRebirth,
    /// From an earlier cluster with the same name and options.
    EarlierFounding,
    /// It was empty, and the options of the server name it as the only founder.
    SecondFounder,
}

#[derive(Default)]
pub(super) struct ForeignServers {
    servers: BTreeMap<NodeId, ForeignServer>,
    crossings: ForeignMessages,
}

struct ForeignServer {
    origin: ForeignDiskOrigin,
    /// Observes this server, and ignores its violations.
    checks: ClusterChecks,
    /// The empty disk that the server gets back.
    own_disk: SimDisk,
    /// The run of a second founder that a member has reached, and since when nothing has slowed it down.
    reached: Option<(u64, u64)>,
    /// Whether a second founder has stopped because of the cluster, with a working disk.
    has_stopped: bool,
    /// Whether the operator has asked to add this server.
    was_added: bool,
}

impl ForeignServers {
    pub(super) fn has_any(&self) -> bool {
        !self.servers.is_empty()
    }

    fn origin(&self, id: NodeId) -> Option<ForeignDiskOrigin> {
        self.servers.get(&id).map(|outsider| outsider.origin)
    }
}

/// The latest messages that have arrived at a host of another history. Hosts may drop them.
#[derive(Clone, Default)]
struct ForeignMessages(Arc<Mutex<VecDeque<Envelope>>>);

impl ForeignMessages {
    fn list(&self) -> MutexGuard<'_, VecDeque<Envelope>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks that the cores of a server take no message of another history, and passes their steps on.
struct ForeignMessageCheck {
    node: NodeId,
    crossings: ForeignMessages,
    checks: ClusterChecks,
    next: Arc<dyn Observer>,
}

impl Observer for ForeignMessageCheck {
    fn before(&self, group: GroupId, raft: &Raft, input: &Input) {
        if let Input::Received { from, message } = input {
            let is_it = |crossing: &Envelope| {
                (crossing.group, crossing.from, crossing.to) == (group, *from, self.node)
                    && matches!(&crossing.body, Body::Raft(crossed) if crossed == message)
            };
            if self.crossings.list().iter().any(is_it) {
                let node = self.node;
                let what = format!("n{node} takes a message of n{from}, whose disk is of another cluster: {message:?}");
                self.checks.flag_violation("one_history", Some(node), what);
            }
        }
        self.next.before(group, raft, input);
    }

    fn after(&self, group: GroupId, raft: &Raft, effects: &[Effect]) {
        self.next.after(group, raft, effects);
    }

    fn on_send(&self, envelope: &Envelope) {
        self.next.on_send(envelope);
    }
}

impl Engine {
    /// Returns whether this server's disk belongs to another history than the cluster's.
    pub(crate) fn is_foreign(&self, id: NodeId) -> bool {
        self.life.foreign.servers.contains_key(&id)
    }

    /// Returns whether this server has founded a second cluster alone. It knows no address to connect to.
    pub(crate) fn is_second_founder(&self, id: NodeId) -> bool {
        self.life.foreign.origin(id) == Some(ForeignDiskOrigin::SecondFounder)
    }

    /// Records that the operator asks to add a server. Returns whether it is an outsider for which that is new.
    pub(super) fn is_added_for_the_first_time(&mut self, id: NodeId) -> bool {
        let outsider = self.life.foreign.servers.get_mut(&id);
        outsider.is_some_and(|outsider| !std::mem::replace(&mut outsider.was_added, true))
    }

    /// Returns the checks that observe this server.
    pub(crate) fn checks_of(&self, id: NodeId) -> ClusterChecks {
        self.life.foreign.servers.get(&id).map_or(&self.checks, |outsider| &outsider.checks).clone()
    }

    /// Returns the observer for the cores of a server.
    pub(crate) fn observer_of(&self, node: NodeId) -> Arc<dyn Observer> {
        let next = self.checks_of(node).observer(node, Arc::clone(&self.node(node).clock));
        Arc::new(ForeignMessageCheck {
            node,
            crossings: self.life.foreign.crossings.clone(),
            checks: self.checks.clone(),
            next,
        })
    }

    /// Puts a disk of another history into a server that was wiped and does not run.
    pub(crate) fn insert_foreign_disk(&mut self, id: NodeId, origin: ForeignDiskOrigin, disk: SimDisk) {
        self.close_connections_of(id);
        let own_disk = std::mem::replace(&mut self.node_mut(id).disk, disk);
        let outsider = ForeignServer {
            origin,
            checks: ClusterChecks::ignoring_violations(),
            own_disk,
            reached: None,
            has_stopped: false,
            was_added: false,
        };
        self.life.foreign.servers.insert(id, outsider);
        self.situations.first_node_founded_again += u64::from(origin == ForeignDiskOrigin::SecondFounder);
    }

    /// Stops an outsider, and gives it back its empty disk. Returns whether the server was an outsider.
    pub(super) fn remove_foreign_disk(&mut self, id: NodeId) -> bool {
        let Some(ForeignServer { own_disk, .. }) = self.life.foreign.servers.remove(&id) else { return false };
        self.crash(id);
        self.close_connections_of(id);
        self.life.foreign.crossings.list().retain(|crossing| crossing.from != id && crossing.to != id);
        own_disk.cancel_pending_faults();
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
        self.disconnect(id, true);
    }

    /// Remembers a message that arrives at a host of another history.
    pub(crate) fn record_foreign_message(&self, envelope: &Envelope) {
        let foreign = &self.life.foreign;
        if matches!(envelope.body, Body::Raft(_)) && foreign.origin(envelope.from) != foreign.origin(envelope.to) {
            let mut crossings = foreign.crossings.list();
            crossings.push_front(envelope.clone());
            crossings.truncate(FOREIGN_MESSAGES_MAX);
        }
    }

    /// Records that the introduction of a host has arrived at another one.
    pub(crate) fn on_hello_arrived(&mut self, (from, to): Link) {
        let is_old = self.life.foreign.origin(from) == Some(ForeignDiskOrigin::BeforeRebirth);
        self.situations.old_member_reached_new_cluster += u64::from(is_old && !self.is_foreign(to));
        if !self.is_second_founder(to) || self.is_foreign(from) {
            return;
        }
        let mut handles = self.node(from).process.iter().flat_map(|process| process.handles.values());
        let knows_it = handles.any(|handle| [from, to].iter().all(|id| handle.status().voters.contains(id)));
        let now = (self.node(to).run, self.now_us());
        if knows_it && let Some(founder) = self.life.foreign.servers.get_mut(&to) {
            founder.reached = founder.reached.filter(|(run, _)| *run == now.0).or(Some(now));
        }
    }

    /// Checks that a second founder stops after a member has reached it.
    pub(super) fn check_second_founders_stop(&mut self) {
        let now_us = self.now_us();
        for (id, founder) in &mut self.life.foreign.servers {
            let node = &self.nodes[node_index(*id)];
            let Some((_, since_us)) = founder.reached.as_mut().filter(|(run, _)| node.is_up() && *run == node.run)
            else {
                continue;
            };
            if node.pauses > 0 || !node.broken.sync.is_empty() || node.clock.sync_time_left().as_millis() > 0 {
                *since_us = now_us;
            } else if now_us > *since_us + STOPS_WITHIN_US {
                let what = format!("n{id} has founded a second cluster, and serves although a member has reached it");
                self.checks.flag_violation("second_founder_stops", Some(*id), what);
            }
        }
    }

    /// Handles the reports of an outsider's process. It may stop or refuse to start for any reason, but a second founder
    /// that the cluster has stopped must not run again.
    pub(crate) fn on_foreign_report(&mut self, id: NodeId, report: ProcessReport) {
        let has_disk_failed = self.node(id).disk_has_failed();
        let Some(outsider) = self.life.foreign.servers.get_mut(&id) else { return };
        match report {
            ProcessReport::Runs(group, handle) => {
                if outsider.has_stopped {
                    let what = format!("n{id} had stopped as the founder of a second cluster, but serves again");
                    self.checks.flag_violation("second_founder_stops", Some(id), what);
                }
                if let Some(process) = &mut self.node_mut(id).process {
                    process.handles.insert(group, handle);
                }
                return;
            }
            ProcessReport::Stopped(StopReason::SecondFounding { .. })
            | ProcessReport::GroupStopped(_, StopReason::SecondFounding { .. })
            | ProcessReport::Fails(StartError::SecondFounding { .. }) => {
                // A disk that has failed may not have recorded the stop.
                let is_news =
                    outsider.origin == ForeignDiskOrigin::SecondFounder && !outsider.has_stopped && !has_disk_failed;
                outsider.has_stopped |= is_news;
                self.situations.second_founder_stopped += u64::from(is_news);
            }
            ProcessReport::Stopped(_)
            | ProcessReport::GroupStopped(..)
            | ProcessReport::Fails(_)
            | ProcessReport::GroupFails(..) => {}
            ProcessReport::Started(_) | ProcessReport::Destroyed(..) | ProcessReport::Revived(..) => return,
        }
        // A supervisor restarts the process, sometimes after a loss of power.
        if self.life.chance.happens(300_000) {
            self.crash_machine(id)
        } else {
            self.crash(id)
        }
        self.schedule_restart(id);
    }
}
