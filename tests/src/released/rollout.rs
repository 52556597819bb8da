//! Three members in a rollout, and their messages `Builds` and `Precedence`.
//!
//! The types of these messages are private. So their frames are taken from the transports of running hosts, and a later build gets the
//! stored ones in place of its own.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use raft_actor::envelope::{Body, Envelope, ForwardReply};
use raft_actor::internal::sim_disk::SimDisk;
use raft_actor::transport::{Hello, Inbound, LocalNetwork, LocalTransport, Outbound, Transport};
use raft_actor::{HostBuilder, NodeId, RaftHandle};
use raft_test_clusters::eventually_async;
use serde_json::Value as Json;

use super::Disks;
use super::client_answers::WAIT_MAX;
use super::raffle::{Raffle, RaffleMethods};
use super::shared_groups_fixture::{HOSTS, host_builder};

/// The id of the reply that carries such a message, as in `docs/internals/WIRE.md`.
const CARRIER_ID: u64 = u64::MAX - 5;
const STANDBY: u64 = 3;
/// The numbers of the two executables.
const OLD_BUILD: u64 = 1;
const NEW_BUILD: u64 = 2;

/// The names of the stored messages.
const OF_LEADER: &str = "Builds.of_leader";
const OF_STANDBY: &str = "Builds.of_standby";
const PRECEDENCE: &str = "Precedence";

/// Returns the message in a carrier, without the library's decoder. Returns `None` for another frame, or if JSON cannot hold the message.
pub fn carried(envelope: &Envelope) -> Option<Json> {
    let Body::ForwardReply(reply) = &envelope.body else { return None };
    if reply.id != CARRIER_ID {
        return None;
    }
    rmp_serde::from_slice(reply.outcomes.first()?.as_ref().ok()?).ok()
}

/// Returns the name under which a message is stored, if it belongs to a rollout that only waits for the operator.
fn stored_name(message: &Json) -> Option<&'static str> {
    let report = &message["Builds"]["report"];
    if message.get("Precedence").is_some() {
        Some(PRECEDENCE)
    } else if report["duty"]["Standby"]["trial"] == "Passed" {
        Some(OF_STANDBY)
    } else if report["leader"]["waits_for"].is_string() {
        Some(OF_LEADER)
    } else {
        None
    }
}

#[derive(Default)]
struct Traffic {
    /// The latest message with each stored name.
    sent: BTreeMap<&'static str, Envelope>,
    /// What the members send in place of their messages with the same stored name.
    replacement: Option<Json>,
}

impl Traffic {
    fn pass(&mut self, envelope: Envelope) -> Envelope {
        let Some(message) = carried(&envelope) else { return envelope };
        let Some(name) = stored_name(&message) else { return envelope };
        self.sent.insert(name, envelope.clone());
        match &self.replacement {
            Some(stored) if stored_name(stored) == Some(name) => {
                Envelope { body: carrier_in_place_of(&message, stored.clone()), ..envelope }
            }
            _ => envelope,
        }
    }
}

/// Returns a carrier with the stored message. It gets the term and the commit index of the present one, or the receiver would ignore it.
fn carrier_in_place_of(present: &Json, mut stored: Json) -> Body {
    for path in ["/Builds/commit", "/Builds/report/leader/term"] {
        if let Some(field) = stored.pointer_mut(path) {
            *field = present.pointer(path).expect("this build has the field too").clone();
        }
    }
    let bytes = rmp_serde::to_vec(&stored).expect("it was MessagePack");
    Body::ForwardReply(ForwardReply { id: CARRIER_ID, first: 0, outcomes: vec![Ok(bytes.into())] })
}

/// A transport, or its sending half, whose messages pass through the [`Traffic`].
struct Tapped<T> {
    inner: T,
    traffic: Arc<Mutex<Traffic>>,
}

