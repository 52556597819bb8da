//! Carries out the planned faults, and undoes their effects when they end.

use raft_actor::consensus::{NodeId, Role};

use super::active_faults::{ActiveFaults, ServerFaults};
use super::event_listener::Notification;
use super::event_loop::{Engine, Event, Node};
use super::faults::{DELAY_US, Fault, FaultKind, NetworkFaultRates};
use super::group_lifecycle::Group;
use super::network::Link;
use super::seeded_rng::SimRng;
use super::server_process::Process;
use super::virtual_time::WorkDurationRange;

/// What to do when a fault ends.
pub(super) enum FaultUndo {
    Links(LinkCutFault),
    Noise,
    Resume(NodeId, u64),
    Sync(SlowServerFault),
    Apply(SlowServerFault),
    Room(NodeId),
    Rate(NodeId),
    RetryStorm,
    /// Undo two effects of one fault, in this order.
    Both(Box<(Self, Self)>),
    /// The fault has slowed the disk down. Now the machine loses power.
    Power(NodeId),
    /// All servers restart again, until the time of the restart storm is over.
    Restarts,
}

/// Links that are cut.
pub(super) struct LinkCutFault {
    links: Vec<Link>,
    /// The kind of fault to add to the statistics as soon as a message is dropped on these links. `None` once it was
    /// added.
    kind: Option<FaultKind>,
}

/// A server with a slow disk or state machine.
pub(super) struct SlowServerFault {
    node: NodeId,
    /// Number of syncs (for a slow disk) or of applied batches (for a slow state machine) that the server had started
    /// before the fault.
    begun: u64,
    /// The kind of fault to add to the statistics when the fault ends, provided that the server has started a sync or
    /// applied a batch meanwhile.
    kind: Option<FaultKind>,
}

/// The first id of the faults' streams of random numbers (see [`SimRng::for_purpose`]). Each fault has its own stream,
/// so that its choices do not depend on other faults.
const FAULTS_FROM: u64 = 1 << 32;
/// Maximum time before a power loss, in microseconds. The disk is slow until then, so it is probably in the middle of a
/// sync.
const POWER_LOSS_DELAY_US: u64 = 60_000;
/// Maximum duration of a retry storm, in microseconds. It is short, because each client sends as many requests as
/// dozens do otherwise.
const RETRY_STORM_US_MAX: u64 = 600_000;
/// Number of log entries at the end of the log that bit flips prefer: half of all flips in entries hit one of them.
const LATEST: usize = 16;
/// Number of requests that go to a leader after it was cut off.
const ISOLATED_REQUESTS: u32 = 80;

impl FaultUndo {
    /// Returns how long after the beginning of a fault this repair happens. `duration_us` is the planned duration.
    fn delay_us(&self, duration_us: u64) -> u64 {
        match self {
            Self::Power(_) => duration_us % POWER_LOSS_DELAY_US,
            Self::RetryStorm => duration_us.min(RETRY_STORM_US_MAX),
            _ => duration_us,
        }
    }

    /// Returns the links that the fault has cut.
    fn links(&self) -> &[Link] {
        match self {
            Self::Links(cut) => &cut.links,
            Self::Both(both) => both.0.links(),
            _ => &[],
        }
    }

    /// Handles a message that was dropped on this link. If it is the first message that this cut has dropped, returns
    /// the kind of fault to add to the statistics.
    fn on_dropped(&mut self, link: Link) -> Option<FaultKind> {
        match self {
            Self::Links(cut) if cut.links.contains(&link) => cut.kind.take(),
            Self::Both(both) => both.0.on_dropped(link).or_else(|| both.1.on_dropped(link)),
            _ => None,
        }
    }
}

impl Engine {
    /// Schedules these faults.
    pub(super) fn plan_faults(&mut self, faults: &[Fault]) {
        for fault in faults {
            // Draw from the fault's own generator and not from the network's, so that leaving out one fault changes
            // nothing before it.
            let mut chance = SimRng::for_purpose(self.setup.seed, FAULTS_FROM + fault.number as u64);
            self.schedule.add(fault.at_us, Event::Break(fault.clone()), chance.rng());
        }
    }

    /// Begins a fault, and schedules its end if it lasts.
    pub(super) fn begin_fault(&mut self, fault: Fault) {
        let victim = self.pick_victim(fault.rng[0]);
        let repair = self.inject(&fault, victim);
        self.notify_listener(Notification::FaultBegins {
            fault: &fault,
            node: fault.kind.has_victim().then_some(victim),
            links: repair.as_ref().map_or(&[], FaultUndo::links),
            lasts: repair.is_some(),
        });
        if let Some(repair) = repair {
            let lasts_us = repair.delay_us(fault.duration_us);
            self.repairs.insert(fault.number, repair);
            self.schedule_in(lasts_us, Event::Mend(fault));
        }
    }

