//! A message counts only if its disk has a vote, and its sender belongs to the same founding of the group.
#![expect(clippy::disallowed_methods, reason = "the time of these tests is virtual")]

use std::io;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use raft_actor::consensus::{Effect, Input, Raft};
use raft_actor::handle::UncountedReason;
use raft_actor::internal::founded_by_majority;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::{Hello, Inbound, LocalNetwork, LocalTransport, Outbound, Transport};
use raft_actor::{DesiredMembership, GroupOptions, NodeId, RaftHandle, RaftHost};
use raft_test_support::wait::wait_until;
use tokio::time::sleep;

use crate::support::{LONG_TIMEOUT, host_on_this_thread, in_virtual_time, local_peers};

type Member = RaftHandle<Counter>;
type Started = Arc<OnceLock<(Hello, Arc<dyn Inbound>)>>;

/// A transport that lets the test make handshakes of its own.
struct Exposed(LocalTransport, Started);

impl Transport for Exposed {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        self.1.get_or_init(|| (hello.clone(), Arc::clone(&inbound)));
        Box::new(self.0).start(hello, inbound)
    }

    fn address(&self) -> String {
        self.0.address()
    }
}

/// Hosts that share group 1. Node n is at position n - 1.
#[derive(Default)]
struct Hosts {
    network: LocalNetwork,
    all: Vec<RaftHost>,
    started: Vec<Started>,
    first_group: Vec<Member>,
}

impl Hosts {
    async fn start(count: u64) -> Self {
        let mut hosts = Self::default();
        for id in 1..=count {
            let started = Started::default();
            let transport = Exposed(hosts.network.transport(id), Arc::clone(&started));
            let builder = host_on_this_thread(&hosts.network, id, count).transport(transport);
            hosts.all.push(builder.start_host().await.expect("starts"));
            hosts.started.push(started);
        }
        hosts.first_group = hosts.create_on(1..=count, 1, founders(1..=count)).await;
        hosts.first_group[0].write(1).await.expect("all run");
        hosts
    }

    async fn create(&self, id: u64, group: u64, options: GroupOptions) -> Member {
        let created = self.all[id as usize - 1].create_group(group, Counter::default(), options).await;
        created.expect("is created").with_timeout(LONG_TIMEOUT)
    }

    async fn open(&self, id: u64, group: u64, options: GroupOptions) -> Member {
        let opened = self.all[id as usize - 1].open_or_create_group(group, Counter::default(), options).await;
        opened.expect("is opened").with_timeout(LONG_TIMEOUT)
    }

    async fn create_on(&self, ids: impl IntoIterator<Item = u64>, group: u64, options: GroupOptions) -> Vec<Member> {
        let mut members = Vec::new();
        for id in ids {
            members.push(self.create(id, group, options.clone()).await);
        }
        members
    }

    async fn replace_disk(&mut self, id: u64) {
        let host = &mut self.all[id as usize - 1];
        host.shutdown().await;
        *host = host_on_this_thread(&self.network, id, 3).join().start_host().await.expect("starts");
    }

    /// Hosts 1 and 2 begin group 7 without its third founder, and write 5. Host 4 then takes the place of host 1, which stops.
    /// Returns the members of hosts 2 and 4.
    async fn move_group_before_third_founder(&self) -> [Member; 2] {
        let first = self.create(1, 7, members(1..=3)).await;
        let second = self.create(2, 7, members(1..=3)).await;
        let added = self.create(4, 7, GroupOptions::default().join()).await;
        first.write(5).await.expect("two run");
        second.change_membership(voters(&[2, 3, 4])).await.expect("two of the new voters run");
        self.all[0].shutdown().await;
        [second, added]
    }
}

fn founders(ids: impl IntoIterator<Item = u64>) -> GroupOptions {
    GroupOptions::default().founders(local_peers(ids))
}

fn members(ids: impl IntoIterator<Item = u64>) -> GroupOptions {
    founded_by_majority(GroupOptions::default(), local_peers(ids))
}

fn voters(ids: &[u64]) -> DesiredMembership {
    let voters = DesiredMembership::of_voters(ids.iter().copied());
    ids.iter().fold(voters, |voters, id| voters.address(*id, format!("local:{id}")))
}

