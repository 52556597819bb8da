//! Watches the hosts from the directory's leader, and carries out what the [`Planner`] decides.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{Either, join_all, select};
use raft_actor::consensus::Time;
use raft_actor::internal::HostExtension;
use raft_actor::{DesiredMembership, NodeId, Role, Status, Term};

use super::absences::Absences;
use super::health::large_packets;
use super::health::survey::Findings;
use crate::directory::plan::{Health, HostStatus, Planner};
use crate::directory::room::Room;
use crate::directory::{Directory, DirectoryCommand, Plan};
use crate::protocol::{HostRequest, Hosts, named};
use crate::routing::Router;
use crate::routing::links::Way;

// These times are in election timeouts.
/// How long the hosts' reports of their disks count.
const ROOM_KNOWN_FOR: u32 = 2;
/// How long a plan that lacks room waits before it is tried again.
const RETRY_AFTER: u32 = 5;
/// How long the founding waits for the [awaited hosts](crate::EntityOptions::await_hosts).
const FOUNDING_WAITS: u32 = 30;
/// Maximum pause between two hand-overs because of a cut link.
const HAND_OVER_PAUSE_MAX: u32 = 64;

pub(super) async fn run(router: &Router) {
    let mut status = router.directory.raft.watch();
    let mut hand_overs = HandOvers::default();
    while let Ok(leading) = status.leading().await {
        let has_ended = status.wait_for(|now| now.role != Role::Leader || now.term != leading.term);
        if let Either::Left((Err(_stopped), _)) =
            select(Box::pin(has_ended), Box::pin(lead(router, leading.term, &mut hand_overs))).await
        {
            return;
        }
    }
}

/// This host's recent attempts to hand over the directory. Each voter may be cut from some host, so the pauses between them grow.
#[derive(Default)]
struct HandOvers {
    count: u32,
    last_at: Time,
}

impl HandOvers {
    fn recent(&self, now: Time, unit: Duration) -> u32 {
        if now.since(self.last_at) < unit * 4 * HAND_OVER_PAUSE_MAX { self.count } else { 0 }
    }

    fn record(&mut self, now: Time, unit: Duration) {
        *self = Self { count: self.recent(now, unit).saturating_add(1), last_at: now };
    }

    fn next_at(&self, now: Time, unit: Duration) -> Time {
        now.after(unit * 2u32.saturating_pow(self.recent(now, unit)).min(HAND_OVER_PAUSE_MAX))
    }
}

async fn lead(router: &Router, term: Term, hand_overs: &mut HandOvers) {
    let raft = &router.directory.raft;
    let options = &router.options;
    let unit = router.election_timeout();
    let mut absences = Absences::inherit(router);
    let mut checked_at = router.now();
    let elected_at = router.now();
    let mut needs_no_plan = None;
    let mut retry_at = Time::NEVER;
    let mut disks = None;
    let any_room = Room::default();
    let mut leaving = (Hosts::new(), elected_at);
    let mut hand_over_at = hand_overs.next_at(elected_at, unit);
    loop {
        // Read the members after the directory, so that they include each host that was added before this revision.
        let directory = router.directory.latest();
        let status = raft.status();
        let now = router.now();
        absences.update(&status, &directory, now.since(std::mem::replace(&mut checked_at, now)), unit);
        let mut hosts = absences.hosts(&status, unit, options.rebuild_after);
        avoid_hosts(&mut hosts, &large_packets::affected_hosts(router));
        if status.role == Role::Leader {
            absences.share(router, &status);
            replace_dead_learner(router, &status, &hosts).await;
            let cut = hosts_behind_cut_links(router, &hosts);
            if now >= hand_over_at && !cut.is_empty() {
                hand_overs.record(now, unit);
                hand_over(router, &status, &hosts, &cut).await;
                hand_over_at = hand_overs.next_at(router.now(), unit);
            }
        }
        let facts = (directory.revision, hosts, status.voters.clone(), status.changing_to.clone());
        if status.role == Role::Leader && (needs_no_plan.as_ref() != Some(&facts) || now >= retry_at) {
            let planner = Planner::new(&directory, &facts.1, options, &any_room);
            let has_right_members =
                adjust_directory(router, &planner, &status, &directory, &facts.1, &mut leaving).await;
            let mut plan = planner.plan();
            retry_at = Time::NEVER;
            if plan.as_ref().is_some_and(sends_shards) {
                retry_at = now.after(unit * RETRY_AFTER);
                plan = plan_with_room(router, &directory, facts.1.clone(), &mut disks).await;
            }
            match plan {
                Some(_) if directory.shards.is_empty() && !may_found(router, &directory, elected_at).await => {}
                Some(plan) => {
                    for (shard, next) in
                        plan.changed.iter().filter(|(_, next)| next.is_founded() && next.target.is_some())
                    {
                        crate::log::info!(shard, from = ?next.members, to = ?next.planned(), "a shard moves");
                    }
                    // A plan that is lost is made again.
                    let _ = raft.write_as_leader(term, DirectoryCommand::Plan(plan)).await;
                }
                None => needs_no_plan = has_right_members.then_some(facts),
            }
        }
        router.sleep(unit / 50).await;
        router.within(unit / 4, router.directory.changed_since(&directory)).await;
    }
}

