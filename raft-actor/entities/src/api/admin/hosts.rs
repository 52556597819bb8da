//! Answers an operator's questions about hosts, from the [view](EntityAdmin::view). What cannot be checked is an error.

use futures_util::future::join;
use raft_actor::NodeId;

use super::EntityAdmin;
use crate::directory::room::Room;
use crate::directory::{Directory, DirectoryCommand};
use crate::host::health::survey::Findings;
use crate::host::health::view::{ClusterView, HostProblem, ShardView};
use crate::protocol::{AdminError, Hosts, named};

/// For how many election timeouts a view has to stay the same before it counts without the directory's confirmation. That is longer
/// than an election, or than the pause between two plans.
const STEADY_FOR: u32 = 5;

/// Fails if one of these shards cannot move.
fn check_not_down<'a>(shards: impl Iterator<Item = &'a ShardView>) -> Result<(), AdminError> {
    let shards: Vec<u32> = shards.filter(|shard| shard.is_down).map(|shard| shard.shard).collect();
    if shards.is_empty() { Ok(()) } else { Err(AdminError::ShardsUnavailable { shards }) }
}

impl EntityAdmin {
    /// Checks that the directory and all shards keep their majorities if this host is stopped now. The answer reserves nothing, so stop
    /// one host at a time. A shard loses nothing by a member that has failed, so a handler that panics keeps no host from its upgrade.
    /// A standby, or a member that cannot apply the log, counts for the majority, but one that can lead has to remain.
    ///
    /// # Errors
    /// If stopping the host is not safe, or not known to be.
    pub async fn can_stop(&self, host: impl Into<NodeId>) -> Result<(), AdminError> {
        let host = host.into();
        let (of_directory, findings) =
            join(self.directory().with_timeout(self.timeout).can_stop(host), self.survey_with(true)).await;
        let findings = of_directory.map_err(AdminError::from).and(findings)?;
        check_stop(&findings, &findings.judge(&self.router), host)
    }

    /// Checks that these hosts can be [removed](Self::remove_host) without a lasting harm.
    ///
    /// # Errors
    /// [`AdminError::ShardsUnavailable`] if one of their shards cannot move. Otherwise [`AdminError::LastHost`] or
    /// [`AdminError::TooFewHosts`].
    pub async fn check_removal(&self, hosts: &[NodeId]) -> Result<(), AdminError> {
        let findings = self.survey().await?;
        check_removal(&findings, &findings.judge(&self.router), hosts)
    }

    /// Waits until a host that was [added](Self::add_host) holds its share, and no shard has to move. Other hosts may be down.
    ///
    /// # Errors
    /// [`AdminError::StillMoving`] after the timeout. [`AdminError::ShardsUnavailable`] if any shard has no majority or has stopped.
    /// [`AdminError::CannotPlace`] if the host has no room, or cannot run a shard.
    pub async fn wait_for_share(&self, host: impl Into<NodeId>) -> Result<(), AdminError> {
        let waiting = Box::pin(self.wait_for_share_of(host.into()));
        self.router.within(self.timeout, waiting).await.unwrap_or(Err(AdminError::StillMoving {}))
    }

    async fn wait_for_share_of(&self, host: NodeId) -> Result<(), AdminError> {
        let router = &self.router;
        let unit = self.router.election_timeout();
        // The leader has to confirm the balance after this call.
        let revision = self.write(DirectoryCommand::Review).await?;
        let mut unsettled_at = router.now();
        loop {
            let findings = self.survey().await?;
            let view = findings.judge(router);
            let directory = &findings.directory;
            let own =
                view.hosts.iter().find(|own| own.id == host && own.answers && directory.hosts.contains_key(&host));
            let fault = own.filter(|own| {
                matches!(own.problem, Some(HostProblem::DiskFull | HostProblem::DiskHangs | HostProblem::MemberFailed))
            });
            let has_share =
                view.is_settled && directory.revision >= revision && own.is_some_and(|own| !own.lacks_share);
            if !has_share && fault.is_none() {
                unsettled_at = router.now();
            }
            let is_steady = router.now().since(unsettled_at) >= unit * STEADY_FOR;
            let outcome = match fault.and_then(|own| own.detail.as_ref()) {
                Some(detail) => {
                    Err(AdminError::CannotPlace { reason: format!("host {host} is a member, but {detail}") })
                }
                None if has_share => check_not_down(view.shards.iter()).and_then(|()| self.check_room(&findings, host)),
                None => Err(AdminError::StillMoving {}),
            };
            if is_steady || (outcome.is_ok() && directory.is_balanced) {
                return outcome;
            }
            router.sleep(unit / 10).await;
            router
                .within(unit / 2, router.directory.wait_for(|latest| latest.is_balanced && !directory.is_balanced))
                .await;
        }
    }

