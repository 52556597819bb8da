//! The simulated world: servers, network and clients, and the queue of events that drives them in an order that the
//! seed decides.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_actor::envelope::Envelope;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::{Hello, Refusal};

use super::active_faults::{ActiveFaults, ServerFaults};
use super::any_types::AnyWorkload;
use super::bandwidth::LimitedLink;
use super::bit_rot::FlippedBits;
use super::builds::InstalledBuild;
use super::checker::{RareSituationCounts, Violation};
use super::client_behaviour::RetryStorm;
use super::client_sessions::Sessions;
use super::clients::Clients;
use super::delayed_election_messages::HeldMessages;
use super::event_queue::EventQueue;
use super::fault_injection::FaultUndo;
use super::faults::{Fault, FaultTally, NetworkFaultRates};
use super::group_lifecycle::Group;
use super::idle_recovery::LeaderlessPeriod;
use super::invariant_checks::ClusterChecks;
use super::lifecycle::ClusterLifecycleState;
use super::lost_majority::RecoveredCluster;
use super::membership_changes::PendingChanges;
use super::message_delivery::DeliveryFault;
use super::message_interception::ActiveInterceptRule;
use super::network::{Link, Network, OutgoingPacket, SendingProcess};
use super::programs::Program;
use super::script_requests::ScriptClient;
use super::seeded_rng::SimRng;
use super::server_process::Process;
use super::sim_setup::SimSetup;
use super::virtual_time::{NodeClock, VirtualTime, WorkDurationRange};

/// The time between two moments in which a server with many groups runs.
const BUSY_US: u64 = 5_000;

/// Duration of a sync on a healthy disk, in microseconds.
pub(super) const SYNC: WorkDurationRange = WorkDurationRange { min_us: 80, max_us: 400 };

/// A [`Sim`](crate::Sim) without the type of its state machine, so that it is compiled once. `Sim` documents the methods that both have.
pub(crate) struct Engine {
    pub(super) setup: SimSetup,
    pub(super) time: VirtualTime,
    pub(super) schedule: EventQueue<Event>,
    /// The random number generator for the network, the order of simultaneous events, and restarts.
    pub(super) chance: SimRng,
    pub(super) network: Network,
    pub(super) checks: ClusterChecks,
    pub(super) nodes: Vec<Node>,
    pub(super) clients: Clients,
    pub(super) sessions: Sessions,
    pub(super) repeats: RetryStorm,
    pub(super) workload: Box<dyn AnyWorkload>,
    /// All groups that were ever created. The first one has the id 1.
    pub(super) groups: Vec<Group>,
    /// The index of the Raft group to which methods like `leader` and `write` refer.
    pub(super) selected: usize,
    pub(super) noises: ActiveFaults<NetworkFaultRates>,
    /// The combined effect of all network faults in force.
    pub(super) noise: NetworkFaultRates,
    /// How much longer messages take between servers that are far apart, in microseconds.
    pub(super) distances: BTreeMap<Link, u64>,
    pub(super) limited_links: BTreeMap<Link, LimitedLink>,
    /// The links whose connections are stuck, with the run of the sender.
    pub(super) stuck_links: BTreeMap<Link, (super::stuck_connections::Stuck, u64)>,
    pub(super) held: HeldMessages,
    pub(super) tally: FaultTally,
    /// The rare situations that the simulation counts itself. The checkers count the others.
    pub(super) situations: RareSituationCounts,
    /// Number of events processed.
    pub(super) events: u64,
    /// How to repair each fault that is in force, by the number of the fault.
    pub(super) repairs: BTreeMap<usize, FaultUndo>,
    /// Number of retry storms in progress. During one, clients give up early and retry at once.
    pub(super) retry_storms: u32,
    /// The node to which all clients send their requests without pauses, and the number of requests until that ends.
    pub(super) crowd: Option<(NodeId, u32)>,
    pub(super) acked_writes: u64,
    pub(super) answered_reads: u64,
    pub(super) unanswered: u64,
    /// The client that scripts use, and the answers it got.
    pub(super) scripted: Option<ScriptClient>,
    pub(super) changes: PendingChanges,
    pub(super) interception: ActiveInterceptRule,
    pub(super) outgoing: Vec<OutgoingPacket>,
    /// Number of messages sent.
    pub(super) sent: u64,
    /// How many of them were sent before all faults were healed.
    pub(super) sent_amid_faults: u64,
    /// Number of snapshots that hosts have started to send.
    pub(super) snapshots_sent: u64,
    /// The last time without any leader that the simulation has caused, if there was one.
    pub(super) outage: Option<LeaderlessPeriod>,
    /// The state of the recovery, once the cluster has lost its majority and was recovered from one server.
    pub(super) recovered: Option<RecoveredCluster>,
    pub(super) life: ClusterLifecycleState,
    pub(super) program: Option<Program>,
    pub(super) keeps_default_state_checks: bool,
    /// The server whose tasks run, or ran last.
    pub(super) running_server: Rc<Cell<NodeId>>,
    pub(super) known_builds: Vec<usize>,
    /// Whether the workload has made its last checks. Its clients may still send requests.
    pub(super) workload_is_over: bool,
}

