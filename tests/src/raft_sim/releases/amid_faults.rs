//! An operator who deploys any build on any node at any time, and afterwards follows the advice of the nodes.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use raft_actor::consensus::{NodeId, Role};
use raft_actor::handle::FaultCause;
use raft_actor::{LogIndex, RaftAdmin};
use raft_simulator::Violation;

use super::checks::observe;
use super::features::Kind;
use super::operator::{Launch, MissedBuild, Operator, Signal, TICK};
use super::shops::Build;

/// For how many ticks the operator has to read an advice before following it.
const TICKS_BEFORE_ACTING: u32 = 20;

impl Operator<'_> {
    pub(super) fn deploy_amid_faults(&mut self, duration: Duration) -> Result<(), Violation> {
        self.target = self.any_other_build();
        let deploy_parts = *self.chance.pick(&[50_000, 100_000, 250_000]);
        for _ in 0..duration.as_millis() / TICK.as_millis() {
            let node = self.any_node();
            let signal = self.any_signal();
            if self.launch(node).build != self.target && self.chance.happens(deploy_parts) {
                self.restart(node, Launch::of(self.target), signal);
            } else if self.chance.happens(20_000) {
                self.target = self.any_other_build();
            } else if self.chance.happens(8_000) {
                self.restart_all(signal);
            } else if self.chance.happens(10_000) {
                let build = *self.chance.pick(&Build::ALL);
                let must_stay_out =
                    build == Build::Mixed || (build == Build::Moved && self.features.kind == Kind::OnDisk);
                if !must_stay_out || self.stays_out_of_charge(node, build) {
                    self.restart(node, Launch::of(build), signal);
                }
            } else if self.features.replaces_disks && self.chance.happens(15_000) && self.world.can_spare(node) {
                self.replace_machine(node);
            } else if self.chance.happens(300_000) {
                self.accept_loss_of_coupons(node);
            }
            self.pause()?;
        }
        Ok(())
    }

    /// Returns a release other than the target, even one that cannot load the state.
    fn any_other_build(&mut self) -> Build {
        let others = Vec::from_iter(self.features.releases().filter(|build| *build != self.target));
        *self.chance.pick(&others)
    }

    /// Returns whether this build stays out of charge if this node gets it.
    ///
    /// In charge, [`Build::Mixed`] allows mixed builds again, so a changed rule would need a version, which these builds do not have. On
    /// disk, [`Build::Moved`] could take charge of an open database, and no new member could then load its snapshots.
    fn stays_out_of_charge(&self, node: NodeId, build: Build) -> bool {
        let others = Vec::from_iter(self.machines.ids().into_iter().filter(|other| *other != node));
        !others.is_empty() && others.iter().all(|other| self.launch(*other).build != build)
    }

    /// Stops all nodes at once, and starts them with the target.
    pub(super) fn restart_all(&mut self, signal: Signal) {
        for node in self.machines.ids() {
            self.restart(node, Launch::of(self.target), signal);
        }
    }

    /// Empties the disk of a server, or lets a spare one take its place.
    fn replace_machine(&mut self, old: NodeId) {
        let spare = if self.chance.happens(500_000) { self.machines.take_spare_for(old) } else { None };
        let new = spare.unwrap_or(old);
        self.set_launch(new, Launch::of(self.target));
        self.replaced_disks += 1;
        self.machines.join(self.world, new);
    }

    /// Ends the faults, and gives all nodes the target.
    pub(super) fn settle(&mut self) -> Result<(), Violation> {
        self.world.heal_all();
        self.world.restart_damaged_servers();
        self.wait_for("cluster_heals", |operator| {
            operator.world.is_calm() && operator.machines.ids().into_iter().all(|node| operator.world.is_up(node))
        })?;
        for node in self.machines.ids() {
            if self.launch(node).build != self.target || !self.is_current(node) {
                let signal = self.any_signal();
                self.restart(node, Launch::of(self.target), signal);
            }
        }
        self.follow_advice()
    }

    /// Does what the nodes advise until the target serves on all of them.
    pub(super) fn follow_advice(&mut self) -> Result<(), Violation> {
        // Giving up the last old voter again may ask for a second round, and so may a target that cannot load the state.
        for _ in 0..4 * self.features.shops {
            let mut ticks = 0;
            self.wait_for("advice_leads_out", |operator| {
                operator.machines.ids().into_iter().for_each(|node| operator.accept_loss_of_coupons(node));
                operator.correct_target();
                ticks = if operator.missed_build().is_some() { ticks + 1 } else { 0 };
                ticks >= TICKS_BEFORE_ACTING || (operator.has_reached_target() && operator.machines.are_settled())
            })?;
            let Some(MissedBuild { build, shop, replay, node }) = self.missed_build() else {
                return self.wait_for_sale("cluster_serves");
            };
            // The other members could not load the state of such a replay.
            let wants_replay =
                self.features.shops == 1 && !self.features.is_unreadable(self.target) && self.chance.happens(300_000);
            // If the target is in charge already, the only state that it has had is lost.
            let needs_replay = build == self.target && self.features.kind == Kind::OnDisk;
            if (wants_replay || needs_replay)
                && let Some(value) = replay
            {
                self.accept_replay(&value)?;
                continue;
            }
            if wants_replay {
                self.try_replay_after_migration(build)?;
            }
            self.start_once_more(build, shop, node)?;
        }
        Err(self.violation("advice_leads_out"))
    }

    fn start_once_more(&mut self, build: Build, shop: usize, named: Option<NodeId>) -> Result<(), Violation> {
        self.world.situations_mut().release_needed_old_build += 1;
        let with_data = Vec::from_iter(self.machines.ids().into_iter().filter(|node| self.has_data(*node, shop)));
        if with_data.is_empty() {
            return Err(self.violation("old_build_returns"));
        }
        let node = named.unwrap_or_else(|| *self.chance.pick(&with_data));
        let launch = self.launch(node);
        self.restart(node, Launch::of(build), Signal::Term);
        // The other groups of this node may wait for other builds.
        let has_returned = Rc::new(Cell::new(false));
        self.wait_for("old_build_returns", |operator| {
            let answer = Rc::clone(&has_returned);
            operator.spawn(node, async move |process| {
                answer.set(process.build == build && process.is_shop_ready(shop).await);
            });
            has_returned.get() && operator.is_current(node)
        })?;
        self.restart(node, launch, Signal::Term);
        Ok(())
    }

    /// A host of entities has joined once the directory has its new disk, and gets each shard later.
    fn has_data(&self, node: NodeId, shop: usize) -> bool {
        let has_state = |member: RaftAdmin| member.status().snapshot_index > LogIndex::ZERO;
        let has_shard = || self.process(node).and_then(|process| process.member(shop)).is_some_and(has_state);
        let has_joined = !self.machines.is_joining(node) && (self.features.kind != Kind::Entities || has_shard());
        has_joined && !self.is_removed(node, shop)
    }

    /// Asks the leader of the shop, because a member that was down may not know of its removal.
    fn is_removed(&self, node: NodeId, shop: usize) -> bool {
        let members = self.machines.ids().into_iter().filter_map(|other| self.process(other)?.member(shop));
        let leader = members.map(|member| member.status()).find(|status| status.role == Role::Leader);
        leader.is_some_and(|status| !status.voters.contains(&node) && !status.learners.contains(&node))
    }

    fn accept_replay(&mut self, value: &str) -> Result<(), Violation> {
        self.world.situations_mut().release_replay_accepted += 1;
        observe(|seen| seen.accepts_replay = true);
        self.restart_to_replay(value);
        self.wait_for("accepted_replay_leads_out", |operator| {
            operator.machines.ids().into_iter().for_each(|node| operator.accept_loss_of_coupons(node));
            operator.has_reached_target() || operator.has_halted_at_panic()
        })?;
        if self.has_halted_at_panic() {
            self.replay_with_corrected_build()?;
        }
        let ledger = self.wait_for_ledger(0, "cluster_serves", |_| true)?;
        observe(|seen| seen.on_replay_ended(&ledger));
        Ok(())
    }

    /// Starts all nodes with this value of the option that accepts a replay.
    pub(super) fn restart_to_replay(&mut self, value: &str) {
        for node in self.machines.ids() {
            let mut launch = self.launch(node);
            launch.accepts.insert(value.to_owned());
            self.restart(node, launch, Signal::Term);
        }
    }

    fn has_halted_at_panic(&self) -> bool {
        let mut processes = self.machines.ids().into_iter().filter_map(|node| self.process(node));
        processes.any(|process| {
            process.admin.status().cannot_apply.as_ref().is_some_and(|halt| halt.cause == FaultCause::Panicked)
        })
    }

    /// The target is in charge, but has panicked in a command that only its predecessor had rehearsed.
    fn replay_with_corrected_build(&mut self) -> Result<(), Violation> {
        self.world.situations_mut().release_replay_panicked += 1;
        let in_charge = self.target;
        self.target = self.correct_build();
        for node in self.machines.ids() {
            self.set_launch(node, Launch::of(self.target));
        }
        self.restart_to_replay(&in_charge.name());
        self.wait_for("corrected_build_ends_the_replay", |operator| {
            operator.machines.ids().into_iter().for_each(|node| operator.accept_loss_of_coupons(node));
            operator.has_reached_target()
        })
    }
}
