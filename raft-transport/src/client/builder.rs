//! The options of a connection to a cluster.

use std::fmt;
use std::marker::PhantomData;

use raft_actor::StateMachine;

use super::{ClientOptions, ConnectError, RemoteClient};
use crate::tls::Tls;

/// Connects a [`RemoteClient`]. [`RemoteClient::builder`] creates it.
pub struct ClientBuilder<S> {
    pub(super) cluster: String,
    pub(super) addresses: Vec<String>,
    pub(super) options: ClientOptions,
    pub(super) tls: Option<Tls>,
    machine: PhantomData<fn() -> S>,
}

impl<S: StateMachine> ClientBuilder<S> {
    pub(super) fn new(cluster: String, addresses: Vec<String>) -> Self {
        Self { cluster, addresses, options: ClientOptions::default(), tls: None, machine: PhantomData }
    }

    /// Sets other limits than the default ones.
    #[must_use]
    pub fn options(mut self, options: ClientOptions) -> Self {
        self.options = options;
        self
    }

    /// Encrypts the connection, and checks that a node of the cluster is at its other end. The certificate has to name a
    /// client of the cluster, or a node.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Connects to the first of the nodes that answers.
    ///
    /// # Errors
    /// If none of them accepts the client within [`ClientOptions::timeout`].
    ///
    /// # Panics
    /// Outside of a tokio runtime with I/O and time.
    pub async fn connect(self) -> Result<RemoteClient<S>, ConnectError> {
        RemoteClient::connect_from_builder(self).await
    }
}

impl<S> fmt::Debug for ClientBuilder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientBuilder").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}
