//! Finds the members of a cluster through the addresses of one or more of them.
//!
//! A host that joins a cluster may know where some members listen, but not their ids, and a host only accepts connections
//! that name its id. A member tells each client its id and the addresses of the other members, so this host first asks
//! like a client.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::timeout;

use super::Shared;
use super::handshake::{self, ClientWelcome, HandshakeError};
use super::link::ConnectError;
use super::whereabouts::Failures;
use crate::backoff::Backoff;
use crate::stream::Stream;
use crate::tls::TlsProblem;

/// Delay after the first attempt to find members. It doubles with each further attempt.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// Maximum delay between two attempts to find members.
const ASK_AGAIN_AFTER_MAX: Duration = Duration::from_secs(30);

/// Finds the members, and connects to them. Repeats this as long as this host waits to be added to a group, because the
/// members may change or move meanwhile.
pub(super) async fn find_members(shared: Rc<Shared>, seeds: Vec<String>) {
    let mut wait = Backoff::new(ASK_AGAIN_AFTER, ASK_AGAIN_AFTER_MAX);
    while !seeds.is_empty() {
        match ask(&shared, &seeds).await {
            Ok((address, ClientWelcome { hello, members, .. })) => {
                shared.set_address(hello.node, address);
                members.iter().for_each(|(node, address)| shared.set_address(*node, address));
            }
            Err(failures) => tracing::warn!(
                "no member of the cluster answers: {failures}. Check that one of these addresses is where a member listens \
                 for other nodes"
            ),
        }
        if shared.inbound.credentials().joining.is_empty() {
            return;
        }
        tokio::time::sleep(wait.next()).await;
    }
}

/// Asks the members at these addresses. Returns the address and the reply of the first one that answers.
pub(super) async fn ask<'a>(shared: &Shared, seeds: &'a [String]) -> Result<(&'a str, ClientWelcome), Failures> {
    let mut failures = Failures::default();
    let mut dial = shared.dialer.dial(seeds.iter().cloned(), shared.options.connect_timeout);
    while let Some((place, opened)) = dial.next().await {
        let asked = match opened {
            Ok(stream) => {
                let whom = format_args!("a member");
                shared.introduce(stream, whom, async |stream| greet(shared, stream).await).await
            }
            Err(error) => Err(error.into()),
        };
        match asked {
            // The list of seeds may be the same on all hosts, so it may contain this one.
            Ok(ClientWelcome { hello, .. }) if hello.node == shared.hello.node => {
                failures.0.push((place, HandshakeError::WrongNode { found: hello.node }.into()));
            }
            Ok(welcome) => {
                let seed = seeds.iter().find(|seed| place.is(seed)).expect("only these are tried");
                return Ok((seed, welcome));
            }
            Err(error) => failures.0.push((place, error)),
        }
    }
    Err(failures)
}

/// Asks a member for its id and the addresses of the others.
async fn greet(shared: &Shared, mut stream: Stream) -> Result<ClientWelcome, ConnectError> {
    let (limit, cluster) = (shared.options.handshake_timeout, &shared.hello.cluster);
    let greeted = timeout(limit, handshake::greet_as_client(&mut stream, cluster)).await;
    let welcome = greeted.map_err(|_| ConnectError::Unanswered(limit))??;
    if let Stream::Tls(stream) = &stream {
        stream.is_node(welcome.hello.node, cluster).map_err(TlsProblem::from)?;
    }
    Ok(welcome)
}
