//! Hosts tell each other that they are alive, so that the leaders of quiescent groups need not send heartbeats.
//!
//! A *pulse* says this for all groups of a host. It is sent as often as a leader sends heartbeats, to every host that
//! is a member of any of these groups. If a host receives no pulse from another one for a minimum election timeout, it
//! tells its groups that the other host is silent. It repeats this with every pulse of its own, because a group that is
//! not quiescent yet ignores it.
//!
//! A host that is alive may have stopped a group, or all its groups by a restart. So each pulse identifies the run of
//! the host and names the groups that have stopped. Groups that relied on a leader there are told that the host is
//! silent.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use litemap::LiteMap;
use raft_actor_core::{GroupId, NodeId, Settings, Time};

use crate::envelope::Pulse;

/// Maximum number of stopped groups that a pulse names, latest last. A host that has missed more than these assumes
/// that all groups have stopped.
const STOPPED_MAX: usize = 64;

/// The groups that may have stopped on another host, so that their members here can no longer assume that a leader
/// there is alive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PossiblyStoppedGroups {
    Nothing,
    These(Vec<GroupId>),
    All,
}

/// Tracks when a host sends its pulses (signs of life), what they contain, and which ones it has received from other
/// hosts.
#[derive(Debug)]
pub(super) struct Liveness {
    /// Distinguishes this run of the host from all others.
    run: u64,
    /// Number of groups that have stopped in this run.
    stops: u64,
    /// The groups that have stopped most recently, latest last.
    stopped: VecDeque<GroupId>,
    /// The timing of this host's signs of life. `None` as long as no group can become quiescent: the host then sends
    /// none.
    pace: Option<PulseTiming>,
    peers: LiteMap<NodeId, PeerLiveness>,
    /// When to send the next sign of life to other hosts.
    at: Time,
}

#[derive(Debug, Clone, Copy)]
struct PulseTiming {
    /// Time between two signs of life that this host sends.
    interval: Duration,
    /// How long another host may send nothing before it counts as silent.
    silence: Duration,
}

#[derive(Debug)]
struct PeerLiveness {
    heard_at: Time,
    /// From the peer's latest sign of life: the id of its run, and how many groups had stopped there in that run.
    said: Option<(u64, u64)>,
}

impl Liveness {
    pub(super) fn new(run: u64) -> Self {
        Self { run, stops: 0, stopped: VecDeque::new(), pace: None, peers: LiteMap::new(), at: Time::NEVER }
    }

    /// Records that a group with these settings has started here.
    pub(super) fn add_group(&mut self, settings: &Settings, now: Time) {
        if settings.quiesce_after().is_none() {
            return;
        }
        let interval = settings.heartbeat();
        let silence = settings.election_timeout_min();
        let pace = self.pace.get_or_insert(PulseTiming { interval, silence });
        *pace = PulseTiming { interval: pace.interval.min(interval), silence: pace.silence.min(silence) };
        self.at = self.at.min(now);
    }

    /// Returns the hosts that get signs of life.
    pub(super) fn peers(&self) -> BTreeSet<NodeId> {
        self.peers.keys().copied().collect()
    }

    /// Sets the other hosts that are members of any group here.
    pub(super) fn set_peers(&mut self, members: &BTreeSet<NodeId>, now: Time) {
        self.peers.retain(|peer, _| members.contains(peer));
        for peer in members {
            self.peers.entry(*peer).or_insert(PeerLiveness { heard_at: now, said: None });
        }
    }

    /// Records that a group has stopped here.
    pub(super) fn record_group_stopped(&mut self, group: GroupId, now: Time) {
        self.stops += 1;
        self.stopped.push_back(group);
        if self.stopped.len() > STOPPED_MAX {
            self.stopped.pop_front();
        }
        if self.pace.is_some() {
            // Send the next sign of life at once. If this host had the stopped group's leader, the other members have
            // to elect a new one.
            self.at = self.at.min(now);
        }
    }

    /// Returns when the next sign of life is due, and so when to call [`pulse_if_due`](Self::pulse_if_due).
    pub(super) fn next_deadline(&self) -> Time {
        self.at
    }

    /// If a sign of life is due, returns it, the hosts that it goes to, and the hosts that have been silent for too
    /// long.
    pub(super) fn pulse_if_due(&mut self, now: Time) -> Option<(Pulse, Vec<NodeId>, Vec<NodeId>)> {
        let PulseTiming { interval, silence } = self.pace?;
        if now < self.at {
            return None;
        }
        if now.since(self.at) >= silence {
            // This host was paused. The others may have sent pulses meanwhile that are still waiting to be processed,
            // so do not report any host as silent now.
            self.peers.iter_mut().for_each(|(_, peer)| peer.heard_at = now);
        }
        self.at = now.after(interval);
        let pulse = Pulse { run: self.run, stops: self.stops, stopped: self.stopped.iter().copied().collect() };
        let silent = self.peers.iter().filter(|(_, peer)| now.since(peer.heard_at) >= silence);
        let silent = silent.map(|(peer, _)| *peer).collect();
        Some((pulse, self.peers.keys().copied().collect(), silent))
    }

