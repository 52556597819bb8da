//! A build in charge that cannot read its own snapshots back passes its state to the next build, and loses nothing on the way.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::time::Duration;

use futures_util::future::join_all;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, RaftAdmin, RaftHost};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Deserializer, Serialize};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Each build has its own price, so a sum shows which build has run which payment.
macro_rules! release {
    ($name:ident, $price:expr, {$($field:tt)*}) => {
        mod $name {
            use super::*;

            #[derive(Clone, Default, Serialize, Deserialize)]
            pub(super) struct Card {
                $($field)*
            }

            #[replicated]
            #[derive(Default)]
            pub(super) struct Till {
                sum: u64,
                cards: Vec<Card>,
            }

            #[handlers]
            impl Till {
                fn pay(&mut self) -> u64 {
                    self.cards.push(Card::default());
                    self.sum += $price;
                    self.sum
                }
            }

            pub(super) async fn start(builder: HostBuilder) -> Node {
                let raft = builder.executable($price).start(Till::default()).await.expect("it starts").with_timeout(TIMEOUT);
                let admin = raft.admin().with_timeout(TIMEOUT);
                let pay = move || -> Payment {
                    let raft = raft.clone();
                    Box::pin(async move { raft.pay().await.expect("the cluster serves") })
                };
                Node { admin, pay: Box::new(pay) }
            }
        }
    };
}

release!(undecodable, 1, {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
});
release!(corrected, 100, {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(default)]
    stamp: u8,
});
// It corrects the first mistake, and makes another one.
release!(half_corrected, 10, {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
    #[serde(default, deserialize_with = "refuse")]
    stamp: u8,
});
release!(changing, 2, {
    #[serde(default = "one_tag", skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
});
release!(incompatible, 1000, {
    tags: Vec<String>,
});

fn refuse<'de, D: Deserializer<'de>>(_: D) -> Result<u8, D::Error> {
    Err(serde::de::Error::custom("no stamp is valid"))
}

fn one_tag() -> Vec<String> {
    vec!["new".to_owned()]
}

#[derive(Clone, Copy)]
enum Build {
    Undecodable,
    HalfCorrected,
    Corrected,
    Changing,
    Incompatible,
}

type Payment = std::pin::Pin<Box<dyn Future<Output = u64>>>;

struct Node {
    admin: RaftAdmin,
    pay: Box<dyn Fn() -> Payment>,
}

struct Cluster {
    network: LocalNetwork,
    data: TempDir,
    voters: u64,
    nodes: BTreeMap<u64, Node>,
    /// Without time for its stop, a node stores no state, as in a kill.
    stop_timeout: Duration,
    accept_replay: Option<String>,
}

impl Cluster {
    /// Returns a cluster whose nodes have a snapshot of the empty till, and two payments in their logs.
    async fn after_two_payments(voters: u64, build: Build, stop_timeout: Duration) -> Self {
        let data = tempfile::tempdir().expect("a directory");
        let network = LocalNetwork::default();
        let mut cluster = Self { network, data, voters, nodes: BTreeMap::new(), stop_timeout, accept_replay: None };
        cluster.start_all(build).await;
        for node in cluster.nodes.values() {
            node.wait_until_in_charge().await;
            node.admin.snapshot().await.expect("an empty till is read back");
        }
        cluster.pay(1).await;
        cluster.pay(1).await;
        cluster
    }