    pub(super) fn end_fault(&mut self, fault: Fault) {
        if let Some(repair) = self.repairs.remove(&fault.number) {
            self.notify_listener(Notification::FaultEnds(fault.number));
            self.undo_fault(fault.number, repair);
        }
    }

    /// Adds a network fault to the statistics when it drops its first message.
    pub(super) fn count_network_fault(&mut self, link: Link) {
        for repair in self.repairs.values_mut() {
            if let Some(kind) = repair.on_dropped(link) {
                self.tally.count(kind);
            }
        }
    }

    fn activate_network_noise(&mut self, fault: &Fault, noise: NetworkFaultRates) -> Option<FaultUndo> {
        self.noises.activate(fault.number, noise);
        self.apply_network_faults();
        Some(FaultUndo::Noise)
    }

    fn slow_syncs(&mut self, fault: &Fault, id: NodeId, pace: WorkDurationRange, kind: Option<FaultKind>) -> FaultUndo {
        let node = self.node_mut(id);
        node.broken.sync.activate(fault.number, pace);
        node.apply_slowdowns();
        FaultUndo::Sync(SlowServerFault { node: id, begun: node.clock.sync_count(), kind })
    }

    /// Returns the server that a fault hits, chosen by a random number. Half of the time it is the leader, because that
    /// does the most harm.
    fn pick_victim(&self, die: u64) -> NodeId {
        let any = NodeId::from(die / 2 % self.nodes.len() as u64 + 1);
        if die.is_multiple_of(2) { self.leader().unwrap_or(any) } else { any }
    }

    fn inject(&mut self, fault: &Fault, victim: NodeId) -> Option<FaultUndo> {
        let [_, how, more] = fault.rng;
        match fault.kind {
            // A program has an operator of its own for these.
            FaultKind::MembershipChange | FaultKind::WipedDisk if self.setup.runs_program => None,
            FaultKind::LeadershipTransfer if self.setup.runs_program => {
                self.transfer_all_leaderships(victim);
                None
            }
            FaultKind::Loss => self.activate_network_noise(
                fault,
                NetworkFaultRates { loss: 10_000 + (how % 290_000) as u32, ..NetworkFaultRates::default() },
            ),
            FaultKind::Repetition => self.activate_network_noise(
                fault,
                NetworkFaultRates { repetition: 10_000 + (how % 190_000) as u32, ..NetworkFaultRates::default() },
            ),
            FaultKind::Delay => self.activate_network_noise(
                fault,
                NetworkFaultRates {
                    lateness: 1_000 + (how % 50_000) as u32,
                    lateness_in_elections: 100_000 + (how / 50_000 % 400_000) as u32,
                    holding: (how / 20_000_000_000 % 400_000) as u32,
                    late_us_max: 10_000 + more % 2_000_000,
                    ..NetworkFaultRates::default()
                },
            ),
            FaultKind::Reordering => {
                let delay_us = *DELAY_US.start()..=1_000 + how % 50_000;
                self.activate_network_noise(fault, NetworkFaultRates { delay_us, ..NetworkFaultRates::default() })
            }
            FaultKind::Partition | FaultKind::OneWayPartition | FaultKind::Bridge | FaultKind::LeaderIsolation => {
                self.partition_network(fault, victim)
            }
            FaultKind::Crash
            | FaultKind::PowerLoss
            | FaultKind::RestartStorm
            | FaultKind::Pause
            | FaultKind::SlowMachine
            | FaultKind::RetryStorm => self.inject_process_fault(fault, victim),
            FaultKind::FailedSync
            | FaultKind::StalledSync
            | FaultKind::FailedRead
            | FaultKind::SlowDisk
            | FaultKind::FullDisk
            | FaultKind::BitFlip
            | FaultKind::WipedDisk => self.inject_disk_fault(fault, victim),
            FaultKind::ClockJump => {
                self.inject_clock_jump(victim, how);
                None
            }
            FaultKind::ClockDrift => {
                self.inject_clock_drift(fault.number, victim, how);
                Some(FaultUndo::Rate(victim))
            }
            FaultKind::LeadershipTransfer => {
                let any = NodeId::from(more % self.nodes.len() as u64 + 1);
                if self.setup.members_change && more & 2 == 2 {
                    // The leader begins a membership change, which is then in progress when the transfer makes the
                    // leader refuse new entries.
                    self.request_random_membership(victim, how >> 8);
                }
                let to = (!how.is_multiple_of(4)).then(|| NodeId::from(how / 4 % self.nodes.len() as u64 + 1));
                self.transfer_leadership(if more.is_multiple_of(2) { victim } else { any }, to);
                // Cut the link to the target. If the target misses the order to campaign, the leader keeps the
                // leadership.
                let from = self.leader()?;
                if more & 4 != 4 {
                    return None;
                }
                let to = to?;
                self.network.cut((from, to));
                Some(FaultUndo::Links(LinkCutFault { links: vec![(from, to)], kind: None }))
            }
            FaultKind::CleanShutdown if self.setup.groups > 1 && more & 2 == 2 => {
                self.reopen_group(victim);
                None
            }
            FaultKind::CleanShutdown => {
                self.shut_down(victim);
                None
            }
            FaultKind::MembershipChange if self.setup.groups > 1 && more & 4 == 4 => {
                self.create_or_destroy_group(victim, how);
                None
            }
            FaultKind::MembershipChange => {
                let any = NodeId::from(more % self.nodes.len() as u64 + 1);
                self.request_random_membership(if more.is_multiple_of(2) { victim } else { any }, how);
                None
            }
        }
    }

