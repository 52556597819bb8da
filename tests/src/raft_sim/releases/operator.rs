//! Starts the builds, keeps the clients busy, and reads what the nodes advise.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raft_actor::consensus::NodeId;
use raft_actor::handle::BuildStatus;
use raft_actor::{HostBuilder, RaftAdmin, StartError};
use raft_simulator::internal::programs::World;
use raft_simulator::{SimRng, Violation};

use super::checks::observe;
use super::features::{Beginning, Features, Kind};
use super::ledger::{Ledger, Order};
use super::process::Process;
use super::shops::{self, Build};
use crate::raft_sim::mistakes::machines::Machines;

pub(super) const TICK: Duration = Duration::from_millis(100);
/// Maximum time for each step after the faults.
const PATIENCE: Duration = Duration::from_secs(60);
/// The words before the name that an operator has to give to `accept_replay`.
const BEFORE_LOSS: &str = "set the option accept_replay to ";
const BEFORE_REPLAY: &str = "the option accept_replay set to ";
/// The words before the name of the build in charge, if a new build may not run its commands.
const BEFORE_RESTART: &str = "Then start build ";
/// The words between the build in charge and the only node whose database it can take over.
const BEFORE_NODE: &str = " is in charge, but has no state. Start it on node ";

/// How a server starts next time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Launch {
    pub(super) build: Build,
    pub(super) holds_switch: bool,
    pub(super) allows_mixed_builds: bool,
    /// The names of losses and replays.
    pub(super) accepts: BTreeSet<String>,
}

impl Launch {
    pub(super) fn of(build: Build) -> Self {
        Self { build, holds_switch: false, allows_mixed_builds: false, accepts: BTreeSet::new() }
    }