/// Keeps further shards and all leaderships away from these hosts, unless no other host is alive. They stay members, because they still
/// store entries.
fn avoid_hosts(hosts: &mut BTreeMap<NodeId, HostStatus>, avoided: &Hosts) {
    if avoided.is_empty() || hosts.iter().all(|(id, host)| avoided.contains(id) || host.health != Health::Alive) {
        return;
    }
    for (id, host) in hosts {
        if avoided.contains(id) {
            host.health = host.health.max(Health::Silent);
            host.priority = 0;
        } else {
            host.priority = host.priority.saturating_add(1);
        }
    }
}

fn sends_shards(plan: &Plan) -> bool {
    plan.changed.iter().any(|(_, next)| next.is_founded() && !next.planned().is_subset(&next.members))
}

/// Plans with what the hosts say of their disks. `known` keeps their last reports. A host that gives none counts as late.
async fn plan_with_room(
    router: &Router,
    directory: &Directory,
    mut hosts: BTreeMap<NodeId, HostStatus>,
    known: &mut Option<(Findings, Time)>,
) -> Option<Plan> {
    let unit = router.election_timeout();
    let alive: Hosts = hosts.iter().filter(|(_, host)| host.health == Health::Alive).map(|(id, _)| *id).collect();
    let is_recent = |(findings, at): &(Findings, Time)| {
        router.now().since(*at) < unit * ROOM_KNOWN_FOR && alive.iter().all(|host| !findings.is_silent(*host))
    };
    if !known.as_ref().is_some_and(is_recent) {
        *known = Some((Findings::of(router, alive, unit).await, router.now()));
    }
    let (findings, _) = known.as_ref()?;
    for (_, host) in hosts.iter_mut().filter(|(id, _)| findings.is_silent(**id)) {
        host.health = host.health.max(Health::Late);
    }
    Planner::new(directory, &hosts, &router.options, &findings.room()).plan()
}

async fn may_found(router: &Router, directory: &Directory, elected_at: Time) -> bool {
    let admin = router.directory.raft.admin();
    let mut missing = router.options.awaited_hosts.clone();
    missing.retain(|host| !directory.hosts.contains_key(host));
    let waited = router.now().since(elected_at);
    if waited >= router.election_timeout() * FOUNDING_WAITS {
        let is_alone = directory.hosts.len() < router.options.replicas.min(2);
        let joining = admin.joining();
        missing.retain(|host| is_alone && joining.iter().any(|waiting| waiting.node_id == *host));
        if !missing.is_empty() {
            crate::log::warn!(
                "the shards would have a single copy, so they wait for {}; run raftctl add",
                named("host", &missing)
            );
            router.within(router.election_timeout() * FOUNDING_WAITS, router.directory.changed_since(directory)).await;
        }
    }
    // New shards must not begin under the old rules only because a founder is down.
    missing.is_empty() && HostExtension::settle_revision(&admin).await
}

/// Returns the silent hosts that others reach.
fn hosts_behind_cut_links(router: &Router, hosts: &BTreeMap<NodeId, HostStatus>) -> Vec<NodeId> {
    let silent: Hosts = hosts.iter().filter(|(_, host)| host.health >= Health::Silent).map(|(id, _)| *id).collect();
    silent.iter().filter(|host| router.links.way(**host) == Way::Direct).for_each(|host| router.links.doubt(*host));
    router.links.detoured().into_iter().filter(|host| silent.contains(host)).collect()
}