/// A server: its disk and clock, and the process that runs on it, if any.
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) disk: SimDisk,
    pub(super) clock: Arc<NodeClock>,
    pub(super) process: Option<Process>,
    /// How often this server's process was started.
    pub(super) run: u64,
    /// The version of commands that this server's build understands, if the script has chosen one.
    pub(super) version: Option<u32>,
    /// The version of commands of the running build, if that is an old one which the next start replaces.
    pub(super) old_build: Option<u32>,
    pub(super) build: InstalledBuild,
    /// Number of faults in force that pause this server's process.
    pub(super) pauses: u32,
    pub(super) start_is_planned: bool,
    /// Whether only an operator could help this server, because its disk was wiped or damaged.
    pub(super) is_lost: bool,
    /// Whether the server's disk was emptied, so that the server has forgotten its votes and log entries.
    pub(super) is_wiped: bool,
    /// Whether this server was a voter when its disk was emptied. The other members know the old disk, and accept no
    /// vote from a new one.
    pub(super) has_lost_its_vote: bool,
    /// Number of disk failures before this server's process was started. Only a later failure justifies that the
    /// process stops.
    pub(super) failures_before: u64,
    pub(super) broken: ServerFaults,
    /// Whether the process was told to shut down and still runs.
    pub(super) is_leaving: bool,
    /// Whether a bit on its disk was flipped and its peers have not yet restored what it lost. Such a server may refuse
    /// to start.
    pub(super) disk_is_damaged: bool,
    pub(super) rot: FlippedBits,
    /// Why this server's process last ended by itself.
    pub(super) exit_reason: Option<String>,
    /// The earliest time for the next jump of this server's clock, if clock errors are limited.
    pub(super) leaps_again_us: u64,
    /// The time for which the next check of this server's timers is scheduled. `None` if there is none.
    armed_at: Option<u64>,
    /// When a server with many groups runs next.
    runs_at_us: u64,
}

/// An event that can be scheduled.
pub(super) enum Event {
    /// A message arrives. Its node may have started another process than `sender` since.
    Deliver { envelope: Box<Envelope>, number: u64, sender: Arc<SendingProcess>, why: DeliveryFault },
    /// A node introduces itself to a peer. `run` says which start of the node this is.
    Hello { link: Link, run: u64 },
    /// The peer's answer to the introduction arrives.
    Admitted { link: Link, run: u64, verdict: Result<Box<Hello>, Refusal> },
    /// The sender of a limited link learns that a part of a message has arrived.
    BytesArrive(Link),
    /// The sender of a stuck link connects again.
    GivesUpConnection(Link),
    /// The sender of a link learns that the receiver's process has ended. `run` says which start of the sender this is.
    NoticesExit { link: Link, run: u64 },
    /// A timer of a node expires.
    Alarm { node: NodeId },
    /// A server's process starts.
    Start { node: NodeId },
    /// A client sends a request.
    Ask { client: usize },
    /// A client stops waiting for an answer.
    GiveUp { client: usize, attempt: u64 },
    /// A fault begins.
    Break(Fault),
    /// A fault ends.
    Mend(Fault),
}