    fn configure(&self, mut builder: HostBuilder) -> HostBuilder {
        if self.holds_switch {
            builder = builder.hold_switch();
        }
        if self.allows_mixed_builds {
            builder = builder.allow_mixed_builds();
        }
        if !self.accepts.is_empty() {
            builder = builder.accept_replay(&Vec::from_iter(self.accepts.iter().cloned()).join(","));
        }
        builder
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Signal {
    Term,
    Kill,
}

/// The build in charge, when no node runs it.
#[derive(Debug, Clone)]
pub(super) struct MissedBuild {
    pub(super) build: Build,
    /// The shop whose group waits for it.
    pub(super) shop: usize,
    /// The value of `accept_replay`, if the new build could run its commands instead.
    pub(super) replay: Option<String>,
    /// The node that has to run it, if the advice names one.
    pub(super) node: Option<NodeId>,
}

struct Server {
    next: Launch,
    /// How it has to start before that, because its data directory has refused the next build.
    detour: Option<Launch>,
    /// The running process, and how it was started.
    process: Option<(Weak<Process>, Launch)>,
    /// Whether that process has passed its last check of readiness.
    is_ready: Rc<Cell<bool>>,
}

impl Server {
    fn launch(&self) -> Launch {
        self.detour.as_ref().unwrap_or(&self.next).clone()
    }

    /// Follows the advice of a directory that only the `earlier` executable may use until its first switch.
    fn plan_detour(&mut self, earlier: &str) {
        let earlier = Build::named(earlier).expect("the refusal names a build");
        let has_same_rules = earlier.fee() == self.next.build.fee();
        self.detour = Some(if has_same_rules {
            Launch { allows_mixed_builds: true, ..self.next.clone() }
        } else {
            Launch::of(earlier)
        });
    }
}

pub(super) struct Operator<'a> {
    pub(super) world: &'a mut World,
    pub(super) machines: Machines,
    pub(super) chance: SimRng,
    /// The build that the operator wants in charge.
    pub(super) target: Build,
    pub(super) takes_orders: bool,
    servers: Rc<RefCell<BTreeMap<NodeId, Server>>>,
    pub(super) orders: Vec<Order>,
    tips: u64,
    pub(super) features: Features,
    pub(super) replaced_disks: u64,
    /// Whether a node has named a build with a schema as the one in charge.
    pub(super) is_migrated: bool,
}

impl<'a> Operator<'a> {
    pub(super) fn install(world: &'a mut World, machines: Machines, features: Features, mut chance: SimRng) -> Self {
        observe(|seen| seen.reset(features, world.running_server()));
        let begins_mixed = matches!(features.beginning, Beginning::MixedBuilds | Beginning::OddMember);
        let target = if begins_mixed { Build::Mixed } else { Build::First };
        let original = *chance.pick(&machines.ids());
        let server = |node| {
            let may_differ = features.beginning == Beginning::SeparateCompilations && node != original;
            let build = if may_differ && chance.happens(700_000) { Build::Recompiled } else { target };
            (node, Server { next: Launch::of(build), detour: None, process: None, is_ready: Rc::default() })
        };
        let servers = Rc::new(RefCell::new(BTreeMap::from_iter(world.ids().into_iter().map(server))));
        let of_program = Rc::clone(&servers);
        let disks = BTreeMap::from_iter(world.ids().into_iter().map(|node| (node, world.disk(node))));
        let program = move |node, builder: HostBuilder| -> LocalBoxFuture<'static, _> {
            let servers = Rc::clone(&of_program);
            let launch = servers.borrow()[&node].launch();
            observe(|seen| seen.started.insert(node, launch.build));
            let disk = (features.kind == Kind::OnDisk).then(|| disks[&node].process());
            Box::pin(async move {
                let started = shops::start(launch.configure(builder), launch.build, disk).await;
                if let Err(StartError::SecondExecutable { earlier, .. }) = &started {
                    servers.borrow_mut().entry(node).and_modify(|server| server.plan_detour(earlier));
                }
                let process = Rc::new(started?);
                servers.borrow_mut().entry(node).and_modify(|server| {
                    server.process = Some((Rc::downgrade(&process), launch));
                    server.is_ready = Rc::default();
                });
                for worker in process.shops.iter().map(|shop| shop.deliver_receipts()) {
                    tokio::task::spawn_local(async move {
                        let Some(end) = worker.await else { return };
                        observe(|seen| seen.require(false, "worker_outlasts_a_switch", || format!("n{node}: {end}")));
                    });
                }
                let host = process.host.clone();
                tokio::task::spawn_local(async move { process.host.stopped().await });
                Ok(host)
            })
        };
        world.keep_default_state_checks();
        world.install_program(Box::new(program), &[]);
        Self {
            world,
            machines,
            chance,
            target,
            takes_orders: true,
            servers,
            orders: Vec::new(),
            tips: 0,
            features,
            replaced_disks: 0,
            is_migrated: false,
        }
    }

    pub(super) fn process(&self, node: NodeId) -> Option<Rc<Process>> {
        self.servers.borrow()[&node].process.as_ref().and_then(|(process, _)| process.upgrade())
    }

    /// Returns what a node's members say about the builds.
    pub(super) fn builds(&self, node: NodeId) -> Vec<BuildStatus> {
        let Some(process) = self.process(node) else { return Vec::new() };
        (0..self.features.shops).filter_map(|shop| process.builds(shop)).collect()
    }

    /// Returns whether a node has a member for each shop, and all of them have the `wanted` status.
    pub(super) fn all_builds(&self, node: NodeId, wanted: impl Fn(&BuildStatus) -> bool) -> bool {
        self.builds(node).iter().filter(|builds| wanted(builds)).count() == self.features.shops
    }

    /// Returns a reason with these words, for which one of a node's members is not ready.
    pub(super) fn why_unready(&self, node: NodeId, words: &str) -> Option<String> {
        self.builds(node).into_iter().filter_map(|builds| builds.not_ready).find(|why| why.contains(words))
    }

    pub(super) fn launch(&self, node: NodeId) -> Launch {
        self.servers.borrow()[&node].next.clone()
    }

    /// Returns whether a server runs as it was last told to.
    pub(super) fn is_current(&self, node: NodeId) -> bool {
        self.runs(node, &self.launch(node))
    }

