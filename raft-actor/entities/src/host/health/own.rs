//! Watches this host's members, and makes its [report](HostReport). That wakes no quiescent group.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use raft_actor::consensus::{DiskSpace, PeerState, Time};
use raft_actor::handle::FaultCause;
use raft_actor::internal::HostExtension;
use raft_actor::{GroupId, LogIndex, RaftAdmin, RaftHost, Role, Status};

use crate::directory::shard_of_group;
use crate::protocol::{
    HostReport, Hosts, LeaderReport, MemberReport, ReportRequest, ShardAnswer, ShardQuery, StandbyReport, decode_reply,
    encode,
};
use crate::routing::Router;
use crate::routing::leading::{is_standby, leads_in_charge};
use crate::routing::observations::{MemberHistory, Observations};

/// Over how many looks the calls are averaged. There is one look in each election timeout.
const RATE_LOOKS: usize = 5;
const TEXT_CHARS_MAX: usize = 1_000;
const ASKERS_MAX: usize = 1_024;

pub(super) fn members_of(host: &RaftHost) -> Vec<RaftAdmin> {
    host.admins().into_iter().filter(|member| shard_of_group(member.group()).is_some()).collect()
}

/// Returns since when each of these keys has been present at every look.
fn keep_times<K: Ord>(before: &BTreeMap<K, Time>, keys: impl Iterator<Item = K>, now: Time) -> BTreeMap<K, Time> {
    keys.map(|key| (before.get(&key).copied().unwrap_or(now), key)).map(|(since, key)| (key, since)).collect()
}

/// Lets the disk confirm a write, and returns why it has not. A caller chooses the patience, so only a long one can prove that it hangs.
pub(crate) async fn check_disk(router: &Router, patience: Duration) -> Result<(), String> {
    // That check needs a thread.
    let check = async {
        if router.host.is_on_one_thread() { Ok(()) } else { router.directory.raft.admin().check_disk().await }
    };
    let outcome = router.within(patience, check).await;
    let mut own = router.health.lock();
    match &outcome {
        None if patience < router.election_timeout() => own.is_disk_of_interest = true,
        outcome => own.disk_hangs = !matches!(outcome, Some(Ok(()))),
    }
    match outcome {
        Some(outcome) => outcome.map_err(|error| error.to_string()),
        None => Err(format!("the disk of its data directory has not confirmed a write within {patience:?}")),
    }
}

/// A disk that hangs shows in no member of an idle shard. So it is checked as long as anybody asks for reports.
async fn watch_disk(router: &Router) {
    let unit = router.election_timeout();
    loop {
        router.sleep(2 * unit).await;
        let (hangs, is_of_interest) = {
            let own = &mut *router.health.lock();
            (own.disk_hangs, std::mem::take(&mut own.is_disk_of_interest))
        };
        if hangs || is_of_interest {
            let _ = check_disk(router, if hangs { unit / 2 } else { 3 * unit }).await;
        }
    }
}

pub(crate) async fn watch(host: &RaftHost, router: &Router) {
    router.health.lock().started_at = router.now();
    join(watch_members(host, router), watch_disk(router)).await;
}

async fn watch_members(host: &RaftHost, router: &Router) {
    loop {
        let directory = router.directory.latest();
        let now = router.now();
        {
            let mut own = router.health.lock();
            let moving = (0..).zip(&directory.shards).filter(|(_, placement)| placement.target.is_some());
            own.moving_since = keep_times(&own.moving_since, moving.map(|(shard, _)| shard), now);
            own.draining_since = keep_times(&own.draining_since, directory.draining.iter().copied(), now);
        }
        let members = members_of(host);
        join(join_all(members.iter().map(|member| look_at(member, router))), router.sleep(router.election_timeout()))
            .await;
    }
}

async fn look_at(member: &RaftAdmin, router: &Router) {
    let group = member.group();
    let status = member.status();
    let now = router.now();
    let has_failed = router.health.notice_failure(member);
    let has_changed = {
        let Observations { members, failures, .. } = &mut *router.health.lock();
        failures.extract_if(group..=group, |_, (_, at)| !has_failed && status.last_applied >= *at).for_each(drop);
        let history = members.entry(group).or_default();
        let has_work = status.leader_id.is_none() || status.last_applied < status.last_log_index;
        let is_stuck = std::mem::replace(&mut history.applied, status.last_applied) == status.last_applied && has_work;
        history.stuck_since = is_stuck.then(|| history.stuck_since.unwrap_or(now));
        history.committed = [history.committed[1], status.commit_index];
        history.read_through != status.last_applied && !has_failed && !is_standby(&status)
    };
    let mut answer = None;
    if has_changed {
        answer = router.read_member(router.node, group, encode(ShardQuery::Backlog), router.election_timeout()).await;
    }
    let mut own = router.health.lock();
    let Some(history) = own.members.get_mut(&group) else { return };
    let mut count = history.calls.back().map_or(0, |(count, _)| *count);
    if let Some(Ok(answer)) = answer.map(|answer| decode_reply(&answer)) {
        history.read_through = status.last_applied;
        if let Ok(ShardAnswer::Backlog { calls, queues }) = answer {
            history.ages.update(&queues, router.now());
            count = calls;
        }
    }
    history.calls.push_back((count, router.now()));
    if history.calls.len() > RATE_LOOKS {
        history.calls.pop_front();
    }
}