impl Engine {
    pub(super) fn new(setup: SimSetup, workload: Box<dyn AnyWorkload>) -> Self {
        let checks = ClusterChecks::default();
        let mut sim = Self {
            chance: SimRng::for_purpose(setup.seed, 0),
            time: VirtualTime::default(),
            schedule: EventQueue::new(),
            network: Network::new(checks.clone()),
            checks,
            nodes: Vec::new(),
            clients: Clients::new(),
            sessions: Sessions::default(),
            repeats: RetryStorm::new(),
            workload,
            groups: Vec::new(),
            selected: 0,
            noises: ActiveFaults::default(),
            noise: NetworkFaultRates::default(),
            distances: BTreeMap::new(),
            limited_links: BTreeMap::new(),
            stuck_links: BTreeMap::new(),
            held: HeldMessages::default(),
            tally: FaultTally::default(),
            situations: RareSituationCounts::default(),
            events: 0,
            repairs: BTreeMap::new(),
            retry_storms: 0,
            crowd: None,
            acked_writes: 0,
            answered_reads: 0,
            unanswered: 0,
            scripted: None,
            changes: PendingChanges::new(),
            interception: ActiveInterceptRule::default(),
            outgoing: Vec::new(),
            sent: 0,
            sent_amid_faults: 0,
            snapshots_sent: 0,
            outage: None,
            recovered: None,
            program: None,
            keeps_default_state_checks: false,
            running_server: Rc::new(Cell::new(NodeId::new(1))),
            known_builds: Vec::new(),
            life: ClusterLifecycleState::new(setup.seed),
            workload_is_over: false,
            setup,
        };
        sim.checks.set_replacement_check(sim.setup.autopilot.replaces_after.is_some());
        for _ in 0..sim.setup.groups {
            sim.register_group((1..=sim.setup.founders).map(NodeId::from).collect());
        }
        for _ in 0..sim.setup.founders + sim.setup.joiners {
            sim.add_node();
        }
        sim.choose_group_hosts();
        sim
    }

    /// Adds a server with an empty disk, without starting it.
    pub(super) fn add_node(&mut self) -> NodeId {
        let id = NodeId::from(self.nodes.len() as u64 + 1);
        let seed = self.chance.number();
        let mut clock = NodeClock::new(self.time.clone(), seed, SYNC);
        let mut disk = SimDisk::new(seed);
        if self.setup.work_takes_no_time {
            clock = clock.with_instant_work();
            disk = disk.with_instant_syncs();
        }
        let clock = Arc::new(clock);
        self.checks.on_join(id, &disk);
        self.nodes.push(Node {
            id,
            disk,
            clock,
            process: None,
            run: 0,
            version: None,
            old_build: None,
            build: InstalledBuild::default(),
            pauses: 0,
            start_is_planned: false,
            is_lost: false,
            is_wiped: false,
            has_lost_its_vote: false,
            failures_before: 0,
            broken: ServerFaults::default(),
            is_leaving: false,
            disk_is_damaged: false,
            rot: FlippedBits::default(),
            exit_reason: None,
            leaps_again_us: 0,
            armed_at: None,
            runs_at_us: 0,
        });
        id
    }

    /// Returns the virtual time since the beginning, in microseconds.
    pub(super) fn now_us(&self) -> u64 {
        self.time.now()
    }

    pub(crate) fn now(&self) -> Duration {
        Duration::from_micros(self.now_us())
    }

    /// Schedules an event, `in_us` microseconds from now.
    pub(super) fn schedule_in(&mut self, in_us: u64, event: Event) {
        let at = self.now_us() + in_us;
        self.schedule.add(at, event, self.chance.rng());
    }