    /// Returns whether a server runs as it was last told to, and knows the leader of each shop.
    pub(super) fn follows_leaders(&self, node: NodeId) -> bool {
        let Some(process) = self.process(node) else { return false };
        let led = process.members().filter(|member| member.status().leader_id.is_some());
        self.is_current(node) && led.count() == self.features.shops
    }

    fn runs(&self, node: NodeId, wanted: &Launch) -> bool {
        let server = &self.servers.borrow()[&node];
        server.process.as_ref().is_some_and(|(process, launch)| process.strong_count() > 0 && launch == wanted)
    }

    /// Asks as `/health/ready` does, and returns the last answer.
    pub(super) fn is_ready(&mut self, node: NodeId) -> bool {
        self.probe_readiness(node) && self.is_current(node)
    }

    fn probe_readiness(&mut self, node: NodeId) -> bool {
        let is_ready = Rc::clone(&self.servers.borrow()[&node].is_ready);
        let was_ready = is_ready.get();
        self.spawn(node, async move |process| is_ready.set(process.is_ready().await));
        was_ready
    }

    /// Returns whether each member runs the target, and serves with it.
    pub(super) fn has_reached_target(&mut self) -> bool {
        let name = self.target.name();
        let serves =
            |builds: &BuildStatus| !builds.is_standby && builds.own == name && builds.in_charge.as_ref() == Some(&name);
        let nodes = self.machines.ids();
        let count = nodes.iter().filter(|node| self.is_ready(**node) && self.all_builds(**node, serves)).count();
        count == nodes.len()
    }

    pub(super) fn set_launch(&mut self, node: NodeId, launch: Launch) {
        self.world.note(
            node,
            match launch.build {
                Build::Mixed => "gets the build that allows mixed builds",
                Build::First => "gets the first build",
                Build::Second => "gets the second build",
                Build::Third => "gets the third build",
                Build::Moved => "gets the build with a moved field",
                Build::Recompiled => "gets another executable of the first build",
                Build::Cents => "gets the first build with cents",
                Build::LaterCents => "gets the second build with cents",
            },
        );
        self.servers.borrow_mut().entry(node).and_modify(|server| server.next = launch);
    }

    pub(super) fn restart(&mut self, node: NodeId, launch: Launch, signal: Signal) {
        self.set_launch(node, launch);
        observe(|seen| seen.on_restart(node));
        if signal == Signal::Kill || !self.world.shut_down(node) {
            self.world.crash(node);
            self.world.start(node);
        }
    }

    pub(super) fn any_signal(&mut self) -> Signal {
        *self.chance.pick(&[Signal::Term, Signal::Kill])
    }

    pub(super) fn any_node(&mut self) -> NodeId {
        *self.chance.pick(&self.machines.ids())
    }

    /// Returns a build other than the target that can take charge.
    pub(super) fn other_build(&mut self) -> Build {
        let others = self.features.releases().filter(|build| *build != self.target && self.can_load(*build));
        *self.chance.pick(&Vec::from_iter(others))
    }

    /// Restarts a node with the first build if it asks for that, because going back gives up the coupons.
    pub(super) fn accept_loss_of_coupons(&mut self, node: NodeId) {
        let advice = self.why_unready(node, "`coupon`").unwrap_or_default();
        let mut launch = self.launch(node);
        if let Some(name) = name_after(&advice, BEFORE_LOSS)
            && launch.build == Build::First
            && self.is_current(node)
            && launch.accepts.insert(name)
        {
            self.world.situations_mut().release_loss_accepted += 1;
            self.restart(node, launch, Signal::Term);
        }
    }

    /// Returns what to do, if a node says that only the build in charge knows the last results.
    pub(super) fn missed_build(&self) -> Option<MissedBuild> {
        (0..self.features.shops).find_map(|shop| self.missed_build_of(shop))
    }

