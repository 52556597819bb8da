//! Makes a backup of what is left. It needs neither the directory nor leaders.
//!
//! The shards that serve make a cut, as for any backup. Each other shard comes from the replica whose log can be applied furthest,
//! by term and then by index. If any replica that is left has all committed entries, that one has (§5.4.1). The backup reads the
//! [numbers of the messages](crate::shard::salvage) in all copies first, because a shard's first page depends on those of the others.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use futures_util::stream::BoxStream;
use raft_actor::NodeId;

use super::export::{Export, Source};
use super::file::SalvageReport;
use crate::api::admin::EntityAdmin;
use crate::host::health::survey::Findings;
use crate::protocol::{AdminError, EntityError, PageStart, Replica, ShardCommand};
use crate::routing::host_requests::NoAnswer;
use crate::shard::salvage::MessageNumbers;

/// How long a shard that may serve has for its copy, in election timeouts.
const CUT_PATIENCE: u32 = 10;
/// How long after its start a host has heard from all others that run, in election timeouts.
const MEETS_OTHERS_WITHIN: u32 = 8;
/// How often a salvage tries to get the latest plan that any host has.
const SURVEYS_MAX: u32 = 3;
/// Maximum number of pairs of shards that a report lists.
const DOUBTS_MAX: usize = 10_000;

impl EntityAdmin {
    /// Like [`backup`](Self::backup), after shards have lost their majorities or have stopped. Takes the best replica that the running
    /// hosts have of each such shard. [`BackupSummary::salvage`](crate::BackupSummary::salvage) says what the backup may lack.
    ///
    /// [`restore`](Self::restore) takes it like any backup. The restored cluster neither waits for the messages in doubt, nor
    /// delivers them again.
    ///
    /// # Errors
    /// If no host knows the shards, a host with a replica stops answering, or a shard recovers or fails meanwhile. Also if
    /// only another build can read the replicas of a shard.
    pub async fn salvage(&self) -> Result<BoxStream<'static, Result<Bytes, AdminError>>, AdminError> {
        let findings = self.survey_for_salvage().await?;
        let view = findings.judge(&self.router);
        if !findings.directory.is_founded() {
            return Err(EntityError::NoShards {}.into());
        }
        let patience = self.timeout.min(self.router.election_timeout() * CUT_PATIENCE);
        let may_serve = view.shards.iter().filter(|shard| !shard.is_down).map(|shard| shard.shard);
        let (cut, serving) = self.cut_where_possible(may_serve.collect(), patience).await?;

        let mut export = Export::new(self.clone(), cut, vec![Source::Lost; view.shards.len()]);
        let mut numbers = MessageNumbers::default();
        let mut report = SalvageReport::default();
        serving.iter().for_each(|shard| export.sources[*shard as usize] = Source::Leader);
        for shard in 0..findings.directory.shard_count() {
            if !serving.contains(&shard) {
                let holders = holders_of(&findings, shard)?;
                export.sources[shard as usize] = best_replica(&export, &findings, shard, holders, &mut report).await?;
            }
            export.keep_copies(0).await?;
            let is_committed = match export.sources[shard as usize] {
                Source::Replica { host, group, end, .. } => findings
                    .members_of(group)
                    .any(|(other, member)| other == host && end.is_some_and(|end| end.index <= member.applied)),
                Source::Leader | Source::Lost => true,
            };
            let is_lost = export.sources[shard as usize] == Source::Lost;
            let mut next = if is_lost { None } else { Some(PageStart::Head) };
            while let Some(start) = next.filter(|start| !matches!(start, PageStart::Entities(..))) {
                let page = export.read_page(shard, export.sources[shard as usize], start).await?;
                numbers.add_page(shard, &page.bytes, is_committed)?;
                next = page.next;
            }
        }
        report.messages_in_doubt = numbers.doubts().map(|doubt| doubt.count()).fold(0, u64::saturating_add);
        report.doubts = numbers.doubts().take(DOUBTS_MAX).collect();
        report.silent_hosts = view.hosts.iter().filter(|host| !host.answers).map(|host| host.id).collect();
        report.answering_hosts = view.hosts.iter().filter(|host| host.answers).map(|host| host.id).collect();
        export.into_stream(Some((numbers, report)))
    }

    /// A host that was down may not know of hosts that were added since, and of their replicas. Without a leader of the directory, it
    /// learns of them when they ask it for a report, which they do every few election timeouts.
    async fn survey_for_salvage(&self) -> Result<Findings, AdminError> {
        let router = &self.router;
        let started_at = self.router.health.lock().started_at;
        if router.directory.raft.status().leader_id.is_none() {
            router.host.clock().sleep_until(started_at.after(router.election_timeout() * MEETS_OTHERS_WITHIN)).await;
        }
        let mut surveys = 1;
        loop {
            let findings = self.survey().await?;
            let askers = router.health.askers(router.now(), router.election_timeout());
            let reported = findings.reports().map(|(host, report)| (host, report.revision));
            let ahead = reported.chain(askers).find(|(_, revision)| *revision > findings.directory.revision);
            match ahead {
                Some((host, _)) if surveys == SURVEYS_MAX => return Err(AdminError::OutdatedPlan { host }),
                Some(_) => surveys += 1,
                None => return Ok(findings),
            }
        }
    }

    /// Returns the number of a new cut, and those of these shards that have made their copies for it.
    async fn cut_where_possible(&self, shards: Vec<u32>, patience: Duration) -> Result<(u64, Vec<u32>), AdminError> {
        let summaries = join_all(shards.iter().map(|shard| self.router.summary(*shard, patience))).await;
        let answering = shards.into_iter().zip(summaries).filter_map(|(shard, answer)| Some((shard, answer.ok()?.1)));
        let (shards, summaries): (Vec<_>, Vec<_>) = answering.unzip();
        if summaries.iter().any(|summary| summary.stage.is_restoring()) {
            return Err(EntityError::Restoring {}.into());
        }
        let cut = self.next_cut(&summaries).await?;
        let admin = self.with_timeout(patience);
        let outcomes = join_all(shards.iter().map(|shard| admin.steps().command(*shard, ShardCommand::Cut(cut)))).await;
        let mut serving = Vec::new();
        for (shard, outcome) in shards.into_iter().zip(outcomes) {
            match outcome {
                Ok(()) => serving.push(shard),
                Err(AdminError::Shard(
                    EntityError::TimedOut { .. } | EntityError::CannotApply { .. } | EntityError::DiskFull { .. },
                )) => {}
                Err(error) => return Err(error),
            }
        }
        Ok((cut, serving))
    }
}

