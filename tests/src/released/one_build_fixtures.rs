//! An actor with one build at a time, on [three hosts](super::three_hosts): with a migrated state, and with unverified snapshots. Released
//! builds have written data with these types and calls, so they must never change.

use futures_util::future::join_all;
use raft_actor::prelude::*;
use raft_test_clusters::eventually_async;
use serde::{Deserialize, Serialize};

use super::Disks;
use super::three_hosts::{Ending, SUCCESSOR, ThreeHosts, WRITER, start_node};

/// The number of the executable that was in charge before the migration.
const PREDECESSOR: u64 = 3;

/// Declares a till with these options, whose receipts have this serde attribute.
macro_rules! till {
    ($module:ident, #[$replicated:meta], #[$serde:meta]) => {
        mod $module {
            use super::*;

            #[derive(Clone, Default, Serialize, Deserialize)]
            struct Receipt {
                #[$serde]
                remarks: Vec<String>,
            }

            #[$replicated]
            #[derive(Default)]
            pub(super) struct Till {
                pub(super) sum: u64,
                receipts: Vec<Receipt>,
            }

            #[handlers]
            impl Till {
                pub(super) fn pay(&mut self, amount: u64) -> u64 {
                    self.receipts.push(Receipt::default());
                    self.sum += amount;
                    self.sum
                }

                pub(super) fn totals(&self) -> (u64, usize) {
                    (self.sum, self.receipts.len())
                }
            }
        }
    };
}