    fn missed_build_of(&self, shop: usize) -> Option<MissedBuild> {
        let mut advices =
            self.machines.ids().into_iter().filter_map(|node| self.process(node)?.builds(shop)?.waits_for);
        advices.find_map(|advice| {
            if let Some(node) = name_after(&advice, BEFORE_NODE) {
                let build = Build::named(&name_after(&advice, "build ")?)?;
                return Some(MissedBuild { build, shop, replay: None, node: Some(NodeId::new(node.parse().ok()?)) });
            }
            let replay = name_after(&advice, BEFORE_REPLAY);
            let value = replay.clone().or_else(|| name_after(&advice, BEFORE_RESTART))?;
            // For a database, an entry follows the name.
            let build = Build::named(value.split('@').next()?)?;
            Some(MissedBuild { build, shop, replay, node: None })
        })
    }

    pub(super) fn spawn(&mut self, node: NodeId, request: impl AsyncFnOnce(Rc<Process>) + 'static) {
        if let Some(process) = self.process(node) {
            self.world.spawn_on(node, Box::pin(request(process)));
        }
    }

    /// Waits until each shop has answered an order that begins after this call.
    pub(super) fn wait_for_sale(&mut self, invariant: &'static str) -> Result<(), Violation> {
        let first = self.orders.len() as u64;
        let features = self.features;
        let has_sold = |shop| observe(|seen| seen.sold.range(first..).any(|(id, _)| features.shop_of(*id) == shop));
        self.wait_for(invariant, |_| (0..features.shops).all(has_sold))
    }

    /// Waits until a read that begins after this call returns a ledger with the `wanted` content.
    pub(super) fn wait_for_ledger(
        &mut self,
        shop: usize,
        invariant: &'static str,
        wanted: impl Fn(&Ledger) -> bool,
    ) -> Result<Ledger, Violation> {
        let read = Rc::new(RefCell::new(None));
        self.wait_for(invariant, |operator| {
            let node = operator.any_node();
            let answer = Rc::clone(&read);
            operator.spawn(node, async move |process| {
                let ledger = read_and_check(node, shop, &process).await;
                answer.replace_with(|earlier| ledger.or(earlier.take()));
            });
            read.borrow().as_ref().is_some_and(&wanted)
        })?;
        Ok(read.take().unwrap_or_default())
    }

    pub(super) fn send_order(&mut self) {
        let node = self.any_node();
        let knows_coupons = self.process(node).is_some_and(|process| process.build.knows_coupons());
        let id = self.orders.len() as u64;
        let can_repeat = |order: &&Order| order.has_key && (knows_coupons || !order.has_coupon);
        let recent = Vec::from_iter(self.orders.iter().rev().take(60).filter(can_repeat).copied());
        let order = if !recent.is_empty() && self.chance.happens(300_000) {
            *self.chance.pick(&recent)
        } else {
            let has_coupon = self.features.has_coupons && knows_coupons && self.chance.happens(50_000);
            self.orders.push(Order { id, has_key: self.chance.happens(400_000), has_coupon });
            self.orders[id as usize]
        };
        let was_sold = observe(|seen| seen.sold.contains_key(&order.id));
        let callee = observe(|seen| seen.callee(node));
        let shop = self.features.shop_of(order.id);
        self.spawn(node, async move |process| match process.shops[shop].order(order).await {
            Ok(sale) => observe(|seen| seen.on_sale(node, order, sale)),
            Err(error) => observe(|seen| seen.on_failed_order(callee, order, was_sold, &error)),
        });
    }

    fn send_tip(&mut self) {
        let node = self.any_node();
        let next_order = self.orders.len() as u64;
        let id = self.tips;
        self.tips += 1;
        let callee = observe(|seen| seen.callee(node));
        self.spawn(node, async move |process| {
            let outcome = process.shops[0].give_tip(id).await;
            observe(|seen| seen.on_tip(callee, id, next_order, outcome));
        });
    }

