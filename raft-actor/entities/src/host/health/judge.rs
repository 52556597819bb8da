//! Compares the reports of the hosts with the directory's plan. These are pure functions.
//!
//! **Only a report makes a shard healthy.** The judgement begins with the plan's list of shards, and not with what the hosts have. So a
//! shard that is gone, or whose hosts are silent, is unavailable.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raft_actor::NodeId;
use raft_actor::consensus::Precedence;
use raft_actor::internal::remote::GROUP;

use super::survey::Findings;
use super::view::{ClusterView, DirectorySummary, HostProblem, HostView, ShardProblem, ShardView};
use crate::directory::foresight::look_ahead;
use crate::directory::plan::{Health, HostStatus};
use crate::directory::room::Room;
use crate::directory::{Directory, Placement};
use crate::protocol::{EntityOptions, Halt, HostReport, Hosts, LeaderReport, MemberReport, Share, named};
use crate::routing::Router;

// These times are in election timeouts.
/// How long a leader may apply nothing while entries wait.
const STALLED_AFTER: u32 = 5;
/// How long a shard with a majority of its members may need for an election.
const DOWN_AFTER: u32 = 10;
const OLD_MESSAGE_AFTER: u32 = 30;
const OLD_MOVE_AFTER: u32 = 600;

/// Returns why a member serves nothing, and what to do.
pub(super) fn explain(halt: Halt) -> &'static str {
    match halt {
        Halt::UnknownCommand => "its build does not know a command in the log. Upgrade that host",
        Halt::Panicked => {
            "a handler has panicked, so it only votes and stores the log. Give that host a corrected build"
        }
        Halt::AwaitsRepair => "it waits for the state of a repair",
        Halt::WrongState => "its state may be wrong, so it serves nothing. The log of that host says what to do",
    }
}

/// Returns whether a member that does not work, in a shard that serves, should make its host unready.
///
/// A corrected leader halts the members of all older builds at once, and so does a repair. Their hosts still serve all calls, and the
/// upgrade has to go on. A host cannot know whether its build is the old or the new one, so a new build that panics stays ready too, and
/// `docs/deploy/upgrade.sh` has to stop its upgrade. A build that meets an unknown command at its start is unready.
fn is_fault_of_host(member: &MemberReport, share: Share) -> bool {
    match member.halt() {
        Some(Halt::Panicked | Halt::AwaitsRepair) => false,
        Some(Halt::UnknownCommand) => share != Share::Held,
        Some(Halt::WrongState) | None => true,
    }
}

/// Returns why a rollout must not go on after the host with this report, if one of its standbys says so.
fn held_up_rollout(report: &HostReport, shards: &[ShardView]) -> Option<(HostProblem, String)> {
    let reason_of = |shard: &ShardView| report.members.get(&shard.group)?.standby.as_ref()?.not_ready.as_ref();
    // The longest reason is that of a failure, and not that of a trial which still waits for its turn.
    let waiting = shards.iter().filter_map(|shard| Some((shard.shard, reason_of(shard)?)));
    let (shard, reason) = waiting.max_by_key(|(_, reason)| reason.len())?;
    Some((
        HostProblem::Standby,
        format!("the rollout must not go on, because of its standby of shard {shard}: {reason}"),
    ))
}

struct Judge<'a> {
    findings: &'a Findings,
    options: &'a EntityOptions,
    unit: Duration,
    /// The directory after the next moves.
    ahead: Directory,
    /// How many zones the hosts are in. Among hosts with a zone, each one without counts as a further zone.
    zones: usize,
}

pub(super) fn judge(findings: &Findings, options: &EntityOptions, unit: Duration) -> ClusterView {
    let directory = &*findings.directory;
    let ahead = if directory.is_balanced { directory.clone() } else { findings.look_ahead(options, findings.room()) };
    let staying = directory.hosts.iter().filter(|(host, _)| !directory.draining.contains(host));
    let zones: BTreeSet<_> = staying.map(|(host, record)| record.zone.as_ref().ok_or(host)).collect();
    let zones = if zones.iter().any(Result::is_ok) { zones.len() } else { 0 };
    let judge = Judge { findings, options, unit, ahead, zones };

    let shards: Vec<_> = (0..).zip(&directory.shards).map(|(shard, placement)| judge.shard(shard, placement)).collect();
    let leading = findings.reports().filter_map(|(host, report)| Some((report.leads_directory?, host))).max();
    let is_older = |host: &NodeId| !findings.is_silent(*host) && findings.report(*host).is_none();
    let leader_id = leading.map(|(_, host)| host).or(findings.directory_leader.filter(is_older));
    let ids: Hosts = findings.answers.keys().chain(directory.hosts.keys()).copied().collect();
    let stays = |shard: &ShardView| shard.moving_to.is_none() && judge.next_members(shard).iter().eq(&shard.voters);
    ClusterView {
        node_id: findings.asked,
        replicas: options.replicas,
        directory: DirectorySummary { group: GROUP, leader_id, voters: findings.directory_voters.clone() },
        hosts: ids.into_iter().map(|host| judge.host(host, &shards, leader_id.is_some())).collect(),
        is_settled: directory.is_founded() && shards.iter().all(|shard| shard.is_down || stays(shard)),
        shards,
    }
}