    fn partition_network(&mut self, fault: &Fault, victim: NodeId) -> Option<FaultUndo> {
        let [_, how, _] = fault.rng;
        let ids = self.ids();
        // Bit i of the random number `how` decides on which side of the partition server i is.
        let side = |id: NodeId| how >> (id.get() % 64) & 1 == 1;
        let is_cut = |(from, to): Link| match fault.kind {
            FaultKind::OneWayPartition => from == victim && (how.is_multiple_of(2) || side(to)),
            FaultKind::Bridge => from != victim && to != victim && side(from) != side(to),
            FaultKind::LeaderIsolation => from == victim || to == victim,
            _ => side(from) != side(to),
        };
        if fault.kind == FaultKind::LeaderIsolation && self.leader() != Some(victim) {
            return None;
        }
        let links: Vec<Link> = ids
            .iter()
            .flat_map(|from| ids.iter().map(move |to| (*from, *to)))
            .filter(|link| link.0 != link.1 && is_cut(*link))
            .collect();
        if links.is_empty() {
            return None;
        }
        links.iter().for_each(|link| self.network.cut(*link));
        if how >> 20 & 3 == 0 {
            // Close the connections, like network equipment that does so instead of dropping packets.
            links.iter().for_each(|link| self.network.reset(*link));
        }
        let repair = FaultUndo::Links(LinkCutFault { links, kind: Some(fault.kind) });
        if fault.kind != FaultKind::LeaderIsolation {
            return Some(repair);
        }
        Some(self.stress_isolated_leader(fault, victim, repair))
    }

    /// Lets a leader that is cut off begin work that others will have to undo: a membership change, more writes than
    /// the others accept before they take a snapshot, or writes that its slow disk still processes when there is a new
    /// leader.
    fn stress_isolated_leader(&mut self, fault: &Fault, leader: NodeId, repair: FaultUndo) -> FaultUndo {
        let [_, how, more] = fault.rng;
        if self.setup.members_change && how & 1 == 1 {
            self.request_random_membership(leader, more);
        }
        if how & 4 == 4 {
            self.crowd = Some((leader, ISOLATED_REQUESTS));
        }
        if how & 2 == 2 {
            return repair;
        }
        let max_us = 200_000 + more % 1_500_000;
        let slow = self.slow_syncs(fault, leader, WorkDurationRange { min_us: max_us / 2, max_us }, None);
        FaultUndo::Both(Box::new((repair, slow)))
    }

