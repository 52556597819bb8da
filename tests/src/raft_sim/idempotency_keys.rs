//! A further run for seeds of `--actors`: clients repeat commands under idempotency keys, amid faults and a rolling upgrade, and after a
//! restore.
//!
//! The new build has one more field in its command and its response. In half of the runs, the old one knows no keys.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use raft_actor::consensus::{NodeId, Settings};
use raft_actor::{ApplyContext, HostBuilder, RaftAdmin, RaftHandle, RaftHost, StartError, StateMachine, WriteError};
use raft_simulator::internal::programs::{NoMachine, World};
use raft_simulator::{Failure, FaultKind, Faults, Report, SimCluster, SimRng, Violation};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::sync::oneshot;

use super::run_config::RunConfig;

/// Number of commands that are sent during the faults, and the time between two of them.
const STEPS: u32 = 60;
const STEP: Duration = Duration::from_millis(100);
/// How long a request may take. It is longer than a handle's timeout on a slow clock.
const PATIENCE: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Payment {
    key: u64,
    is_large: bool,
}

#[derive(Serialize, Deserialize)]
struct Pay<const IS_NEW: bool> {
    payment: Payment,
    items: Items,
    #[serde(default, skip_serializing_if = "is_old::<IS_NEW>")]
    note: String,
}

#[derive(Serialize, Deserialize)]
struct Receipt<const IS_NEW: bool> {
    position: usize,
    #[serde(default, skip_serializing_if = "is_old::<IS_NEW>")]
    note: String,
}

fn is_old<const IS_NEW: bool>(_: &str) -> bool {
    !IS_NEW
}

/// Always the same map, written from this item on. A `HashMap` would not repeat its order with the seed.
struct Items(u64);

impl Serialize for Items {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map((0..3).map(|at| ((self.0 + at) % 3, true)))
    }
}

impl<'de> Deserialize<'de> for Items {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::<u64, bool>::deserialize(deserializer).map(|_| Self(0))
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Till<const IS_NEW: bool>(Vec<Payment>);

impl<const IS_NEW: bool> StateMachine for Till<IS_NEW> {
    type Command = Pay<IS_NEW>;
    type Response = Receipt<IS_NEW>;
    type Query = ();
    type Answer = Vec<Payment>;

    fn apply(&mut self, _: &mut ApplyContext<'_>, pay: Pay<IS_NEW>) -> Receipt<IS_NEW> {
        self.0.push(pay.payment);
        Receipt { position: self.0.len() - 1, note: "thank you".to_owned() }
    }

    fn query(&self, (): ()) -> Vec<Payment> {
        self.0.clone()
    }
}

type Outcome = Result<usize, WriteError>;

/// The handle of either build.
trait AnyTill {
    fn pay(&self, payment: Payment, items: Items) -> LocalBoxFuture<'_, Outcome>;
    fn payments(&self) -> LocalBoxFuture<'_, Option<Vec<Payment>>>;
    fn operator(&self) -> RaftAdmin;
}

impl<const IS_NEW: bool> AnyTill for RaftHandle<Till<IS_NEW>> {
    fn pay(&self, payment: Payment, items: Items) -> LocalBoxFuture<'_, Outcome> {
        let receipt = self.once(Some(payment.key.to_string())).apply_once(Pay { payment, items, note: String::new() });
        Box::pin(async { Ok(receipt.await?.position) })
    }

    fn payments(&self) -> LocalBoxFuture<'_, Option<Vec<Payment>>> {
        Box::pin(async { self.read(()).await.ok() })
    }

    fn operator(&self) -> RaftAdmin {
        self.admin()
    }
}

/// What the script shares with the servers.
#[derive(Default)]
struct Site {
    upgraded: BTreeSet<NodeId>,
    tills: BTreeMap<NodeId, Rc<dyn AnyTill>>,
    outcomes: Vec<(Payment, Outcome)>,
}

type SharedSite = Rc<RefCell<Site>>;

async fn start<const IS_NEW: bool>(
    site: SharedSite,
    node: NodeId,
    builder: HostBuilder,
) -> Result<RaftHost, StartError> {
    let (host, till) = builder.start_host_with(Till::<IS_NEW>::default()).await?;
    site.borrow_mut().tills.insert(node, Rc::new(till));
    Ok(host)
}

/// Runs the cluster of this seed. If `traced`, every event goes to standard output.
pub(super) fn run(run: &RunConfig, traced: bool) -> Result<Report, Box<Failure>> {
    let mut chance = SimRng::new(run.seed ^ u64::from_be_bytes(*b"the keys"));
    let settings = Settings {
        election_timeout_ms_min: 300,
        heartbeat_ms: 100,
        snapshot_entries: *chance.pick(&[0, 10, 30]),
        log_tail_entries: 0,
        log_tail_bytes_max: 0,
        ..Settings::default()
    };
    // No operator changes the members or replaces a disk here.
    let faults = [FaultKind::BitFlip, FaultKind::WipedDisk, FaultKind::MembershipChange]
        .into_iter()
        .fold(Faults::of(run.faults.kinds()), Faults::without);
    let cluster = SimCluster::<NoMachine>::of(3)
        .allow_mixed_builds()
        .settings(settings)
        .faults(faults)
        .fault_duration(STEP * STEPS)
        .snapshot_message_bytes_max(4_000);
    let faults = cluster.planned(run.seed);
    let old_knows_keys = chance.happens(500_000);
    if traced { cluster.traced() } else { cluster }.run_program(run.seed, |world| {
        let mut script = Script { world, chance, site: SharedSite::default() };
        let site = Rc::clone(&script.site);
        let program = move |node, builder: HostBuilder| -> LocalBoxFuture<'static, _> {
            site.borrow_mut().tills.remove(&node);
            if site.borrow().upgraded.contains(&node) {
                return Box::pin(start::<true>(Rc::clone(&site), node, builder));
            }
            let builder = if old_knows_keys { builder } else { builder.commands_version_max(0) };
            Box::pin(start::<false>(Rc::clone(&site), node, builder))
        };
        script.world.install_program(Box::new(program), &faults);
        script.serve_and_upgrade(old_knows_keys)?;
        script.heal_and_restore()
    })
}

