//! Euros become cents. The field keeps its name and its type, so only the schema tells the two apart.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use raft_test_clusters::{Client, eventually};
use serde_json::json;

use super::await_switch_waiting_for;
use super::compiler::executable;
use super::edits::{FAULT, Release};
use super::site::{Signal, Site, send};
use crate::raftctl::{expect_success_on, run_expecting_success};

/// With so many accounts, a snapshot has more than 1 MiB, and is loaded while it arrives.
const MANY_ACCOUNTS: u64 = 11_000;

/// The balances that the acknowledged calls have given the accounts.
#[derive(Clone)]
struct Expected {
    cents: Vec<u64>,
    deposits: u64,
}

impl Expected {
    /// Opens accounts, of which each gets its number in euros.
    fn open_accounts(site: &Site, count: u64) -> Self {
        site.call(0, "open-accounts", count);
        Self { cents: Vec::from_iter((0..count).map(|euros| euros * 100)), deposits: 0 }
    }

    /// Each deposit has another amount in euros, which also is its idempotency key and chooses its account.
    fn deposit(&mut self, node: &Client) {
        self.deposits += 1;
        let euros = self.deposits;
        eventually("the deposit is acknowledged", || {
            send(node, "deposit", euros).ok().filter(|answer| answer.status == 200)
        });
        self.cents[euros as usize % 5] += euros * 100;
    }

    fn deposit_through_all(&mut self, site: &Site) {
        site.cluster.clients.iter().for_each(|node| self.deposit(node));
    }

    #[track_caller]
    fn verify(&self, site: &Site, at: usize) {
        let read = || send(site.node(at), "cents", 0).ok().filter(|answer| answer.status == 200);
        assert!(site.expect("the new build answers", read).json() == json!(self.cents), "a balance is wrong");
    }
}

fn set_fault(site: &mut Site, at: usize, fault: &str) {
    site.cluster.nodes[at].variables.insert(FAULT.to_owned(), fault.to_owned());
}

#[track_caller]
fn await_refusal(site: &Site, at: usize, part: &str) {
    let claim = format!("node {} says {part:?}", at + 1);
    site.expect(&claim, || site.builds(at)["not_ready"].as_str()?.contains(part).then_some(()));
    let answer = site.expect("the node is not ready", || site.readiness(at).filter(|answer| answer.status == 503));
    assert!(!answer.text.contains(part), "a health check quotes no reason: {}", answer.text);
}

#[test]
fn euros_become_cents_once_under_load_after_a_kill_and_after_a_restore() {
    executable(Release::Cents);
    let site = &mut Site::found(Release::Euros, 3);
    let mut expected = Expected::open_accounts(site, MANY_ACCOUNTS);
    expected.deposit_through_all(site);
    let [backup, restored] = ["backup", "restored"].map(|name| site.cluster.path(name).display().to_string());
    expect_success_on(site.node(0), &["backup", &backup]);
    assert!(std::fs::metadata(&backup).expect("it was written").len() > 1 << 20);
    let in_backup = expected.clone();

    (0..2).for_each(|at| set_fault(site, at, "stores-nothing"));
    site.replace(0, Release::Cents, Signal::Terminate);
    expected.deposit_through_all(site);
    let new_and_old = [0, 2].map(|at| site.node(at).clone());
    let has_switched = AtomicBool::new(false);
    let deposits = thread::scope(|scope| {
        let depositor = scope.spawn(|| {
            // The limit ends the thread if the switch fails.
            while !has_switched.load(Ordering::Relaxed) && expected.deposits < 2_000 {
                new_and_old.iter().for_each(|node| expected.deposit(node));
            }
        });
        site.replace(1, Release::Cents, Signal::Terminate);
        has_switched.store(true, Ordering::Relaxed);
        depositor.join()
    });
    deposits.expect("each deposit is acknowledged");
    expected.deposit_through_all(site);
    expected.verify(site, 0);

    // No member has stored the migrated state, so each migrates again.
    site.stop_all(Signal::Kill);
    (0..2).for_each(|at| set_fault(site, at, ""));
    site.start_all(Release::Cents, &[]);
    site.await_all_serving();
    expected.verify(site, 2);
    expect_success_on(site.node(0), &["check"]);

    // Now they have stored it.
    site.stop_all(Signal::Terminate);
    site.start_all(Release::Cents, &[]);
    site.await_all_serving();
    expected.verify(site, 1);
    site.restart(0, Release::Euros, Signal::Terminate, &[]);
    site.expect("the old build is a standby", || (site.builds(0)["is_standby"] == true).then_some(()));
    site.restart(1, Release::Euros, Signal::Terminate, &[]);
    await_switch_waiting_for(site, "this build has the earlier schema 0");

    site.stop_all(Signal::Kill);
    run_expecting_success(&["restore", &backup, "--data-dir", &restored]);
    site.cluster.nodes[0].program = executable(Release::Cents);
    site.cluster.nodes[0].args = site.cluster.args(0);
    site.cluster.nodes[0].set("--data-dir", restored).restart();
    in_backup.verify(site, 0);
    site.cluster.nodes[0].kill();
    site.cluster.nodes[0].restart();
    in_backup.verify(site, 0);
}

#[test]
fn migration_that_panics_differs_between_processes_or_needs_a_replay_never_takes_charge() {
    executable(Release::Cents);
    let site = &mut Site::found(Release::Euros, 3);
    let mut expected = Expected::open_accounts(site, 5);
    let old = site.builds(0)["own"].as_str().expect("a name").to_owned();

    // The program's panic hook would end the process.
    set_fault(site, 0, "panics");
    site.restart(0, Release::Cents, Signal::Terminate, &[]);
    await_refusal(site, 0, "it has panicked: not today");
    expected.deposit_through_all(site);

    for at in 0..2 {
        set_fault(site, at, "adds-process-id");
        site.restart(at, Release::Cents, Signal::Terminate, &[]);
        site.expect("the node answers", || site.readiness(at));
    }
    await_switch_waiting_for(site, "different results on nodes 1 and 2");
    expected.deposit_through_all(site);
    assert_eq!(site.builds(2)["in_charge"], old);

    // Commands have to follow the last snapshot. A standby may ask for a snapshot at any time, so all go back before these deposits.
    for at in 0..2 {
        set_fault(site, at, "");
        site.restart(at, Release::Euros, Signal::Terminate, &[]);
    }
    site.await_all_serving();
    expected.deposit_through_all(site);
    site.stop_all(Signal::Kill);
    site.start_all(Release::Cents, &["--accept-replay", &old]);
    await_switch_waiting_for(site, "never runs their commands");

    // The way that the message names.
    site.restart(2, Release::Euros, Signal::Terminate, &[]);
    expected.verify(site, 0);
}
