//! Replaces the module `certificates` in builds without TLS. Options that need a certificate are refused.

use raft_actor::web::Metrics;
use raft_transport::Tcp;

use super::failure::Failure;
use super::https;
use super::options::Node;

#[derive(Clone, Default)]
pub(super) struct Certificates {}

impl Certificates {
    pub(super) fn load(options: &Node, _: &str) -> Result<Self, Failure> {
        let needs_tls = options.tls.is_on() || options.https.files(&options.tls)?.is_some();
        if needs_tls { Err(Failure::NoTls) } else { Ok(Self {}) }
    }

    pub(super) fn protect(&self, transport: Tcp) -> Tcp {
        transport
    }

    pub(super) fn start_https(&self) -> Option<https::Config> {
        None
    }

    pub(super) fn warn_if_expired(&self) {}

    pub(super) fn reload(&self) {}

    pub(super) fn add_metrics(&self, _: &mut Metrics) {}
}
