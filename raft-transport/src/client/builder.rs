//! The options of a connection to a cluster.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use raft_actor::StateMachine;

use super::environment::Environment;
use super::{ClientOptions, ConnectError, GroupClient, RemoteClient};
use crate::tls::Tls;

/// Connects a [`RemoteClient`]. [`RemoteClient::builder`] creates it.
pub struct ClientBuilder<S> {
    settings: ConnectSettings,
    machine: PhantomData<fn() -> S>,
}

/// The part of a builder that does not depend on the state machine.
#[derive(Default)]
pub(super) struct ConnectSettings {
    pub(super) cluster: String,
    pub(super) addresses: Vec<String>,
    pub(super) options: ClientOptions,
    pub(super) tls: Option<Tls>,
    /// `None` outside of simulations.
    pub(super) environment: Option<Arc<dyn Environment>>,
}

impl<S: StateMachine> ClientBuilder<S> {
    pub(super) fn new(cluster: String, addresses: Vec<String>) -> Self {
        Self { settings: ConnectSettings { cluster, addresses, ..ConnectSettings::default() }, machine: PhantomData }
    }

    /// Sets other limits than the default ones.
    #[must_use]
    pub fn options(mut self, options: ClientOptions) -> Self {
        self.settings.options = options;
        self
    }

    /// Encrypts the connection, and checks that a node of the cluster is at its other end. The certificate has to name a
    /// client of the cluster, or a node. Needs the feature `tls`.
    ///
    /// With `Tls::from_secret("demo.secret")`, the client may do everything. For lesser rights,
    /// `raftctl cert client billing --cluster demo --role read --secret demo.secret` creates a certificate. Load it with
    /// `Tls::from_files("certs/ca.pem", "certs/client-billing.pem", "certs/client-billing.key")`.
    #[cfg(feature = "tls")]
    #[must_use]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.settings.tls = Some(tls);
        self
    }

    /// Runs the client on the clock and the network of a simulated machine. It is no part of the API.
    #[cfg(feature = "sim")]
    #[doc(hidden)]
    #[must_use]
    pub fn simulated(mut self, machine: raft_simulator::internal::remote_clients::ClientMachine) -> Self {
        self.settings.environment = Some(Arc::new(super::simulated::Simulated::new(machine)));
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
        let timeout = self.settings.options.timeout;
        Ok(RemoteClient::with_new_session(GroupClient::connect(self.settings).await?, timeout))
    }
}

impl<S> fmt::Debug for ClientBuilder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientBuilder").field("cluster", &self.settings.cluster).finish_non_exhaustive()
    }
}
