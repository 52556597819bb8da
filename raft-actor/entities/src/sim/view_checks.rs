//! Checks that the view of the cluster tells the truth. What a shard can do comes from the steps of its members, and not from their reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use raft_actor::{GroupId, LogIndex, NodeId, Role, Term};
use raft_simulator::Violation;
use raft_simulator::programs::World;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::hosts::Hosts;
use super::placement_checks::require;
use super::run::Run;
use crate::shard::protocol::{Layout, ShardCommand};
use crate::{AdminError, ClusterView, HostProblem, ShardProblem};

/// How long a shard has to lack a leader before each view has to show it.
const NO_LEADER_SHOWN_AFTER: Duration = Duration::from_secs(1);
/// How long a shard has to be stuck before each view has to show it. That is 20 election timeouts or more.
const STUCK_SHOWN_AFTER: Duration = Duration::from_secs(10);
/// After how many election timeouts a stalled group holds an election. Its leader steps down within one, and sends a pre-vote within
/// two more. That only wakes its quiescent followers, whose timers then run for up to two.
const REELECTED_WITHIN: u32 = 5;
const VIEW_INTERVAL: Duration = Duration::from_millis(700);

/// Why a shard cannot serve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outage {
    /// Nobody has led a later term than this one, not even between two looks.
    NoLeader(Term),
    /// Each leader has further entries, and none has applied more than this.
    Stuck(LogIndex),
}

#[derive(Default)]
pub(super) struct ViewChecks {
    /// The outage of each shard that has one, and since when it has lasted.
    outages: BTreeMap<GroupId, (Outage, Duration)>,
    /// The view that is being made, and when it began.
    asked: Option<(oneshot::Receiver<Result<ClusterView, AdminError>>, Duration)>,
    next_at: Duration,
}

fn outage_of(world: &World, group: GroupId) -> Option<Outage> {
    let seen = world.observe_group(group);
    let leaders = seen.running.iter().filter(|member| member.role == Role::Leader);
    match leaders.clone().map(|leader| leader.applied).max() {
        None => Some(Outage::NoLeader(seen.led_through)),
        Some(applied) => leaders.clone().all(|leader| leader.applied < leader.last).then_some(Outage::Stuck(applied)),
    }
}

impl ViewChecks {
    /// Lets one host after another make a view, amid the faults. It has to show each outage that has lasted throughout.
    pub(super) fn follow(
        &mut self,
        world: &mut World,
        hosts: &Hosts,
        groups: impl Iterator<Item = GroupId>,
    ) -> Result<(), Violation> {
        let (now, before) = (world.now(), std::mem::take(&mut self.outages));
        for (group, outage) in groups.filter_map(|group| Some((group, outage_of(world, group)?))) {
            let lasting = before.get(&group).filter(|(earlier, _)| *earlier == outage);
            self.outages.insert(group, lasting.copied().unwrap_or((outage, now)));
        }
        match self.asked.as_mut().map(|(view, began)| (view.try_recv(), *began)) {
            Some((Err(TryRecvError::Empty), _)) => return Ok(()),
            Some((Ok(Ok(view)), began)) => self.check(world, &view, began)?,
            Some((Ok(Err(_)) | Err(TryRecvError::Closed), _)) | None => {}
        }
        self.asked = (now >= self.next_at).then(|| {
            self.next_at = now + VIEW_INTERVAL;
            (hosts.spawn(world, &world.ids().into_iter().collect(), async |host| host.admin.view().await), now)
        });
        Ok(())
    }

    fn check(&self, world: &mut World, view: &ClusterView, began: Duration) -> Result<(), Violation> {
        for shard in &view.shards {
            let is_due = |(outage, since): &&(Outage, Duration)| {
                *since + if let Outage::NoLeader(_) = outage { NO_LEADER_SHOWN_AFTER } else { STUCK_SHOWN_AFTER }
                    <= began
            };
            if let Some((_, since)) = self.outages.get(&shard.group).filter(is_due) {
                world.situations_mut().entity_outage_shown += 1;
                require(!shard.available, "view_shows_outage", || {
                    format!("n{} sees {shard:?}, which cannot serve since {since:?}", view.node_id)
                })?;
            }
        }
        Ok(())
    }
}

