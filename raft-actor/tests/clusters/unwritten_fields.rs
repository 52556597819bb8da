//! A field that serde reads but never writes loses no value, because it refuses a command, and the log keeps what the state has.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use raft_actor::client::DeliveryOptions;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{HostBuilder, RaftAdmin, RaftHost, WriteError};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);
const NAMED: &str = "the field `hash` of `User` is read but never written";

macro_rules! release {
    ($name:ident, $executable:literal, $(#[$hidden:meta])?) => {
        mod $name {
            use super::*;

            #[derive(Clone, Serialize, Deserialize)]
            pub(super) struct User {
                $(#[$hidden])?
                pub(super) hash: Option<String>,
            }

            #[replicated]
            #[derive(Default)]
            pub(super) struct Guests {
                count: u64,
            }

            #[handlers]
            impl Guests {
                pub(super) fn invite(&mut self, users: Vec<User>) {
                    self.count += users.len() as u64;
                }
            }

            #[replicated]
            #[derive(Default)]
            pub(super) struct Site {
                users: Vec<User>,
                mails: Outbox<User>,
                #[actor]
                pub(super) guests: Guests,
            }

            #[handlers]
            impl Site {
                pub(super) fn register(&mut self, hash: String) {
                    self.users.push(User { hash: Some(hash) });
                }

                pub(super) fn add(&mut self, user: Option<User>) {
                    self.users.extend(user);
                }

                pub(super) fn mail(&mut self, hash: String, ctx: &mut ApplyContext<'_>) {
                    assert!(self.mails.push(User { hash: Some(hash) }, ctx).is_ok());
                }

                pub(super) fn hashes(&self) -> Vec<Option<String>> {
                    self.users.iter().map(|user| user.hash.clone()).collect()
                }
            }

            pub(super) async fn start(builder: HostBuilder) -> RaftHandle<Site> {
                builder.executable($executable).start(Site::default()).await.expect("it starts").with_timeout(TIMEOUT)
            }
        }
    };
}

release!(hiding, 1, #[serde(skip_serializing)]);
release!(corrected, 2,);
release!(declaring, 3, #[serde(skip_serializing, alias = "unwritten:hash")]);

struct Cluster {
    network: LocalNetwork,
    data: TempDir,
    voters: u64,
    has_one_build: bool,
}

impl Cluster {
    fn new(voters: u64, has_one_build: bool) -> Self {
        let data = tempfile::tempdir().expect("a directory");
        Self { network: LocalNetwork::default(), data, voters, has_one_build }
    }

    fn host(&self, id: u64) -> HostBuilder {
        let builder = RaftHost::builder()
            .node(id)
            .transport(self.network.transport(id))
            .peers((1..=self.voters).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty()
            .data_dir(self.data.path().join(id.to_string()))
            .log_tail(0);
        if self.has_one_build { builder } else { builder.allow_mixed_builds() }
    }

    /// Starts the hiding build, whose nodes get a snapshot of the empty state, and then a user with a hash.
    async fn with_hidden_hash(&self) -> BTreeMap<u64, RaftHandle<hiding::Site>> {
        use hiding::SiteMethods;
        let mut nodes = BTreeMap::new();
        for id in 1..=self.voters {
            nodes.insert(id, hiding::start(self.host(id)).await);
        }
        nodes[&1].add(None).await.expect("no value is lost");
        for node in nodes.values() {
            node.hashes().await.expect("it serves");
            node.snapshot().await.expect("no value is lost");
        }
        nodes[&1].register("h4sh".to_owned()).await.expect("it serves");
        nodes
    }

    fn has_unverified_snapshot(&self, id: u64) -> bool {
        let mut files = fs::read_dir(self.data.path().join(format!("{id}/snapshots/1"))).expect("it has snapshots");
        files.any(|file| file.expect("it is listed").file_name().to_string_lossy().ends_with(".unverified"))
    }
}

async fn assert_has_hash(raft: &RaftHandle<corrected::Site>) {
    use corrected::SiteMethods;
    assert_eq!(raft.hashes().await.expect("it serves"), [Some("h4sh".to_owned())]);
}

fn names_field(admin: &RaftAdmin) -> bool {
    admin.status().snapshot_failure.as_ref().is_some_and(|error| error.contains(NAMED))
}

#[actix_rt::test]
async fn command_is_refused_with_the_name_of_the_field() {
    use hiding::{GuestsMethods, SiteMethods};
    let cluster = Cluster::new(1, false);
    let raft = hiding::start(cluster.host(1)).await;
    let user = || hiding::User { hash: Some("h4sh".to_owned()) };
    raft.add(None).await.unwrap();
    let refusals = [
        raft.add(Some(user())).await,
        raft.once(Some("key")).add(Some(user())).await,
        raft.guests().invite(vec![user()]).await,
    ];
    for refusal in refusals {
        let error = refusal.unwrap_err();
        assert!(matches!(error, WriteError::BadRequest { .. }) && error.to_string().contains(NAMED), "{error}");
    }
    assert!(raft.hashes().await.unwrap().is_empty());
}

#[actix_rt::test]
async fn declared_field_is_allowed_and_a_command_in_the_log_is_never_refused() {
    let cluster = Cluster::new(1, false);
    let raft = declaring::start(cluster.host(1)).await;
    declaring::SiteMethods::add(&raft, Some(declaring::User { hash: None })).await.unwrap();
    raft.snapshot().await.unwrap();
    declaring::SiteMethods::add(&raft, Some(declaring::User { hash: None })).await.unwrap();
    raft.shutdown().await;

    let raft = hiding::start(cluster.host(1)).await;
    assert_eq!(hiding::SiteMethods::hashes(&raft).await.unwrap(), [None, None]);
}

#[actix_rt::test]
async fn nothing_copies_the_state_and_a_rolling_correction_finds_the_values() {
    let cluster = Cluster::new(3, false);
    let nodes = cluster.with_hidden_hash().await;
    for node in nodes.values() {
        hiding::SiteMethods::hashes(node).await.unwrap();
        let admin = node.admin().with_timeout(TIMEOUT);
        let error = admin.snapshot().await.unwrap_err().to_string();
        assert!(error.contains(NAMED) && error.contains("DEPLOYING.md"), "{error}");
        wait_until(|| names_field(&admin)).await;
        let error = admin.backup().await.expect_err("it would lack the hash").to_string();
        assert!(error.contains(NAMED), "{error}");
    }
    nodes[&1].admin().purge(Duration::from_secs(3)).await.expect_err("it would erase the last copy of the hash");

    let mut replaced = Vec::new();
    for (id, node) in nodes {
        node.shutdown().await;
        let raft = corrected::start(cluster.host(id)).await;
        assert_has_hash(&raft).await;
        raft.snapshot().await.unwrap();
        replaced.push(raft);
    }
    join_all(replaced.iter().map(RaftHandle::shutdown)).await;
    for raft in join_all((1..=3).map(|id| corrected::start(cluster.host(id)))).await.iter() {
        assert_has_hash(raft).await;
    }
}

#[actix_rt::test]
async fn no_switch_passes_the_state_on_and_the_accepted_replay_finds_the_values() {
    let cluster = Cluster::new(3, true);
    let mut nodes = cluster.with_hidden_hash().await;
    nodes.remove(&1).unwrap().shutdown().await;
    let standby = corrected::start(cluster.host(1)).await;
    // The standby asks for a snapshot for its trial.
    wait_until(|| nodes.values().any(|node| names_field(&node.admin()))).await;
    assert!(standby.status().builds.as_ref().is_some_and(|builds| builds.is_standby && builds.not_ready.is_some()));
    standby.shutdown().await;
    join_all(nodes.values().map(RaftHandle::shutdown)).await;
    assert!(!(1..=3).any(|id| cluster.has_unverified_snapshot(id)));

    let standbys = join_all((1..=3).map(|id| corrected::start(cluster.host(id)))).await;
    let in_charge = standbys[0].status().builds.as_ref().and_then(|builds| builds.in_charge.clone()).unwrap();
    let names_value = async || {
        let reason = standbys[0].status().builds.as_ref()?.not_ready.clone()?;
        (reason.contains("accept_replay") && reason.contains(&in_charge)).then_some(())
    };
    eventually_async("a standby names the value that accepts the replay", names_value).await;
    join_all(standbys.iter().map(RaftHandle::shutdown)).await;

    for raft in join_all((1..=3).map(|id| corrected::start(cluster.host(id).accept_replay(&in_charge)))).await.iter() {
        assert_has_hash(raft).await;
    }
}

#[actix_rt::test]
async fn message_of_an_outbox_waits_for_the_correction() {
    let cluster = Cluster::new(1, false);
    let raft = hiding::start(cluster.host(1)).await;
    hiding::SiteMethods::mail(&raft, "h4sh".to_owned()).await.unwrap();
    let attempts = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&attempts);
    let worker = actix_rt::spawn(raft.deliver_to(DeliveryOptions::default(), move |_: Delivery<hiding::User>| {
        counted.fetch_add(1, Ordering::Relaxed);
        async { Ok(()) }
    }));
    let first = raft.status().last_applied;
    // A claim and its failure take an entry each.
    wait_until(|| raft.status().last_applied.get() >= first.get() + 4 || attempts.load(Ordering::Relaxed) > 0).await;
    assert_eq!(attempts.load(Ordering::Relaxed), 0);
    worker.abort();
    raft.shutdown().await;

    let raft = corrected::start(cluster.host(1)).await;
    let (hashes, mut delivered) = tokio::sync::mpsc::unbounded_channel();
    actix_rt::spawn(raft.deliver_to(DeliveryOptions::default(), move |mail: Delivery<corrected::User>| {
        drop(hashes.send(mail.message.hash));
        async { Ok(()) }
    }));
    assert_eq!(delivered.recv().await, Some(Some("h4sh".to_owned())));
}
