//! Hosts that start several threads for their groups.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use raft_actor::internal::founded_by_majority;
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, GroupOptions, Placement, RaftHandle, RaftHost, Settings, StateMachine, WriteError};
use serde::{Deserialize, Serialize};

use crate::support::{LONG_TIMEOUT, host_on_disk, local_peers};

/// Counts its commands, and tells on which thread it runs.
#[derive(Clone, Default, Serialize, Deserialize)]
struct ThreadReporter(u64);

impl StateMachine for ThreadReporter {
    type Command = ();
    type Response = u64;
    type Query = ();
    type Answer = (u64, String);

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) -> u64 {
        self.0 += 1;
        self.0
    }

    fn query(&self, (): ()) -> (u64, String) {
        (self.0, std::thread::current().name().unwrap_or_default().to_owned())
    }
}

/// Creates or opens the groups 1 to `groups`.
async fn run_groups(host: &RaftHost, groups: u64, hosts: u64) -> Vec<RaftHandle<ThreadReporter>> {
    let mut members = Vec::new();
    for group in 1..=groups {
        let options =
            founded_by_majority(GroupOptions::default().snapshot_every(10).log_tail(2), local_peers(1..=hosts));
        let member = match host.groups().contains_key(&group.into()) {
            true => host.open_group(group, ThreadReporter::default(), options).await,
            false => host.create_group(group, ThreadReporter::default(), options).await,
        };
        members.push(member.expect("starts").with_timeout(LONG_TIMEOUT));
    }
    members
}

/// Host 3 misses entries that are compacted, so snapshots travel between the threads, too.
#[actix_rt::test]
async fn groups_keep_their_data_with_any_number_of_threads() {
    let network = LocalNetwork::default();
    let place = tempfile::tempdir().expect("a directory");
    let start = async |id, threads| {
        let host = host_on_disk(&network, place.path(), id).peers(local_peers(1..=3)).found_if_empty();
        let host = host.placement(Placement::own_threads().apply_inline().group_threads(threads));
        let host = host.log_segment_bytes(256 << 10).start_host().await.expect("starts");
        (run_groups(&host, 6, 3).await, host)
    };
    let write_to_all = async |members: &[RaftHandle<ThreadReporter>]| {
        let writes = members.iter().flat_map(|member| (0..30).map(|_| async { member.session().write(()).await }));
        try_join_all(writes).await.expect("a majority runs");
    };
    let first = start(1, 2).await;
    let _second = start(2, 1).await;
    let third = start(3, 2).await;
    write_to_all(&third.0).await;
    third.1.shutdown().await;
    write_to_all(&first.0).await;

    let (members, _host) = start(3, 3).await;
    let mut threads = BTreeSet::new();
    for member in &members {
        member.read(()).await.expect("all hosts run");
        let (count, thread) = member.read_local(()).await.expect("it runs");
        assert_eq!(count, 60);
        threads.insert(thread);
    }
    assert_eq!(Vec::from_iter(threads), ["raft-3", "raft-3.1", "raft-3.2"]);
}

/// The transport refuses the command on another thread than the group's, which has to learn of that.
#[actix_rt::test]
async fn command_that_never_left_is_known_not_to_be_applied() {
    let network = LocalNetwork::default();
    let mut hosts = Vec::new();
    for id in 1..=2 {
        // Host 1 leads, and host 2 keeps following it when it cannot reach it.
        let election_timeout_ms_min = if id == 1 { 2_000 } else { 600_000 };
        let host = RaftHost::builder()
            .node(id)
            .in_memory()
            .transport(network.transport(id))
            .peers(local_peers(1..=2))
            .found_if_empty();
        let host = host.settings(Settings { election_timeout_ms_min, ..Settings::default() });
        let host = host.placement(Placement::own_threads().group_threads(2)).start_host().await.expect("starts");
        hosts.push(run_groups(&host, 2, 2).await);
    }
    let follower = &hosts[1][1];
    assert_eq!(follower.write(()).await.expect("both hosts run"), 1);
    network.cut(2, 1);
    let error: WriteError = follower.with_timeout(LONG_TIMEOUT / 200).write(()).await.expect_err("the link is cut");
    assert!(!error.maybe_applied(), "{error}");
}