    fn inject_process_fault(&mut self, fault: &Fault, victim: NodeId) -> Option<FaultUndo> {
        let [_, how, _] = fault.rng;
        match fault.kind {
            FaultKind::Crash | FaultKind::PowerLoss if !self.is_up(victim) => None,
            FaultKind::Crash if how.is_multiple_of(2) => {
                // The process dies in the middle of a later change to its disk. `Sim::handle_reports` then notices that it
                // has died.
                self.node(victim).disk.kill_process_after((how / 2 % 12) as u32);
                None
            }
            FaultKind::Crash => {
                self.tally.count(fault.kind);
                self.crash(victim);
                self.schedule_restart(victim);
                None
            }
            FaultKind::PowerLoss => {
                // Slow the disk down, so that the power probably fails in the middle of a sync.
                let pace = WorkDurationRange { min_us: POWER_LOSS_DELAY_US / 2, max_us: POWER_LOSS_DELAY_US };
                self.slow_syncs(fault, victim, pace, None);
                Some(FaultUndo::Power(victim))
            }
            FaultKind::RestartStorm => {
                for id in self.ids() {
                    if self.is_up(id) && how >> (id.get() % 64) & 3 != 0 {
                        self.tally.count(fault.kind);
                        self.crash(id);
                        self.schedule_restart(id);
                    }
                }
                (fault.duration_us > 400_000).then_some(FaultUndo::Restarts)
            }
            FaultKind::Pause if self.is_up(victim) => {
                self.pause(victim);
                Some(FaultUndo::Resume(victim, self.node(victim).run))
            }
            FaultKind::SlowMachine => {
                let max_us = 500 + how % 20_000;
                let node = self.node_mut(victim);
                node.broken.apply.activate(fault.number, WorkDurationRange { min_us: max_us / 4, max_us });
                node.apply_slowdowns();
                let begun = node.clock.apply_count();
                let kind = Some(fault.kind);
                Some(FaultUndo::Apply(SlowServerFault { node: victim, begun, kind }))
            }
            FaultKind::RetryStorm => {
                self.retry_storms += 1;
                Some(FaultUndo::RetryStorm)
            }
            _ => None,
        }
    }

    fn inject_disk_fault(&mut self, fault: &Fault, victim: NodeId) -> Option<FaultUndo> {
        let [_, how, more] = fault.rng;
        match fault.kind {
            FaultKind::FailedSync => {
                self.node(victim).disk.fail_next_sync();
                None
            }
            FaultKind::FailedRead => {
                self.node(victim).disk.fail_next_read();
                None
            }
            FaultKind::StalledSync => {
                let min_us = 1_000_000 + how % 4_000_000;
                Some(self.slow_syncs(fault, victim, WorkDurationRange { min_us, max_us: min_us }, Some(fault.kind)))
            }
            FaultKind::SlowDisk => {
                let max_us = 2_000 + how % 100_000;
                Some(self.slow_syncs(
                    fault,
                    victim,
                    WorkDurationRange { min_us: max_us / 10, max_us },
                    Some(fault.kind),
                ))
            }
            FaultKind::FullDisk => {
                let node = self.node_mut(victim);
                node.broken.full_disk.activate(fault.number, ());
                node.disk.set_room(Some(how % 3_000));
                Some(FaultUndo::Room(victim))
            }
            FaultKind::BitFlip if self.may_lose_a_server(victim) => {
                let is_unbearable = !self.has_majority_without(victim);
                // In case 0, the process is killed and finds the damage when it starts again. In the other cases, it
                // keeps running and may find the damage later.
                let is_flipped = match how % 4 {
                    0 => self.flip_a_bit(victim, how / 4, more),
                    1 if self.flip_bit_in_snapshot(victim, more) => true,
                    // The latest entries are the most likely ones to be needed by other members.
                    2 => self.flip_bit_in_running_log(victim, LATEST, how / 4, more),
                    _ => self.flip_bit_in_running_log(victim, usize::MAX, how / 4, more),
                };
                if is_flipped {
                    self.tally.unbearable_losses += u64::from(is_unbearable);
                }
                None
            }
            FaultKind::WipedDisk if self.has_operator() => {
                self.replace_disk(victim);
                None
            }
            FaultKind::WipedDisk if self.may_lose_a_server(victim) => {
                self.tally.unbearable_losses += u64::from(!self.has_majority_without(victim));
                self.wipe(victim);
                self.schedule_restart(victim);
                None
            }
            _ => None,
        }
    }