// It cannot read a snapshot with a receipt.
till!(careless, #[replicated], #[serde(skip_serializing_if = "Vec::is_empty")]);
till!(euros, #[replicated], #[serde(default)]);
till!(cents, #[replicated(schema = 1, migrate(0 = to_cents))], #[serde(default)]);

use careless::TillMethods as _;
use cents::TillMethods as _;
use euros::TillMethods as _;

fn to_cents(mut till: cents::Till) -> cents::Till {
    till.sum *= 100;
    till
}

fn builder(cluster: &ThreeHosts, host: u64, executable: u64) -> HostBuilder {
    cluster.builder(host, executable).one_build_at_a_time()
}

async fn start<S: StateMachine + Default>(cluster: &ThreeHosts, executable: u64) -> Vec<RaftHandle<S>> {
    ThreeHosts::start(|host| (builder(cluster, host, executable), S::default())).await
}

async fn await_in_charge<S: StateMachine>(nodes: &[RaftHandle<S>]) {
    let is_in_charge = |node: &RaftHandle<S>| {
        let builds = node.status().builds.clone();
        builds.is_some_and(|builds| !builds.is_standby && builds.in_charge == Some(builds.own))
    };
    eventually_async("the nodes' build is in charge", async || nodes.iter().all(is_in_charge).then_some(())).await;
}

async fn stop<S: StateMachine>(nodes: Vec<RaftHandle<S>>) {
    join_all(nodes.iter().map(RaftHandle::shutdown)).await;
}

async fn snapshot<S: StateMachine>(nodes: &[RaftHandle<S>]) {
    for node in nodes {
        node.snapshot().await.expect("there is space");
    }
}

/// Takes 3 euros, migrates to cents, and takes 40 cents before a snapshot and 5 cents after it.
pub(super) async fn write_migrated() -> Disks {
    let mut disks = Disks::new();
    for ending in Ending::BOTH {
        let cluster = ThreeHosts::empty();
        let nodes = start::<euros::Till>(&cluster, PREDECESSOR).await;
        await_in_charge(&nodes).await;
        nodes[0].once(Some("ada")).pay(3).await.expect("it is answered");
        stop(nodes).await;

        let nodes = start::<cents::Till>(&cluster, WRITER).await;
        await_in_charge(&nodes).await;
        nodes[0].once(Some("bob")).pay(40).await.expect("it is answered");
        snapshot(&nodes).await;
        nodes[0].once(Some("cy")).pay(5).await.expect("it is answered");
        for node in &nodes {
            assert_eq!(node.totals().await.expect("it is answered"), (345, 3));
        }
        cluster.end(ending, nodes.iter().map(RaftHandle::shutdown)).await;
        cluster.add_to(&mut disks, ending);
    }
    disks
}

/// A second migration would multiply the sum again.
async fn check_cents_and_pay(nodes: Vec<RaftHandle<cents::Till>>) {
    await_in_charge(&nodes).await;
    for (key, amount, response) in [("ada", 3, 3), ("bob", 40, 340), ("cy", 5, 345), ("new", 1, 346)] {
        assert_eq!(nodes[0].once(Some(key)).pay(amount).await.expect("it is answered"), response, "{key}");
    }
    for node in &nodes {
        assert_eq!(node.totals().await.expect("it is answered"), (346, 4));
    }
    stop(nodes).await;
}

/// Checks that another executable serves nothing on the killed cluster. Returns the value for `accept_replay` that its message names.
async fn await_refusal(cluster: &ThreeHosts) -> String {
    let nodes = start::<cents::Till>(cluster, SUCCESSOR).await;
    let named_value = async || {
        let reason = nodes[0].status().builds.as_ref()?.not_ready.clone()?;
        let (_, value) = reason.split_once("accept_replay set to ")?;
        Some(value.chars().take_while(char::is_ascii_hexdigit).collect::<String>())
    };
    let value = eventually_async("the status names the way on", named_value).await;
    for node in &nodes {
        let builds = node.status().builds.clone().expect("it runs one build at a time");
        assert!(builds.is_standby, "{builds:?}");
        assert_eq!(builds.in_charge, Some(format!("{WRITER:08x}")));
    }
    stop(nodes).await;
    value
}

/// Opens the clusters of [`Scenario::Migrated`](super::Scenario::Migrated) with another executable. That takes over the stopped
/// cluster by itself, and the killed one in both ways of `docs/operate/DEPLOYING.md#after-a-crash-of-all-nodes`.
///
/// # Panics
/// If the killed cluster serves too early, a sum or a response has changed, or a request fails.
pub async fn continue_migrated(disks: &Disks) {
    let cluster = ThreeHosts::copy_of(disks, Ending::Stopped);
    check_cents_and_pay(start(&cluster, SUCCESSOR).await).await;

    let cluster = ThreeHosts::copy_of(disks, Ending::Killed);
    let value = await_refusal(&cluster).await;
    let accepting = |host| (builder(&cluster, host, SUCCESSOR).accept_replay(&value), cents::Till::default());
    check_cents_and_pay(ThreeHosts::start(accepting).await).await;

    let cluster = ThreeHosts::copy_of(disks, Ending::Killed);
    let executable = |host| if host == 3 { WRITER } else { SUCCESSOR };
    let mut nodes = ThreeHosts::start(|host| (builder(&cluster, host, executable(host)), cents::Till::default())).await;
    await_in_charge(&nodes[..2]).await;
    stop(nodes.split_off(2)).await;
    nodes.push(start_node(builder(&cluster, 3, SUCCESSOR), cents::Till::default()).await);
    check_cents_and_pay(nodes).await;
}

/// Takes 3 euros with a build that cannot read its state, so that its stop leaves only unverified snapshots of them.
pub(super) async fn write_unverified() -> Disks {
    let cluster = ThreeHosts::empty();
    let nodes = start::<careless::Till>(&cluster, WRITER).await;
    await_in_charge(&nodes).await;
    snapshot(&nodes).await;
    nodes[0].once(Some("ada")).pay(3).await.expect("it is answered");
    for node in &nodes {
        assert_eq!(node.totals().await.expect("it is answered"), (3, 1));
    }
    stop(nodes).await;
    let mut disks = Disks::new();
    cluster.add_to(&mut disks, Ending::Stopped);
    disks
}

/// Opens the cluster of [`Scenario::Unverified`](super::Scenario::Unverified) with a corrected build, which may not replay the log.
///
/// # Panics
/// If the build does not take over, the sum or a response has changed, or a request fails.
pub async fn continue_unverified(disks: &Disks) {
    let nodes = start::<euros::Till>(&ThreeHosts::copy_of(disks, Ending::Stopped), SUCCESSOR).await;
    await_in_charge(&nodes).await;
    assert_eq!(nodes[0].once(Some("ada")).pay(3).await.expect("it is the same request"), 3);
    assert_eq!(nodes[0].pay(1).await.expect("it is answered"), 4);
    for node in &nodes {
        assert_eq!(node.totals().await.expect("it is answered"), (4, 2));
    }
    stop(nodes).await;
}
