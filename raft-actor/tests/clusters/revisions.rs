//! A new group begins with the newest revision that its founders share. An existing group rises only on demand.

#![expect(clippy::disallowed_methods, reason = "these tests sleep in virtual time")]

use std::time::Duration;

use futures_util::future::join_all;
use raft_actor::backup::{BackupFile, NewCluster, restore};
use raft_actor::extension::Hooks;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::internal::test_counter::Counter;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{DesiredMembership, HostBuilder, NodeId, Placement, RaftHost, revision};
use tokio::time::sleep;

use crate::support::{LONG_TIMEOUT, in_virtual_time, local_peers, single_host};

/// Virtual time in which a group does all that it wants to.
const SETTLING: Duration = Duration::from_secs(30);

/// Three founders, and a fourth host that can join.
struct Site {
    network: LocalNetwork,
    disks: [SimDisk; 4],
}

impl Site {
    fn new() -> Self {
        Self { network: LocalNetwork::default(), disks: [1, 2, 3, 4].map(SimDisk::new) }
    }

    fn host(&self, id: u64) -> HostBuilder {
        let host = RaftHost::builder()
            .node(id)
            .transport(self.network.transport(id))
            .peers(local_peers(1..=3))
            .found_if_empty();
        let host = host.disk(self.disks[id as usize - 1].process()).data_dir("/data").log_segment_bytes(64 << 10);
        // The first switch would raise each group to its own revision.
        host.placement(Placement::current_thread()).allow_mixed_builds()
    }

    /// Starts the founders. `is_held`: whether the third one limits the version of commands.
    async fn start(&self, is_held: bool) -> Vec<RaftHandle<Counter>> {
        let limit = |id| if is_held && id == 3 { 0 } else { u32::MAX };
        join_all((1..=3).map(|id| start(self.host(id).commands_version_max(limit(id))))).await
    }

    /// Returns a group that has this many commands and revision 0, after a restart of all members without a limit.
    async fn existing_group(&self, commands: u64) -> Vec<RaftHandle<Counter>> {
        let members = self.start(true).await;
        for _ in 0..commands {
            members[0].write(1).await.unwrap();
        }
        assert_eq!(settled_revisions(&members).await, [0; 3], "one founder holds the revision");
        join_all(members.iter().map(|member| member.shutdown())).await;
        self.start(false).await
    }
}

async fn start(host: HostBuilder) -> RaftHandle<Counter> {
    host.start(Counter::default()).await.expect("it starts").with_timeout(LONG_TIMEOUT)
}

async fn settled_revisions(members: &[RaftHandle<Counter>]) -> Vec<u32> {
    sleep(SETTLING).await;
    members.iter().map(|member| member.status().revision).collect()
}

#[test]
fn first_key_of_a_new_group_needs_only_a_majority() {
    in_virtual_time(async {
        let site = Site::new();
        let members = site.start(false).await;
        assert_eq!(settled_revisions(&members).await, [revision::NEWEST; 3]);
        assert_eq!(members[0].status().last_log_index.get(), 3, "the configuration, the no-op and the revision");
        members[2].shutdown().await;
        assert_eq!(members[0].once(Some("a")).apply_once(5).await.unwrap(), 5);
    });
}

#[test]
fn slow_founder_blocks_no_command_and_only_delays_the_revision() {
    in_virtual_time(async {
        let site = Site::new();
        let members = site.start(false).await;
        while members.iter().any(|member| member.status().last_log_index == LogIndex::ZERO) {
            sleep(Duration::from_millis(1)).await;
        }
        site.network.isolate(3);
        members[0].write(1).await.unwrap();
        assert_eq!(settled_revisions(&members).await, [0; 3], "node 3 may have an older build");
        site.network.rejoin(3);
        assert_eq!(settled_revisions(&members).await, [revision::NEWEST; 3]);
    });
}

#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Mailer(Outbox<u64>);

impl StateMachine for Mailer {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, _: u64) -> u64 {
        ctx.revision().into()
    }

    fn query(&self, (): ()) {}

    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.report_backlog = |mailer, ctx, backlog| mailer.0.report("mails", ctx, backlog);
        hooks
    };
}

#[test]
fn existing_group_with_an_outbox_gets_a_history_without_a_push() {
    for has_snapshot in [false, true] {
        in_virtual_time(async {
            let site = Site::new();
            let host = || {
                single_host(&site.network)
                    .allow_mixed_builds()
                    .disk(site.disks[0].process())
                    .data_dir("/data")
                    .log_segment_bytes(64 << 10)
                    .placement(Placement::current_thread())
            };
            let held = host().commands_version_max(0).start(Mailer::default()).await.unwrap();
            assert_eq!(held.write(1).await.unwrap(), 0);
            if has_snapshot {
                held.snapshot().await.unwrap();
            }
            held.shutdown().await;
            let upgraded = host().start(Mailer::default()).await.unwrap();
            sleep(SETTLING).await;
            assert_eq!(upgraded.write(1).await.unwrap(), u64::from(revision::HISTORIES), "snapshot: {has_snapshot}");
        });
    }
}