pub(crate) async fn report(host: &RaftHost, router: &Router, request: ReportRequest) -> HostReport {
    {
        let mut own = router.health.lock();
        own.is_disk_of_interest = true;
        if own.askers.len() < ASKERS_MAX || own.askers.contains_key(&request.asker) {
            own.askers.insert(request.asker, (request.revision, router.now()));
        }
    }
    if request.checks_disk {
        let _ = check_disk(router, 2 * router.election_timeout()).await;
    }
    let running = members_of(host);
    let mut members = BTreeMap::from_iter(join_all(running.iter().map(|member| report_member(member, router))).await);
    let directory = router.directory.raft.admin();
    let own = router.health.lock();
    let now = router.now();
    for (group, (reason, _)) in &own.failures {
        members.entry(*group).or_default().failure = Some(reason.clone());
    }
    let status = directory.status();
    HostReport {
        disk: Some(router.host.directory()),
        free_bytes: directory.log_counts().disk_free_bytes,
        is_disk_low: status.disk_room != DiskSpace::Enough,
        is_disk_full: status.disk_room == DiskSpace::Full,
        disk_hangs: own.disk_hangs,
        is_stopping: directory.is_stopping(),
        cut_from: router.links.detoured(),
        revision: router.directory.latest().revision,
        is_current: own.is_current,
        leads_directory: (status.role == Role::Leader && directory.stopped().now_or_never().is_none())
            .then_some(status.term),
        share: own.share,
        build: router.host.build().cloned(),
        members,
        moves: own.moving_since.iter().map(|(shard, since)| (*shard, now.since(*since))).collect(),
        drains: own.draining_since.iter().map(|(host, since)| (*host, now.since(*since))).collect(),
    }
}

async fn report_member(member: &RaftAdmin, router: &Router) -> (GroupId, MemberReport) {
    let group = member.group();
    let patience = router.election_timeout() / 2;
    let leads = || !router.health.notice_failure(member) && leads_in_charge(&member.status());
    let mut summary = None;
    let mut size_bytes = None;
    if leads() {
        let size = router.within(patience, HostExtension::stored_bytes(member));
        (summary, size_bytes) = join(router.local_summary(member, patience), size.map(Option::flatten)).await;
    }
    let leads = leads();
    let status = member.status();
    let own = router.health.lock();
    let now = router.now();
    let history = own.members.get(&group);
    let settled = history.map_or(status.commit_index, |history| history.committed[0]);
    let builds = status.builds.as_deref();
    let in_charge = || builds?.in_charge.clone();
    let standby = is_standby(&status).then(|| StandbyReport {
        in_charge: in_charge(),
        not_ready: builds.and_then(|builds| builds.not_ready.as_deref()).map(shorten),
    });
    let leader = leads.then(|| LeaderReport {
        term: status.term,
        voter_sets: voter_sets(&status),
        in_step: members_in_step(&status, settled, router.election_timeout()),
        settled,
        diverged: status.diverged.clone(),
        summary,
        size_bytes,
        calls_per_second: history.and_then(MemberHistory::calls_per_second),
        in_charge: in_charge(),
        switch_waits: builds
            .and_then(|builds| {
                [&builds.unprotected, &builds.too_large, &builds.waits_for].into_iter().find_map(Option::as_deref)
            })
            .map(shorten),
    });
    let stuck_since =
        history.filter(|history| history.applied == status.last_applied).and_then(|history| history.stuck_since);
    let cause = status.cannot_apply.as_ref().map(|entry| entry.cause);
    let report = MemberReport {
        failure: None,
        cannot_apply: cause.is_some(),
        has_wrong_state: cause.is_some_and(|cause| cause != FaultCause::Undecodable),
        has_panicked: cause == Some(FaultCause::Panicked),
        awaits_repair: cause == Some(FaultCause::AwaitsRepair),
        applied: status.last_applied,
        last: status.last_log_index,
        stuck_for: stuck_since.map_or(Duration::ZERO, |since| now.since(since)),
        oldest_message: if standby.is_some() { None } else { history.and_then(|history| history.ages.oldest(now)) },
        leader,
        standby,
    };
    (group, report)
}

/// A report has such a text for each shard, and has to fit into a message.
fn shorten(text: &str) -> String {
    format!("{text:.TEXT_CHARS_MAX$}")
}

fn voter_sets(status: &Status) -> Vec<Hosts> {
    let sets = [Some(&status.voters), status.changing_to.as_ref().map(|next| &next.voters)];
    sets.into_iter().flatten().map(|voters| voters.iter().copied().collect()).collect()
}

fn members_in_step(status: &Status, settled: LogIndex, election_timeout: Duration) -> Hosts {
    let in_step = status.peers.iter().filter(|(host, peer)| {
        (status.rests || peer.last_contact.is_some_and(|silence| silence < election_timeout))
            && peer.match_index >= settled.max(LogIndex::new(1))
            && peer.state != PeerState::Snapshot
            && status.uncounted.iter().all(|member| member.node_id != **host)
    });
    in_step.map(|(host, _)| *host).chain([status.node_id]).collect()
}
