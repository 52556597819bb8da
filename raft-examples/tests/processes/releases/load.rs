//! Clients that pay, retry and read through all nodes during the releases, and the check of all that they were told.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raft_test_clusters::{Client, NoResponse, Response};
use serde_json::{Value, from_value};

use super::site::{Site, send};

const CLIENTS: u64 = 3;
/// The ids below this one are left to the tests themselves.
const FIRST_ID: u64 = 1_000;
/// How long a client waits between two turns, so that the load takes little processor time.
const TURN_PAUSE: Duration = Duration::from_millis(40);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Knows the nodes, and which of them the operator has stopped. Unlike a real balancer, it also sends requests to nodes that are not ready.
#[derive(Clone, Default)]
pub(super) struct Balancer(Arc<Mutex<Nodes>>);

#[derive(Default)]
struct Nodes {
    clients: Vec<Client>,
    /// The outages of single nodes, from the signal until the node is ready again.
    single: BTreeMap<usize, Outages>,
    full: Outages,
}

#[derive(Debug, Clone, Copy, Default)]
struct Outages {
    begun: u64,
    ended: u64,
}

impl Outages {
    /// Returns whether there was an outage at any moment since `earlier` was taken.
    fn overlap(self, earlier: Self) -> bool {
        self.begun > earlier.ended
    }
}

impl Balancer {
    pub(super) fn set_nodes(&self, clients: &[Client]) {
        lock(&self.0).clients = clients.to_vec();
    }

    pub(super) fn begin_outage(&self, at: usize) {
        lock(&self.0).single.entry(at).or_default().begun += 1;
    }

    pub(super) fn end_outage(&self, at: usize) {
        lock(&self.0).single.entry(at).and_modify(|outages| outages.ended = outages.begun);
    }

    pub(super) fn begin_full_outage(&self) {
        lock(&self.0).full.begun += 1;
    }

    pub(super) fn end_full_outage(&self) {
        let full = &mut lock(&self.0).full;
        full.ended = full.begun;
    }

    /// Sends an action to the node whose turn it is. Returns `None` if an outage explains a failure, and an error for any other failure.
    fn send(&self, turn: usize, action: &str, number: u64) -> Result<Option<Value>, String> {
        let (at, client, single, full) = {
            let nodes = lock(&self.0);
            let at = turn % nodes.clients.len();
            (at, nodes.clients[at].clone(), nodes.outages_of(at), nodes.full)
        };
        let outcome = send(&client, action, number);
        let nodes = lock(&self.0);
        let was_removed = at >= nodes.clients.len();
        let was_replaced = nodes.outages_of(at).overlap(single);
        match outcome {
            Ok(answer) if answer.status == 200 => Ok(Some(answer.json())),
            Ok(Response { status: 503, .. }) | Err(_) if was_removed || nodes.full.overlap(full) => Ok(None),
            _ if was_replaced && is_from_stopped_node(&outcome) => Ok(None),
            _ => Err(format!("node {} answers {action}/{number} with {outcome:?}", at + 1)),
        }
    }
}

impl Nodes {
    fn outages_of(&self, at: usize) -> Outages {
        self.single.get(&at).copied().unwrap_or_default()
    }
}

fn is_from_stopped_node(outcome: &Result<Response, NoResponse>) -> bool {
    let Ok(answer) = outcome else { return true };
    matches!(answer.json()["error"].as_str(), Some("shutting_down" | "node_stopped"))
}

/// What the clients were told.
#[derive(Default)]
struct Record {
    /// The id of each payment, and the balance that was its answer.
    payments: Vec<(u64, u64)>,
    highest_balance: u64,
    reminders: BTreeSet<u64>,
    turns: [u64; CLIENTS as usize],
    faults: Vec<String>,
    sets_reminders: bool,
    is_over: bool,
}

/// One of the clients.
struct Customer {
    balancer: Balancer,
    record: Arc<Mutex<Record>>,
    /// The number of requests so far, which chooses the next node.
    requests: usize,
}

impl Customer {
    fn run(mut self, number: u64) {
        for id in (FIRST_ID + number..).step_by(CLIENTS as usize) {
            if lock(&self.record).is_over || self.take_turn(id).is_none() {
                return;
            }
            lock(&self.record).turns[number as usize] += 1;
            thread::sleep(TURN_PAUSE);
        }
    }

