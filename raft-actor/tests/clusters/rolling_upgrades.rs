//! Rolling upgrades: the members run different builds, and one of them does not know a command of another.

use std::time::Duration;

use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, NodeId, RaftHandle, ReadError, Settings, StateMachine, WriteError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::{host_on_disk, local_peers};

#[derive(Clone, Serialize, Deserialize)]
enum OldCommand {
    Add(u64),
}

/// The commands of the next build.
#[derive(Clone, Serialize, Deserialize)]
enum NewCommand {
    Add(u64),
    Double,
}

/// The commands of a build that cannot read what older builds wrote.
#[derive(Clone, Serialize, Deserialize)]
enum IncompatibleCommand {
    Add { amount: u64, channel: String },
}

trait Command: Clone + Serialize + DeserializeOwned + Send + 'static {
    fn apply(self, sum: u64) -> u64;
}

impl Command for OldCommand {
    fn apply(self, sum: u64) -> u64 {
        let Self::Add(amount) = self;
        sum + amount
    }
}

impl Command for NewCommand {
    fn apply(self, sum: u64) -> u64 {
        match self {
            Self::Add(amount) => sum + amount,
            Self::Double => sum * 2,
        }
    }
}

impl Command for IncompatibleCommand {
    fn apply(self, sum: u64) -> u64 {
        let Self::Add { amount, channel: _ } = self;
        sum + amount
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct SumMachine<C>(u64, std::marker::PhantomData<fn() -> C>);

impl<C: Command> StateMachine for SumMachine<C> {
    type Command = C;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, command: C) -> u64 {
        self.0 = command.apply(self.0);
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

struct Servers {
    network: LocalNetwork,
    place: tempfile::TempDir,
}

impl Servers {
    fn new() -> Self {
        Self { network: LocalNetwork::default(), place: tempfile::tempdir().expect("a directory") }
    }

    /// Starts server `id` with the build whose commands are `C`.
    async fn start<C: Command>(&self, id: u64) -> RaftHandle<SumMachine<C>> {
        let settings = Settings { election_timeout_ms_min: 300, heartbeat_ms: 50, ..Settings::default() };
        let builder = host_on_disk(&self.network, self.place.path(), id).log_segment_bytes(64 << 10);
        let builder = builder.settings(settings).peers(local_peers(1..=3)).found_if_empty().allow_mixed_builds();
        let handle = builder.start(SumMachine(0, std::marker::PhantomData)).await.expect("starts");
        handle.with_timeout(Duration::from_secs(30))
    }
}

/// Waits until this node has found a command that its build cannot decode.
async fn wait_until_unable_to_apply<C: Command>(raft: &RaftHandle<SumMachine<C>>) {
    raft.watch().wait_for(|status| status.cannot_apply.is_some()).await.expect("it runs");
}

async fn transfer_leadership_to<C: Command>(raft: &RaftHandle<SumMachine<C>>, id: u64) {
    while raft.transfer_leadership(NodeId::from(id)).await.is_err() {}
}

/// Only node 3 runs the new build. If another node led after node 3 had restarted, no write would be answered.
#[actix_rt::test]
async fn node_that_decodes_all_commands_leads() {
    let servers = Servers::new();
    let first = servers.start::<OldCommand>(1).await;
    let second = servers.start::<OldCommand>(2).await;
    let third = servers.start::<NewCommand>(3).await;
    first.write(OldCommand::Add(3)).await.expect("a majority runs");
    transfer_leadership_to(&third, 3).await;
    assert_eq!(third.write(NewCommand::Double).await.expect("its build knows it"), 6);
    wait_until_unable_to_apply(&first).await;
    wait_until_unable_to_apply(&second).await;
    assert!(matches!(first.read(()).await, Err(ReadError::CannotApply { .. })));
    third.shutdown().await;
    let before = first.status().term;
    let third = servers.start::<NewCommand>(3).await;
    for old in [&first, &second] {
        old.watch().wait_for(|status| status.term > before && status.leader_id.is_some()).await.expect("it runs");
    }
    assert_eq!(first.write(OldCommand::Add(1)).await.expect("n3 leads"), 7);
    assert_eq!(second.write(OldCommand::Add(1)).await.expect("n3 leads"), 8);
    assert_eq!(third.write(NewCommand::Add(1)).await.expect("it leads"), 9);
    assert_eq!(first.status().leader_id, Some(NodeId::from(3)));
    first.shutdown().await;
    second.shutdown().await;
    third.shutdown().await;
}

#[actix_rt::test]
async fn only_node_that_can_lead_must_not_be_stopped() {
    let servers = Servers::new();
    let first = servers.start::<OldCommand>(1).await;
    let second = servers.start::<OldCommand>(2).await;
    let third = servers.start::<NewCommand>(3).await;
    transfer_leadership_to(&third, 3).await;
    third.write(NewCommand::Double).await.expect("its build knows it");
    wait_until_unable_to_apply(&first).await;
    wait_until_unable_to_apply(&second).await;
    // On a busy machine, a voter may answer too late.
    let ask = async |id: u64| loop {
        match third.admin().can_stop(NodeId::from(id)).await.map_err(|error| error.to_string()) {
            Err(error) if !error.contains("node 1 cannot apply the log, so it cannot lead") => {}
            answer => break answer.is_ok(),
        }
    };
    assert!(!ask(3).await && ask(2).await);
    second.shutdown().await;
    let _second = servers.start::<NewCommand>(2).await;
    while !ask(3).await {}
}

#[actix_rt::test]
async fn node_unable_to_read_log_is_no_transfer_target() {
    let servers = Servers::new();
    let mut first = servers.start::<OldCommand>(1).await;
    let mut second = servers.start::<OldCommand>(2).await;
    let third = servers.start::<IncompatibleCommand>(3).await;
    // Node 3 may have been elected first. It would refuse these commands, because its build cannot decode them.
    transfer_leadership_to(&first, 1).await;
    first.write(OldCommand::Add(1)).await.expect("a majority runs");
    wait_until_unable_to_apply(&third).await;
    for _ in 0..2 {
        transfer_leadership_to(&first, 1).await;
        first.shutdown().await;
        assert!(second.write(OldCommand::Add(1)).await.is_ok(), "n2 leads");
        assert_eq!(second.status().leader_id, Some(NodeId::from(2)));
        first = servers.start::<OldCommand>(1).await;
        transfer_leadership_to(&second, 2).await;
        second.shutdown().await;
        assert!(first.write(OldCommand::Add(1)).await.is_ok(), "n1 leads");
        assert_eq!(first.status().leader_id, Some(NodeId::from(1)));
        second = servers.start::<OldCommand>(2).await;
    }
    first.shutdown().await;
    second.shutdown().await;
    third.shutdown().await;
}

/// The error does not blame the caller.
#[actix_rt::test]
async fn command_unknown_to_leaders_build_is_refused() {
    let servers = Servers::new();
    let first = servers.start::<OldCommand>(1).await;
    let second = servers.start::<OldCommand>(2).await;
    let third = servers.start::<NewCommand>(3).await;
    transfer_leadership_to(&first, 1).await;
    let error = third.write(NewCommand::Double).await.expect_err("the leader does not know it");
    assert!(matches!(error, WriteError::UnknownToLeader { .. }), "{error}");
    assert!(!error.maybe_applied());
    assert_eq!(third.write(NewCommand::Add(1)).await.expect("both builds know it"), 1);
    first.shutdown().await;
    second.shutdown().await;
    third.shutdown().await;
}
