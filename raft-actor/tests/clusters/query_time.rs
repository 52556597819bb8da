//! A query that reads the log time gets a recent one, also in an idle group.

#![expect(clippy::disallowed_methods, reason = "these tests sleep in virtual time")]

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use raft_actor::Placement;
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use tokio::time::sleep;

use crate::support::{in_virtual_time, local_peers};

const LIFETIME: Duration = Duration::from_secs(5);

#[replicated]
#[derive(Default)]
struct Logins {
    ends: BTreeMap<u64, Duration>,
    notes: Vec<String>,
}

#[handlers]
impl Logins {
    fn log_in(&mut self, token: u64, ctx: &mut ApplyContext<'_>) {
        self.ends.insert(token, ctx.time() + LIFETIME);
    }

    fn note(&mut self, text: String) {
        self.notes.push(text);
    }

    fn is_valid(&self, token: u64, ctx: &QueryContext) -> bool {
        self.ends.get(&token).is_some_and(|end| ctx.time() < *end)
    }
}

#[replicated]
#[derive(Default)]
struct Visits(u64);

#[handlers]
impl Visits {
    fn visit(&mut self, ctx: &mut ApplyContext<'_>) -> Duration {
        self.0 += 1;
        ctx.time()
    }

    fn position(&self, ctx: &QueryContext) -> u64 {
        ctx.index().get()
    }
}

#[replicated]
#[derive(Default)]
struct Watch(u64);

fn seconds(ctx: &QueryContext) -> u64 {
    ctx.time().as_secs()
}

#[handlers]
impl Watch {
    fn elapsed(&self, ctx: &QueryContext) -> u64 {
        seconds(ctx) - self.0
    }
}

#[replicated]
#[derive(Default)]
struct Portal {
    #[actor]
    logins: Logins,
}

#[handlers]
impl Portal {}

fn host(network: &LocalNetwork, disk: &SimDisk, id: u64, size: u64) -> HostBuilder {
    let host = RaftHost::builder().node(id).transport(network.transport(id)).peers(local_peers(1..=size));
    let host = host.disk(disk.process()).data_dir("/data").log_segment_bytes(64 << 10);
    host.found_if_empty().lease_reads(10).placement(Placement::current_thread())
}

async fn start<S: StateMachine + Default>(size: u64) -> Vec<RaftHandle<S>> {
    let network = LocalNetwork::default();
    let start = async |id| host(&network, &SimDisk::new(id), id, size).start(S::default()).await.expect("it starts");
    join_all((1..=size).map(start)).await
}

#[test]
fn only_queries_that_may_read_the_time_ask_for_it() {
    assert!(Logins::queries_read_time());
    assert!(Watch::queries_read_time(), "it passes its context on");
    assert!(Portal::queries_read_time(), "its actor reads the time");
    assert!(!Visits::queries_read_time());
}

#[test]
fn token_expires_in_an_idle_group_for_each_member_and_kind_of_read() {
    for (size, by_lease) in [(1, false), (3, false), (3, true)] {
        in_virtual_time(async move {
            for member in &start::<Logins>(size).await {
                let is_valid = async || {
                    let query = logins::IsValid { token: 7 };
                    let answer = if by_lease { member.ask_lease(query).await } else { member.ask(query).await };
                    answer.expect("a majority runs")
                };
                member.log_in(7).await.expect("a majority runs");
                sleep(LIFETIME - Duration::from_millis(200)).await;
                assert!(is_valid().await);
                sleep(Duration::from_millis(400)).await;
                assert!(!is_valid().await);
            }
        });
    }
}

#[test]
fn reads_share_a_timestamp() {
    in_virtual_time(async {
        let members = start::<Logins>(3).await;
        members[0].log_in(7).await.expect("a majority runs");
        sleep(LIFETIME * 2).await;
        let before = members[0].status().last_log_index;
        for member in members.iter().cycle().take(30) {
            assert!(!member.is_valid(7).await.expect("a majority runs"));
        }
        sleep(LIFETIME).await;
        assert_eq!(members[0].status().last_log_index, before.next());
    });
}

