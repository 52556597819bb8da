//! Connects a host to others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::NodeId;

use super::StartError;
use super::actor::HostActor;
use crate::transport::{Inbound, Transport};

/// A transport that has not started yet.
pub(super) struct UnstartedTransport {
    pub(super) transport: Box<dyn Transport>,
    /// The addresses of other hosts in the log of this one.
    pub(super) addresses: BTreeMap<NodeId, String>,
    /// How long this host, a single founder, listens for members of an existing cluster before it serves.
    pub(super) listens_for: Duration,
}

impl HostActor {
    /// Starts the transport, so that other hosts can reach this one. Does nothing if it was started before.
    pub(super) fn connect(&mut self) -> Result<(), StartError> {
        let Some(UnstartedTransport { transport, addresses, listens_for }) = self.transport.take() else {
            return Ok(());
        };
        let node = self.resources.node;
        let address = transport.address();
        let gate = &self.inbound.gate;
        let outbound = transport
            .start(gate.hello().clone(), Arc::clone(&self.inbound) as Arc<dyn Inbound>)
            .map_err(|source| StartError::Transport { address, source })?;
        // Other hosts may have moved while this one was down. The operator's list is more likely to be up to date than
        // the log. So it comes last, because the transport begins with the latest address. It tries the others, too.
        for (peer, address) in addresses.iter().chain(&self.resources.peers) {
            if *peer != node {
                outbound.set_address(*peer, address);
            }
        }
        if !listens_for.is_zero() {
            crate::log::info!(%node, "founds a new cluster alone, unless a member of an existing one connects within {listens_for:?}");
            let inbound = Arc::downgrade(&self.inbound);
            let clock = self.resources.clock.clone();
            actix_rt::spawn(async move {
                clock.sleep(listens_for).await;
                if let Some(inbound) = inbound.upgrade() {
                    inbound.gate.set_listening_for_cluster(false);
                    inbound.update_groups();
                }
            });
        }
        let waiting_for = gate.waiting_for();
        if !waiting_for.is_empty() {
            crate::log::info!(%node, ?waiting_for, "a new cluster begins when all its first members have met; waiting for these");
        }
        self.group_threads.set_transport(&outbound);
        self.outbound = Some(outbound);
        Ok(())
    }
}
