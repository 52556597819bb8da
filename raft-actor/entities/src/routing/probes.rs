//! Pings the hosts whose [links](super::links) are in doubt.

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use raft_actor::NodeId;

use super::Router;
use super::host_requests::is_of_older_build;
use super::links::Way;
use crate::protocol::HostRequest;

/// How many other hosts are tried at once.
const RELAYS_PER_ROUND: usize = 3;
/// How many rounds of pings have to fail before there is no way. Each lasts half an election timeout.
const ROUNDS: usize = 3;

/// Probes each link that is in doubt, until it works.
pub(crate) async fn watch_all(router: &Router) {
    let mut watched = FuturesUnordered::new();
    loop {
        let doubted = router.links.wait_for(|links| {
            let (host, link) = links.iter_mut().find(|(_, link)| !link.is_watched)?;
            link.is_watched = true;
            Some(*host)
        });
        tokio::select! {
            biased;
            Some(()) = watched.next() => {}
            host = doubted => watched.push(watch(router, host)),
        }
    }
}

async fn watch(router: &Router, host: NodeId) {
    let links = &router.links;
    let unit = router.election_timeout();
    let mut turn = 0;
    loop {
        let before = links.way(host);
        let way = probe(router, host, before, &mut turn).await;
        match way {
            Way::Through(relay) if before != way => {
                crate::log::warn!(
                    node = %router.node,
                    "this host cannot reach host {host}, so its requests go through host {relay}"
                );
            }
            Way::Direct if matches!(before, Way::Through(_)) => {
                crate::log::info!(node = %router.node, "this host reaches host {host} directly again");
            }
            Way::Direct | Way::Through(_) | Way::None => {}
        }
        links.lock().entry(host).and_modify(|link| {
            link.way = way;
            link.is_doubted = false;
            link.probes += 1;
            link.has_exited &= way == Way::None;
        });
        links.has_changed.notify_waiters();
        router.sleep(unit / 20).await;
        if way != Way::Direct {
            router.within(unit, links.wait_for(|links| links.get(&host)?.is_doubted.then_some(()))).await;
        }
        let is_over = way == Way::Direct || !router.directory.raft.status().addresses.contains_key(&host);
        if links.lock().extract_if(host..=host, |_, link| is_over && !link.is_doubted).count() > 0 {
            return links.has_changed.notify_waiters();
        }
    }
}

async fn probe(router: &Router, host: NodeId, before: Way, turn: &mut usize) -> Way {
    let unit = router.election_timeout();
    let status = router.directory.raft.status();
    let is_relay = |other: &NodeId| ![host, router.node].contains(other) && router.links.way(*other) == Way::Direct;
    let others: Vec<NodeId> = status.addresses.keys().copied().filter(is_relay).collect();
    let mut pings = FuturesUnordered::new();
    let mut found = Way::None;
    for _ in 0..ROUNDS {
        let relays = others.iter().cycle().skip(*turn % others.len().max(1)).take(RELAYS_PER_ROUND.min(others.len()));
        let mut ways: Vec<Way> = relays.map(|relay| Way::Through(*relay)).chain([Way::Direct]).collect();
        ways.extend(Some(before).filter(|before| !ways.contains(before)));
        *turn += RELAYS_PER_ROUND;
        for way in ways {
            let ping = match way {
                Way::Direct => router.tell_host(host, HostRequest::Ping, 2 * unit),
                Way::Through(relay) => router.tell_host(relay, HostRequest::PingOther(host), 2 * unit),
                Way::None => continue,
            };
            pings.push(ping.map(move |outcome| {
                outcome
                    .is_ok_and(|outcome| outcome.is_ok() || (way == Way::Direct && is_of_older_build(&outcome)))
                    .then_some(way)
            }));
        }
        let round = async {
            while found != Way::Direct
                && let Some(answer) = pings.next().await
            {
                let is_better = |way: &Way| found == Way::None || [Way::Direct, before].contains(way);
                found = answer.filter(is_better).unwrap_or(found);
            }
        };
        router.within(unit / 2, round).await;
        if found != Way::None {
            break;
        }
    }
    found
}

/// Returns whether a host answers over this host's own link.
pub(crate) async fn answers_directly(router: &Router, host: NodeId) -> bool {
    let unit = router.election_timeout();
    let outcome = router.within(unit, router.tell_host(host, HostRequest::Ping, unit)).await;
    outcome.and_then(Result::ok).is_some_and(|outcome| outcome.is_ok() || is_of_older_build(&outcome))
}
