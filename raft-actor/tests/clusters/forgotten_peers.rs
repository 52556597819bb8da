//! A host forgets a peer that has left its groups, but looks for it again while a member waits to be added.
#![expect(clippy::disallowed_methods, reason = "the time of these tests is virtual")]

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raft_actor::envelope::Envelope;
use raft_actor::internal::test_counter::Counter;
use raft_actor::transport::{Hello, Inbound, LocalNetwork, LocalTransport, Outbound, Transport};
use raft_actor::{DesiredMembership, GroupOptions, HostBuilder, NodeId, RaftHandle, RaftHost};
use tokio::time::sleep;

use crate::support::{LONG_TIMEOUT, host_on_this_thread, in_virtual_time, local_peers};

type Member = RaftHandle<Counter>;

/// Longer than a host keeps the connection to a removed member, and than it lists a host that has said that it waits.
const SETTLED: Duration = Duration::from_secs(20);

type Forgotten = Arc<Mutex<BTreeSet<NodeId>>>;

/// A transport that cannot send to a host that it has forgotten. Like TCP, it needs that host's address again.
struct Forgetful<T> {
    inner: T,
    forgotten: Forgotten,
}

impl Transport for Forgetful<LocalTransport> {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let inner = Box::new(self.inner).start(hello, inbound)?;
        Ok(Rc::new(Forgetful { inner, forgotten: self.forgotten }))
    }

    fn address(&self) -> String {
        self.inner.address()
    }
}

impl Outbound for Forgetful<Rc<dyn Outbound>> {
    fn send(&self, envelope: Envelope) -> bool {
        let is_forgotten = self.forgotten.lock().expect("no panic").contains(&envelope.to);
        !is_forgotten && self.inner.send(envelope)
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.forgotten.lock().expect("no panic").remove(&peer);
        self.inner.set_address(peer, address);
    }

    fn forget(&self, peer: NodeId) {
        self.forgotten.lock().expect("no panic").insert(peer);
        self.inner.forget(peer);
    }
}

/// Three hosts that share group 1. Node n is at position n - 1.
struct Hosts {
    network: LocalNetwork,
    all: Vec<RaftHost>,
    shared_group: Vec<Member>,
    forgotten_by_third: Forgotten,
}

impl Hosts {
    async fn start() -> Self {
        Self::start_with(|_, builder| builder).await
    }

    async fn start_with(configure: impl Fn(u64, HostBuilder) -> HostBuilder) -> Self {
        let network = LocalNetwork::default();
        let mut hosts = Self {
            network: network.clone(),
            all: Vec::new(),
            shared_group: Vec::new(),
            forgotten_by_third: Arc::default(),
        };
        for id in 1..=3 {
            let forgotten = if id == 3 { Arc::clone(&hosts.forgotten_by_third) } else { Arc::default() };
            let transport = Forgetful { inner: network.transport(id), forgotten };
            let builder = host_on_this_thread(&network, id, 3).transport(transport);
            hosts.all.push(configure(id, builder).start_host().await.expect("starts"));
        }
        for id in 1..=3 {
            let member = hosts.create(id, 1, GroupOptions::default().founders(local_peers([1, 2]))).await;
            hosts.shared_group.push(member);
        }
        let all = DesiredMembership::of_voters(1..=3).address(3, "local:3");
        hosts.shared_group[0].change_membership(all).await.expect("all run");
        hosts
    }

    async fn create(&self, id: u64, group: u64, options: GroupOptions) -> Member {
        let created = self.all[id as usize - 1].create_group(group, Counter::default(), options).await;
        created.expect("is created").with_timeout(LONG_TIMEOUT)
    }

    /// Founds group 7 on one host alone.
    async fn found_on(&self, id: u64) -> Member {
        self.create(id, 7, GroupOptions::default().founders(local_peers([id]))).await
    }

    /// Lets host 3 wait to be added to group 7.
    async fn join_on_third(&self) -> Member {
        let member = self.create(3, 7, GroupOptions::default().join()).await;
        sleep(SETTLED).await;
        member
    }

    /// Removes hosts 1 and 3 from group 1, so that each of them forgets the other.
    async fn shrink_shared_group(&self) {
        self.shared_group[1].change_membership(DesiredMembership::of_voters([2])).await.expect("all run");
        sleep(SETTLED).await;
    }

    fn third_knows_first(&self) -> bool {
        !self.forgotten_by_third.lock().expect("no panic").contains(&NodeId::new(1))
    }
}

fn joining(member: &Member) -> Vec<u64> {
    member.admin().joining().iter().map(|node| node.node_id.get()).collect()
}

fn with_third(founder: u64) -> DesiredMembership {
    DesiredMembership::of_voters([founder, 3]).address(3, "local:3")
}

#[test]
fn waiting_member_stays_listed_by_a_peer_that_leaves_another_group() {
    in_virtual_time(async {
        let hosts = Hosts::start().await;
        let founder = hosts.found_on(1).await;
        let _waiting = hosts.join_on_third().await;
        assert_eq!(joining(&founder), [3]);
        hosts.shrink_shared_group().await;
        assert_eq!(joining(&founder), [3]);
    });
}

#[test]
fn waiting_member_finds_its_group_on_a_forgotten_peer() {
    in_virtual_time(async {
        let hosts = Hosts::start().await;
        let founder = hosts.found_on(1).await;
        hosts.shrink_shared_group().await;
        assert!(!hosts.third_knows_first(), "no member waits");
        let added = hosts.join_on_third().await;
        assert_eq!(joining(&founder), [3]);
        founder.change_membership(with_third(1)).await.expect("both run");
        sleep(SETTLED).await;
        assert!(hosts.third_knows_first(), "it is a member again");
        assert_eq!(added.write(5).await.expect("both run"), 5);
    });
}

#[test]
fn removed_peer_is_forgotten_again_when_no_member_waits() {
    for is_added in [true, false] {
        in_virtual_time(async {
            let hosts = Hosts::start().await;
            let founder = hosts.found_on(2).await;
            hosts.shrink_shared_group().await;
            let _waiting = hosts.join_on_third().await;
            assert!(hosts.third_knows_first(), "it may have the group");
            if is_added {
                founder.change_membership(with_third(2)).await.expect("both run");
            } else {
                hosts.all[2].destroy_group(7).await.expect("is destroyed");
            }
            sleep(SETTLED).await;
            assert!(!hosts.third_knows_first(), "is_added: {is_added}");
        });
    }
}

#[test]
fn group_begins_after_its_founders_have_left_another_group() {
    in_virtual_time(async {
        // Host 1 is no configured peer of host 3.
        let configure = |id, builder: HostBuilder| match id {
            3 => builder.peers(local_peers([2])).join(),
            _ => builder.peers(local_peers([1, 2])).found_if_empty(),
        };
        let hosts = Hosts::start_with(configure).await;
        let options = GroupOptions::default().founders(local_peers(1..=3));
        let early = [hosts.create(1, 7, options.clone()).await, hosts.create(3, 7, options.clone()).await];
        // The cut keeps the host that forgets later from connecting again in between.
        hosts.network.cut(1, 3);
        hosts.network.cut(3, 1);
        hosts.shrink_shared_group().await;
        assert!(hosts.third_knows_first(), "the founders must hear from each other");
        hosts.network.rejoin(1);
        let _late = hosts.create(2, 7, options).await;
        assert_eq!(early[1].write(5).await.expect("all run"), 5);
    });
}