/// Returns the hosts that report a replica of a shard, also those that it has left.
fn holders_of(findings: &Findings, shard: u32) -> Result<Vec<NodeId>, AdminError> {
    let placement = &findings.directory.shards[shard as usize];
    let is_old = |host: &&NodeId| matches!(findings.answers.get(host), Some(Err(NoAnswer::OlderBuild)));
    match placement.members.iter().find(is_old) {
        Some(host) => Err(AdminError::OlderBuild { host: *host }),
        None => Ok(findings
            .members_of(placement.group)
            .filter(|(_, member)| member.has_data())
            .map(|(host, _)| host)
            .collect()),
    }
}

async fn best_replica(
    export: &Export,
    findings: &Findings,
    shard: u32,
    holders: Vec<NodeId>,
    report: &mut SalvageReport,
) -> Result<Source, AdminError> {
    let group = findings.directory.shards[shard as usize].group;
    let is_sound = |host| !findings.members_of(group).any(|(other, member)| other == host && member.has_wrong_state);
    let try_replica = async |host: NodeId| match export
        .read_page(shard, Source::Replica { host, group, end: None, has_failed: false }, PageStart::Head)
        .await
    {
        Ok(page) => Ok(Ok((page.replica, is_sound(host), host))),
        Err(error @ AdminError::UnusableReplica { .. }) => Ok(Err(error)),
        Err(error) => Err(error),
    };
    let mut best = None;
    let mut of_other_build = None;
    for outcome in try_join_all(holders.into_iter().map(try_replica)).await? {
        match outcome {
            Ok(replica) => best = best.max(Some(replica)),
            Err(error) => {
                report.notes.push(error.to_string());
                if matches!(error, AdminError::UnusableReplica { needs_other_build: true, .. }) {
                    of_other_build = Some(error);
                }
            }
        }
    }
    let Some((Some(Replica { end, remark }), is_sound, host)) = best else {
        // The shard is not lost, so no backup may lack it.
        if let Some(error) = of_other_build {
            return Err(error);
        }
        report.shards_lost.push(shard);
        return Ok(Source::Lost);
    };
    report.shards_possibly_old.push(shard);
    let sequel = remark.as_ref().map(|remark| format!("; {remark}")).unwrap_or_default();
    report.notes.push(format!("shard {shard} comes from host {host}, through entry {} of its log{sequel}", end.index));
    if !is_sound {
        report.notes.push(format!(
            "host {host} has refused to serve shard {shard}, so its entities may differ from those that callers have \
             seen. No other replica reaches as far"
        ));
    }
    Ok(Source::Replica { host, group, end: Some(end), has_failed: remark.is_some() })
}
