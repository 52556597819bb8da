//! Counts, on the directory's leader, for how long each host has been absent.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_actor::consensus::Time;
use raft_actor::{LogIndex, NodeId, Status};

use crate::directory::Directory;
use crate::directory::plan::{Health, HostStatus};
use crate::protocol::{HostRequest, Hosts};
use crate::routing::Router;

/// How many election timeouts a host may be late before it counts as silent.
const SILENT_AFTER: u32 = 5;
/// For how many election timeouts a new leader trusts what its predecessor has said.
const INHERITED_FOR: u32 = 30;

/// For how long each host has not kept up with the directory.
#[derive(Default)]
pub(super) struct Absences {
    absent_for: BTreeMap<NodeId, Duration>,
    /// What earlier leaders have counted. The host may have returned since, so it adds only once this leader finds the host silent.
    inherited: BTreeMap<NodeId, Duration>,
    /// Of which hosts the others were last told, and when.
    shared: Option<(Hosts, Time)>,
    /// Each host has to hold the first of these entries. The second takes its place after two election timeouts.
    expected: [LogIndex; 2],
    expected_for: Duration,
}

impl Absences {
    pub(super) fn inherit(router: &Router) -> Self {
        let told = router.health.lock().absences.take();
        let recent = told.filter(|(_, at)| router.now().since(*at) < router.election_timeout() * INHERITED_FOR);
        Self { inherited: recent.map(|(absences, _)| absences).unwrap_or_default(), ..Self::default() }
    }

    fn total(&self, host: NodeId, own: Duration) -> Duration {
        own.saturating_add(self.inherited.get(&host).copied().unwrap_or_default())
    }

    /// Tells the voters of silent hosts, now and then, and whenever these are others.
    pub(super) fn share(&mut self, router: &Router, status: &Status) {
        let now = router.now();
        let silent_after = router.election_timeout() * SILENT_AFTER;
        let totals = self.absent_for.iter().map(|(host, own)| (*host, self.total(*host, *own)));
        let silent: BTreeMap<_, _> = totals.filter(|(_, total)| *total >= silent_after).collect();
        let is_known = |(hosts, at): &(Hosts, Time)| {
            silent.keys().eq(hosts) && (hosts.is_empty() || now.since(*at) < silent_after)
        };
        if !self.shared.as_ref().is_some_and(is_known) {
            self.shared = Some((silent.keys().copied().collect(), now));
            for voter in &status.voters {
                drop(router.tell_host(*voter, HostRequest::Absences(silent.clone()), silent_after));
            }
        }
    }

    /// A host whose disk is full or hangs may still answer. So it also has to store the directory's entries.
    pub(super) fn update(&mut self, status: &Status, directory: &Directory, elapsed: Duration, unit: Duration) {
        // If this process was paused, it could not have heard the others.
        let elapsed = elapsed.min(unit);
        self.expected_for += elapsed;
        if self.expected_for >= 2 * unit {
            self.expected = [self.expected[1], status.commit_index];
            self.expected_for = Duration::ZERO;
        }
        let keeps_up = |host: &NodeId| {
            let answers = |silence: Option<Duration>| status.rests || silence.is_some_and(|silence| silence < unit);
            directory.hosts.contains_key(host)
                && status
                    .peers
                    .get(host)
                    .is_none_or(|peer| answers(peer.last_contact) && peer.match_index >= self.expected[0])
        };
        let absent = status.addresses.keys().filter(|host| !keeps_up(host));
        self.absent_for = absent
            .map(|host| (*host, self.absent_for.get(host).map_or(Duration::ZERO, |before| *before + elapsed)))
            .collect();
        self.inherited.retain(|host, _| self.absent_for.contains_key(host));
    }

    pub(super) fn hosts(
        &self,
        status: &Status,
        unit: Duration,
        rebuild_after: Duration,
    ) -> BTreeMap<NodeId, HostStatus> {
        let health = |host: &NodeId| match self.absent_for.get(host) {
            None => Health::Alive,
            Some(time) if *time < unit * SILENT_AFTER => Health::Late,
            Some(time) if self.total(*host, *time) < rebuild_after => Health::Silent,
            Some(_) => Health::Dead,
        };
        let describe = |(host, address): (&NodeId, &String)| {
            let priority = status.precedence(*host).priority;
            (*host, HostStatus { health: health(host), address: address.clone(), priority })
        };
        status.addresses.iter().map(describe).collect()
    }
}
