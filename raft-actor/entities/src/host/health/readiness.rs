//! Decides whether clients should use this host.
//!
//! **A host is unready only for what is wrong with itself.** Any host takes any request, so a shard that is down is no reason to prefer
//! another host. And if all hosts have the same fault, a load balancer that left them all out would only cut off the calls that still work.
//!
//! A member that has halted at a panic is no such fault while its shard serves, because its host passes the calls on. If no shard
//! serves, a host with a halted member is unready.
//!
//! **It is unready until it has held its share**, so that a supervisor stops no other host while shards are short of a member. That
//! counts once for each start. Otherwise a rebuild after the death of another host would take this one out of service, too.
//!
//! **A standby belongs to that share once a rollout may go on after it.** Until then its host is unready even if the shard is down, because
//! the next host may have the last member of the build in charge. Only if all hosts run one build is there no such host to protect.

use std::time::Duration;

use raft_actor::consensus::DiskSpace;
use raft_actor::handle::FaultCause;
use raft_actor::internal::ErrorCode;
use raft_actor::{NodeId, RaftHost, Status};

use super::judge::explain;
use super::large_packets;
use super::own::members_of;
use super::survey::{Findings, PATIENCE};
use super::view::{ClusterView, HostProblem};
use crate::protocol::{HostReport, MemberReport, NotReady, Share};
use crate::routing::Router;

pub(crate) fn not_ready(code: ErrorCode, detail: &str) -> Result<(), NotReady> {
    Err(NotReady { error: code.name(), detail: format!("this host is not ready: {detail}") })
}

/// Keeps the last verdict recent, and notices when this host holds its share.
pub(crate) async fn keep_judging(host: &RaftHost, router: &Router) {
    let unit = router.election_timeout();
    let mut pause = Duration::ZERO;
    loop {
        pause = (pause + unit / 2).min(2 * unit);
        router.sleep(pause).await;
        let _ = evaluate(host, router).await;
    }
}

pub(crate) async fn evaluate(host: &RaftHost, router: &Router) -> Result<(), NotReady> {
    let status = router.directory.raft.status();
    let mut verdict = check_membership(&status);
    if verdict.is_ok() && router.health.lock().is_behind_wrong_mtu {
        verdict = not_ready(ErrorCode::CutOff, large_packets::ADVICE);
    }
    if verdict.is_ok() && has_symptom(host, router, &status) {
        let findings = Findings::of_cluster(router, router.election_timeout() * PATIENCE, false).await;
        let view = findings.judge(router);
        if holds_share(&findings, &view) {
            router.health.lock().share = Share::Held;
        }
        verdict = judge_host(&findings, &view, |host| router.links.has_exited(host));
    }
    router.health.lock().verdict = Some(verdict.clone());
    verdict
}

fn check_membership(status: &Status) -> Result<(), NotReady> {
    if status.was_removed || !status.addresses.contains_key(&status.node_id) {
        not_ready(ErrorCode::NotMember, "it is no member of a cluster")
    } else if status.uncounted.iter().any(|member| member.node_id == status.node_id) {
        not_ready(ErrorCode::NotMember, "it has another disk than the member with its id. Add it again")
    } else if let Some(entry) = &status.cannot_apply {
        let is_too_old = entry.cause == FaultCause::Undecodable;
        not_ready(
            ErrorCode::MemberFailed,
            if is_too_old {
                "its build is too old for this cluster"
            } else {
                "it cannot apply the log of the directory; its log says why"
            },
        )
    } else {
        Ok(())
    }
}

fn has_symptom(host: &RaftHost, router: &Router, directory: &Status) -> bool {
    let has_failed = |member: &_| router.health.notice_failure(member) || member.status().cannot_apply.is_some();
    let has_failures = members_of(host).iter().any(has_failed) || router.health.has_failures();
    let own = router.health.lock();
    has_failures
        || own.share != Share::Held
        || own.disk_hangs
        || directory.disk_room == DiskSpace::Full
        || directory.leader_id.is_none()
}