    pub(super) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[node_index(id)]
    }

    pub(super) fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[node_index(id)]
    }

    pub(crate) fn run_for(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = self.now_us() + u64::try_from(duration.as_micros()).unwrap_or(u64::MAX / 2);
        self.run_until_idle()?;
        while self.schedule.next_event_time().is_some_and(|at| at <= end) {
            self.process_event()?;
        }
        self.time.set(end);
        Ok(())
    }

    pub(crate) fn run_until(
        &mut self,
        limit: Duration,
        mut wanted: impl FnMut(&mut Self) -> bool,
    ) -> Result<bool, Violation> {
        let end = self.begin_wait(limit)?;
        while !wanted(self) {
            if !self.advance_towards(end)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Runs all that is due now, and returns when a wait with this limit ends.
    pub(super) fn begin_wait(&mut self, limit: Duration) -> Result<u64, Violation> {
        let end = self.now_us() + u64::try_from(limit.as_micros()).unwrap_or(u64::MAX / 2);
        self.run_until_idle().map(|()| end)
    }

    /// Processes the next event. Returns `false` if the time reaches `end` first.
    pub(super) fn advance_towards(&mut self, end: u64) -> Result<bool, Violation> {
        if self.schedule.next_event_time().is_none_or(|at| at > end) {
            self.time.set(end);
            return Ok(false);
        }
        self.process_event().map(|()| true)
    }

    /// Processes one event and all its consequences at the same moment.
    fn process_event(&mut self) -> Result<(), Violation> {
        let Some((at, event)) = self.schedule.take() else { return Ok(()) };
        self.time.set(at);
        self.checks.at(at);
        self.handle_event(event);
        self.upgrade_non_members();
        self.run_until_idle()
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Deliver { envelope, number, sender, why } => self.deliver(*envelope, number, &sender, why),
            Event::Hello { link, run } => self.deliver_hello(link, run),
            Event::BytesArrive(link) => self.report_arrival(link),
            Event::GivesUpConnection(link) => self.give_up_connection(link),
            Event::NoticesExit { link, run } => self.notice_exit(link, run),
            Event::Admitted { link, run, verdict } => self.on_handshake_reply(link, run, verdict),
            Event::Alarm { node } => {
                if !self.fire_timers(node) {
                    return;
                }
            }
            Event::Start { node } => {
                self.node_mut(node).start_is_planned = false;
                self.start(node);
            }
            Event::Ask { client } => {
                self.with_group(self.clients.group_of(client), |sim| sim.send_next_request(client))
            }
            Event::GiveUp { client, attempt } => {
                let group = self.clients.group_of(client);
                if !self.with_group(group, |sim| sim.give_up(client, attempt)) {
                    return;
                }
            }
            Event::Break(fault) => {
                self.checks.trace_event(None, fault.kind.name(), fault.number as u64);
                // Faults select servers by their role in a group, so choose the group first.
                let group = (fault.rng[0] >> 48) as usize % self.groups.len();
                self.with_group(group, |sim| sim.begin_fault(fault));
            }
            Event::Mend(fault) => {
                self.checks.trace_event(None, "mended", fault.number as u64);
                self.end_fault(fault);
            }
        }
        self.events += 1;
    }

    /// Runs nodes and clients that have work, until none has any left.
    pub(super) fn run_until_idle(&mut self) -> Result<(), Violation> {
        loop {
            let mut is_quiet = true;
            for at in 0..self.nodes.len() {
                if self.nodes[at].is_runnable() && self.has_processor(at) {
                    is_quiet = false;
                    self.run_node(at);
                }
            }
            is_quiet &= !self.process_answers();
            self.poll_changes();
            self.send_outgoing();
            if let Some(violation) = self.checks.violation() {
                return Err(violation);
            }
            if is_quiet {
                return Ok(());
            }
        }
    }

    /// Returns whether a server may run now. One with many groups runs only every few milliseconds, as if it were busy in
    /// between. So its work piles up, and its node falls behind.
    fn has_processor(&mut self, at: usize) -> bool {
        let next = if self.has_many_groups() { self.now_us().next_multiple_of(BUSY_US) } else { return true };
        if std::mem::replace(&mut self.nodes[at].runs_at_us, next) != next {
            self.schedule.add(next, Event::Alarm { node: self.nodes[at].id }, self.chance.rng());
        }
        next == self.now_us()
    }

    fn run_node(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(process) = &mut node.process else { return };
        self.running_server.set(node.id);
        if process.run().is_err() {
            self.checks.flag_violation(
                "rest",
                Some(node.id),
                format!("the tasks of n{} never finish their work", node.id),
            );
        }
        self.forward_events(at);
        self.handle_reports(at);
        self.schedule_timer(at);
    }

    /// Schedules an event for the time at which the earliest timer of a node expires.
    pub(super) fn schedule_timer(&mut self, at: usize) {
        let now = self.now_us();
        let node = &mut self.nodes[at];
        let Some(next) = node.clock.next_timer_expiry().map(|next| next.max(now)) else { return };
        if node.armed_at.is_none_or(|armed| next < armed || armed < now) {
            node.armed_at = Some(next);
            let id = node.id;
            self.schedule.add(next, Event::Alarm { node: id }, self.chance.rng());
        }
    }

    /// Wakes the tasks whose timers have expired. Returns false if this alarm is outdated.
    fn fire_timers(&mut self, id: NodeId) -> bool {
        let at = node_index(id);
        let now = self.now_us();
        if self.nodes[at].armed_at != Some(now) {
            return false;
        }
        self.nodes[at].armed_at = None;
        self.nodes[at].clock.wake_due_timers();
        self.schedule_timer(at);
        true
    }
}

/// Returns the index of a node in the simulation's list of servers.
pub(super) fn node_index(id: NodeId) -> usize {
    usize::try_from(id.get()).expect("there are few nodes") - 1
}
