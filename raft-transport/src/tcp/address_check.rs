//! Finds out which nodes answer at an address, for a host that is about to found a cluster.

use std::net::SocketAddr;
use std::rc::Rc;

use futures_util::{StreamExt, stream};
use raft_actor::NodeId;
use tokio::sync::{mpsc, oneshot};

use super::peer_addresses::ConnectFailures;
use super::seed_discovery::{greet_member, record_member_addresses};
use super::{Tcp, TransportState};

/// Maximum number of addresses that are checked at the same time.
const CHECKS_MAX: usize = 32;

/// An address, and where the result of its check goes.
pub(super) type Question = (String, oneshot::Sender<Result<Vec<NodeId>, String>>);

/// Lets any thread check addresses with the certificates and the options of a running transport.
#[derive(Debug, Clone)]
pub struct AddressCheck(mpsc::Sender<Question>);

impl AddressCheck {
    /// Returns the other nodes of the cluster's name that answer at this address. There are none if it leads to this host itself, and
    /// several if it has a name with several IP addresses.
    ///
    /// # Errors
    /// Says why the address, or one of its IP addresses, does not answer.
    pub async fn nodes_at(&self, address: &str) -> Result<Vec<NodeId>, String> {
        let (answer, answered) = oneshot::channel();
        // An error drops the sender of the answer.
        let _ = self.0.send((address.to_owned(), answer)).await;
        answered.await.unwrap_or_else(|_| Err(format!("{address}: this node has stopped")))
    }
}

impl Tcp {
    /// Returns a check of addresses, which works while this transport runs.
    #[doc(hidden)]
    pub fn address_check(&mut self) -> AddressCheck {
        let (sender, questions) = mpsc::channel(CHECKS_MAX);
        self.address_questions = Some(questions);
        AddressCheck(sender)
    }
}

pub(super) async fn answer_questions(shared: Rc<TransportState>, mut questions: mpsc::Receiver<Question>) {
    let shared = &shared;
    let answer = |(address, answer): Question| async move {
        let _ = answer.send(nodes_at(shared, &address).await);
    };
    stream::poll_fn(|cx| questions.poll_recv(cx)).for_each_concurrent(CHECKS_MAX, answer).await;
}

async fn nodes_at(shared: &Rc<TransportState>, address: &str) -> Result<Vec<NodeId>, String> {
    let mut nodes = Vec::new();
    let mut answering = Vec::new();
    let mut failures = ConnectFailures::default();
    let mut dial = shared.dialer.dial([address.to_owned()], shared.options.connect_timeout);
    while let Some((place, opened)) = dial.next().await {
        let greet = async |stream| greet_member(stream, &shared.hello.cluster, shared.options.handshake_timeout).await;
        let welcome =
            match shared.connect_tls(opened, format_args!("a node"), shared.options.stall_timeout, greet).await {
                Ok((_, welcome)) => welcome,
                Err(error) => {
                    failures.0.push((place, error));
                    continue;
                }
            };
        let node = welcome.hello.node;
        if node != shared.hello.node {
            // Connect at once, so that the node says whether it waits.
            record_member_addresses(shared, Some(address), &welcome, false);
            nodes.push(node);
        } else if welcome.hello.directory != shared.hello.directory {
            return Err(format!("{place}: another process has the id {node}, too"));
        }
        answering.extend(place.address);
    }
    // A name such as `localhost` has addresses of both IP versions, and a node may listen on one of them.
    let is_expected = |silent: SocketAddr| answering.iter().any(|other| other.is_ipv4() == silent.is_ipv4());
    let lacks_one = failures.0.iter().any(|(place, _)| place.address.is_some_and(is_expected));
    if answering.is_empty() || lacks_one { Err(failures.to_string()) } else { Ok(nodes) }
}