    /// Processes a sign of life from another host. Returns the groups that may have stopped there.
    pub(super) fn on_pulse(&mut self, from: NodeId, pulse: &Pulse, now: Time) -> PossiblyStoppedGroups {
        let Some(peer) = self.peers.get_mut(&from) else { return PossiblyStoppedGroups::Nothing };
        peer.heard_at = now;
        match peer.said.replace((pulse.run, pulse.stops)) {
            Some((run, stops)) if run == pulse.run => {
                if pulse.stops < stops {
                    // This sign of life was overtaken by a later one, so keep what the later one said.
                    peer.said = Some((run, stops));
                }
                match usize::try_from(pulse.stops.saturating_sub(stops)) {
                    Ok(0) => PossiblyStoppedGroups::Nothing,
                    Ok(news) if news <= pulse.stopped.len() => {
                        PossiblyStoppedGroups::These(pulse.stopped[pulse.stopped.len() - news..].to_vec())
                    }
                    Ok(_) | Err(_) => PossiblyStoppedGroups::All,
                }
            }
            Some(_) | None => PossiblyStoppedGroups::All,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId::new(1);
    const B: NodeId = NodeId::new(2);

    fn settings() -> Settings {
        Settings { heartbeat_ms: 100, election_timeout_ms_min: 1000, rest_after_ms: 500, ..Settings::default() }
    }

    /// Returns a host that has B as a peer and sends its first sign of life at 0 ms.
    fn host() -> Liveness {
        let mut host = Liveness::new(7);
        host.add_group(&settings(), Time::ZERO);
        host.set_peers(&[B].into(), Time::ZERO);
        host
    }

    fn pulse(run: u64, stops: u64, stopped: &[u64]) -> Pulse {
        Pulse { run, stops, stopped: stopped.iter().map(|group| GroupId::new(*group)).collect() }
    }

    #[test]
    fn no_pulses_without_quiescence() {
        let mut host = Liveness::new(7);
        host.set_peers(&[A, B].into(), Time::ZERO);
        host.add_group(&Settings { rest_after_ms: 0, ..settings() }, Time::ZERO);
        host.record_group_stopped(GroupId::new(1), Time::ZERO);
        assert_eq!(host.next_deadline(), Time::NEVER);
    }

    #[test]
    fn each_host_gets_one_pulse_per_heartbeat() {
        let mut host = host();
        host.set_peers(&[A, B].into(), Time::ZERO);
        for beat in 0..50 {
            let now = Time::from_millis(beat * 100);
            assert_eq!(host.next_deadline(), now);
            let (_, told, _) = host.pulse_if_due(now).expect("it is time");
            assert_eq!(told, [A, B]);
            assert!(host.pulse_if_due(now).is_none(), "once is enough");
        }
    }

    /// The host repeats its report that another host is silent. A single one could come before the group is quiescent,
    /// and would then be ignored.
    #[test]
    fn silent_host_is_reported_until_it_responds() {
        let mut host = host();
        let mut named = Vec::new();
        for ms in (0..3000).step_by(100) {
            if ms == 2000 {
                host.on_pulse(B, &pulse(9, 0, &[]), Time::from_millis(ms));
            }
            let (_, _, silent) = host.pulse_if_due(Time::from_millis(ms)).expect("it is time");
            named.extend(silent.iter().map(|_| ms));
        }
        assert_eq!(named, (1000..2000).step_by(100).collect::<Vec<_>>());
    }

    #[test]
    fn paused_host_reports_no_peer_as_silent() {
        let mut host = host();
        host.pulse_if_due(Time::ZERO).expect("it is time");
        let (_, _, silent) = host.pulse_if_due(Time::from_millis(60_000)).expect("it is time");
        assert_eq!(silent, []);
    }

    #[test]
    fn pulse_reports_stopped_groups() {
        let mut host = host();
        let mut hear = |run, stops, stopped: &[u64]| host.on_pulse(B, &pulse(run, stops, stopped), Time::ZERO);
        assert_eq!(hear(9, 0, &[]), PossiblyStoppedGroups::All, "it may have led groups in an earlier run");
        assert_eq!(hear(9, 0, &[]), PossiblyStoppedGroups::Nothing);
        assert_eq!(hear(9, 2, &[4, 5]), PossiblyStoppedGroups::These(vec![GroupId::new(4), GroupId::new(5)]));
        assert_eq!(hear(9, 3, &[4, 5, 6]), PossiblyStoppedGroups::These(vec![GroupId::new(6)]));
        assert_eq!(hear(9, 2, &[4, 5]), PossiblyStoppedGroups::Nothing, "overtaken");
        assert_eq!(hear(9, 3, &[4, 5, 6]), PossiblyStoppedGroups::Nothing);
        assert_eq!(hear(9, 90, &[4; STOPPED_MAX]), PossiblyStoppedGroups::All, "more than it could name");
        assert_eq!(hear(10, 90, &[4; STOPPED_MAX]), PossiblyStoppedGroups::All, "it has restarted");
    }
}