impl Findings {
    pub(crate) fn judge(&self, router: &Router) -> ClusterView {
        judge(self, &router.options, router.election_timeout())
    }

    /// Returns the hosts as the planner sees them. Only the directory's leader knows whether a silent one is dead.
    pub(crate) fn statuses(&self) -> BTreeMap<NodeId, HostStatus> {
        let health = |host| if self.is_silent(host) { Health::Silent } else { Health::Alive };
        let describe = |&host: &NodeId| {
            let priority = self.precedences.get(&host).unwrap_or(&Precedence::HIGHEST).priority;
            (host, HostStatus { health: health(host), address: String::new(), priority })
        };
        self.answers.keys().map(describe).collect()
    }

    pub(crate) fn look_ahead(&self, options: &EntityOptions, room: Room) -> Directory {
        look_ahead(&self.directory, &self.statuses(), options, &room)
    }
}

/// What the hosts say of one shard.
struct ShardReports<'a> {
    placement: &'a Placement,
    members: BTreeMap<NodeId, &'a MemberReport>,
    leader: Option<(NodeId, &'a LeaderReport)>,
}

impl Judge<'_> {
    fn next_members(&self, shard: &ShardView) -> &Hosts {
        self.ahead.shards[shard.shard as usize].planned()
    }

    fn shard(&self, shard: u32, placement: &Placement) -> ShardView {
        let findings = self.findings;
        let group = placement.group;
        let reports = ShardReports {
            placement,
            members: findings.members_of(group).collect(),
            leader: findings.leader_of(group),
        };
        let leader = reports.leader.map(|(_, leader)| leader);
        let summary = leader.and_then(|leader| leader.summary.as_ref());
        let hosts = placement.members.iter().chain(leader.into_iter().flat_map(|leader| &leader.in_step));
        let present: Hosts = hosts.copied().filter(|host| self.is_present(*host, &reports)).collect();
        let those_that = |has: fn(&MemberReport) -> bool| -> Hosts {
            present.iter().copied().filter(|host| reports.members.get(host).is_none_or(|member| has(member))).collect()
        };
        let working = those_that(MemberReport::works);
        let applying = those_that(MemberReport::serves);
        let standbys = reports.members.iter().filter_map(|(host, member)| Some((*host, member.standby.as_ref()?)));
        let (build_in_charge, switch_waits) = match leader {
            Some(leader) => (leader.in_charge.clone(), leader.switch_waits.clone()),
            None => (standbys.clone().find_map(|(_, standby)| standby.in_charge.clone()), None),
        };
        // A move that is complete has no need of the member that it has replaced.
        let is_needed =
            |host: &&NodeId| leader.is_none_or(|leader| leader.voter_sets.iter().any(|set| set.contains(host)));
        let zone = |host: &NodeId| findings.directory.hosts.get(host)?.zone.clone();
        let moving_for = findings.reports().filter_map(|(_, report)| report.moves.get(&shard).copied()).max();
        let oldest = self.oldest_message(&reports);
        let mut view = ShardView {
            shard,
            group,
            leader_id: reports.leader.map(|(host, _)| host),
            voters: placement.members.iter().copied().collect(),
            missing: placement.members.difference(&working).filter(is_needed).copied().collect(),
            zones: Vec::from_iter(BTreeSet::from_iter(placement.members.iter().filter_map(zone))),
            moving_to: placement.target.as_ref().map(|target| target.iter().copied().collect()),
            moving_for: placement.target.as_ref().map(|_| moving_for.unwrap_or_default()),
            entities: summary.map(|summary| summary.entities),
            size_bytes: leader.and_then(|leader| leader.size_bytes),
            calls_per_second: leader.and_then(|leader| leader.calls_per_second),
            waiting_messages: summary.map(|summary| summary.waiting_messages),
            set_aside_messages: summary.map(|summary| summary.set_aside_messages),
            oldest_message_age: oldest.map(|(age, _)| age),
            oldest_message_to: oldest.map(|(_, to)| to),
            build_in_charge,
            standbys: standbys.map(|(host, _)| host).collect(),
            switch_waits,
            available: true,
            problems: Vec::new(),
            detail: None,
            present,
            applying,
            is_down: false,
        };
        let outage = self.outage(&view, &reports);
        let is_leaderless = outage.as_ref().is_some_and(|(problem, _)| *problem <= ShardProblem::Stalled);
        let is_stuck = view
            .applying
            .iter()
            .all(|host| reports.members.get(host).is_none_or(|member| member.stuck_for >= self.unit * DOWN_AFTER));
        view.is_down =
            is_leaderless && placement.is_founded() && (is_stuck || 2 * view.present.len() <= view.voters.len());
        view.available = outage.is_none();
        let (problems, details): (_, Vec<_>) = outage.into_iter().chain(self.flaws(&view, &reports)).unzip();
        ShardView { problems, detail: details.into_iter().next(), ..view }
    }

    fn is_present(&self, host: NodeId, reports: &ShardReports<'_>) -> bool {
        let votes = match self.findings.report(host) {
            Some(report) => {
                !report.is_disk_full
                    && !report.disk_hangs
                    && reports.members.get(&host).is_some_and(|member| member.failure.is_none() && member.has_data())
            }
            None => !self.findings.is_silent(host),
        };
        votes
            && !reports.placement.lost.contains(&host)
            && reports.leader.is_none_or(|(_, leader)| leader.in_step.contains(&host))
    }

    /// A member that is behind may hold messages that have long arrived. One that has restarted has forgotten their ages.
    fn oldest_message(&self, ShardReports { members, leader, .. }: &ShardReports<'_>) -> Option<(Duration, u32)> {
        if leader.and_then(|(_, leader)| leader.summary.as_ref()).is_some_and(|summary| summary.waiting_messages == 0) {
            return None;
        }
        let latest =
            leader.map(|(_, leader)| leader.settled).or(members.values().map(|member| member.applied).max())?;
        members.values().filter(|member| member.applied >= latest).filter_map(|member| member.oldest_message).max()
    }

    /// Returns why a shard takes no calls.
    fn outage(&self, view: &ShardView, reports: &ShardReports<'_>) -> Option<(ShardProblem, String)> {
        if !reports.placement.is_founded() {
            return Some((ShardProblem::NoLeader, "it is being founded".to_owned()));
        }
        let Some((host, leader)) = reports.leader else { return Some(self.why_leaderless(view, reports)) };
        let is_low = |host: &&NodeId| self.findings.report(**host).is_some_and(|report| report.is_disk_low);
        let is_full = |host: &&NodeId| self.findings.report(**host).is_some_and(|report| report.is_disk_full);
        Some(if is_low(&&host) || 2 * view.voters.iter().filter(is_full).count() >= view.voters.len() {
            let hosts = named("host", view.voters.iter().filter(is_low));
            (ShardProblem::DiskFull, format!("the disk is nearly full on {hosts}. Free some space, or add a host"))
        } else if reports.members.get(&host).is_some_and(|member| member.stuck_for >= self.unit * STALLED_AFTER) {
            (
                ShardProblem::Stalled,
                format!("its leader, host {host}, applies nothing. A disk may hang, or a handler may not return"),
            )
        } else if leader.summary.as_ref()?.stage.is_restoring() {
            (ShardProblem::Restoring, "it serves only when raftctl restore has succeeded".to_owned())
        } else {
            return None;
        })
    }

    fn why_leaderless(
        &self,
        view: &ShardView,
        ShardReports { members, placement, .. }: &ShardReports<'_>,
    ) -> (ShardProblem, String) {
        let failure = members.iter().find_map(|(host, member)| Some((host, member.failure.as_ref()?)));
        let halts = members.iter().filter_map(|(host, member)| Some((host, member.halt()?)));
        let is_gone = |host: &&NodeId| placement.lost.contains(host);
        if let Some((host, reason)) = failure {
            (ShardProblem::Stopped, format!("it has stopped on host {host}: {reason}"))
        } else if let Some((host, halt)) = halts.min_by_key(|(_, halt)| *halt != Halt::WrongState) {
            (ShardProblem::CannotApply, format!("on host {host}, {}", explain(halt)))
        } else if view.voters.iter().all(|host| self.findings.report(*host).is_some())
            && !members.values().any(|member| member.has_data())
        {
            (
                ShardProblem::Lost,
                "no host has a copy of it. Restore a backup, or keep the other shards with raftctl backup --salvage"
                    .to_owned(),
            )
        } else if 2 * view.voters.iter().filter(is_gone).count() >= view.voters.len() {
            let hosts = named("host", view.voters.iter().filter(is_gone));
            (
                ShardProblem::NoLeader,
                format!("its copies on {hosts} are gone, and the others are no majority. Run raftctl backup --salvage"),
            )
        } else if 2 * view.present.len() <= view.voters.len() {
            let hosts = named("host", &view.missing);
            let advice = "Start what is down. If the disks are gone, run raftctl backup --salvage";
            (ShardProblem::NoLeader, format!("it has no majority without its members on {hosts}. {advice}"))
        } else if view.applying.is_empty()
            && let Some(reason) = members
                .values()
                .filter_map(|member| member.standby.as_ref()?.not_ready.as_ref())
                .max_by_key(|text| text.len())
        {
            (ShardProblem::CannotApply, format!("all its members are standbys: {reason}"))
        } else {
            (
                ShardProblem::NoLeader,
                "its members run, and have elected no leader. If that lasts, check the links between them".to_owned(),
            )
        }
    }

    /// Returns how a shard differs from the plan, apart from an outage.
    fn flaws(&self, view: &ShardView, reports: &ShardReports<'_>) -> Vec<(ShardProblem, String)> {
        let mut flaws = Vec::new();
        let members = view.voters.len();
        let replicas = self.options.replicas;
        if let Some((_, leader)) = reports.leader.filter(|(_, leader)| !leader.diverged.is_empty()) {
            let hosts = named("host", &leader.diverged);
            flaws.push((ShardProblem::Diverged, format!("its state differs on {hosts}. Run raftctl check")));
        }
        let is_short = (1..replicas).contains(&members);
        if !view.missing.is_empty() {
            let hosts = named("host", &view.missing);
            flaws.push((
                ShardProblem::MemberMissing,
                format!("its member is silent, lost, stopped, halted or far behind on {hosts}"),
            ));
        } else if is_short && self.findings.directory.is_balanced {
            let detail =
                format!("it has {members} of {replicas} members, and no further host answers and has room. Add a host");
            flaws.push((ShardProblem::TooFewHosts, detail));
        } else if is_short {
            flaws.push((
                ShardProblem::MemberMissing,
                format!("it has {members} of {replicas} members, and waits to be rebuilt"),
            ));
        }
        if view.zones.len() < self.zones.min(members) {
            let advice = "Give each host the label zone, and each zone a host that answers and has room";
            flaws.push((
                ShardProblem::TooFewZones,
                format!("its {members} members are in {} known zones. {advice}", view.zones.len()),
            ));
        }
        if let Some((age, to)) = view.oldest_message_age.zip(view.oldest_message_to)
            && age >= self.unit * OLD_MESSAGE_AFTER
        {
            let detail = format!(
                "a message has waited for {} s for shard {to}. raftctl messages lists what waits",
                age.as_secs()
            );
            flaws.push((ShardProblem::OldMessage, detail));
        }
        if let Some(age) = view.moving_for.filter(|age| *age >= self.unit * OLD_MOVE_AFTER) {
            let hosts = named("host", reports.placement.planned());
            flaws.push((
                ShardProblem::OldMove,
                format!("it has been moving to {hosts} for {} s. Their logs say why", age.as_secs()),
            ));
        }
        flaws
    }

    fn host(&self, id: NodeId, shards: &[ShardView], has_directory: bool) -> HostView {
        let findings = self.findings;
        let report = self.findings.report(id);
        let lack = report.and_then(|report| self.lack_of_share(id, report, shards, has_directory));
        let failures = report.into_iter().flat_map(|report| {
            shards.iter().filter(|shard| shard.available && shard.voters.contains(&id)).filter_map(|shard| {
                let member = report.members.get(&shard.group).filter(|member| !member.works())?;
                let reason = member.failure.as_deref().or(member.halt().map(explain))?;
                let detail = format!("its member of shard {} has failed: {reason}", shard.shard);
                Some((is_fault_of_host(member, report.share), detail))
            })
        });
        let failure = failures.min_by_key(|(is_own_fault, _)| !is_own_fault);
        let has_own_fault = failure.as_ref().is_some_and(|(is_own_fault, _)| *is_own_fault);
        let has_missing_share = report.is_some_and(|report| report.share != Share::Held);
        let problems = [
            findings
                .is_silent(id)
                .then(|| (HostProblem::Silent, "it does not answer. Start it, or remove it".to_owned())),
            failure.map(|(_, detail)| (HostProblem::MemberFailed, detail)),
            report
                .filter(|report| report.disk_hangs)
                .map(|_| (HostProblem::DiskHangs, "its disk does not confirm writes".to_owned())),
            report
                .filter(|report| report.is_disk_low)
                .map(|_| (HostProblem::DiskFull, "its disk is nearly full. Free some space".to_owned())),
            if has_missing_share { report.and_then(|report| held_up_rollout(report, shards)) } else { None },
            if has_missing_share { lack.clone().map(|lack| (HostProblem::Rebuilding, lack)) } else { None },
        ];
        let (problem, detail) = problems.into_iter().flatten().next().unzip();
        let draining = findings.directory.draining.contains(&id);
        let draining_for = findings.reports().filter_map(|(_, report)| report.drains.get(&id).copied()).max();
        HostView {
            id,
            zone: findings.directory.hosts.get(&id).and_then(|record| record.zone.clone()),
            answers: !findings.is_silent(id),
            draining,
            draining_for: draining.then(|| draining_for.unwrap_or_default()),
            disk_free_bytes: report.and_then(|report| report.free_bytes),
            shards: shards.iter().filter(|shard| shard.voters.contains(&id)).count(),
            leads: shards.iter().filter(|shard| shard.leader_id == Some(id)).count(),
            reached_through: findings.relays.get(&id).copied(),
            cut_from: report.map(|report| report.cut_from.clone()).unwrap_or_default(),
            problem,
            detail,
            lacks_share: lack.is_some(),
            has_own_fault,
        }
    }

    /// Returns what a host has yet to receive. A shard that is down cannot be received, so it does not count.
    fn lack_of_share(
        &self,
        id: NodeId,
        report: &HostReport,
        shards: &[ShardView],
        has_directory: bool,
    ) -> Option<String> {
        let directory = &self.findings.directory;
        if directory.hosts.get(&id).is_some_and(|record| Some(record.disk) != report.disk) {
            return Some("it has a new disk. Unless it is being added at this moment, run raftctl add".to_owned());
        }
        if !directory.hosts.contains_key(&id) || (has_directory && !report.is_current) {
            return Some("it has yet to catch up with the directory of the shards".to_owned());
        }
        if !directory.is_founded() {
            return Some("the shards are not founded yet".to_owned());
        }
        let holds = |shard: &ShardView| {
            let settled = self.findings.leader_of(shard.group).map(|(_, leader)| leader.settled);
            let has_caught_up = report.members.get(&shard.group).zip(settled).is_some_and(|(own, settled)| {
                // A member that has panicked gets no further with this build. It is present only if it has stored the log.
                let is_up_to_date =
                    if own.standby.is_some() { !own.holds_up_rollout() } else { own.applied >= settled };
                own.halt() == Some(Halt::Panicked) || (own.works() && is_up_to_date)
            });
            has_caught_up && shard.voters.contains(&id) && shard.present.contains(&id)
        };
        let movable = shards.iter().filter(|shard| !shard.is_down);
        let is_due = |shard: &&ShardView| self.next_members(shard).contains(&id) && !holds(shard);
        // A host with a new disk has cost the shards a member. Some are rebuilt on other hosts, and none of those may stop before that.
        let is_short = |shard: &&ShardView| {
            let placement = &directory.shards[shard.shard as usize];
            report.share == Share::New
                && placement.members.difference(&placement.lost).count() < self.next_members(shard).len()
        };
        if movable.clone().any(|shard| is_due(&shard)) {
            Some(format!(
                "it has yet to catch up with {}",
                named("shard", movable.filter(is_due).map(|shard| shard.shard))
            ))
        } else {
            let short: Vec<_> = movable.filter(is_short).map(|shard| shard.shard).collect();
            (!short.is_empty())
                .then(|| format!("it is new, and a member has yet to be rebuilt for {}", named("shard", short)))
        }
    }
}