fn uncounted(member: &Member) -> Vec<(u64, UncountedReason)> {
    member.status().uncounted.iter().map(|member| (member.node_id.get(), member.reason)).collect()
}

#[test]
fn joined_disk_does_not_get_the_vote_of_a_founder_that_was_never_met() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let group = hosts.create_on([1, 2], 7, members(1..=3)).await;
        group[0].transfer_leadership(NodeId::new(1)).await.expect("two run");
        hosts.replace_disk(3).await;
        let _joined = hosts.create(3, 7, GroupOptions::default().join()).await;
        wait_until(|| uncounted(&group[0]) == [(3, UncountedReason::OtherDisk)]).await;
        assert!(group[0].admin().joining()[0].has_other_disk);
        assert!(group[0].admin().can_stop(NodeId::new(2)).await.is_err());
        group[0].change_membership(voters(&[1, 2, 3]).address(3, "elsewhere")).await.expect("two run");
        hosts.network.isolate(2);
        assert!(group[0].read(()).await.is_err() && group[0].write(1).await.is_err());
    });
}

#[test]
fn late_founder_counts() {
    in_virtual_time(async {
        let hosts = Hosts::start(3).await;
        let group = hosts.create_on([1, 2], 7, members(1..=3)).await;
        group[0].write(5).await.expect("two run");
        hosts.network.isolate(1);
        let late = hosts.create(3, 7, members(1..=3)).await;
        assert_eq!(late.read(()).await.expect("hosts 2 and 3 are a majority"), 5);
    });
}

#[test]
fn member_of_an_earlier_group_is_added_only_after_it_has_rejoined() {
    for (old, new) in [(founders(1..=3), founders([4])), (members(1..=3), members([4]))] {
        in_virtual_time(async {
            let hosts = Hosts::start(4).await;
            let old = hosts.create_on(1..=3, 7, old).await;
            old[2].write(100).await.expect("all run");
            assert_eq!(old[2].read(()).await.expect("all run"), 100);
            for host in &hosts.all[..2] {
                host.destroy_group(7).await.expect("is destroyed");
            }
            let new = hosts.create(4, 7, new).await;
            for _ in 0..10 {
                new.write(1).await.expect("it leads");
            }
            assert!(new.change_membership(voters(&[3, 4])).await.is_err());
            assert_eq!(uncounted(&new), [(3, UncountedReason::OtherFounding)]);
            assert_eq!(old[2].read_local(()).await.expect("it runs"), 100);

            hosts.all[2].destroy_group(7).await.expect("is destroyed");
            let rejoined = hosts.create(3, 7, GroupOptions::default().rejoin()).await;
            wait_until(|| rejoined.status().voters.len() == 2).await;
            assert_eq!((rejoined.read(()).await.expect("both run"), uncounted(&new)), (10, vec![]));
        });
    }
}

#[test]
fn reply_counts_for_its_own_disk_after_a_handshake_of_another() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let leader = hosts.first_group[0].clone();
        leader.transfer_leadership(NodeId::new(1)).await.expect("all run");
        let (old_hello, old) = hosts.started[2].get().cloned().expect("it runs");
        hosts.replace_disk(3).await;
        let joined = hosts.create(3, 1, GroupOptions::default().join()).await;
        wait_until(|| joined.status().leader_id.is_some()).await;
        let (_, of_leader) = hosts.started[0].get().expect("it runs");
        of_leader.admit_with(&old_hello, &old.credentials()).expect("the group records this disk");
        hosts.network.isolate(2);
        assert!(leader.write(1).await.is_err());
    });
}

#[test]
fn group_is_founded_when_all_founders_have_created_it() {
    in_virtual_time(async {
        let hosts = Hosts::start(3).await;
        let group = hosts.create_on([1, 2], 7, founders(1..=3)).await;
        assert!(group[0].read(()).await.is_err());
        assert_eq!(group[1].admin().waiting_for(), [NodeId::new(3)]);
        assert!(hosts.all[2].open_or_create_group(7, Counter::default(), GroupOptions::default()).await.is_err());
        let last = hosts.all[2].open_or_create_group(7, Counter::default(), founders(1..=3)).await;
        assert_eq!(last.expect("is created").with_timeout(LONG_TIMEOUT).write(5).await.expect("all run"), 5);
    });
}

