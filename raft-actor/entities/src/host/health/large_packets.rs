//! Notices that this host's large packets reach no other host while its small ones do, as behind a wrong MTU.
//!
//! One large call then blocks its connection for all calls, and each new connection until the next one. The host probes only when a link
//! shows trouble, so an idle cluster sends nothing. It tells the other hosts of a failed probe with an urgent message. They probe their
//! own paths, because a fault that all hosts have is no reason to prefer one of them.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft_actor::NodeId;
use raft_actor::internal::HostExtension;
use raft_actor::transport::LargePackets;

use crate::protocol::{HostRequest, Hosts};
use crate::routing::Router;
use crate::routing::exchange::to_host;

// These times are in election timeouts.
/// How long a large packet may take.
const PATIENCE: u32 = 2;
/// How long a host's notice counts. The host repeats it after each probe.
const NOTICE_COUNTS_FOR: u32 = 30;

pub(crate) async fn watch(router: &Router) {
    let mut unreached = Hosts::new();
    let mut turn = 0;
    loop {
        let has_failed_before = !unreached.is_empty();
        if !has_failed_before {
            router.links.has_trouble.notified().await;
        }
        let mut others = Vec::from_iter(router.directory.raft.status().addresses.keys().copied());
        others.retain(|host| *host != router.node);
        turn += 1;
        unreached = probe(router, &others, turn).await.unwrap_or(unreached);
        unreached.retain(|host| others.contains(host));
        let has_failed = !unreached.is_empty();
        if has_failed || has_failed_before {
            record_notice(router, router.node, has_failed);
            for host in others {
                let notice = HostRequest::LargePacketsDropped { host: router.node, are_dropped: has_failed };
                router.host.send_urgent(host, HostExtension::HOST, to_host(0, notice));
            }
        }
        // At the second failure, the other hosts have had the time for their own probes.
        let is_worse_off = has_failed_before && !unreached.is_subset(&affected_hosts(router));
        let was_worse_off = std::mem::replace(&mut router.health.lock().is_behind_wrong_mtu, is_worse_off);
        if is_worse_off && !was_worse_off {
            crate::log::warn!(node = %router.node, "this host is not ready: {ADVICE}");
        } else if was_worse_off && !has_failed {
            crate::log::info!(node = %router.node, "the large packets of this host arrive again");
        }
        router.sleep(router.election_timeout() * if has_failed { PATIENCE } else { 1 }).await;
    }
}

pub(super) const ADVICE: &str =
    "its large packets reach no other host, although small ones do. Check the MTU of its network path";

/// Returns the hosts that only small packets reach. The set is empty if a large packet reaches any host. `None` if no probe has a result.
async fn probe(router: &Router, others: &[NodeId], turn: usize) -> Option<Hosts> {
    let unit = router.election_timeout();
    let probe = async |(at, host): (usize, &NodeId)| {
        // One host usually gives the answer, so the others are not asked at once.
        if at != turn % others.len() {
            router.sleep(unit / 4).await;
        }
        (*host, router.host.probe_large_packets(*host, unit * PATIENCE).await)
    };
    let mut probes: FuturesUnordered<_> = others.iter().enumerate().map(probe).collect();
    let mut unreached = Hosts::new();
    while let Some((host, found)) = probes.next().await {
        if found == LargePackets::Pass {
            return Some(Hosts::new());
        }
        if found == LargePackets::Dropped {
            unreached.insert(host);
        }
    }
    if unreached.is_empty() { None } else { Some(unreached) }
}

/// Records what a host has found out about its own packets.
pub(crate) fn record_notice(router: &Router, host: NodeId, are_dropped: bool) {
    let is_member = router.directory.raft.status().addresses.contains_key(&host);
    let notices = &mut router.health.lock().large_packets_dropped_at;
    if are_dropped && is_member {
        notices.insert(host, router.now());
    } else {
        notices.remove(&host);
    }
    if are_dropped && host != router.node {
        router.links.has_trouble.notify_one();
    }
}

/// Returns the hosts that have lately said that their large packets are dropped.
pub(crate) fn affected_hosts(router: &Router) -> Hosts {
    let notices = &mut router.health.lock().large_packets_dropped_at;
    notices.retain(|_, at| router.now().since(*at) < router.election_timeout() * NOTICE_COUNTS_FOR);
    notices.keys().copied().collect()
}
