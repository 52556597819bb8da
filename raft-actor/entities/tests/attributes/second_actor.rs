//! An actor in production gains a second one and keeps its data: with a version, and with one build at a time.

use std::time::Duration;

use raft_actor::handle::{BuildStatus, FaultCause};
use raft_actor::nested::Tell;
use raft_actor::transport::LocalNetwork;
use raft_actor::{RaftAdmin, Snapshot};
use raft_actor_entities::prelude::*;
use raft_test_support::wait::eventually_async;
use tempfile::TempDir;

use crate::{Outcome, PATIENCE};

/// Declares the second actor, with the first value of its count.
macro_rules! counter {
    ($first:literal) => {
        #[replicated]
        pub(super) struct Visits {
            count: u64,
            ends: Timers<visits::Add>,
            mail: Outbox<u64>,
            news: Feed<u64>,
        }

        impl Default for Visits {
            fn default() -> Self {
                Self { count: $first, ends: Timers::default(), mail: Outbox::default(), news: Feed::default() }
            }
        }

        #[handlers]
        impl Visits {
            fn add(&mut self) {
                self.count += 1;
            }

            fn count(&self) -> u64 {
                self.count
            }
        }
    };
}

mod old {
    use super::*;

    #[replicated]
    #[derive(Default)]
    pub(super) struct Bank {
        chips: u64,
    }

    #[handlers]
    impl Bank {
        fn buy(&mut self) -> u64 {
            self.chips += 100;
            self.chips
        }
    }
}

mod versioned {
    use super::*;

    counter!(10);

    #[replicated(version = 1)]
    #[derive(Default)]
    pub(super) struct Bank {
        chips: u64,
        #[actor]
        #[since(1)]
        visits: Visits,
    }

    #[handlers]
    impl Bank {
        fn buy(&mut self, ctx: &mut ApplyContext<'_>) -> u64 {
            ctx.tell::<Visits>(visits::Add);
            self.chips += 100;
            self.chips
        }

        #[since(1)]
        fn double(&mut self) -> u64 {
            self.chips *= 2;
            self.chips
        }
    }
}

mod plain {
    use super::*;

    counter!(20);

    #[replicated]
    #[derive(Default)]
    pub(super) struct Bank {
        chips: u64,
        #[actor]
        pub(super) visits: Visits,
    }

    #[handlers]
    impl Bank {
        fn buy(&mut self) -> u64 {
            self.chips += 100;
            self.chips
        }
    }
}

/// Serde buffers the unknown fields of this root, so only a survey finds them.
mod flat {
    use super::*;

    #[replicated]
    #[derive(Default)]
    pub(super) struct Bank {
        #[serde(flatten)]
        rest: old::Bank,
    }

    #[handlers]
    impl Bank {}
}

/// The actor in production has moved beneath a new root. Without a higher version, its unknown commands would refuse the start.
#[replicated(version = 1)]
#[derive(Default)]
struct NewRoot {
    #[actor]
    bank: old::Bank,
}

#[handlers]
impl NewRoot {}

use old::BankMethods as _;
use plain::{BankMethods as _, VisitsMethods as _};
use versioned::{BankMethods as _, VisitsMethods as _};

struct Site {
    data: TempDir,
    network: LocalNetwork,
    nodes: [Option<RaftAdmin>; 3],
    has_one_build: bool,
}

impl Site {
    /// Starts three nodes with the old build, which have 100 chips.
    async fn start(has_one_build: bool) -> Outcome<Self> {
        let mut site =
            Self { data: TempDir::new()?, network: LocalNetwork::default(), nodes: [None, None, None], has_one_build };
        assert_eq!(site.run_all::<old::Bank>(1).await?.buy().await?, 100);
        Ok(site)
    }

    /// Restarts a node with the build that has this number.
    async fn run<S: StateMachine + Default>(&mut self, id: u8, build: u64) -> Outcome<RaftHandle<S>> {
        let node = &mut self.nodes[usize::from(id) - 1];
        if let Some(node) = node.take() {
            node.shutdown().await;
        }
        let id = u64::from(id);
        let host = RaftHost::builder().node(id).data_dir(self.data.path().join(id.to_string()));
        let host = host
            .transport(self.network.transport(id))
            .peers((1..=3).map(|id| (id, format!("local:{id}"))))
            .found_if_empty();
        let host = if self.has_one_build { host.one_build_at_a_time() } else { host.allow_mixed_builds() };
        let raft = host.executable(build).start(S::default()).await?.with_timeout(PATIENCE);
        *node = Some(raft.admin());
        Ok(raft)
    }

    async fn run_all<S: StateMachine + Default>(&mut self, build: u64) -> Outcome<RaftHandle<S>> {
        for id in [1, 2] {
            drop(self.run::<S>(id, build).await?);
        }
        self.run(3, build).await
    }