/// Only host 2 keeps its disk, and it is cut off while the two others create the group again.
#[test]
fn new_disks_do_not_found_a_group_again() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        hosts.network.isolate(2);
        hosts.replace_disk(1).await;
        hosts.replace_disk(3).await;
        let again = hosts.create_on([1, 3], 1, founders(1..=3)).await;
        assert!(again[0].read(()).await.is_err());
        hosts.network.rejoin(2);
        assert!(again[0].read(()).await.is_err());
        assert_eq!(again[0].status().last_log_index.get(), 0);
    });
}

#[test]
fn replaced_disk_and_late_member_do_not_found_a_group_again() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let group = hosts.create_on([2, 3], 7, members(1..=3)).await;
        group[0].write(5).await.expect("two run");
        hosts.network.isolate(2);
        hosts.replace_disk(3).await;
        let again = hosts.create_on([1, 3], 7, members(1..=3)).await;
        assert!(again[0].read(()).await.is_err());
        hosts.network.rejoin(2);
        assert_eq!(again[0].read(()).await.expect("hosts 1 and 2 are a majority"), 5);
    });
}

#[test]
fn founder_with_a_new_disk_does_not_wait_for_a_removed_founder() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(4).await;
        hosts.replace_disk(3).await;
        let _group = hosts.move_group_before_third_founder().await;
        let late = hosts.create(3, 7, members(1..=3)).await;
        sleep(Duration::from_secs(5)).await;
        assert_eq!(late.admin().waiting_for(), []);
        hosts.network.isolate(4);
        assert_eq!(late.read(()).await.expect("hosts 2 and 3 are a majority"), 5);
    });
}

/// Only the added voter knows the first disk of node 3, and only that voter has the last write.
#[test]
fn new_disk_that_founds_again_waits_for_an_added_voter() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(4).await;
        let [second, added] = hosts.move_group_before_third_founder().await;
        hosts.network.isolate(2);
        let first_disk = hosts.create(3, 7, members(1..=3)).await;
        first_disk.read(()).await.expect("hosts 3 and 4 are a majority");
        assert_eq!(added.write(2).await.expect("both run"), 7);
        // Host 2 must not meet the first disk, which still sends while it shuts down.
        hosts.replace_disk(3).await;
        hosts.network.rejoin(2);
        hosts.network.isolate(4);
        let again = hosts.create(3, 7, members(1..=3)).await;
        assert!(second.read(()).await.is_err());
        assert_eq!(again.admin().waiting_for(), [1, 4].map(NodeId::new));
        hosts.network.rejoin(4);
        assert_eq!(second.read(()).await.expect("hosts 2 and 4 are a majority"), 7);
    });
}

/// The new disk creates its groups long after it has connected. Group 1 never adds it.
#[test]
fn forty_groups_add_a_new_disk_by_themselves() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let options = founders(1..=3).add_nodes(true);
        let mut groups = Vec::new();
        for group in 2..42 {
            groups.push(hosts.create_on(1..=3, group, options.clone()).await);
        }
        for group in &groups {
            group[0].write(5).await.expect("all run");
        }
        hosts.replace_disk(3).await;
        sleep(Duration::from_secs(3)).await;
        for (id, group) in (2..).zip(&mut groups) {
            group[2] = hosts.create(3, id, options.clone()).await;
        }
        sleep(Duration::from_secs(20)).await;
        hosts.all[0].shutdown().await;
        for group in &groups {
            assert_eq!(group[2].read(()).await.expect("host 2 and the new disk are a majority"), 5);
        }
    });
}

/// Cuts host 1 off as soon as the observed member of group 7 has got an entry from a leader.
struct CutsDuringReplay(LocalNetwork, OnceLock<()>);

impl raft_actor::internal::observer::Observer for CutsDuringReplay {
    fn before(&self, _: raft_actor::GroupId, _: &Raft, _: &Input) {}