/// While a shard of this host is down, it cannot tell whether it has caught up.
fn holds_share(findings: &Findings, view: &ClusterView) -> bool {
    let is_settled =
        |report: &HostReport| report.is_current && !report.members.values().any(MemberReport::holds_up_rollout);
    findings.report(view.node_id).is_some_and(is_settled)
        && view.hosts.iter().any(|host| host.id == view.node_id && !host.lacks_share)
        && view.shards.iter().all(|shard| !shard.is_down || !shard.voters.contains(&view.node_id))
}

/// A host cannot tell whether it is cut off or all others are down, unless their machines refuse its connections.
pub(super) fn judge_host(
    findings: &Findings,
    view: &ClusterView,
    has_exited: impl Fn(NodeId) -> bool,
) -> Result<(), NotReady> {
    let own = view.hosts.iter().find(|host| host.id == view.node_id);
    let Some((own, report)) = own.zip(findings.report(view.node_id)) else {
        return not_ready(ErrorCode::CutOff, "it is too busy to answer itself");
    };
    let others = view.hosts.iter().filter(|host| host.id != own.id);
    let reached = others.clone().filter(|host| host.answers).count();
    let may_be_cut_off = reached < others.clone().filter(|host| !host.answers && !has_exited(host.id)).count();
    let serving = view.shards.iter().filter(|shard| shard.available).count();
    let all_hosts = |has: fn(&HostReport) -> bool| {
        others.clone().all(|host| !host.answers || findings.report(host.id).is_some_and(has))
    };
    // A host that has held its share is ready, although it lacks it for a moment whenever a shard changes its leader.
    let all_lack_share = others.clone().any(|host| host.answers)
        && others.clone().all(|host| !host.answers || host.lacks_share)
        && all_hosts(|other| other.share != Share::Held);
    let has_own_build =
        |other: &HostReport| matches!((&report.build, &other.build), (Some(own), Some(its)) if own.counts_as(its));
    let is_rollout_over = others.clone().all(|host| findings.report(host.id).is_some_and(has_own_build));
    let has_unready_standby =
        report.share != Share::Held && report.members.values().any(MemberReport::holds_up_rollout);
    let detail = own.detail.as_deref().unwrap_or_default();
    if may_be_cut_off && (serving == 0 || (reached == 0 && serving < view.shards.len())) {
        not_ready(
            ErrorCode::CutOff,
            if reached == 0 { "it reaches no other host" } else { "it reaches too few hosts, and no shard" },
        )
    } else if report.disk_hangs && !all_hosts(|other| other.disk_hangs) {
        not_ready(ErrorCode::Disk, "the disk of its data directory does not confirm writes")
    } else if report.is_disk_full && !all_hosts(|other| other.is_disk_low) {
        not_ready(ErrorCode::DiskFull, "its disk is full, so it takes no entries and falls behind. Free some space")
    } else if own.has_own_fault && !others.clone().all(|host| !host.answers || host.has_own_fault) {
        // The detail of this problem may quote a panic, and a health check needs no credential.
        not_ready(ErrorCode::MemberFailed, "one of its members has failed; its log and raftctl groups say why")
    } else if serving == 0
        && let Some(halt) = report.members.values().find_map(MemberReport::halt)
    {
        not_ready(ErrorCode::MemberFailed, explain(halt))
    } else if has_unready_standby && (!is_rollout_over || serving == 0 || own.lacks_share) {
        // The reason may quote the decoder of the state, or a panic in a trial.
        not_ready(
            ErrorCode::Standby,
            "one of its members is a standby, and the rollout must not go on yet; raftctl groups says why",
        )
    } else if own.lacks_share && (report.share == Share::New || (report.share == Share::Restarted && !all_lack_share)) {
        not_ready(
            ErrorCode::Rebuilding,
            if own.problem == Some(HostProblem::Rebuilding) { detail } else { "it does not hold its share yet" },
        )
    } else {
        Ok(())
    }
}