    async fn start(&mut self, id: u64, build: Build) {
        let mut builder = RaftHost::builder()
            .node(id)
            .transport(self.network.transport(id))
            .peers((1..=self.voters).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty()
            .data_dir(self.data.path().join(id.to_string()))
            .log_tail(0)
            .switch_pause_max(TIMEOUT)
            .stop_timeout(self.stop_timeout)
            .one_build_at_a_time();
        if let Some(value) = &self.accept_replay {
            builder = builder.accept_replay(value);
        }
        let node = match build {
            Build::Undecodable => undecodable::start(builder).await,
            Build::HalfCorrected => half_corrected::start(builder).await,
            Build::Corrected => corrected::start(builder).await,
            Build::Changing => changing::start(builder).await,
            Build::Incompatible => incompatible::start(builder).await,
        };
        self.nodes.insert(id, node);
    }

    async fn start_all(&mut self, build: Build) {
        for id in 1..=self.voters {
            self.start(id, build).await;
        }
    }

    async fn stop_all(&mut self) {
        let nodes = std::mem::take(&mut self.nodes);
        join_all(nodes.values().map(|node| node.admin.shutdown())).await;
    }

    async fn replace(&mut self, id: u64, build: Build) {
        self.nodes.remove(&id).expect("it runs").admin.shutdown().await;
        self.start(id, build).await;
    }

    async fn roll_out(&mut self, build: Build) {
        for id in 1..=self.voters {
            self.replace(id, build).await;
            self.nodes[&id].wait_until_ready().await;
        }
        self.nodes[&1].wait_until_in_charge().await;
    }

    async fn pay(&self, id: u64) -> u64 {
        (self.nodes[&id].pay)().await
    }

    /// Returns the names of a node's files that end with this suffix.
    fn files(&self, id: u64, suffix: &str) -> Vec<String> {
        let entries = fs::read_dir(self.data.path().join(format!("{id}/snapshots/1"))).expect("the node has snapshots");
        let names = entries.map(|entry| entry.expect("it is listed").file_name().to_string_lossy().into_owned());
        names.filter(|name| name.ends_with(suffix)).collect()
    }
}

impl Node {
    async fn wait_until_in_charge(&self) {
        let serves = || {
            let status = self.admin.status();
            matches!(&status.builds, Some(builds) if !builds.is_standby && builds.in_charge.as_ref() == Some(&builds.own))
        };
        wait_until(serves).await;
    }

    async fn wait_until_ready(&self) {
        wait_until(|| self.admin.status().builds.as_ref().is_some_and(|builds| builds.not_ready.is_none())).await;
    }

