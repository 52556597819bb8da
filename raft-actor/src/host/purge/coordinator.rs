//! Leads all hosts through the steps of a purge, in rounds.
//!
//! **A group that moves brings no old data back.** A member that is clean stays so, because it takes nothing from before its
//! snapshot. But a new member on a clean host may get old entries from a host that is not clean yet. So the purge ends only when
//! all hosts are clean in two rounds in a row, and none has started a member in between. At the end of the first of these rounds,
//! no member had old data to pass on.
//!
//! **A member that lags brings no old data back.** If a snapshot replaces the entries for which its callers wait, it sends their
//! commands again. So the pause before the second entry begins when all members have the first.
//!
//! **A host that has left is not waited for.** A host that has just started may still name a removed one. If that has never answered,
//! and no host names it any more, it is forgotten. A purge that began at this moment would not know it either.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use raft_actor_core::{GroupId, LogIndex, LogPosition, NodeId, Time};

use super::{POLL_INTERVAL, PurgingHost};
use crate::clock::millis;
use crate::envelope::purge::{GroupIndexes, PurgeProgress, PurgeReport, PurgeStep};
use crate::handle::{PurgeError, Purged};

/// The time between the two entries of a group, in which consumers read the events that the second one erases.
const GRACE: Duration = Duration::from_secs(2);
/// How long a host may be silent before the purge fails.
const SILENCE_MAX: Duration = Duration::from_secs(10);
const SILENT: &str = "it does not answer, or its build is too old to purge; start it or upgrade it. \
    If it runs, ask another node, because this one may be cut off or removed";

pub(super) async fn run(host: &PurgingHost, timeout: Duration) -> Result<Purged, PurgeError> {
    let node = host.resources.node;
    let clock = &host.resources.clock;
    let mut purge = Coordinator::new(node, host.state.next_id(), clock.now());
    let deadline = clock.now().after(timeout);
    loop {
        // The last round needs some time too, or it would report all hosts as silent.
        let left = deadline.since(clock.now()).max(10 * POLL_INTERVAL);
        let step = purge.next_step(clock.now(), left);
        let requests = purge.hosts.iter().map(async |(id, known)| {
            (*id, host.within(left, host.ask_host(&known.route, step.clone())).await.flatten())
        });
        let replies = join_all(requests).await;
        if purge.end_round(&step, replies, clock.now()) {
            crate::log::info!(%node, "a purge has erased the deleted data of all nodes");
            return Ok(Purged { groups: purge.groups().len(), hosts: purge.hosts.into_keys().collect() });
        }
        let problems = if clock.now() < deadline { purge.failures(clock.now()) } else { purge.unfinished() };
        if !problems.is_empty() {
            return Err(PurgeError::Incomplete { problems });
        }
        clock.sleep(POLL_INTERVAL).await;
    }
}

struct Coordinator {
    node: NodeId,
    id: u64,
    hosts: BTreeMap<NodeId, KnownHost>,
    entries: BTreeMap<GroupId, GroupEntries>,
}

struct KnownHost {
    route: Vec<NodeId>,
    heard_at: Time,
    is_surveyed: bool,
    /// The hosts that it has named in its last answer, or `None` if it has never answered.
    peers: Option<BTreeSet<NodeId>>,
    /// The commit index of each of its members.
    groups: BTreeMap<GroupId, LogIndex>,
    /// Its answer in the last round, and its count of starts if it was clean then.
    progress: Option<PurgeProgress>,
    clean: Option<u64>,
}

impl KnownHost {
    fn new(route: Vec<NodeId>, now: Time) -> Self {
        Self {
            route,
            heard_at: now,
            is_surveyed: false,
            peers: None,
            groups: BTreeMap::new(),
            progress: None,
            clean: None,
        }
    }
}

/// The two purge entries of a group.
#[derive(Clone, Copy, Default)]
struct GroupEntries {
    /// The next one, until it is known to be committed.
    proposed: Option<LogPosition>,
    first: Option<(LogIndex, Time)>,
    second: Option<LogIndex>,
}

impl Coordinator {
    fn new(node: NodeId, id: u64, now: Time) -> Self {
        Self { node, id, hosts: [(node, KnownHost::new(vec![node], now))].into(), entries: BTreeMap::new() }
    }

    /// Returns the groups that any host still runs.
    fn groups(&self) -> BTreeMap<GroupId, GroupEntries> {
        self.hosts.values().flat_map(|host| host.groups.keys()).map(|group| (*group, self.entries[group])).collect()
    }

