//! A further run for some seeds: real remote clients use a cluster whose hosts hang, die and are replaced.

use raft_actor::{GroupId, StateMachine};
use raft_simulator::internal::remote_clients;
use raft_simulator::internal::remote_clients::{ClientMachine, ClientPlan, RemoteClients};
use raft_simulator::{Failure, FaultKind, Report, SimRng};
use raft_transport::RemoteClient;
use raft_transport::client::ClientOptions;

use super::run_config::RunConfig;

/// Probability that a seed has such a run, in parts per million.
const CHOSEN_PARTS: u32 = 450_000;

/// Returns whether this run is followed by one with remote clients. That needs changes of the members among its faults.
pub(super) fn runs_for_seed(run: &RunConfig) -> bool {
    run.faults.contains(FaultKind::MembershipChange)
        && SimRng::new(run.seed ^ u64::from_be_bytes(*b"clients ")).happens(CHOSEN_PARTS)
}

/// Runs the cluster and the clients of this seed. If `traced`, every event goes to standard output.
///
/// # Errors
/// If a check fails.
pub fn run(seed: u64, traced: bool) -> Result<Report, Box<Failure>> {
    remote_clients::run::<RealClients>(seed, traced)
}

struct RealClients;

impl RemoteClients for RealClients {
    type Client<S: StateMachine> = RemoteClient<S>;

    async fn connect<S: StateMachine>(machine: ClientMachine, plan: ClientPlan) -> Option<RemoteClient<S>> {
        let ClientPlan { addresses, group, timeout, patience, .. } = plan;
        let options = ClientOptions { group, timeout, patience, ..ClientOptions::default() };
        RemoteClient::builder("simulated", addresses).options(options).simulated(machine).connect().await.ok()
    }

    fn of_group<S: StateMachine>(client: &RemoteClient<S>, group: GroupId) -> RemoteClient<S> {
        client.group(group)
    }
}
