//! Asks the hosts for their reports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use raft_actor::consensus::Precedence;
use raft_actor::internal::remote::GROUP;
use raft_actor::{GroupId, NodeId};

use crate::directory::room::Room;
use crate::directory::{Directory, Placement};
use crate::protocol::{HostReport, HostRequest, Hosts, LeaderReport, MemberReport, ReportRequest, decode, encode};
use crate::routing::Router;
use crate::routing::host_requests::NoAnswer;
use crate::routing::links::Way;

/// How long a survey waits for a host, in election timeouts. That includes the search for a way around a cut link.
pub(crate) const PATIENCE: u32 = 3;

/// All that a [view](crate::ClusterView) is made of.
#[derive(Clone)]
pub(crate) struct Findings {
    pub(super) asked: NodeId,
    /// The latest copy that any host has.
    pub(crate) directory: Arc<Directory>,
    pub(super) directory_voters: Vec<NodeId>,
    /// The directory's leader, as far as the asking host knows.
    pub(super) directory_leader: Option<NodeId>,
    /// The hosts that should rather not lead, as far as the asking host knows.
    pub(super) precedences: BTreeMap<NodeId, Precedence>,
    pub(crate) answers: BTreeMap<NodeId, Result<HostReport, NoAnswer>>,
    /// The hosts that were asked through another one.
    pub(super) relays: BTreeMap<NodeId, NodeId>,
}

impl Findings {
    /// Asks these hosts.
    pub(crate) async fn of(router: &Router, hosts: Hosts, patience: Duration) -> Self {
        Self::of_hosts(router, hosts, patience, false).await
    }

    async fn of_hosts(router: &Router, hosts: Hosts, patience: Duration, checks_disk: bool) -> Self {
        let request = ReportRequest { asker: router.node, revision: router.directory.latest().revision, checks_disk };
        let asking = hosts.iter().map(|host| router.ask_host(*host, HostRequest::Report(request), patience));
        let answers = hosts.iter().copied().zip(join_all(asking).await).collect();
        let relay_of =
            |host: &NodeId| if let Way::Through(relay) = router.links.way(*host) { Some((*host, relay)) } else { None };
        let status = router.directory.raft.status();
        Self {
            asked: router.node,
            directory: router.directory.latest(),
            directory_voters: status.voters.clone(),
            directory_leader: status.leader_id,
            precedences: status.precedences.clone(),
            answers,
            relays: hosts.iter().filter_map(relay_of).collect(),
        }
    }

    /// Asks all hosts, also those that this one has not seen added.
    pub(crate) fn of_cluster(router: &Router, patience: Duration, checks_disks: bool) -> BoxFuture<'_, Self> {
        Box::pin(async move {
            let revision = router.directory.latest().revision;
            let askers = router.health.askers(router.now(), router.election_timeout());
            let ahead = askers.into_iter().filter(|(_, theirs)| *theirs > revision).map(|(host, _)| host);
            let hosts =
                router.directory.raft.status().addresses.keys().copied().chain([router.node]).chain(ahead).collect();
            let mut findings = Self::of_hosts(router, hosts, patience, checks_disks).await;
            findings.fetch_latest_directory(router).await;
            if findings.directory.revision > revision {
                let unasked =
                    findings.directory.hosts.keys().copied().filter(|host| !findings.answers.contains_key(host));
                let further = Self::of_hosts(router, unasked.collect(), patience, checks_disks).await;
                findings.answers.extend(further.answers);
            }
            findings.ask_again_after_hand_overs(router).await;
            findings
        })
    }

    /// The asking host may be cut off from the directory's leader, or there may be none.
    async fn fetch_latest_directory(&mut self, router: &Router) {
        let latest = self.reports().map(|(host, report)| (report.revision, host)).max();
        if let Some((_, host)) = latest.filter(|(revision, _)| *revision > self.directory.revision)
            && let Some(answer) = router.read_member(host, GROUP, encode(()), router.election_timeout()).await
            && let Ok(directory) = decode(&answer)
        {
            self.directory = Arc::new(directory);
        }
    }

    /// The hosts report at different moments. So if a leader hands over, neither it nor its successor may have said that it leads, or the
    /// successor has not heard from its followers yet.
    async fn ask_again_after_hand_overs(&mut self, router: &Router) {
        let is_in_doubt = |placement: &&Placement| {
            let members = || self.members_of(placement.group).filter(|(host, _)| placement.members.contains(host));
            let voting: Hosts =
                members().filter(|(_, member)| member.failure.is_none()).map(|(host, _)| host).collect();
            2 * voting.len() > placement.members.len()
                && members().any(|(_, member)| member.works())
                && self.leader_of(placement.group).is_none_or(|(_, leader)| !voting.is_subset(&leader.in_step))
        };
        let groups: Vec<_> =
            self.directory.shards.iter().filter(is_in_doubt).map(|placement| placement.group).collect();
        if groups.is_empty() {
            return;
        }
        router.sleep(router.election_timeout() / 5).await;
        let hosts = groups.iter().flat_map(|group| self.members_of(*group)).map(|(host, _)| host).collect();
        for (host, later) in Self::of(router, hosts, router.election_timeout()).await.answers {
            if let (Some(Ok(report)), Ok(mut later)) = (self.answers.get_mut(&host), later) {
                report.members.extend(groups.iter().filter_map(|group| later.members.remove_entry(group)));
            }
        }
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = (NodeId, &HostReport)> {
        self.answers.iter().filter_map(|(host, answer)| Some((*host, answer.as_ref().ok()?)))
    }

    pub(crate) fn report(&self, host: NodeId) -> Option<&HostReport> {
        self.answers.get(&host)?.as_ref().ok()
    }

    pub(crate) fn is_silent(&self, host: NodeId) -> bool {
        matches!(self.answers.get(&host), None | Some(Err(NoAnswer::Silent)))
    }

    pub(crate) fn members_of(&self, group: GroupId) -> impl Iterator<Item = (NodeId, &MemberReport)> {
        self.reports().filter_map(move |(host, report)| Some((host, report.members.get(&group)?)))
    }

    pub(crate) fn leader_of(&self, group: GroupId) -> Option<(NodeId, &LeaderReport)> {
        let serving = self.members_of(group).filter(|(_, member)| member.serves());
        let leaders = serving.filter_map(|(host, member)| Some((host, member.leader.as_ref()?)));
        leaders.max_by_key(|(_, leader)| leader.term)
    }

    pub(crate) fn room(&self) -> Room {
        let free = |report: &HostReport| if report.is_disk_low { Some(0) } else { report.free_bytes };
        let size = |group| self.leader_of(group).and_then(|(_, leader)| leader.size_bytes).unwrap_or(0);
        Room {
            free_bytes: self.reports().filter_map(|(host, report)| Some((host, free(report)?))).collect(),
            shard_bytes: self.directory.shards.iter().map(|placement| size(placement.group)).collect(),
            is_rolling_out: self
                .reports()
                .flat_map(|(_, report)| report.members.values())
                .any(|member| member.standby.is_some()),
        }
    }
}