    fn after(&self, group: raft_actor::GroupId, raft: &Raft, _: &[Effect]) {
        if group.get() == 7 && raft.log().last().index.get() > 1 {
            self.1.get_or_init(|| self.0.isolate(1));
        }
    }
}

fn replay_on_new_disk(options: GroupOptions) {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let small = raft_actor::Settings { append_batch_bytes_max: 64, ..raft_actor::Settings::default() };
        let group = hosts.create_on([1, 2], 7, members(1..=3).settings(small)).await;
        group[0].transfer_leadership(NodeId::new(1)).await.expect("two run");
        for _ in 0..200 {
            group[0].write(1).await.expect("two run");
        }
        let mut late = Vec::new();
        hosts.network.isolate(2);
        late.push(hosts.create(3, 7, members(1..=3)).await);
        assert_eq!(group[0].write(1000).await.expect("hosts 1 and 3 run"), 1200);
        group[0].change_membership(voters(&[1])).await.expect("hosts 1 and 3 run");

        hosts.all[2].shutdown().await;
        let cuts = Arc::new(CutsDuringReplay(hosts.network.clone(), OnceLock::new()));
        let host = host_on_this_thread(&hosts.network, 3, 3).join().observer(cuts.clone());
        hosts.all[2] = host.start_host().await.expect("starts");
        late.push(hosts.create(3, 7, options).await);
        assert!(group[0].change_membership(voters(&[1, 3])).await.is_err() && cuts.1.get().is_some(), "setup");
        hosts.network.heal(2, 3);
        hosts.network.heal(3, 2);
        assert_ne!(group[1].read(()).await.ok(), Some(200), "an acknowledged write is missing");
    });
}

#[test]
fn new_disk_is_no_founder_while_it_replays_the_log() {
    replay_on_new_disk(members(1..=3));

    replay_on_new_disk(GroupOptions::default().join());
}

#[test]
fn leftover_member_does_not_capture_a_founder_of_a_new_group() {
    in_virtual_time(async {
        let hosts = Hosts::start(5).await;
        let old = hosts.create_on([1, 2], 7, members(1..=3)).await;
        old[1].write(100).await.expect("two run");
        hosts.all[0].destroy_group(7).await.expect("is destroyed");
        let first = hosts.create(3, 7, members(3..=5)).await;
        sleep(Duration::from_secs(10)).await;
        let others = hosts.create_on([4, 5], 7, members(3..=5)).await;
        first.write(1).await.expect("all run");
        assert_eq!((first.read(()).await.ok(), others[0].read(()).await.ok()), (Some(1), Some(1)));
    });
}

#[test]
fn write_to_an_earlier_group_does_not_reach_the_new_one() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let old = hosts.create(1, 7, founders([1])).await;
        let learner = hosts.create(3, 7, GroupOptions::default().join()).await;
        old.change_membership(voters(&[1]).learners([3]).address(3, "local:3")).await.expect("both run");
        learner.write(100).await.expect("both run");
        hosts.replace_disk(1).await;
        let new = hosts.create(1, 7, members([1])).await;
        assert_eq!(new.write(1).await.expect("it leads"), 1);
        let _ = learner.write(50).await;
        assert_eq!(new.read(()).await.expect("it leads"), 1);
    });
}

#[test]
fn replaced_disk_knows_that_it_has_no_vote() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        hosts.replace_disk(3).await;
        let new = hosts.create(3, 1, founders(1..=3)).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(uncounted(&hosts.first_group[0]), [(3, UncountedReason::OtherDisk)], "setup");
        assert_eq!(uncounted(&new), [(3, UncountedReason::OtherDisk)]);
    });
}

#[test]
fn founder_that_rejoins_does_not_block_the_first_election() {
    in_virtual_time(async {
        let hosts = Hosts::start(3).await;
        let group = hosts.create_on([1, 3], 7, founders(1..=3)).await;
        sleep(Duration::from_secs(3)).await;
        hosts.all[2].destroy_group(7).await.expect("is destroyed");
        let _second = hosts.create(2, 7, founders(1..=3)).await;
        sleep(Duration::from_secs(3)).await;
        let _third = hosts.create(3, 7, founders(1..=3).rejoin()).await;
        group[0].write(1).await.expect("all run, and a majority has the first entry");
    });
}