    /// Replaces one node after the other, each when the one before is ready.
    async fn roll_out<S: StateMachine + Default>(&mut self, build: u64) -> Outcome<RaftHandle<S>> {
        let first = self.run::<S>(1, build).await?;
        await_builds(&first, |builds| builds.in_charge.is_some() && builds.not_ready.is_none()).await;
        for id in [2, 3] {
            await_builds(&self.run::<S>(id, build).await?, is_in_charge).await;
        }
        Ok(first)
    }

    fn admins(&self) -> impl Iterator<Item = &RaftAdmin> {
        self.nodes.iter().flatten()
    }

    async fn take_snapshots(&self) -> Outcome {
        for node in self.admins() {
            node.read_barrier().await?;
            node.snapshot().await?;
        }
        Ok(())
    }

    async fn stop(self) {
        for node in self.admins() {
            node.shutdown().await;
        }
    }
}

fn is_in_charge(builds: &BuildStatus) -> bool {
    builds.in_charge.as_ref() == Some(&builds.own) && !builds.is_standby
}

async fn await_builds<S: StateMachine>(raft: &RaftHandle<S>, holds: impl Fn(&BuildStatus) -> bool) {
    eventually_async("the rollout goes on", async || raft.status().builds.as_deref().is_some_and(&holds).then_some(()))
        .await;
}

#[actix_rt::test]
async fn with_a_version_the_second_actor_begins_when_all_members_have_it() -> Outcome {
    let mut site = Site::start(false).await?;
    site.take_snapshots().await?;
    let new = site.run::<versioned::Bank>(1, 2).await?;
    let leads = async || new.transfer_leadership(Some(1.into())).await.ok();
    eventually_async("the new build leads", leads).await;
    assert!(matches!(new.visits().add().await, Err(WriteError::UnknownToLeader { .. })));
    assert!(matches!(new.double().await, Err(WriteError::UnknownToLeader { .. })));
    assert_eq!((new.buy().await?, new.visits().count().await?), (200, 10), "the told message is dropped");
    site.take_snapshots().await?;

    assert_eq!(site.run::<old::Bank>(1, 1).await?.buy().await?, 300, "a rollback is still possible");
    let new = site.run_all::<versioned::Bank>(2).await?;
    new.wait_for_version(1).await?;
    new.visits().add().await?;
    assert_eq!((new.buy().await?, new.double().await?, new.visits().count().await?), (400, 800, 12));
    assert_eq!(new.admin().check_state().await?.diverged, [].into());
    site.stop().await;
    Ok(())
}

#[actix_rt::test]
async fn new_group_takes_its_first_call_although_it_needs_a_version() -> Outcome {
    let cluster = LocalCluster::<versioned::Bank>::start(3).await?;
    cluster.node(1).with_timeout(PATIENCE).visits().add().await?;
    assert_eq!(cluster.node(2).with_timeout(PATIENCE).visits().count().await?, 11);
    Ok(())
}

#[actix_rt::test]
async fn with_one_build_it_needs_no_version_and_only_a_used_actor_stalls_a_rollback() -> Outcome {
    let mut site = Site::start(true).await?;
    let in_charge = |node: &RaftAdmin| node.status().builds.as_deref().is_some_and(is_in_charge);
    eventually_async("the old build is in charge", async || site.admins().all(in_charge).then_some(())).await;
    assert_eq!(site.roll_out::<plain::Bank>(2).await?.buy().await?, 200);
    let flat = site.run::<flat::Bank>(1, 3).await?;
    await_builds(&flat, |builds| builds.is_standby && builds.not_ready.is_none()).await;
    assert_eq!(site.roll_out::<old::Bank>(1).await?.buy().await?, 300);

    let new = site.roll_out::<plain::Bank>(2).await?;
    new.visits().add().await?;
    assert_eq!((new.buy().await?, new.visits().count().await?), (400, 21));
    let old = site.run::<old::Bank>(1, 1).await?;
    let drops = |why: &String| why.contains("would drop the stored values of `visits`");
    await_builds(&old, |builds| builds.not_ready.as_ref().is_some_and(drops)).await;
    site.stop().await;
    Ok(())
}

#[test]
fn unused_actor_keeps_its_values_when_its_default_changes() -> Outcome {
    let mut saved = Vec::new();
    versioned::Bank::save(versioned::Bank::default(), &mut saved)?;
    let mut later = plain::Bank::default();
    later.load(&mut saved.as_slice())?;
    assert_eq!(later.visits.answer(plain::visits::Count, &QueryContext::for_test(1, Duration::ZERO)), 10);
    Ok(())
}

#[actix_rt::test]
async fn actor_that_moves_beneath_a_new_root_is_refused() -> Outcome {
    let mut site = Site::start(false).await?;
    site.take_snapshots().await?;
    let moved = site.run::<NewRoot>(1, 2).await?;
    let halt = eventually_async("it halts", async || moved.status().cannot_apply.clone()).await;
    assert_eq!(halt.cause, FaultCause::ReplayDiffers, "{}", halt.reason);
    assert!(halt.reason.contains("`chips`"), "{}", halt.reason);
    assert_eq!(site.run::<old::Bank>(1, 1).await?.buy().await?, 200);
    site.stop().await;
    Ok(())
}