    /// Gives its next build to each server that has done what a refusal has asked for.
    fn end_detours(&mut self) {
        for node in self.machines.ids() {
            let Some(detour) = self.servers.borrow()[&node].detour.clone() else { continue };
            if !self.runs(node, &detour) {
                continue;
            }
            let is_done = if detour.allows_mixed_builds {
                // An operator who does not wait for the end of the replay is refused again.
                self.probe_readiness(node) || self.chance.happens(10_000)
            } else {
                self.all_builds(node, |its| its.in_charge.is_some())
            };
            if is_done {
                self.servers.borrow_mut().entry(node).and_modify(|server| server.detour = None);
                self.restart(node, self.launch(node), Signal::Term);
            }
        }
    }

    /// Lets the clients and the cluster work for one tick.
    pub(super) fn pause(&mut self) -> Result<(), Violation> {
        if self.takes_orders {
            (0..self.chance.between(0..=2)).for_each(|_| self.send_order());
        }
        if self.takes_orders && self.features.has_nested_actor && self.chance.happens(150_000) {
            self.send_tip();
        }
        self.keep_watching();
        self.look_for_migration();
        self.end_detours();
        if self.features.kind == Kind::Entities {
            self.look_for_rollbacks();
        }
        if self.chance.happens(300_000) {
            let node = self.any_node();
            let shop = self.features.shop_of(self.orders.len() as u64);
            self.spawn(node, async move |process| drop(read_and_check(node, shop, &process).await));
        }
        for node in self.machines.ids() {
            if self.world.is_lost(node) {
                self.replaced_disks += 1;
                self.machines.join(self.world, node);
            }
        }
        for change in self.machines.due_changes(self.world) {
            let asked = self.any_node();
            self.spawn(asked, async move |process| change.request(&process.host, process.entities.as_ref()).await);
        }
        // The next step of the operator then meets calls that are under way.
        let time = TICK - Duration::from_millis(1);
        if self.features.shops > 1 { self.watch_pauses(time) } else { self.world.run_for(time) }?;
        if self.takes_orders && self.chance.happens(300_000) {
            self.send_order();
        }
        self.world.run_for(Duration::from_micros(self.chance.between(0..=2_000)))?;
        observe(|seen| seen.violation.take()).map_or(Ok(()), Err)
    }

    pub(super) fn wait_for(
        &mut self,
        invariant: &'static str,
        mut holds: impl FnMut(&mut Self) -> bool,
    ) -> Result<(), Violation> {
        let end = self.world.now() + PATIENCE;
        while !holds(self) {
            if self.world.now() >= end {
                return Err(self.violation(invariant));
            }
            self.pause()?;
        }
        Ok(())
    }

    /// Returns a violation that describes all members.
    pub(super) fn violation(&self, invariant: &'static str) -> Violation {
        let describe_member = |node, member: RaftAdmin| {
            let status = member.status();
            let halt = status.cannot_apply.as_ref().map(|halt| &halt.reason);
            let indexes = [status.snapshot_index, status.last_applied, status.commit_index, status.last_log_index];
            format!(
                "n{node} in group {} is {:?} at {:?}, halt {halt:?}, {:?}",
                member.group(),
                status.role,
                indexes.map(|at| at.get()),
                status.builds
            )
        };
        let describe = |node| match self.process(node) {
            Some(process) => Vec::from_iter(process.members().map(|member| describe_member(node, member))).join("; "),
            None => format!("n{node} is down"),
        };
        let members = Vec::from_iter(self.machines.ids().into_iter().map(describe));
        Violation { invariant, node: None, what: format!("the target is {:?}; {}", self.target, members.join("; ")) }
    }
}

async fn read_and_check(node: NodeId, shop: usize, process: &Process) -> Option<Ledger> {
    let known_sales = observe(|seen| seen.shops[shop].known_sales);
    let was_migrated = observe(|seen| seen.has_shown_cents);
    let ledger = process.shops[shop].ledger().await?;
    observe(|seen| seen.check_money(node, &ledger, was_migrated));
    observe(|seen| seen.on_ledger(node, shop, &ledger, known_sales));
    Some(ledger)
}

/// Returns the first name of a value. The others are set already, or belong to a loss that its node names again.
fn name_after(advice: &str, words: &str) -> Option<String> {
    advice.split_once(words)?.1.split([';', ' ', ',']).next().map(str::to_owned)
}