    fn check_room(&self, findings: &Findings, host: NodeId) -> Result<(), AdminError> {
        let share = |directory: Directory| {
            directory.shards.iter().filter(|placement| placement.planned().contains(&host)).count()
        };
        let unlimited = Room { free_bytes: [].into(), ..findings.room() };
        let [fitting, due] =
            [findings.room(), unlimited].map(|room| share(findings.look_ahead(&self.router.options, room)));
        let reason =
            format!("host {host} is a member, but its disk has room for only {fitting} shards. Give it a larger one");
        if fitting < due { Err(AdminError::CannotPlace { reason }) } else { Ok(()) }
    }
}

pub(crate) fn check_stop(findings: &Findings, view: &ClusterView, host: NodeId) -> Result<(), AdminError> {
    let needed = |reason| Err(AdminError::HostIsNeeded { host, reason });
    let mut leaderless = Vec::new();
    let mut at_risk = Vec::new();
    let mut absent = Hosts::new();
    let mut without_successor = Vec::new();
    for shard in &view.shards {
        let sets = findings.leader_of(shard.group).map(|(_, leader)| &leader.voter_sets[..]);
        let is_named = shard
            .voters
            .iter()
            .chain(shard.moving_to.iter().flatten())
            .chain(sets.into_iter().flatten().flatten())
            .any(|other| *other == host);
        let has_failed = findings
            .report(host)
            .and_then(|own| own.members.get(&shard.group))
            .is_some_and(|own| own.failure.is_some());
        if !is_named || (has_failed && !shard.present.contains(&host)) || have_all_halted(findings, shard) {
            continue;
        }
        let mut others = &shard.present - &Hosts::from([host]);
        others.retain(|other| findings.report(*other).is_none_or(|report| !report.is_stopping));
        match sets.map(|sets| sets.iter().find(|voters| 2 * voters.intersection(&others).count() <= voters.len())) {
            None => leaderless.push(shard.shard),
            Some(Some(voters)) => {
                at_risk.push(shard.shard);
                absent.extend(voters.difference(&others).filter(|other| **other != host));
            }
            Some(None) if others.is_disjoint(&shard.applying) => without_successor.push(shard.shard),
            Some(None) => {}
        }
    }
    if !leaderless.is_empty() {
        needed(format!(
            "no leader answers for {}, so it may be needed there. raftctl groups says more",
            named("shard", leaderless)
        ))
    } else if !at_risk.is_empty() {
        let cause = if absent.is_empty() {
            "There are too few members".to_owned()
        } else {
            format!("Members are missing on {}", named("host", absent))
        };
        needed(format!("the others would be no majority in {}. {cause}", named("shard", at_risk)))
    } else if !without_successor.is_empty() {
        needed(format!(
            "no other member could lead {}, because they cannot apply the log, or are standbys. Correct their hosts, or wait for the switch; raftctl groups says more",
            named("shard", without_successor)
        ))
    } else {
        Ok(())
    }
}

/// Such a shard serves nothing until a host restarts, so that costs nothing. All hosts have to report, which keeps a second one from
/// stopping before the first one is back.
fn have_all_halted(findings: &Findings, shard: &ShardView) -> bool {
    let has_halted = |host: &NodeId| {
        let report = findings.report(*host).filter(|report| !report.is_stopping);
        report.and_then(|report| report.members.get(&shard.group)).is_some_and(|member| !member.serves())
    };
    shard.leader_id.is_none() && !shard.voters.is_empty() && shard.voters.iter().all(has_halted)
}

pub(crate) fn check_removal(findings: &Findings, view: &ClusterView, hosts: &[NodeId]) -> Result<(), AdminError> {
    check_not_down(view.shards.iter().filter(|shard| shard.voters.iter().any(|host| hosts.contains(host))))?;
    let directory = &findings.directory;
    let staying: Hosts = directory.hosts.keys().copied().filter(|host| !directory.draining.contains(host)).collect();
    if let Some(last) = staying.last()
        && staying.iter().all(|host| hosts.contains(host))
    {
        return Err(AdminError::LastHost(*last));
    }
    // A host that is silent may return, but it cannot take the place of one that works.
    let working: Hosts = staying.iter().copied().filter(|host| !findings.is_silent(*host)).collect();
    let remaining = working.iter().filter(|host| !hosts.contains(host)).count();
    let is_needed =
        |host: &NodeId| staying.contains(host) && (working.contains(host) || directory.has_shards_on(*host));
    if remaining < view.replicas && hosts.iter().any(is_needed) {
        return Err(AdminError::TooFewHosts { remaining, replicas: view.replicas });
    }
    Ok(())
}