impl Run<'_> {
    /// Returns the view of this host, and whether the host is ready.
    pub(super) fn view_of(&mut self, node: NodeId) -> Result<(ClusterView, bool), Violation> {
        self.complete_on(&[node].into(), "view_ends", async |host| {
            Ok((host.admin.view().await?, host.admin.check_ready().await.is_ok()))
        })
    }

    /// Checks that a cluster without faults shows only what the operator has left undone, and that all its hosts are ready.
    pub(super) fn check_quiet_view(&mut self) -> Result<(), Violation> {
        let hosts = self.operator.lasting();
        let judge = |(view, is_ready): (ClusterView, bool), run: &Self| {
            let has_dead_host = view.hosts.iter().any(|host| !hosts.contains(&host.id));
            let is_excused = |problem: &ShardProblem| match problem {
                ShardProblem::TooFewHosts => hosts.len() < run.plan.options.replicas,
                ShardProblem::TooFewZones => has_dead_host,
                _ => false,
            };
            let is_clean = is_ready
                && view.directory.leader_id.is_some()
                && view.shards.len() == run.plan.options.shards as usize
                && view.shards.iter().all(|shard| shard.problems.iter().all(is_excused) && shard.moving_to.is_none())
                && view.shards.iter().all(|shard| {
                    run.placement.voters.get(&shard.group).is_some_and(|voters| voters.iter().eq(&shard.voters))
                })
                && view.hosts.iter().all(|host| {
                    host.reached_through.is_none()
                        && host.problem == (!hosts.contains(&host.id)).then_some(HostProblem::Silent)
                });
            require(is_clean, "quiet_view_shows_nothing", || format!("ready: {is_ready}; {view:?}"))
        };
        if self.hosts.has_stalled_directory.get() {
            // That fault has only just ended. The directory gets no request, because it has to recover by itself.
            self.complete_on(&hosts, "time_passes", async |host| {
                host.admin.router.sleep(host.admin.router.election_timeout() * REELECTED_WITHIN).await;
                Ok(())
            })?;
        }
        // A host notices within two election timeouts that it holds its share.
        self.pause(Duration::from_millis(1_500))?;
        for node in hosts.iter().copied() {
            let seen = self.view_of(node)?;
            judge(seen, self)?;
        }
        Ok(())
    }

    /// Checks that a host reaches all shards although its link to another host is cut.
    pub(super) fn check_cut_link(&mut self) -> Result<(), Violation> {
        let hosts: BTreeSet<_> = self.operator.lasting();
        let Some(one) = self.hosts.pick(hosts.clone()).filter(|_| hosts.len() >= 3) else { return Ok(()) };
        let Some(other) = self.hosts.pick(&hosts - &[one].into()) else { return Ok(()) };
        // A shard on just these two hosts has no majority.
        if self.placement.voters.values().any(|voters| voters.iter().eq(&BTreeSet::from([one, other]))) {
            return Ok(());
        }
        self.world.note(one, "loses a link");
        self.world.cut(one, other);
        self.world.cut(other, one);
        let shards = self.plan.options.shards;
        let view = self.complete_on(&[one].into(), "requests_go_around_a_cut_link", async move |host| {
            let router = &host.admin.router;
            // A founded shard ignores this command.
            let write =
                |shard| router.write(shard, ShardCommand::Found(Layout::default()), 10 * router.election_timeout());
            try_join_all((0..shards).map(write)).await?;
            host.admin.view().await
        })?;
        let is_detoured =
            view.hosts.iter().any(|host| host.id == other && host.answers && host.reached_through.is_some());
        require(is_detoured, "requests_go_around_a_cut_link", || {
            format!("n{one} cannot reach n{other}, and sees {view:?}")
        })?;
        self.world.situations_mut().entity_link_detoured += 1;
        self.world.heal_network();
        Ok(())
    }
}