/// Hands the leadership to a voter that reaches the hosts in `cut`. They would otherwise get no further plans, and count as dead.
async fn hand_over(router: &Router, status: &Status, hosts: &BTreeMap<NodeId, HostStatus>, cut: &[NodeId]) {
    let unit = router.election_timeout();
    let is_alive = |host: &NodeId| hosts.get(host).is_some_and(|host| host.health == Health::Alive);
    let mut voters = Vec::from_iter(status.voters.iter().filter(|voter| **voter != router.node && is_alive(voter)));
    voters.sort_by_key(|voter| Reverse(status.precedence(**voter)));
    for voter in voters {
        let pings = join_all(cut.iter().map(|host| router.tell_host(*voter, HostRequest::PingOther(*host), unit)));
        if router
            .within(unit, pings)
            .await
            .is_some_and(|outcomes| outcomes.iter().all(|outcome| matches!(outcome, Ok(Ok(_)))))
        {
            crate::log::warn!(
                "this host cannot reach {}, so it lets host {voter} lead the directory",
                named("host", cut)
            );
            // A failure is noticed in the next round.
            let _ = router.directory.raft.with_timeout(2 * unit).transfer_leadership(*voter).await;
            break;
        }
    }
}

/// Lets a host that waits take the place of a dead learner. The directory replaces a dead voter itself, like any group.
async fn replace_dead_learner(router: &Router, status: &Status, hosts: &BTreeMap<NodeId, HostStatus>) {
    let is_dead = |host: &&NodeId| hosts.get(host).is_some_and(|host| host.health == Health::Dead);
    if !router.options.takes_spares || status.changing_to.is_some() {
        return;
    }
    let Some(dead) = status.learners.iter().find(is_dead) else { return };
    let admin = router.directory.raft.admin().with_timeout(2 * router.election_timeout());
    let mut waiting = admin.joining().into_iter().filter(|host| host.is_reached && !host.address.is_empty());
    let Some(spare) = waiting.find(|host| !hosts.contains_key(&host.node_id)) else { return };
    let voters = DesiredMembership::of_voters(status.voters.clone());
    let learners = status.learners.iter().copied().filter(|host| host != dead).chain([spare.node_id]);
    let wanted = voters.clone().learners(learners).address(spare.node_id, &spare.address);
    if admin.replace_membership(voters.learners(status.learners.clone()), wanted).await.is_ok() {
        crate::log::warn!("host {} takes the place of host {dead}, which is dead", spare.node_id);
    }
}

/// Gives the directory the voters that it should have, and removes drained hosts. Returns whether there was nothing to do.
async fn adjust_directory(
    router: &Router,
    planner: &Planner<'_>,
    status: &Status,
    directory: &Directory,
    hosts: &BTreeMap<NodeId, HostStatus>,
    (leaving, since): &mut (Hosts, Time),
) -> bool {
    let (voters, learners) = planner.directory_members(&status.voters, router.node);
    let (next_voters, next_learners) = status.members_after_change();
    let leaves = |host: &&NodeId| {
        !voters.contains(host)
            && !learners.contains(host)
            && hosts.get(host).is_some_and(|it| it.health == Health::Alive)
    };
    if std::mem::replace(leaving, directory.draining.iter().filter(leaves).copied().collect()) != *leaving {
        *since = router.now();
    }
    // Leave a change alone while the hosts that it waits for may catch up.
    let may_catch_up = |host: &NodeId| {
        !directory.draining.contains(host) && hosts.get(host).is_none_or(|host| host.health != Health::Dead)
    };
    let is_changing = status.changing_to.is_some()
        && next_voters.iter().all(|host| status.voters.contains(host) || may_catch_up(host));
    if is_changing || voters.is_empty() || (voters.iter().eq(next_voters) && learners.iter().eq(next_learners)) {
        return true;
    }
    // A removed host could not report the jobs that it still runs.
    let grace = router.host.workers().grace().saturating_add(router.election_timeout());
    if !leaving.is_empty() && !router.options.jobs.is_empty() && router.now().since(*since) < grace {
        return false;
    }
    // A new leader may not have applied yet that a host was added again.
    if router.directory.linearizable().await.is_ok_and(|latest| latest.draining == directory.draining) {
        let former = DesiredMembership::of_voters(next_voters.to_vec()).learners(next_learners.to_vec());
        let admin = router.directory.raft.admin().with_timeout(2 * router.election_timeout());
        if let Err(error) =
            admin.replace_membership(former, DesiredMembership::of_voters(voters).learners(learners)).await
        {
            crate::log::debug!(%error, "the members of the directory stay as they are for now");
        }
    }
    false
}