    fn next_step(&self, now: Time, left: Duration) -> PurgeStep {
        if self.hosts.values().any(|host| !host.is_surveyed) {
            return PurgeStep::Survey;
        }
        let groups = self.groups();
        if groups.values().all(|entries| entries.second.is_some()) {
            let through = self.entries.iter().filter_map(|(group, entries)| Some((*group, entries.second?))).collect();
            return PurgeStep::Clean {
                purge: self.id,
                through,
                timeout_ms: millis(left).try_into().unwrap_or(u32::MAX),
            };
        }
        let lacking = groups.into_iter().filter(|(_, entries)| entries.proposed.is_none() && entries.second.is_none());
        PurgeStep::Propose(GroupIndexes::from_iter(lacking.filter_map(|(group, entries)| match entries.first {
            None => Some((group, LogIndex::ZERO)),
            Some((first, at)) => (now.since(at) >= GRACE).then_some((group, first)),
        })))
    }

    /// Returns whether the purge is complete.
    fn end_round(&mut self, step: &PurgeStep, replies: Vec<(NodeId, Option<PurgeReport>)>, now: Time) -> bool {
        let reports = || replies.iter().filter_map(|(_, report)| report.as_ref());
        // Record all proposals first. Otherwise that of a deposed leader could count as the group's next entry.
        for (group, position) in reports().flat_map(|report| &report.proposed) {
            let proposed = &mut self.entries.entry(*group).or_default().proposed;
            *proposed = (*proposed).max(Some(*position));
        }
        reports().for_each(|report| self.record_commits(report, now));
        let mut still_clean = 0;
        for (id, report) in replies {
            let host = self.hosts.get_mut(&id).expect("only known hosts are asked");
            let was_clean = host.clean.take();
            host.progress = report.as_ref().map(|report| report.progress.clone());
            let Some(report) = report else { continue };
            host.heard_at = now;
            host.groups = report.groups.into_iter().map(|(group, (_, commit))| (group, commit)).collect();
            if let PurgeProgress::Done(starts) = report.progress {
                host.is_surveyed = true;
                host.clean = matches!(step, PurgeStep::Clean { .. }).then_some(starts);
                still_clean += usize::from(was_clean.is_some() && was_clean == host.clean);
            }
            host.peers = Some(report.peers.clone());
            let route = host.route.clone();
            for peer in report.peers {
                self.hosts.entry(peer).or_insert_with(|| KnownHost::new([&route[..], &[peer]].concat(), now));
            }
        }
        self.forget_removed_hosts();
        for group in Vec::from_iter(self.hosts.values().flat_map(|host| self.lagging_groups(host))) {
            self.entries.entry(group).or_default().first.iter_mut().for_each(|(_, since)| *since = now);
        }
        still_clean == self.hosts.len()
    }

    fn forget_removed_hosts(&mut self) {
        let named = BTreeSet::from_iter(self.hosts.values().filter_map(|host| host.peers.as_ref()).flatten().copied());
        self.hosts.retain(|id, host| *id == self.node || host.peers.is_some() || named.contains(id));
    }

    /// Returns the groups whose member on this host lacks the first entry.
    fn lagging_groups(&self, host: &KnownHost) -> Vec<GroupId> {
        let lags = |group, commit| self.entries[group].first.is_some_and(|(first, _)| commit < first);
        host.groups.iter().filter(|(group, commit)| lags(*group, **commit)).map(|(group, _)| *group).collect()
    }

    fn record_commits(&mut self, report: &PurgeReport, now: Time) {
        for (group, &(term, commit)) in &report.groups {
            let entries = self.entries.entry(*group).or_default();
            // A later leader may have replaced the entry, so it is proposed again. Within its own term, none can (§5.3).
            entries.proposed.take_if(|proposed| proposed.term < term);
            match entries.proposed.take_if(|proposed| proposed.term == term && proposed.index <= commit) {
                Some(committed) if entries.first.is_none() => entries.first = Some((committed.index, now)),
                Some(committed) => entries.second = Some(committed.index),
                None => {}
            }
        }
    }

    /// Returns the problems for which it is of no use to wait.
    fn failures(&self, now: Time) -> BTreeMap<NodeId, String> {
        self.problems(&|host| match &host.progress {
            Some(PurgeProgress::Failed(reason)) => Some(reason.clone()),
            Some(PurgeProgress::Done(_) | PurgeProgress::Waiting(_)) => None,
            None => (now.since(host.heard_at) >= SILENCE_MAX).then(|| SILENT.to_owned()),
        })
    }