/// Like `replay_on_new_disk`, but the leader adds the disk by itself, which records it before it has a vote.
#[test]
fn new_disk_is_no_founder_while_it_is_added_automatically() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let small = raft_actor::Settings { append_batch_bytes_max: 64, ..raft_actor::Settings::default() };
        let first = hosts.create(1, 7, members(1..=3).settings(small).add_nodes(true)).await;
        let second = hosts.create(2, 7, members(1..=3)).await;
        first.transfer_leadership(NodeId::new(1)).await.expect("two run");
        for _ in 0..200 {
            first.write(1).await.expect("two run");
        }
        hosts.network.isolate(2);
        let _late = hosts.create(3, 7, members(1..=3)).await;
        assert_eq!(first.write(1000).await.expect("hosts 1 and 3 run"), 1200);
        first.change_membership(voters(&[1])).await.expect("hosts 1 and 3 run");

        hosts.all[2].shutdown().await;
        let cuts = Arc::new(CutsDuringReplay(hosts.network.clone(), OnceLock::new()));
        let host = host_on_this_thread(&hosts.network, 3, 3).join().observer(cuts.clone());
        hosts.all[2] = host.start_host().await.expect("starts");
        let _new = hosts.create(3, 7, members(1..=3)).await;
        sleep(Duration::from_secs(60)).await;
        assert!(cuts.1.get().is_some(), "setup");
        hosts.network.heal(2, 3);
        hosts.network.heal(3, 2);
        assert_ne!(second.read(()).await.ok(), Some(200), "an acknowledged write is missing");
    });
}

#[test]
fn leftover_leader_does_not_capture_a_blank_founder() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let old = hosts.create(1, 7, founders([1])).await;
        let learner = hosts.create(3, 7, GroupOptions::default().join()).await;
        old.change_membership(voters(&[1]).learners([3]).address(3, "local:3")).await.expect("both run");
        learner.write(100).await.expect("both run");
        hosts.replace_disk(3).await;
        let third = hosts.create(3, 7, founders([2, 3])).await;
        old.write(1).await.expect("it leads");
        sleep(Duration::from_secs(10)).await;
        let second = hosts.create(2, 7, founders([2, 3])).await;
        assert_eq!((third.read(()).await.ok(), second.read(()).await.ok()), (Some(0), Some(0)));
    });
}

#[test]
fn heartbeat_of_an_earlier_group_does_not_block_a_founding_for_ever() {
    in_virtual_time(async {
        let hosts = Hosts::start(5).await;
        let old = hosts.create_on([1, 2], 7, members(1..=3)).await;
        old[0].write(100).await.expect("two run");
        let first = hosts.create(3, 7, founders(3..=5)).await;
        sleep(Duration::from_secs(3)).await;
        for host in &hosts.all[..2] {
            host.destroy_group(7).await.expect("is destroyed");
        }
        let _others = hosts.create_on([4, 5], 7, founders(3..=5)).await;
        first.write(1).await.expect("all founders run, and none has had the group");
    });
}

#[test]
fn founders_keep_their_own_addresses_of_each_other() {
    in_virtual_time(async {
        let hosts = Hosts::start(3).await;
        let mut group = Vec::new();
        let tunnels = |from| [1, 2, 3].map(|to| (NodeId::new(to), format!("tunnel from {from} to {to}")));
        for id in 1..=3 {
            group.push(hosts.create(id, 7, founded_by_majority(GroupOptions::default(), tunnels(id))).await);
        }
        for (id, member) in (1..).zip(&group) {
            member.read(()).await.expect("all run");
            assert_eq!(member.status().addresses, tunnels(id).into());
        }
    });
}

