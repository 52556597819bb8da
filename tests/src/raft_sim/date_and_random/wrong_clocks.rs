//! A supervised program meets wrong calendars amid faults, an operator sets its date back, and backups are restored.
//!
//! In half of the runs, the program first gains dates in a release with one build at a time.

mod date_timers;
mod wrong_leader;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::{Duration, SystemTime};

use futures_util::future::LocalBoxFuture;
use raft_actor::consensus::{NodeId, Settings};
use raft_actor::{HostBuilder, RaftClient, RaftHandle};
use raft_simulator::internal::programs::{NoMachine, World};
use raft_simulator::{Failure, FaultKind, Report, SimCluster, SimRng, Violation};

use super::lottery::{Last, Lottery, Sell, Ticket};
use crate::raft_sim::RunConfig;

const TICK: Duration = Duration::from_millis(100);
/// Maximum number of ticks for each step after the faults.
const PATIENCE: u32 = 600;
/// How long calendars are set at random in a stage without other faults.
const CALM_STAGE: Duration = Duration::from_secs(3);
const YEAR_S: i64 = 365 * 86_400;
/// By how many seconds a calendar may be wrong. The first one shows 1970.
const ERRORS_S: [i64; 8] = [-60 * YEAR_S, -YEAR_S, -3_600, -2, 0, 2, 3_600, YEAR_S];
/// How far the simulator's clocks may have drifted and jumped apart in a run, without an error of their calendars.
const DRIFT_MAX: Duration = Duration::from_secs(1_800);

type Handle = RaftHandle<Lottery<true>>;

/// What the servers' processes share with the script.
#[derive(Default)]
struct Shared {
    /// The servers that start with the build without dates.
    old: BTreeSet<NodeId>,
    set_back_at: Option<SystemTime>,
    handles: BTreeMap<NodeId, Weak<Handle>>,
    /// The tickets that clients have got since the last restore.
    sold: Vec<Ticket>,
}

struct Script<'a> {
    world: &'a mut World,
    chance: SimRng,
    nodes: Vec<NodeId>,
    shared: Rc<RefCell<Shared>>,
    sells: bool,
}

pub(super) fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(run.seed ^ u64::from_be_bytes(*b"calendar"));
    let snapshot_entries = *chance.pick(&[0, 30, 30]);
    let settings =
        Settings { election_timeout_ms_min: 300, heartbeat_ms: 100, snapshot_entries, ..Settings::default() };
    let cluster = SimCluster::<NoMachine>::of(run.nodes).settings(settings).work_takes_no_time(run.no_time);
    let cluster = cluster.snapshot_message_bytes_max(8_000);
    // The script has no operator for these.
    let mut faults = run.planned();
    faults
        .retain(|fault| !matches!(fault.kind, FaultKind::BitFlip | FaultKind::WipedDisk | FaultKind::MembershipChange));
    if traced { cluster.traced() } else { cluster }.run_program(run.seed, |world| {
        let has_release = chance.happens(500_000);
        let mut script = Script::install(world, chance, has_release);
        if has_release {
            script.ship_dates()?;
        }
        script.sell_more()?;
        // Only one of the two stages with wrong calendars has the other faults.
        let (first, second) =
            faults.split_at(if run.dates || script.chance.happens(500_000) { faults.len() } else { 0 });
        let lasting = |faults: &[_]| if faults.is_empty() { run.lasting.min(CALM_STAGE) } else { run.lasting };
        script.world.add_faults(first, script.world.now());
        script.lead_with_wrong_calendar(lasting(first))?;
        script.world.add_faults(second, script.world.now());
        script.disturb_calendars(lasting(second))?;
        let tickets = script.check_tickets()?;
        script.require("date_never_goes_back", tickets.is_sorted_by_key(|ticket| ticket.date), &tickets)?;
        script.check_reminders()?;
        script.set_date_back()?;
        script.check_reminders()?;
        script.await_reminder_in_idle_group()?;
        script.restore_twice()
    })
}