    /// Returns what the purge waits for when its time is over. That names at least one host.
    fn unfinished(&self) -> BTreeMap<NodeId, String> {
        let reported = self.problems(&|host| match &host.progress {
            Some(PurgeProgress::Failed(reason)) => Some(reason.clone()),
            Some(PurgeProgress::Waiting(reason)) => Some(format!("the time is over, and {reason}")),
            Some(PurgeProgress::Done(_)) => None,
            None => Some(SILENT.to_owned()),
        });
        let lagging = self.problems(&|host| {
            let group = *self.lagging_groups(host).first()?;
            Some(format!("the time is over, and {}", super::cleaning::has_not_applied(group)))
        });
        let uncommitted = self.problems(&|host| {
            let group = host.groups.keys().find(|group| self.entries[group].second.is_none())?;
            Some(format!(
                "group {group} has not committed the purge; it needs a leader, space on its disks, or a longer timeout"
            ))
        });
        let known = [reported, lagging, uncommitted].into_iter().find(|problems| !problems.is_empty());
        known
            .unwrap_or_else(|| self.problems(&|_| Some("it has not been checked yet; use a longer timeout".to_owned())))
    }

    fn problems(&self, of: &dyn Fn(&KnownHost) -> Option<String>) -> BTreeMap<NodeId, String> {
        self.hosts.iter().filter_map(|(id, host)| Some((*id, of(host)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use raft_actor_core::Term;

    use super::*;

    const NODE: NodeId = NodeId::new(1);
    const GROUP: GroupId = GroupId::new(7);

    fn report(starts: u64) -> PurgeReport {
        let (peers, groups, proposed) = Default::default();
        PurgeReport { peers, groups, proposed, progress: PurgeProgress::Done(starts) }
    }

    fn round(purge: &mut Coordinator, report: PurgeReport) -> bool {
        purge.end_round(&purge.next_step(Time::ZERO, GRACE), vec![(NODE, Some(report))], Time::ZERO)
    }

    #[test]
    fn new_member_or_host_delays_the_end() {
        let mut purge = Coordinator::new(NODE, 0, Time::ZERO);
        assert_eq!([5, 5, 6, 6].map(|starts| round(&mut purge, report(starts))), [false, false, false, true]);
        assert!(!round(&mut purge, PurgeReport { peers: [NodeId::new(2)].into(), ..report(6) }));
        assert_eq!(purge.next_step(Time::ZERO, GRACE), PurgeStep::Survey);
    }

    #[test]
    fn silent_host_fails_the_purge_only_while_another_one_names_it() {
        let silent = NodeId::new(2);
        let failures = |named_later: &[NodeId]| {
            let mut purge = Coordinator::new(NODE, 0, Time::ZERO);
            round(&mut purge, PurgeReport { peers: [silent].into(), ..report(0) });
            round(&mut purge, PurgeReport { peers: named_later.iter().copied().collect(), ..report(0) });
            Vec::from_iter(purge.failures(Time::ZERO.after(SILENCE_MAX)).into_keys())
        };
        assert_eq!((failures(&[silent]), failures(&[])), (vec![silent], vec![]));
    }

    #[test]
    fn second_entry_waits_until_all_members_have_the_first() {
        let mut purge = Coordinator::new(NODE, 0, Time::ZERO);
        let other = NodeId::new(2);
        let later = Time::ZERO.after(GRACE);
        let at = |commit| PurgeReport {
            peers: [other].into(),
            groups: [(GROUP, (Term::new(1), LogIndex::new(commit)))].into(),
            ..report(0)
        };
        let proposed = [(GROUP, LogPosition::new(Term::new(1), LogIndex::new(9)))].into();
        round(&mut purge, PurgeReport { proposed, ..at(9) });
        purge.end_round(&PurgeStep::Survey, vec![(other, Some(at(8)))], later);
        assert_eq!(purge.next_step(later, GRACE), PurgeStep::Propose(GroupIndexes::new()));
        assert_eq!(Vec::from_iter(purge.unfinished().into_keys()), [other]);
        purge.end_round(&PurgeStep::Survey, vec![(other, Some(at(9)))], later);
        assert_eq!(purge.next_step(later.after(GRACE), GRACE), PurgeStep::Propose([(GROUP, LogIndex::new(9))].into()));
    }

    #[test]
    fn entry_of_deposed_leader_is_proposed_again() {
        for (term, next) in [(1, 9), (2, 0)] {
            let mut purge = Coordinator::new(NODE, 0, Time::ZERO);
            let at = |term, commit| PurgeReport {
                groups: [(GROUP, (Term::new(term), LogIndex::new(commit)))].into(),
                ..report(0)
            };
            let proposed = [(GROUP, LogPosition::new(Term::new(1), LogIndex::new(9)))].into();
            for report in [at(1, 8), PurgeReport { proposed, ..at(1, 8) }, at(term, 9)] {
                round(&mut purge, report);
            }
            let expected = PurgeStep::Propose([(GROUP, LogIndex::new(next))].into());
            assert_eq!(purge.next_step(Time::ZERO.after(GRACE), GRACE), expected);
        }
    }
}