    /// Returns why the node is not ready, once that reason has these words.
    async fn refusal_with(&self, words: &str) -> String {
        let reason = async || {
            let reason = self.admin.status().builds.as_ref()?.not_ready.clone()?;
            reason.contains(words).then_some(reason)
        };
        eventually_async(words, reason).await
    }
}

#[actix_rt::test]
async fn correction_takes_charge_with_the_results_of_the_old_build() {
    for (voters, stop_timeout) in [(1, TIMEOUT), (2, TIMEOUT), (3, Duration::ZERO)] {
        let mut cluster = Cluster::after_two_payments(voters, Build::Undecodable, stop_timeout).await;
        cluster.roll_out(Build::Corrected).await;
        assert_eq!(cluster.pay(1).await, 102, "{voters} voters");
        for (id, node) in &cluster.nodes {
            node.wait_until_in_charge().await;
            wait_until(|| cluster.files(*id, ".unverified").is_empty()).await;
            assert_eq!(node.admin.status().snapshot_failure, None);
        }
        cluster.stop_all().await;
    }
}

#[actix_rt::test]
async fn stop_of_all_nodes_passes_the_state_on() {
    let mut cluster = Cluster::after_two_payments(3, Build::Undecodable, TIMEOUT).await;
    cluster.stop_all().await;
    cluster.start_all(Build::Corrected).await;
    assert_eq!(cluster.pay(1).await, 102);
}

#[actix_rt::test]
async fn unverified_snapshot_replaces_no_snapshot_and_cuts_no_log() {
    let mut cluster = Cluster::after_two_payments(3, Build::Undecodable, Duration::ZERO).await;
    let snapshot_of =
        |cluster: &Cluster, id| (cluster.files(id, ".snapshot"), cluster.nodes[&id].admin.status().snapshot_index);
    let newest = (1..=3).map(|id| snapshot_of(&cluster, id).1).max().expect("there are nodes");
    cluster.replace(1, Build::Corrected).await;
    cluster.nodes[&1].wait_until_ready().await;
    assert_eq!(cluster.files(1, ".unverified").len(), 1);
    for (id, node) in &cluster.nodes {
        let (files, end) = snapshot_of(&cluster, *id);
        assert!(end <= newest && node.admin.status().first_log_index <= newest.next(), "node {id}");
        assert!(
            matches!(&files[..], [name] if name.starts_with(&format!("{:020}-", end.get()))),
            "node {id}: {files:?}"
        );
    }

    // The rollout is given up, and each node is killed in turn, and then all at once.
    for id in 1..=3 {
        cluster.replace(id, Build::Undecodable).await;
        cluster.nodes[&id].admin.read_barrier().await.expect("the old build has its state");
        assert_eq!(cluster.pay(id).await, 2 + id);
    }
    cluster.stop_all().await;
    cluster.start_all(Build::Undecodable).await;
    assert_eq!(cluster.pay(1).await, 6);
}

/// The new build never gets a snapshot of its own, so each kill comes before its first one.
#[actix_rt::test]
async fn kill_of_all_nodes_after_the_switch_loses_nothing() {
    let mut cluster = Cluster::after_two_payments(3, Build::Undecodable, Duration::ZERO).await;
    cluster.roll_out(Build::HalfCorrected).await;
    assert_eq!(cluster.pay(1).await, 12);
    for node in cluster.nodes.values() {
        node.wait_until_in_charge().await;
        node.admin.snapshot().await.expect_err("no stamp is read back");
    }
    cluster.stop_all().await;
    // This node has to get the state second hand.
    for name in cluster.files(3, ".unverified") {
        fs::remove_file(cluster.data.path().join("3/snapshots/1").join(name)).expect("the node has stopped");
    }
    cluster.start_all(Build::HalfCorrected).await;
    for node in cluster.nodes.values() {
        node.wait_until_in_charge().await;
    }
    assert_eq!(cluster.pay(3).await, 22);
    cluster.roll_out(Build::Corrected).await;
    assert_eq!(cluster.pay(1).await, 122);
}

#[actix_rt::test]
async fn state_with_other_values_passes_only_when_the_operator_accepts_it() {
    let mut cluster = Cluster::after_two_payments(3, Build::Changing, Duration::ZERO).await;
    cluster.replace(1, Build::Corrected).await;
    let refusal = cluster.nodes[&1].refusal_with("other values in the field `cards`").await;
    cluster.accept_replay = refusal.rsplit(' ').next().map(str::to_owned);
    cluster.roll_out(Build::Corrected).await;
    assert_eq!(cluster.pay(1).await, 104);
}

#[actix_rt::test]
async fn accepted_replay_is_the_way_out_if_no_build_loads_the_state() {
    let mut cluster = Cluster::after_two_payments(1, Build::Undecodable, TIMEOUT).await;
    cluster.replace(1, Build::Incompatible).await;
    cluster.nodes[&1].refusal_with("missing field `tags`").await;
    cluster.accept_replay =
        cluster.nodes[&1].admin.status().builds.as_ref().and_then(|builds| builds.in_charge.clone());
    cluster.replace(1, Build::Incompatible).await;
    assert_eq!(cluster.pay(1).await, 3000);
}

#[actix_rt::test]
async fn status_and_backups_name_the_field() {
    let mut cluster = Cluster::after_two_payments(3, Build::Undecodable, Duration::ZERO).await;
    let names_field =
        |admin: &RaftAdmin| admin.status().snapshot_failure.as_ref().is_some_and(|error| error.contains("`tags`"));
    let admin = cluster.nodes[&2].admin.clone();
    let error = admin.backup().await.expect_err("it is not read back");
    assert!(error.to_string().contains("`tags`") && names_field(&admin), "{error}");

    let admin = cluster.nodes[&3].admin.clone();
    let mut stream = admin.stream_backup().await.expect("it begins");
    stream.read_to_end(&mut Vec::new()).expect_err("it is not read back");
    wait_until(|| names_field(&admin)).await;

    cluster.replace(1, Build::Corrected).await;
    cluster.nodes[&1].wait_until_ready().await;
    let error = cluster.nodes[&1].admin.backup().await.expect_err("the standby gets no verified snapshot");
    assert!(error.to_string().contains("`tags`"), "{error}");
}