impl Transport for Tapped<LocalTransport> {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let inner = Box::new(self.inner).start(hello, inbound)?;
        Ok(Rc::new(Tapped { inner, traffic: self.traffic }))
    }

    fn address(&self) -> String {
        self.inner.address()
    }
}

impl Outbound for Tapped<Rc<dyn Outbound>> {
    fn send(&self, envelope: Envelope) -> bool {
        let envelope = self.traffic.lock().expect("no host has panicked").pass(envelope);
        self.inner.send(envelope)
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.inner.set_address(peer, address);
    }

    fn forget(&self, peer: NodeId) {
        self.inner.forget(peer);
    }
}

/// Three running members, of which node 3 is a standby with another build.
pub struct Rollout {
    members: Vec<RaftHandle<Raffle>>,
    traffic: Arc<Mutex<Traffic>>,
}

impl Rollout {
    /// Starts the rollout whose messages are stored. Node 3 holds the switch, and has the election priority 1.
    pub async fn start_held() -> Self {
        Self::start(|standby| standby.hold_switch().election_priority(1)).await
    }

    /// Starts a rollout whose own messages cannot have the effects of the stored ones.
    pub async fn start_other() -> Self {
        Self::start(|standby| standby.election_priority(2)).await
    }

    async fn start(configure_standby: fn(HostBuilder) -> HostBuilder) -> Self {
        let disks = Disks::from(HOSTS.map(|node| (node, SimDisk::new(node))));
        let network = LocalNetwork::default();
        let traffic = Arc::<Mutex<Traffic>>::default();
        let builder = |node| {
            let transport = Tapped { inner: network.transport(node), traffic: Arc::clone(&traffic) };
            host_builder(node, &disks, &network).transport(transport).one_build_at_a_time()
        };
        let start = async |builder: HostBuilder| builder.start(Raffle::default()).await.expect("it starts");

        let mut members = Vec::new();
        for node in HOSTS {
            members.push(start(builder(node).executable(OLD_BUILD)).await.with_timeout(WAIT_MAX));
        }
        members[0].buy("ada".into()).await.expect("it is answered");
        for member in &members {
            eventually_async("a build is in charge", async || member.status().builds.clone()?.in_charge).await;
        }
        members.pop().expect("node 3 runs").shutdown().await;
        members.push(start(configure_standby(builder(STANDBY).executable(NEW_BUILD))).await);
        Self { members, traffic }
    }

    /// Waits for the reports of the leader and the standby, and for the standby's precedence. Returns them by their stored names.
    ///
    /// # Panics
    /// If one of them is not sent.
    pub async fn messages(&self) -> BTreeMap<&'static str, Envelope> {
        eventually_async("the members send all three messages", async || {
            let sent = self.traffic.lock().expect("no host has panicked").sent.clone();
            (sent.len() == 3).then_some(sent)
        })
        .await
    }

    /// Lets the members send a stored message in place of their own, and waits until the status of its receiver shows its effect.
    ///
    /// # Panics
    /// If the status does not show it.
    pub async fn replay(&self, name: &str, stored: &Envelope) {
        self.traffic.lock().expect("no host has panicked").replacement = carried(stored);
        eventually_async(&format!("the members understand {name}"), async || self.shows(name).then_some(())).await;
    }

    fn shows(&self, name: &str) -> bool {
        let in_charge = self.members[0].status();
        let waits_for = self.members[2].status().builds.clone().and_then(|builds| builds.waits_for);
        match name {
            OF_LEADER => waits_for.is_some_and(|why| why.contains("holds the switch")),
            OF_STANDBY => in_charge.builds.as_ref().is_some_and(|builds| builds.is_held),
            PRECEDENCE => in_charge.precedence(STANDBY.into()).priority == 1,
            _ => panic!("no build has stored {name}"),
        }
    }

    /// Shuts all members down.
    pub async fn stop(self) {
        for member in self.members.iter().rev() {
            member.shutdown().await;
        }
    }
}