/// The new disk first knows no other host, and is then added to another group.
#[test]
fn group_that_has_outlived_all_its_founders_is_not_founded_again() {
    in_virtual_time(async {
        let mut hosts = Hosts::start(3).await;
        let group = hosts.create_on([1, 3], 7, founders([3])).await;
        group[1].write(100).await.expect("it leads");
        group[1].change_membership(voters(&[1])).await.expect("both run");
        hosts.first_group[0].change_membership(voters(&[1, 2])).await.expect("all run");
        hosts.replace_disk(3).await;
        let _first = hosts.create(3, 1, founders(1..=3)).await;
        let again = hosts.create(3, 7, founders([3])).await;
        assert!(again.read(()).await.is_err());
        hosts.first_group[0].change_membership(voters(&[1, 2, 3])).await.expect("all run");
        assert!(again.read(()).await.is_err());
        group[0].change_membership(voters(&[1, 3])).await.expect("both run");
        assert_eq!(again.read(()).await.expect("both run"), 100);

        let new = hosts.create(3, 8, founders([3])).await.with_timeout(Duration::from_millis(200));
        new.write(1).await.expect("the other hosts say that they lack this group");
        hosts.network.isolate(2);
        hosts.create(3, 9, founders([3])).await.write(1).await.expect("a host that is down blocks no founding");
    });
}

#[test]
fn leftover_majority_does_not_capture_a_member_that_rejoins() {
    in_virtual_time(async {
        let hosts = Hosts::start(4).await;
        let old = hosts.create_on(1..=3, 7, founders(1..=3)).await;
        old[0].write(100).await.expect("all run");
        hosts.all[0].destroy_group(7).await.expect("is destroyed");
        let new = hosts.create(4, 7, founders([4])).await;
        let back = hosts.create(1, 7, founders([4]).rejoin()).await;
        assert!(back.read(()).await.is_err());
        new.change_membership(voters(&[1, 4])).await.expect("both run");
        assert_eq!(back.read(()).await.expect("both run"), 0);
    });
}

#[test]
fn founder_that_was_left_out_is_added_after_the_group_has_moved() {
    in_virtual_time(async {
        let hosts = Hosts::start(3).await;
        let group = hosts.create_on([1, 3], 7, founders([1])).await;
        group[0].change_membership(voters(&[3])).await.expect("both run");
        hosts.all[0].destroy_group(7).await.expect("is destroyed");
        let _late = hosts.create(2, 7, founders([1, 2])).await;
        group[1].change_membership(voters(&[2, 3])).await.expect("both run");
    });
}

#[test]
fn founder_that_has_stopped_is_no_longer_ready() {
    in_virtual_time(async {
        let hosts = Hosts::start(3).await;
        let early = hosts.create_on([1, 3], 7, founders(1..=3)).await;
        sleep(Duration::from_secs(2)).await;
        hosts.all[2].shutdown().await;
        sleep(Duration::from_secs(2)).await;
        let _late = hosts.create(2, 7, founders(1..=3)).await;
        sleep(Duration::from_secs(2)).await;
        assert_eq!(early[0].status().last_log_index.get(), 0, "a shorter list can still found the group");
    });
}

#[test]
fn group_begins_when_a_dead_founder_is_left_out() {
    for keeps_disk in [true, false] {
        in_virtual_time(async {
            let mut hosts = Hosts::start(3).await;
            let early = hosts.create_on([1, 3], 7, founders(1..=3)).await;
            sleep(Duration::from_secs(2)).await;
            // Its host keeps running, so host 1 still takes it for ready.
            early[1].shutdown().await;
            let late = hosts.create(2, 7, founders(1..=3)).await;
            assert!(late.read(()).await.is_err());
            assert_eq!((late.status().last_log_index.get(), late.admin().waiting_for()), (1, vec![NodeId::new(3)]));

            early[0].shutdown().await;
            late.shutdown().await;
            let group = [hosts.open(1, 7, founders([1, 2])).await, hosts.open(2, 7, founders([1, 2])).await];
            assert_eq!(group[0].write(5).await.expect("two run"), 5);

            if !keeps_disk {
                hosts.replace_disk(3).await;
            }
            let back = hosts.open(3, 7, founders(1..=3)).await;
            if !keeps_disk {
                wait_until(|| uncounted(&back) == [(3, UncountedReason::OtherDisk)]).await;
                group[0].change_membership(voters(&[1, 2])).await.expect("two run");
                group[0].change_membership(voters(&[1, 2, 3])).await.expect("all run");
            }
            hosts.all[0].shutdown().await;
            assert_eq!(back.read(()).await.expect("hosts 2 and 3 are a majority"), 5);
        });
    }
}
