//! Clients of groups that move to other hosts, are destroyed, have no disk space, or cannot apply their log.

use std::time::Duration;

use raft_actor::client::RequestError;
use raft_actor::consensus::DiskSpace;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::internal::test_counter::Counter;
use raft_actor::{
    ApplyContext, DesiredMembership, GroupOptions, HostBuilder, RaftClient, RaftHandle, RaftHost, StateMachine,
};
use raft_test_clusters::TcpCluster;
use raft_transport::RemoteClient;
use raft_transport::client::{RemoteError, WaitingFor};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::sum_hosts::{client_of, cluster_of, counter};

const LONG: Duration = Duration::from_secs(60);

/// Host 1 with group 1, whose only member it is, and a client that was connected before host 2 existed.
struct Pair {
    hosts: TcpCluster<RaftHost>,
    members: [RaftHandle<Counter>; 2],
    client: RemoteClient<Counter>,
}

impl Pair {
    async fn start() -> Self {
        let mut hosts = cluster_of(1);
        let addresses = [1, 2].map(|id| (id, hosts.address(id)));
        let first = hosts.start(1, async |host| host.in_memory().join().found().start_host().await).await;
        let options = GroupOptions::default().founders([addresses[0].clone()]);
        let one = first.create_group(1, Counter::default(), options.clone()).await.unwrap().with_timeout(LONG);
        let client = client_of(&hosts).await.with_timeout(LONG);
        assert_eq!(client.write(1).await.unwrap(), 1);
        let second = hosts.start(2, async |host| host.in_memory().peers(addresses).start_host().await).await;
        let two = second.create_group(1, Counter::default(), options.join()).await.unwrap().with_timeout(LONG);
        Self { hosts, members: [one, two], client }
    }

    async fn set_voters(&self, voters: &[u64]) {
        let wanted = DesiredMembership::of_voters(voters.iter().copied()).address(2, self.hosts.address(2));
        self.members[0].change_membership(wanted).await.unwrap();
    }
}

#[tokio::test]
async fn client_outlives_the_only_host_that_it_has_met() {
    let pair = Pair::start().await;
    pair.set_voters(&[1, 2]).await;
    assert_eq!(pair.client.write(1).await.unwrap(), 2);
    pair.set_voters(&[2]).await;
    pair.hosts.host(1).shutdown().await;
    assert_eq!(pair.client.write(1).await.unwrap(), 3);
    pair.hosts.host(2).shutdown().await;
}

#[tokio::test]
async fn waiting_read_ends_for_good_when_no_host_has_the_group() {
    let pair = Pair::start().await;
    pair.set_voters(&[2]).await;
    pair.hosts.host(1).destroy_group(1).await.unwrap();
    assert_eq!(pair.client.write(1).await.unwrap(), 2, "the group has only moved");
    let (seen, mut answers) = mpsc::unbounded_channel();
    let waiter = tokio::spawn(pair.client.wait_for((), move |sum| seen.send(*sum).is_err()));
    assert_eq!(answers.recv().await, Some(2));
    pair.hosts.host(2).destroy_group(1).await.unwrap();
    let error = waiter.await.unwrap().unwrap_err();
    assert!(matches!(error, RemoteError::GroupDestroyed { .. }) && !error.is_temporary(), "{error}");
    let error = pair.client.write(1).await.unwrap_err();
    assert!(matches!(error, RemoteError::GroupDestroyed { maybe_applied: false, .. }), "{error}");
    pair.hosts.shut_down().await;
}

#[tokio::test]
async fn refusal_for_lack_of_space_names_the_disks() {
    let disk = SimDisk::new(1);
    disk.set_quota(Some(8 << 20));
    let start = |host: HostBuilder| counter(host.disk(disk.process()).data_dir("/data").log_segment_bytes(64 << 10));
    let hosts = cluster_of(1).found(start).await;
    let raft = hosts.host(1);
    let client = client_of(&hosts).await;
    assert_eq!(client.with_timeout(LONG).write(1).await.unwrap(), 1);
    disk.set_quota(Some(disk.bytes()));
    raft.watch().wait_for(|status| status.disk_room != DiskSpace::Enough).await.unwrap();
    assert_eq!(trouble_of(&client).await, WaitingFor::DiskFull);
    raft.shutdown().await;
}

/// Its build does not know the commands that it gets.
#[derive(Clone, Serialize, Deserialize)]
struct TooOld;

impl StateMachine for TooOld {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, _: u64) -> u64 {
        ctx.nesting.halt_at_unknown_command("it is too new".to_owned());
        0
    }

    fn query(&self, (): ()) -> u64 {
        0
    }
}

#[tokio::test]
async fn client_learns_that_no_member_can_apply_the_log() {
    let hosts = cluster_of(1).found(|host: HostBuilder| host.start(TooOld)).await;
    let raft = hosts.host(1);
    let client = client_of(&hosts).await;
    raft.with_timeout(LONG).write(1).await.unwrap_err();
    raft.watch().wait_for(|status| status.cannot_apply.is_some() && status.leader_id.is_none()).await.unwrap();
    assert_eq!(trouble_of(&client).await, WaitingFor::CannotApply);
    hosts.shut_down().await;
}

/// Returns what a write has waited for until its deadline.
async fn trouble_of(client: &RemoteClient<Counter>) -> WaitingFor {
    loop {
        match client.with_timeout(Duration::from_millis(300)).write(1).await {
            // The deadline has passed in the middle of an attempt.
            Err(RemoteError::TimedOut { trouble: WaitingFor::Unanswered, .. }) => {}
            Err(RemoteError::TimedOut { trouble, .. }) => break trouble,
            other => panic!("{other:?}"),
        }
    }
}
