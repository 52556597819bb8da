//! Checks that the view of the cluster tells the truth. What a shard can do comes from the steps of its members, and not from their reports.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use raft_actor::NodeId;
use raft_simulator::Violation;

use super::placement_checks::require;
use super::run::Run;
use crate::host::health::view::{ClusterView, HostProblem, ShardProblem};
use crate::protocol::{Layout, ShardCommand};

/// After how many election timeouts a stalled group holds an election. Its leader steps down within one, and sends a pre-vote within
/// two more. That only wakes its quiescent followers, whose timers then run for up to two.
const REELECTED_WITHIN: u32 = 5;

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
        let Some(one) = self.hosts.pick(hosts.clone()) else { return Ok(()) };
        if hosts.len() < 3 {
            return Ok(());
        }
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
