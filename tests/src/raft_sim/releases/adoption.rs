//! An operator who puts the first build in charge, and believes a cluster that is ready and gives no warning.

use std::time::Duration;

use raft_actor::consensus::{NodeId, Role};
use raft_actor::handle::{RepairError, RepairOptions};
use raft_simulator::Violation;

use super::checks::observe;
use super::features::Beginning;
use super::operator::{Launch, Operator, Signal};
use super::shops::Build;

/// For how many ticks the operator watches a cluster that names no build in charge, before the next release.
const TICKS_OF_WATCHING: u32 = 300;
/// For how many ticks it leaves a member with another state as it is.
const TICKS_WITH_ODD_MEMBER: u32 = 40;

impl Operator<'_> {
    /// A cluster that has begun with mixed builds gives them up by a rollout.
    pub(super) fn adopt(&mut self) -> Result<(), Violation> {
        let can_spare_one = self.machines.ids().len() >= 3;
        let absent = if self.features.has_absent_member && can_spare_one { Some(self.any_node()) } else { None };
        if self.features.beginning == Beginning::MixedBuilds {
            self.wait_for_sale("cluster_serves")?;
        }
        if let Some(node) = absent {
            self.wait_for_founding()?;
            self.world.crash(node);
        }
        let running = Vec::from_iter(self.machines.ids().into_iter().filter(|node| Some(*node) != absent));
        match self.features.beginning {
            Beginning::OneBuild => {}
            Beginning::MixedBuilds => {
                self.target = Build::First;
                let signal = self.any_signal();
                self.replace_these_in_turn(running.clone(), signal, &Launch::of(Build::First))?;
            }
            Beginning::OddMember => self.repair_before_first_switch()?,
            Beginning::SeparateCompilations => self.unify_founders(&running)?,
        }
        if self.heed_warnings(&running)? {
            // Shards can begin without a host that is down. No warning names that host, because no switch waits for it.
            if let Some(node) = absent
                && !self.world.is_up(node)
                && !self.is_member_of_any(node, &running)
            {
                self.restart(node, Launch::of(self.target), Signal::Term);
            }
            self.replace_other_build_in_charge(&running)?;
            self.wait_for("cluster_adopts_one_build", Self::has_reached_target)?;
        }
        observe(|seen| seen.first_order_with_note = Some(self.orders.len() as u64));
        self.wait_for_sale("cluster_serves")
    }

    /// Shards that begin without a host take the executable of the others. To get the target in charge is then an ordinary release.
    fn replace_other_build_in_charge(&mut self, running: &[NodeId]) -> Result<(), Violation> {
        let target = self.target;
        let mut statuses = running.iter().flat_map(|node| self.builds(*node));
        if !statuses.any(|builds| builds.in_charge.is_some_and(|name| name != target.name())) {
            return Ok(());
        }
        let others = Vec::from_iter(running.iter().copied().filter(|node| self.launch(*node).build != target));
        self.replace_these_in_turn(others, Signal::Term, &Launch::of(target))
    }

    /// Returns whether a group on one of the running nodes has this node as a member.
    fn is_member_of_any(&self, node: NodeId, running: &[NodeId]) -> bool {
        running.iter().filter_map(|running| self.process(*running)).any(|process| {
            let mut statuses = process.members().map(|member| member.status());
            statuses.any(|status| status.voters.contains(&node) || status.learners.contains(&node))
        })
    }

    /// Lets one member get another state, and then gives one build to all. That must not take charge until the member is repaired.
    fn repair_before_first_switch(&mut self) -> Result<(), Violation> {
        let odd = self.any_node();
        let source = self.machines.ids().into_iter().find(|node| *node != odd).expect("there are three voters");
        observe(|seen| seen.odd_member = Some(odd));
        (0..3).try_for_each(|_| self.wait_for_sale("cluster_serves"))?;
        self.target = Build::First;
        self.restart_all(Signal::Term);
        for _ in 0..TICKS_WITH_ODD_MEMBER {
            self.pause()?;
            let has_switched = |node| self.all_builds(node, |builds| builds.in_charge.is_some());
            if self.machines.ids().into_iter().any(has_switched) {
                return Err(self.violation("first_switch_needs_agreement"));
            }
        }
        self.world.situations_mut().first_switch_met_difference += 1;
        observe(|seen| seen.odd_member = None);
        let mut ticks = 0;
        self.wait_for("repair_leads_to_the_first_switch", |operator| {
            if ticks % TICKS_WITH_ODD_MEMBER == 0 {
                operator.spawn(source, async move |process| {
                    let outcome = process.admin.repair(source, RepairOptions::default()).await;
                    // The odd member's snapshot may have given its state to a majority.
                    if let Err(RepairError::NeedsForce { .. }) = outcome {
                        drop(process.admin.repair(source, RepairOptions::default().force(true)).await);
                    }
                });
            }
            ticks += 1;
            operator.has_reached_target()
        })
    }

    /// A new cluster needs all its founders for its first election.
    fn wait_for_founding(&mut self) -> Result<(), Violation> {
        for _ in 0..100_000 {
            let mut processes = self.machines.ids().into_iter().filter_map(|node| self.process(node));
            if processes.any(|process| process.admin.status().role == Role::Leader) {
                return Ok(());
            }
            self.world.run_for(Duration::from_micros(100))?;
        }
        Err(self.violation("cluster_serves"))
    }

    /// Gives all founders one executable if they say that they are not ready.
    fn unify_founders(&mut self, running: &[NodeId]) -> Result<(), Violation> {
        if running.iter().all(|node| self.launch(*node).build == self.launch(running[0]).build) {
            return Ok(());
        }
        // Not every client waits until a node is ready.
        self.takes_orders = self.chance.happens(500_000);
        let refuses = |operator: &Self, node| operator.why_unready(node, "").is_some();
        let mut ticks = 0;
        self.wait_for("founders_say_how_to_go_on", |operator| {
            ticks += 1;
            let are_ready = running.iter().filter(|node| operator.is_ready(**node)).count() == running.len();
            ticks >= 50 && (are_ready || running.iter().all(|node| refuses(operator, *node)))
        })?;
        self.takes_orders = true;
        if !running.iter().all(|node| refuses(self, *node)) {
            return Ok(());
        }
        self.world.situations_mut().release_founders_differed += 1;
        for node in running {
            if self.launch(*node).build != self.target {
                let signal = self.any_signal();
                self.restart(*node, Launch::of(self.target), signal);
            }
        }
        Ok(())
    }

    /// Gives the target to the nodes that a warning names. Returns false if the cluster has neither warned nor named a build in charge.
    fn heed_warnings(&mut self, running: &[NodeId]) -> Result<bool, Violation> {
        let mut ticks = 0;
        while ticks < TICKS_OF_WATCHING {
            if running.iter().any(|node| self.all_builds(*node, |builds| builds.in_charge.is_some())) {
                return Ok(true);
            }
            self.pause()?;
            ticks += 1;
            let asked = *self.chance.pick(running);
            let Some(warning) = self.builds(asked).into_iter().find_map(|builds| builds.unprotected) else { continue };
            for node in self.machines.ids() {
                let is_obstacle = !self.world.is_up(node) || self.launch(node).build != self.target;
                // The operator wants the target. So it also replaces another executable that the warning advises to copy.
                if is_obstacle && warning.to_lowercase().contains(&format!("node {node} ")) {
                    self.world.situations_mut().release_adoption_waited += 1;
                    self.restart(node, Launch::of(self.target), Signal::Term);
                    ticks = 0;
                }
            }
        }
        Ok(false)
    }
}