#[test]
fn new_leader_gives_its_first_read_a_recent_time() {
    in_virtual_time(async {
        let members = start::<Logins>(3).await;
        members[0].log_in(7).await.expect("a majority runs");
        sleep(LIFETIME * 2).await;
        let leader = members[0].status().leader_id.expect("it has answered");
        let successor = &members[leader.get() as usize % 3];
        let (transfer, is_valid) =
            tokio::join!(successor.transfer_leadership(successor.status().node_id), successor.is_valid(7));
        transfer.expect("it is up to date");
        assert!(!is_valid.expect("a majority runs"));
    });
}

#[test]
fn reads_of_other_actors_write_nothing() {
    in_virtual_time(async {
        let members = start::<Visits>(3).await;
        members[0].visit().await.expect("a majority runs");
        sleep(LIFETIME).await;
        let before = members[0].status().last_log_index;
        sleep(LIFETIME).await;
        assert_eq!(members[0].position().await.expect("a majority runs"), before.get());
    });
}

#[test]
fn frequent_reads_hold_up_no_release() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let disks = [1, 2, 3].map(SimDisk::new);
        let start = async |id: u64, executable| {
            let host = host(&network, &disks[id as usize - 1], id, 3).one_build_at_a_time().executable(executable);
            host.start(Logins::default()).await.expect("it starts")
        };
        let old = join_all((1..=3).map(|id| start(id, 1))).await;
        old[0].log_in(7).await.expect("a majority runs");
        sleep(LIFETIME * 2).await;
        old[0].shutdown().await;
        let first = start(1, 2).await;
        sleep(LIFETIME).await;
        let in_charge = || first.status().builds.as_ref().and_then(|builds| builds.in_charge.clone());
        let before = in_charge();
        old[1].shutdown().await;
        let _second = start(2, 2).await;
        for _ in 0..1_000 {
            assert!(!first.is_valid(7).await.expect("reads continue"));
            sleep(Duration::from_millis(10)).await;
        }
        assert_ne!(in_charge(), before);
    });
}

#[test]
fn token_expires_on_a_disk_that_takes_no_commands() {
    in_virtual_time(async {
        let disk = SimDisk::new(1);
        disk.set_quota(Some(8 * (64 << 10)));
        let raft = host(&LocalNetwork::default(), &disk, 1, 1).start(Logins::default()).await.expect("it starts");
        let fill = async || raft.log_in(7).await.is_ok() && raft.note("x".repeat(1_000)).await.is_ok();
        while fill().await {
            while fill().await {
                sleep(Duration::from_millis(5)).await;
            }
            // A snapshot may free some space.
            sleep(Duration::from_secs(3)).await;
        }
        sleep(LIFETIME * 2).await;
        assert!(!fill().await);
        assert!(!raft.is_valid(7).await.expect("a timestamp fits"));
    });
}

/// Backups, changes of the members and health checks use barriers, and have to work while no entry fits on the disks.
#[test]
fn barrier_needs_no_timestamp() {
    in_virtual_time(async {
        let members = start::<Logins>(3).await;
        members[0].log_in(7).await.expect("a majority runs");
        sleep(LIFETIME).await;
        let before = members[0].status().last_log_index;
        for member in &members {
            member.admin().read_barrier().await.expect("a majority runs");
        }
        sleep(LIFETIME).await;
        assert_eq!(members[0].status().last_log_index, before);
    });
}

/// Answers with the log time. Only the build with `ASKS` says so.
#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
struct Stopwatch<const ASKS: bool> {}

impl<const ASKS: bool> StateMachine for Stopwatch<ASKS> {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = Duration;

    fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}

    fn query(&self, (): ()) -> Duration {
        Duration::ZERO
    }

    fn query_at(&self, ctx: &QueryContext, (): ()) -> Duration {
        ctx.time()
    }

    fn queries_read_time() -> bool {
        ASKS
    }
}

#[test]
fn follower_gets_the_time_from_a_leader_whose_build_needs_none() {
    in_virtual_time(async {
        let network = LocalNetwork::default();
        let host = |id| host(&network, &SimDisk::new(id), id, 2);
        let (old, new) = tokio::join!(host(1).start(Stopwatch::<false> {}), host(2).start(Stopwatch::<true> {}));
        let old = old.expect("it starts");
        let new = new.expect("it starts");
        old.write(()).await.expect("both run");
        old.transfer_leadership(old.status().node_id).await.expect("it is up to date");
        sleep(LIFETIME * 2).await;
        assert!(new.read(()).await.expect("both run") > LIFETIME);
    });
}