    fn undo_fault(&mut self, fault: usize, repair: FaultUndo) {
        match repair {
            FaultUndo::Links(cut) => cut.links.into_iter().for_each(|link| self.network.heal(link)),
            FaultUndo::Noise => {
                self.noises.deactivate(fault);
                self.apply_network_faults();
            }
            FaultUndo::Resume(id, run) => {
                if self.node(id).run == run {
                    // The pause counts as a fault only if the process had work to do meanwhile.
                    let is_missed = self.node(id).process.as_ref().is_some_and(Process::is_runnable);
                    self.tally.add(FaultKind::Pause, u64::from(is_missed));
                    self.resume(id);
                }
            }
            FaultUndo::Both(both) => {
                self.undo_fault(fault, both.0);
                self.undo_fault(fault, both.1);
            }
            FaultUndo::Sync(slow) => {
                let node = self.node_mut(slow.node);
                node.broken.sync.deactivate(fault);
                node.apply_slowdowns();
                let begun = node.clock.sync_count();
                self.count_slowdown_if_used(&slow, begun);
            }
            FaultUndo::Apply(slow) => {
                let node = self.node_mut(slow.node);
                node.broken.apply.deactivate(fault);
                node.apply_slowdowns();
                let begun = node.clock.apply_count();
                self.count_slowdown_if_used(&slow, begun);
            }
            FaultUndo::Room(id) => {
                let node = self.node_mut(id);
                node.broken.full_disk.deactivate(fault);
                if node.broken.full_disk.is_empty() {
                    node.disk.set_room(None);
                }
            }
            FaultUndo::Rate(id) => {
                self.node_mut(id).broken.rate.deactivate(fault);
                self.apply_clock_rate(id);
            }
            FaultUndo::RetryStorm => self.retry_storms = self.retry_storms.saturating_sub(1),
            FaultUndo::Power(id) => {
                let node = self.node_mut(id);
                node.broken.sync.deactivate(fault);
                node.apply_slowdowns();
                if self.is_up(id) {
                    self.tally.count(FaultKind::PowerLoss);
                    self.crash_machine(id);
                    self.schedule_restart(id);
                }
            }
            FaultUndo::Restarts => {
                for id in self.ids() {
                    if self.is_up(id) {
                        self.tally.count(FaultKind::RestartStorm);
                        self.crash(id);
                        self.schedule_restart(id);
                    }
                }
            }
        }
    }

    /// Counts a slow disk or state machine as a fault only if it was used meanwhile.
    fn count_slowdown_if_used(&mut self, slow: &SlowServerFault, begun: u64) {
        if let Some(kind) = slow.kind
            && begun > slow.begun
        {
            self.tally.count(kind);
        }
    }

    pub(crate) fn heal_all(&mut self) {
        self.schedule.retain(|event| !matches!(event, Event::Break(_) | Event::Mend(_)));
        for (fault, repair) in std::mem::take(&mut self.repairs) {
            self.notify_listener(Notification::FaultEnds(fault));
            if !matches!(repair, FaultUndo::Restarts | FaultUndo::Power(_)) {
                self.undo_fault(fault, repair);
            }
        }
        self.network.heal_all();
        self.sent_amid_faults = self.sent;
        self.limited_links.clear();
        self.network.remove_frame_limits();
        self.noises = ActiveFaults::default();
        self.apply_network_faults();
        self.drop_held();
        self.retry_storms = 0;
        self.crowd = None;
        self.correct_calendars_for_first_date();
        for id in self.ids() {
            let node = self.node_mut(id);
            node.pauses = 0;
            node.disk.cancel_pending_faults();
            node.disk.set_room(None);
            node.broken = ServerFaults::default();
            node.apply_slowdowns();
            self.start(id);
            self.apply_clock_rate(id);
        }
    }

    fn may_lose_a_server(&self, victim: NodeId) -> bool {
        if !self.setup.majority_may_be_lost {
            return self.has_majority_without(victim);
        }
        // Another server must remember the cluster. Otherwise, the next start would found a new one.
        let knows = |node: &Node| node.id.get() <= self.setup.founders && node.id != victim && node.is_intact();
        self.node(victim).is_intact() && self.nodes.iter().any(knows)
    }

    /// Returns whether the other servers would still be a majority without this one.
    pub(super) fn has_majority_without(&self, victim: NodeId) -> bool {
        if self.setup.runs_program {
            return self.all_groups_can_spare(victim);
        }
        // If the membership changes during the run, a group may have only three voters. If leaders replace voters, their
        // number stays as it is.
        let voters = match self.setup.autopilot.replaces_after {
            _ if self.has_operator() && !self.has_voters_to_spare() => return false,
            _ if self.setup.members_change || self.has_operator() => 3,
            Some(_) => self.setup.founders as usize,
            None => self.nodes.len(),
        };
        let bears = |group: &Group| {
            let is_lost = |node: &&Node| !node.is_intact() || group.ends.contains_key(&node.id);
            let lost = self.nodes.iter().filter(|node| node.id != victim).filter(is_lost).count();
            (lost + 1) * 2 < voters
        };
        self.node(victim).is_intact() && self.groups.iter().filter(|group| !group.is_over).all(bears)
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        let leading = self.running().into_iter().filter(|seen| seen.role == Role::Leader);
        leading.max_by_key(|seen| seen.term).map(|seen| seen.node)
    }
}