impl<'a> Script<'a> {
    fn install(world: &'a mut World, chance: SimRng, has_release: bool) -> Self {
        let nodes = world.ids();
        let old = BTreeSet::from_iter(nodes.iter().copied().filter(|_| has_release));
        let shared = Rc::new(RefCell::new(Shared { old, ..Shared::default() }));
        let of_program = Rc::clone(&shared);
        let program = move |node, builder: HostBuilder| -> LocalBoxFuture<'static, _> {
            let shared = Rc::clone(&of_program);
            let builder = builder.supervised();
            let builder = shared.borrow().set_back_at.into_iter().fold(builder, HostBuilder::set_date_back);
            let is_old = shared.borrow().old.contains(&node);
            Box::pin(async move {
                if is_old {
                    let (host, raft) = builder.executable(1).start_and_show_host(Lottery::<false>::default()).await?;
                    tokio::task::spawn_local(async move { raft.stopped().await });
                    return Ok(host);
                }
                let (host, raft) = builder.executable(2).start_and_show_host(Lottery::<true>::default()).await?;
                let raft = Rc::new(raft);
                shared.borrow_mut().handles.insert(node, Rc::downgrade(&raft));
                tokio::task::spawn_local(async move { raft.stopped().await });
                Ok(host)
            })
        };
        world.keep_default_state_checks();
        world.install_program(Box::new(program), &[]);
        if has_release {
            world.expect_standbys();
        }
        Self { world, chance, nodes, shared, sells: true }
    }

    fn require(&self, invariant: &'static str, holds: bool, seen: &impl std::fmt::Debug) -> Result<(), Violation> {
        if holds { Ok(()) } else { Err(Violation { invariant, node: None, what: format!("{seen:?}") }) }
    }

    fn handle(&self, node: NodeId) -> Option<Rc<Handle>> {
        self.shared.borrow().handles.get(&node)?.upgrade()
    }

    /// Lets the clients and the cluster work for one tick.
    fn pause(&mut self) -> Result<(), Violation> {
        for _ in 0..if self.sells { self.chance.between(0..=2) } else { 0 } {
            let node = *self.chance.pick(&self.nodes);
            let Some(raft) = self.handle(node) else { continue };
            let shared = Rc::clone(&self.shared);
            let sell = async move {
                let ticket = raft.call(Sell { has_blanks: true }).await.ok().flatten();
                shared.borrow_mut().sold.extend(ticket);
            };
            self.world.spawn_on(node, Box::pin(sell));
        }
        self.world.run_for(TICK)
    }

    /// Repeats a request at a node until it succeeds.
    fn ask<T: 'static>(
        &mut self,
        node: NodeId,
        request: impl Fn(Rc<Handle>) -> LocalBoxFuture<'static, Option<T>>,
    ) -> Result<T, Violation> {
        let answer = Rc::new(RefCell::new(None));
        for tick in 0..PATIENCE {
            if let Some(raft) = self.handle(node).filter(|_| tick % 5 == 0) {
                let place = Rc::clone(&answer);
                let asked = request(raft);
                self.world.spawn_on(
                    node,
                    Box::pin(async move { asked.await.into_iter().for_each(|got| _ = place.replace(Some(got))) }),
                );
            }
            self.pause()?;
            if let Some(got) = answer.take() {
                return Ok(got);
            }
        }
        let what = format!("{:?}", self.handle(node).map(|raft| raft.status()));
        Err(Violation { invariant: "member_serves", node: Some(node), what })
    }

    fn tickets_at(&mut self, node: NodeId) -> Result<Vec<Ticket>, Violation> {
        let mut tickets = self.ask(node, |raft| Box::pin(async move { raft.ask(Last(usize::MAX)).await.ok() }))?;
        tickets.reverse();
        Ok(tickets)
    }

    /// Sells several tickets, and returns the last one.
    fn sell_more(&mut self) -> Result<Ticket, Violation> {
        (0..10).try_for_each(|_| self.pause())?;
        self.ask(self.nodes[0], |raft| Box::pin(async move { raft.call(Sell { has_blanks: true }).await.ok()? }))
    }

    fn restart(&mut self, node: NodeId) -> Result<(), Violation> {
        // Of two voters, the last one of the old build hands its state over by its stop. After a crash, it would need that build again.
        let is_last_of_two = self.nodes.len() == 2 && node == self.nodes[1];
        let hands_over = self.shared.borrow_mut().old.remove(&node) && is_last_of_two;
        self.shared.borrow_mut().handles.remove(&node);
        if (self.chance.happens(500_000) && !hands_over) || !self.world.shut_down(node) {
            self.world.crash(node);
            self.world.start(node);
        }
        let is_ready = |raft: &Handle| raft.status().builds.as_ref().is_none_or(|builds| builds.not_ready.is_none());
        while !self.handle(node).is_some_and(|raft| is_ready(&raft)) {
            self.pause()?;
            self.require("node_restarts", self.world.now() < TICK * PATIENCE * 10, &node)?;
        }
        self.tickets_at(node).map(drop)
    }

    fn ship_dates(&mut self) -> Result<(), Violation> {
        self.world.run_for(Duration::from_secs(5))?;
        self.nodes.clone().into_iter().try_for_each(|node| self.restart(node))
    }

    /// Sets calendars at random while the faults last, and then corrects all of them.
    fn disturb_calendars(&mut self, lasting: Duration) -> Result<(), Violation> {
        let end = self.world.now() + lasting;
        while self.world.now() < end {
            if self.chance.happens(200_000) {
                // It takes the calendars of a majority to move the date.
                let error_s = *self.chance.pick(&ERRORS_S);
                for _ in 0..self.chance.between(1..=self.nodes.len() as u64) {
                    self.world.set_calendar_error(*self.chance.pick(&self.nodes), error_s);
                }
            }
            self.pause()?;
        }
        self.world.heal_all();
        self.correct_calendars();
        self.sell_more().map(drop)
    }

    fn correct_calendars(&mut self) {
        self.nodes.iter().for_each(|node| self.world.set_calendar_error(*node, 0));
    }

    /// Checks that each member has all tickets that clients have got, in one order and with distinct numbers. Returns them.
    fn check_tickets(&mut self) -> Result<Vec<Ticket>, Violation> {
        let mut tickets = Vec::new();
        for node in self.nodes.clone() {
            let sold = self.shared.borrow().sold.clone();
            let own = self.tickets_at(node)?;
            self.require("members_have_the_same_tickets", own.starts_with(&tickets), &(node, &own, &tickets))?;
            self.require(
                "answered_ticket_stays",
                sold.iter().all(|ticket| own.contains(ticket)),
                &(node, &own, &sold),
            )?;
            tickets = own;
        }
        let numbers = BTreeSet::from_iter(tickets.iter().map(|ticket| ticket.number));
        self.require("numbers_do_not_repeat", numbers.len() == tickets.len(), &tickets)?;
        Ok(tickets)
    }

    /// Follows the advice of the warning. The date then has to be right, whatever the calendars have shown.
    fn set_date_back(&mut self) -> Result<(), Violation> {
        let present = self.world.calendar(self.nodes[0]);
        self.shared.borrow_mut().set_back_at = Some(present - DRIFT_MAX);
        self.sells = self.chance.happens(500_000);
        self.nodes.clone().into_iter().try_for_each(|node| self.restart(node))?;
        self.shared.borrow_mut().set_back_at = None;
        self.sells = true;
        let ticket = self.sell_more()?;
        let is_right = (present - DRIFT_MAX..present + DRIFT_MAX).contains(&ticket.date);
        self.require("operator_can_set_the_date_back", is_right, &(ticket, present))?;
        self.check_tickets().map(drop)
    }

    /// Restores a backup and then an older one, each on a server whose calendar may be wrong. No number may come twice.
    fn restore_twice(&mut self) -> Result<(), Violation> {
        let node = *self.chance.pick(&self.nodes);
        let mut backups = Vec::new();
        for _ in 0..2 {
            backups.push(self.ask(node, |raft| Box::pin(async move { raft.admin().stream_backup().await.ok() }))?);
            self.sell_more()?;
        }
        let mut drawn = BTreeSet::from_iter(self.check_tickets()?.iter().map(|ticket| ticket.number));
        self.nodes = vec![node];
        for backup in backups.into_iter().rev() {
            self.world.set_calendar_error(node, *self.chance.pick(&ERRORS_S));
            self.world.restore_onto(node, backup)?;
            self.shared.borrow_mut().sold.clear();
            self.sell_more()?;
            let tickets = self.check_tickets()?;
            let sold = self.shared.borrow().sold.clone();
            self.require("numbers_do_not_repeat", sold.iter().all(|ticket| !drawn.contains(&ticket.number)), &sold)?;
            // The operator has set the date back before the last ticket of the backup.
            let kept = tickets.iter().take_while(|ticket| drawn.contains(&ticket.number)).count();
            let since_backup = &tickets[kept.saturating_sub(1)..];
            self.require("date_never_goes_back", since_backup.is_sorted_by_key(|ticket| ticket.date), &since_backup)?;
            drawn.extend(tickets.iter().map(|ticket| ticket.number));
            self.check_reminders()?;
        }
        Ok(())
    }
}