struct Script<'a> {
    world: &'a mut World,
    chance: SimRng,
    site: SharedSite,
}

impl Script<'_> {
    fn serve_and_upgrade(&mut self, old_knows_keys: bool) -> Result<(), Violation> {
        let mut old = self.world.ids();
        let upgrade_every = if old_knows_keys { 18 } else { 9 };
        for step in 1..=u64::from(STEPS) {
            let key = self.chance.between(step / 8..=step / 3);
            let payment = Payment { key, is_large: self.chance.happens(200_000) };
            let items = Items(step);
            let node = *self.chance.pick(&self.world.ids());
            let site = Rc::clone(&self.site);
            self.spawn(node, async move |till| {
                let outcome = till.pay(payment, items).await;
                site.borrow_mut().outcomes.push((payment, outcome));
            });
            self.world.run_for(STEP)?;
            if let Some(node) = old.pop_if(|_| step.is_multiple_of(upgrade_every)) {
                let is_unused = self.site.borrow().outcomes.iter().all(|(_, outcome)| outcome.is_err());
                require(old_knows_keys || is_unused, "keys_wait_for_all_members", || format!("n{node} knows no keys"))?;
                self.site.borrow_mut().upgraded.insert(node);
                self.world.crash(node);
                self.world.start(node);
            }
        }
        Ok(())
    }

    fn heal_and_restore(&mut self) -> Result<(), Violation> {
        self.world.heal_all();
        let node = *self.chance.pick(&self.world.ids());
        // Once all keys are used, no delayed command can change the state.
        self.send_each_key(node)?;
        self.world.ids().into_iter().try_for_each(|node| self.check(node))?;
        let backup = self.complete(node, async |till| till.operator().stream_backup().await.ok())?;
        self.world.restore_onto(node, backup)?;
        self.send_each_key(node)?;
        self.check(node)
    }

    fn send_each_key(&mut self, node: NodeId) -> Result<(), Violation> {
        for key in 0..=u64::from(STEPS / 3) {
            let payment = Payment { key, is_large: false };
            let outcome = self.complete(node, async move |till| {
                Some(till.pay(payment, Items(0)).await)
                    .filter(|outcome| matches!(outcome, Ok(_) | Err(WriteError::KeyReused { .. })))
            })?;
            self.site.borrow_mut().outcomes.push((payment, outcome));
        }
        Ok(())
    }

    /// Compares all outcomes with the state of a member.
    fn check(&mut self, node: NodeId) -> Result<(), Violation> {
        let applied = self.complete(node, async |till| till.payments().await)?;
        let first = BTreeMap::from_iter(applied.iter().enumerate().map(|(at, payment)| (payment.key, (at, *payment))));
        require(first.len() == applied.len(), "key_is_applied_once", || format!("n{node} has applied {applied:?}"))?;
        for (payment, outcome) in &self.site.borrow().outcomes {
            let first = first.get(&payment.key);
            let holds = match outcome {
                Ok(position) => first == Some(&(*position, *payment)),
                Err(WriteError::KeyReused { .. }) => first.is_some_and(|(_, first)| first != payment),
                Err(error) => !matches!(error, WriteError::TooManyKeys { .. } | WriteError::ResultErased { .. }),
            };
            require(holds, "repeat_gets_the_first_result", || {
                format!("{payment:?} got {outcome:?}, but n{node} has {first:?}")
            })?;
        }
        Ok(())
    }

    fn spawn(&self, node: NodeId, task: impl AsyncFnOnce(Rc<dyn AnyTill>) + 'static) {
        if let Some(till) = self.site.borrow().tills.get(&node).cloned() {
            self.world.spawn_on(node, Box::pin(task(till)));
        }
    }

    /// Repeats a request until it succeeds.
    fn complete<T: 'static>(
        &mut self,
        node: NodeId,
        request: impl AsyncFnOnce(Rc<dyn AnyTill>) -> Option<T> + Copy + 'static,
    ) -> Result<T, Violation> {
        let end = self.world.now() + 4 * PATIENCE;
        loop {
            let (answer, mut answered) = oneshot::channel();
            self.spawn(node, async move |till| drop(answer.send(request(till).await)));
            let mut received = Err(oneshot::error::TryRecvError::Empty);
            self.world.run_until(PATIENCE, |_| {
                received = answered.try_recv();
                !matches!(received, Err(oneshot::error::TryRecvError::Empty))
            })?;
            if let Ok(Some(value)) = received {
                return Ok(value);
            }
            require(self.world.now() < end, "keys_are_served", || format!("n{node} does not serve after the faults"))?;
            self.world.run_for(STEP)?;
        }
    }
}

fn require(holds: bool, invariant: &'static str, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { invariant, node: None, what: what() }) }
}
