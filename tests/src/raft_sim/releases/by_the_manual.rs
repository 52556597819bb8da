//! An operator who ships releases as the manual says, in a cluster without faults.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use raft_actor::consensus::NodeId;
use raft_simulator::Violation;

use super::SNAPSHOT_ENTRIES;
use super::checks::observe;
use super::features::Kind;
use super::ledger::{Ledger, has_receipt};
use super::operator::{Launch, Operator, Signal, TICK};
use super::shops::Build;

impl Operator<'_> {
    pub(super) fn ship_by_the_manual(&mut self, has_snapshots: bool) -> Result<(), Violation> {
        let handler_time = self.features.handler_time;
        if !handler_time.is_zero() {
            self.machines.ids().into_iter().for_each(|node| self.world.slow_machine(node, handler_time));
        }
        for _ in 0..2 {
            let old = self.target;
            self.target = self.other_build();
            // An interval for snapshots turns the quiet ones off, and a timer that panics is never quiet.
            let has_quiet_snapshots = !has_snapshots && !self.features.has_bug(old);
            let has_snapshots = has_snapshots && !self.features.is_unreadable(old);
            // A single node has to stop gracefully, and two cannot spare one.
            let can_spare_one = self.machines.ids().len() >= 3;
            match self.chance.between(0..=6) {
                0 | 1 if can_spare_one => self.roll_out(Signal::Kill)?,
                2 => self.stop_all_under_load()?,
                3 | 6 if has_quiet_snapshots && self.chance.happens(500_000) => self.kill_all_when_quiet()?,
                3 => {
                    self.restart_all(Signal::Kill);
                    self.follow_advice()?;
                }
                4 | 6 if can_spare_one && self.would_meet_flaw() => self.stall_at_flawed_migration(old)?,
                4 | 6 if can_spare_one && self.features.kind == Kind::Entities => self.correct_partial_rollout(old)?,
                4 if !can_spare_one && !self.features.kind.has_all_features() => self.stop_all_under_load()?,
                4 if self.is_migrated => self.stall_at(Build::Second, "the earlier schema 0", old)?,
                4 => self.stall_at(Build::Moved, "`sales`", old)?,
                5 if can_spare_one => self.hold_canary(old, has_snapshots)?,
                _ => self.roll_out(Signal::Term)?,
            }
            self.wait_for_watchers()?;
        }
        // A timer that panics waits for a corrected build, and so does the backup of a state that its build cannot read.
        if self.features.has_bug(self.target) {
            self.target = self.correct_build();
            self.roll_out(Signal::Term)?;
        }
        Ok(())
    }

    fn roll_out(&mut self, signal: Signal) -> Result<(), Violation> {
        // Going back to the first build may need the operator, who then restarts a node while another one is down.
        if self.machines.ids().len() >= 3 && self.target != Build::First {
            observe(|seen| seen.must_succeed_from = Some(self.orders.len() as u64));
        }
        self.replace_in_turn(signal, &Launch::of(self.target))?;
        self.wait_for_target("rollout_ends")?;
        self.world.situations_mut().release_rolled_out += 1;
        observe(|seen| seen.must_succeed_from = None);
        Ok(())
    }

    /// Replaces the nodes in any order, each as soon as the one before it is ready.
    fn replace_in_turn(&mut self, signal: Signal, launch: &Launch) -> Result<(), Violation> {
        self.replace_these_in_turn(self.machines.ids(), signal, launch)
    }

    pub(super) fn replace_these_in_turn(
        &mut self,
        mut nodes: Vec<NodeId>,
        signal: Signal,
        launch: &Launch,
    ) -> Result<(), Violation> {
        while !nodes.is_empty() {
            let node = nodes.swap_remove(self.chance.between(0..=nodes.len() as u64 - 1) as usize);
            self.restart(node, launch.clone(), signal);
            self.wait_for("rollout_ends", |operator| {
                operator.machines.ids().into_iter().for_each(|node| operator.accept_loss_of_coupons(node));
                operator.is_ready(node)
            })?;
        }
        Ok(())
    }

    pub(super) fn wait_for_target(&mut self, invariant: &'static str) -> Result<(), Violation> {
        self.wait_for(invariant, |operator| {
            operator.machines.ids().into_iter().for_each(|node| operator.accept_loss_of_coupons(node));
            operator.has_reached_target()
        })?;
        self.wait_for_sale(invariant)
    }

    fn stop_all_under_load(&mut self) -> Result<(), Violation> {
        // Some of these orders are in the log at the stop, and others wait for their rehearsal.
        for _ in 0..3 {
            (0..3).for_each(|_| self.send_order());
            self.world.run_for(Duration::from_micros(self.chance.between(0..=3_000)))?;
        }
        self.restart_all(Signal::Term);
        self.world.situations_mut().release_stopped_all += 1;
        self.wait_for_target("full_stop_needs_no_operator")
    }

    fn kill_all_when_quiet(&mut self) -> Result<(), Violation> {
        self.takes_orders = false;
        if self.features.kind == Kind::Entities {
            self.wait_for_deliveries()?;
        }
        (0..80).try_for_each(|_| self.pause())?;
        self.restart_all(Signal::Kill);
        self.takes_orders = true;
        self.world.situations_mut().release_followed_quiet_kill += 1;
        self.wait_for_target("quiet_cluster_needs_no_operator")
    }

    /// A delivery that a fault has lost is repeated only after its timeout, and is then a further command.
    fn wait_for_deliveries(&mut self) -> Result<(), Violation> {
        let is_delivered = Rc::new(Cell::new(false));
        self.wait_for("messages_arrive", |operator| {
            let node = operator.any_node();
            let answer = Rc::clone(&is_delivered);
            operator.spawn(node, async move |process| {
                let Some(entities) = &process.entities else { return };
                let delivered = entities.with_timeout(TICK).wait_until_delivered().await;
                answer.update(|earlier| earlier || delivered.is_ok());
            });
            is_delivered.get()
        })
    }

    /// The first node with the `unfit` build names the cause, and stays unready while the old build serves. Then it gets that build again.
    fn stall_at(&mut self, unfit: Build, cause: &str, old: Build) -> Result<(), Violation> {
        self.target = old;
        let node = self.any_node();
        self.restart(node, Launch::of(unfit), Signal::Term);
        self.wait_for("stalled_rollout_names_the_cause", |operator| operator.why_unready(node, cause).is_some())?;
        for _ in 0..10 {
            if self.is_ready(node) {
                return Err(self.violation("rollout_stalls"));
            }
            self.pause()?;
        }
        if self.machines.ids().len() > 1 {
            self.wait_for_sale("old_build_serves")?;
        }
        self.world.situations_mut().release_stalled += 1;
        let signal = self.any_signal();
        self.restart(node, Launch::of(old), signal);
        self.wait_for_target("stalled_rollout_goes_back")
    }

    /// Most voters get the target and hold the switch. The old build stays in charge, and their logs stay short.
    fn hold_canary(&mut self, old: Build, has_snapshots: bool) -> Result<(), Violation> {
        let nodes = self.machines.ids();
        let canaries = &nodes[..=nodes.len() / 2];
        for node in canaries {
            self.restart(*node, Launch { holds_switch: true, ..Launch::of(self.target) }, Signal::Term);
            self.wait_for("canary_starts", |operator| operator.is_current(*node))?;
            self.wait_for_sale("old_build_serves")?;
        }
        let first = self.orders.len() as u64;
        self.wait_for("old_build_serves", |_| observe(|seen| seen.sold.range(first..).count() >= 80))?;
        for node in canaries {
            if !self.all_builds(*node, |builds| builds.in_charge == Some(old.name())) {
                return Err(self.violation("switch_is_held"));
            }
            if has_snapshots {
                self.wait_for("standby_has_bounded_disk", |operator| {
                    let Some(process) = operator.process(*node) else { return false };
                    let mut statuses = process.members().map(|member| member.status());
                    statuses.all(|its| its.last_log_index.get() < its.first_log_index.get() + 2 * SNAPSHOT_ENTRIES)
                })?;
            }
        }
        if nodes.len() - canaries.len() == 1 {
            self.check_rollout_waits_at(canaries[canaries.len() - 1])?;
        }
        self.world.situations_mut().release_was_held += 1;
        for node in canaries {
            self.restart(*node, Launch::of(self.target), Signal::Term);
            self.wait_for("canary_starts", |operator| operator.is_current(*node))?;
        }
        let name = Some(self.target.name());
        self.wait_for("rollout_ends", |operator| {
            canaries.iter().for_each(|node| operator.accept_loss_of_coupons(*node));
            operator.all_builds(nodes[0], |builds| builds.in_charge == name)
        })?;
        self.roll_out_rest(&nodes[canaries.len()..])
    }

    /// Only one voter still serves. If this standby were ready, a rollout would kill that voter, and the last state with it.
    fn check_rollout_waits_at(&mut self, standby: NodeId) -> Result<(), Violation> {
        for _ in 0..5 {
            if self.is_ready(standby) {
                return Err(self.violation("rollout_spares_the_last_state"));
            }
            self.pause()?;
        }
        Ok(())
    }

    /// The members that the switch has left behind have to be ready.
    fn roll_out_rest(&mut self, nodes: &[NodeId]) -> Result<(), Violation> {
        for node in nodes {
            self.wait_for("old_member_stays_ready", |operator| operator.is_ready(*node))?;
            self.restart(*node, Launch::of(self.target), Signal::Term);
        }
        self.wait_for_target("rollout_ends")
    }

    /// Ends the orders, and checks that each one has fired its timer, sent its receipt and reached the watchers. Returns the last states.
    pub(super) fn check_waiting_work(&mut self) -> Result<Vec<Ledger>, Violation> {
        self.takes_orders = false;
        // Every call has ended by then.
        (0..55).try_for_each(|_| self.pause())?;
        (0..self.features.shops).map(|shop| self.check_waiting_work_of(shop)).collect()
    }

    fn check_waiting_work_of(&mut self, shop: usize) -> Result<Ledger, Violation> {
        let ledger = self.wait_for_ledger(shop, "timers_fire_once", Ledger::has_no_waiting_timer)?;
        observe(|seen| seen.check_complete_ledger(shop, &ledger));
        if !ledger.has_no_waiting_message() {
            self.wait_for_ledger(shop, "messages_arrive", Ledger::has_no_waiting_message)?;
        }
        self.pause()?;
        self.wait_for_watchers()?;
        if !self.features.kind.has_all_features() {
            return Ok(ledger);
        }
        self.wait_for("receipts_are_delivered", |_| {
            observe(|seen| ledger.sales.iter().all(|sale| !has_receipt(sale.id) || seen.receipts.contains(&sale.id)))
        })?;
        Ok(ledger)
    }

    pub(super) fn end_with_restore_or_mixed_builds(&mut self) -> Result<(), Violation> {
        if self.features.kind == Kind::Actor && self.chance.happens(500_000) {
            return self.restore_with_later_build();
        }
        self.takes_orders = true;
        let launch = Launch { allows_mixed_builds: true, ..Launch::of(self.target) };
        self.replace_in_turn(Signal::Term, &launch)?;
        self.wait_for("operator_can_allow_mixed_builds", |operator| {
            operator.machines.ids().into_iter().all(|node| operator.is_ready(node) && operator.builds(node).is_empty())
        })?;
        self.wait_for_sale("cluster_serves")?;
        self.check_last_state()
    }

    fn check_last_state(&mut self) -> Result<(), Violation> {
        for shop in 0..self.features.shops {
            let ledger = self.wait_for_ledger(shop, "cluster_serves", |_| true)?;
            observe(|seen| seen.check_ledger_in_full(&ledger));
        }
        self.wait_for_watchers()?;
        self.pause()
    }

    fn restore_with_later_build(&mut self) -> Result<(), Violation> {
        let node = self.any_node();
        let taken = Rc::new(RefCell::new(None));
        let backup = Rc::clone(&taken);
        self.spawn(node, async move |process| *backup.borrow_mut() = process.admin.stream_backup().await.ok());
        self.wait_for("backup_is_taken", |_| taken.borrow().is_some())?;
        let later = match self.target {
            Build::LaterCents => Build::Cents,
            _ if self.features.migrates => Build::LaterCents,
            Build::Third => Build::Second,
            _ => Build::Third,
        };
        self.world.situations_mut().release_restore_migrated += u64::from(later.stores_cents() && !self.is_migrated);
        if self.can_load(later) {
            self.target = later;
        }
        self.set_launch(node, Launch::of(self.target));
        observe(|seen| seen.runs.on_restore());
        self.machines.keep_only(node);
        self.world.restore_onto(node, taken.take().expect("the backup was taken"))?;
        self.takes_orders = true;
        self.wait_for_target("later_build_restores_a_backup")?;
        self.check_last_state()
    }
}