/// Returns the response to the first command, and the revision, of a group whose third founder has fallen silent.
async fn begin_without_founder<S>(options: fn(HostBuilder) -> HostBuilder) -> (u64, u32)
where
    S: StateMachine<Command = u64, Response = u64> + Default,
{
    let site = Site::new();
    let members = join_all((1..=3).map(async |id| options(site.host(id)).start(S::default()).await.unwrap())).await;
    while members.iter().any(|member| member.status().last_log_index == LogIndex::ZERO) {
        sleep(Duration::from_millis(1)).await;
    }
    site.network.isolate(3);
    let response = members[0].with_timeout(LONG_TIMEOUT).write(1).await.unwrap();
    sleep(SETTLING).await;
    (response, members[0].status().revision)
}

#[test]
fn slow_founder_delays_neither_a_history_nor_supervision() {
    in_virtual_time(async {
        assert_eq!(begin_without_founder::<Mailer>(|host| host).await.0, u64::from(revision::HISTORIES));
        assert_eq!(begin_without_founder::<Counter>(HostBuilder::supervised).await, (1, revision::SUPERVISION));
    });
}

#[test]
fn existing_group_keeps_its_revision_even_if_it_is_unused() {
    for commands in [0, 1] {
        in_virtual_time(async {
            let site = Site::new();
            assert_eq!(settled_revisions(&site.existing_group(commands).await).await, [0; 3]);
        });
    }
}

#[test]
fn added_member_does_not_take_its_group_for_new() {
    in_virtual_time(async {
        let site = Site::new();
        let mut members = site.existing_group(1).await;
        members.push(start(site.host(4).join()).await);
        let all = DesiredMembership::of_voters(1..=4).address(4, "local:4");
        members[0].admin().change_membership(all).await.unwrap();
        members[0].admin().transfer_leadership(NodeId::new(4)).await.unwrap();
        assert_eq!(settled_revisions(&members).await, [0; 4]);
    });
}

#[test]
fn first_key_of_an_existing_group_needs_all_members_and_raises_no_further() {
    in_virtual_time(async {
        let site = Site::new();
        let mut members = site.existing_group(1).await;
        members.remove(2).shutdown().await;
        let refusal = members[0].once(Some("a")).apply_once(5).await.expect_err("node 3 may have an earlier build");
        assert_eq!((refusal.http_status_and_name(), refusal.maybe_applied()), ((503, "upgrade_pending"), false));
        members.push(start(site.host(3)).await);
        assert_eq!(settled_revisions(&members).await, [revision::IDEMPOTENCY_KEYS; 3]);
        assert_eq!(members[2].once(Some("a")).apply_once(7).await.unwrap(), 8, "the refusal has not used the key");
    });
}

#[test]
fn absent_or_invalid_key_raises_no_revision() {
    in_virtual_time(async {
        let site = Site::new();
        let members = site.existing_group(0).await;
        for key in [&b""[..], &[b'x'; 256], &[0xff]] {
            assert!(matches!(members[0].once(Some(key)).apply_once(1).await, Err(WriteError::BadKey { .. })));
        }
        for sum in [1, 2] {
            assert_eq!(members[0].once(None::<&str>).apply_once(1).await.unwrap(), sum);
        }
        assert_eq!(settled_revisions(&members).await, [0; 3]);
        assert_eq!(members[0].once(Some("x".repeat(255))).apply_once(1).await.unwrap(), 3);
    });
}

#[actix_rt::test]
async fn restored_group_keeps_the_revision_of_its_backup() {
    let place = tempfile::tempdir().unwrap();
    let file = place.path().join("backup");
    let data = place.path().join("data");
    let old = start(single_host(&LocalNetwork::default()).in_memory().commands_version_max(0)).await;
    old.write(1).await.unwrap();
    std::io::copy(&mut old.admin().backup().await.unwrap(), &mut std::fs::File::create(&file).unwrap()).unwrap();
    restore(&[BackupFile::open(&file).unwrap()], &data, &NewCluster::of(1).address("local:1").name("new")).unwrap();
    let restored =
        start(single_host(&LocalNetwork::default()).cluster("new").data_dir(&data).allow_mixed_builds()).await;
    for sum in 2..5 {
        assert_eq!(restored.write(1).await.unwrap(), sum);
    }
    assert_eq!(restored.status().revision, 0);
}
