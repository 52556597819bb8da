//! Finds the members of a cluster through the addresses of one or more of them.
//!
//! A host that joins a cluster may know where some members listen, but not their ids, and a host only accepts connections
//! that name its id. A member tells each client its id and the addresses of the other members, so this host first asks
//! like a client. A host that misses a peer asks in the same way, also the peers that it is connected to. So members that
//! have all moved find each other through any member that they reach.

use std::rc::Rc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use raft_actor::internal::engine::Backoff;
use tokio::time::{Instant, timeout};

use super::handshake::{self, ClientWelcome, HandshakeError};
use super::peer_addresses::ConnectFailures;
use super::peer_link::ConnectError;
use super::{CLIENT_NODE_ID, TransportState};
use crate::stream::Stream;
use crate::tls::TlsProblem;

/// Delay after the first attempt to find members. It doubles with each further attempt.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum delay between two attempts to find members.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
/// Minimum time between two warnings that no member answers.
const WARN_INTERVAL: Duration = Duration::from_secs(30);

/// Finds the members, and connects to them. Repeats this as long as this host waits to be added to a group, and whenever
/// it [misses a peer](TransportState::search), because members may change or move.
pub(super) async fn find_members(shared: Rc<TransportState>, seeds: Vec<String>) {
    let mut wait = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
    let mut warned_at = None::<Instant>;
    let mut has_found = false;
    loop {
        let is_waiting = !shared.inbound.credentials().joining.is_empty();
        let mut places = shared.outgoing.borrow().connected_addresses();
        places.extend(seeds.iter().cloned());
        // Ask all of them, because the first one to answer may know nothing, or belong to another cluster.
        let asked = places.iter().map(async |place| (place.as_str(), query_seed(&shared, place).await));
        let mut asked: FuturesUnordered<_> = asked.collect();
        let mut failures = ConnectFailures::default();
        let takes_all = is_waiting || !has_found;
        while let Some((address, answer)) = asked.next().await {
            match answer {
                Ok(welcome) => {
                    let is_seed = seeds.iter().any(|seed| seed == address);
                    has_found |= is_seed;
                    record_member_addresses(&shared, is_seed.then_some(address), &welcome, is_seed && takes_all);
                }
                Err(ConnectFailures(more)) => failures.0.extend(more),
            }
        }
        let is_time = warned_at.is_none_or(|at| at.elapsed() >= WARN_INTERVAL);
        if is_waiting && !has_found && !seeds.is_empty() && is_time {
            warned_at = Some(Instant::now());
            crate::log::warn!(
                remedy = failures.refusal().and_then(|refusal| Some(refusal.remedy()?.logged())),
                "no member of the cluster answers: {failures}. Check that one of these addresses is where a member listens \
                 for other nodes"
            );
        }
        if is_waiting
            && !has_found
            && let Some(refusal) = failures.refusal()
        {
            shared.inbound.still_refused(CLIENT_NODE_ID, &refusal);
        }
        tokio::time::sleep(wait.next_delay(rand::random())).await;
        if !is_waiting && timeout(RETRY_DELAY_MAX, shared.search.notified()).await.is_err() {
            shared.search.notified().await;
            wait.reset();
        }
    }
}

/// Takes the addresses from a member's answer. `seed` is the member's address, if the operator has given it. With
/// `takes_all`, this host also connects to members that it did not know.
pub(super) fn record_member_addresses(
    shared: &Rc<TransportState>,
    seed: Option<&str>,
    welcome: &ClientWelcome,
    takes_all: bool,
) {
    if let Some(seed) = seed
        && !shared.outgoing.borrow().is_connected(welcome.hello.node)
    {
        shared.set_address(welcome.hello.node, seed);
    }
    for (node, address) in &welcome.members {
        let is_known = shared.outgoing.borrow().add_address_hint(*node, address);
        if takes_all && !is_known {
            shared.set_address(*node, address);
        }
    }
}

/// Asks the member at this address. If a name has several IP addresses, returns the reply of the first one that answers.
pub(super) async fn query_seed(shared: &TransportState, seed: &str) -> Result<ClientWelcome, ConnectFailures> {
    Ok(connect_as_client(shared, seed).await?.1)
}

pub(super) async fn connect_as_client(
    shared: &TransportState,
    address: &str,
) -> Result<(Stream, ClientWelcome), ConnectFailures> {
    let mut failures = ConnectFailures::default();
    let mut dial = shared.dialer.dial([address.to_owned()], shared.options.connect_timeout);
    while let Some((place, opened)) = dial.next().await {
        let greet = async |stream| greet_member(stream, &shared.hello.cluster, shared.options.handshake_timeout).await;
        match shared.connect_tls(opened, format_args!("a member"), shared.options.stall_timeout, greet).await {
            // The list of seeds may be the same on all hosts, so it may contain this one.
            Ok((_, ClientWelcome { hello, .. })) if hello.node == shared.hello.node => {
                failures.0.push((place, HandshakeError::WrongNode { found: hello.node }.into()));
            }
            Ok(connection) => return Ok(connection),
            Err(error) => failures.0.push((place, error)),
        }
    }
    Err(failures)
}

/// Asks a member for its id and the addresses of the others, as a client does, and checks its certificate.
pub(crate) async fn greet_member(
    mut stream: Stream,
    cluster: &str,
    limit: Duration,
) -> Result<(Stream, ClientWelcome), ConnectError> {
    let greeted = timeout(limit, handshake::greet_as_client(&mut stream, cluster)).await;
    let welcome = greeted.map_err(|_| ConnectError::Unanswered(limit))??;
    if let Stream::Tls(stream) = &stream {
        stream.check_is_node(welcome.hello.node, cluster).map_err(TlsProblem::from)?;
    }
    Ok((stream, welcome))
}