    fn take_turn(&mut self, id: u64) -> Option<()> {
        let balance = self.call("pay", id)?.as_u64()?;
        let (earlier_id, first_answer) = {
            let mut record = lock(&self.record);
            record.payments.push((id, balance));
            record.highest_balance = record.highest_balance.max(balance);
            // The retries are spread over all earlier releases.
            record.payments[(id as usize * 7_919) % record.payments.len()]
        };
        let again = self.call("pay", earlier_id)?;
        self.require(again == first_answer, || format!("payment {earlier_id} got {first_answer}, and then {again}"));

        let highest = lock(&self.record).highest_balance;
        let read = self.call("balance", 0)?.as_u64()?;
        self.require(read >= highest, || format!("a read got {read} after a payment had got {highest}"));

        if lock(&self.record).sets_reminders {
            self.call("remind", id)?;
            lock(&self.record).reminders.insert(id);
        }
        // Each action gets to each node, whatever their number is.
        self.requests += id as usize % 2;
        Some(())
    }

    /// Repeats an action at the next node until it is answered. Returns `None` if the test has failed meanwhile.
    fn call(&mut self, action: &str, number: u64) -> Option<Value> {
        loop {
            self.requests += 1;
            match self.balancer.send(self.requests, action, number) {
                Ok(Some(answer)) => return Some(answer),
                Ok(None) => {}
                Err(fault) => lock(&self.record).faults.push(fault),
            }
            if lock(&self.record).is_over {
                return None;
            }
            thread::sleep(TURN_PAUSE);
        }
    }

    fn require(&self, holds: bool, describe: impl FnOnce() -> String) {
        lock(&self.record).faults.extend((!holds).then(describe));
    }
}

/// The running clients. They end when this value is dropped.
pub(super) struct Load {
    record: Arc<Mutex<Record>>,
    threads: Vec<JoinHandle<()>>,
}

impl Load {
    pub(super) fn start(site: &Site) -> Self {
        let record = Arc::<Mutex<Record>>::default();
        let start = |number| {
            let customer =
                Customer { balancer: site.balancer.clone(), record: Arc::clone(&record), requests: number as usize };
            thread::spawn(move || customer.run(number))
        };
        let load = Self { threads: (0..CLIENTS).map(start).collect(), record };
        load.await_progress(site);
        load
    }

    /// Lets each client also set a timer in each turn.
    pub(super) fn begin_reminders(&self) {
        lock(&self.record).sets_reminders = true;
    }

    /// Waits until each client has taken a whole further turn, and checks that none has seen a fault.
    #[track_caller]
    pub(super) fn await_progress(&self, site: &Site) {
        let before = lock(&self.record).turns;
        site.expect("each client goes on", || {
            let record = lock(&self.record);
            assert!(record.faults.is_empty(), "{:#?}", &record.faults[..record.faults.len().min(10)]);
            record.turns.iter().zip(before).all(|(now, before)| *now >= before + 2).then_some(())
        });
    }

    /// Stops the clients, and checks their answers against the state. Returns the amounts that their payments have added, without
    /// repetitions in a row. So each change of the fee shows once.
    pub(super) fn stop_and_verify(mut self, site: &Site) -> Vec<u64> {
        self.await_progress(site);
        lock(&self.record).is_over = true;
        self.threads.drain(..).for_each(|thread| thread.join().expect("no client panics"));
        let record = lock(&self.record);
        assert!(record.faults.is_empty(), "{:#?}", record.faults);

        let ledger: Vec<(u64, u64)> = from_value(site.call(0, "ledger", 0)).expect("a ledger");
        let mut balances = BTreeMap::new();
        let mut balance = 0;
        for (id, amount) in &ledger {
            balance += amount;
            assert!(balances.insert(*id, balance).is_none(), "payment {id} was applied twice");
        }
        assert_eq!(site.call(0, "balance", 0), balance);
        for (id, answer) in &record.payments {
            assert_eq!(balances.get(id), Some(answer), "the result of payment {id} has changed");
        }
        if record.sets_reminders {
            verify_reminders(site, &record.reminders);
        }
        println!("{} payments and {} timers were acknowledged", record.payments.len(), record.reminders.len());
        let mut amounts = Vec::from_iter(ledger.iter().filter(|(id, _)| *id >= FIRST_ID).map(|(_, amount)| *amount));
        amounts.dedup();
        amounts
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        lock(&self.record).is_over = true;
    }
}

fn verify_reminders(site: &Site, acknowledged: &BTreeSet<u64>) {
    site.expect("each timer has fired", || {
        let rung: Vec<u64> = from_value(site.call(0, "rung", 0)).expect("a list of ids");
        let distinct = BTreeSet::from_iter(rung.iter().copied());
        assert_eq!(distinct.len(), rung.len(), "a timer has fired twice: {rung:?}");
        distinct.is_superset(acknowledged).then_some(())
    });
}
