//! Erases deleted data from the files of all hosts.
//!
//! The host that is asked becomes the [coordinator]. It repeats each step until all hosts have taken it:
//!
//! 1. It surveys the hosts. An older build does not answer, so no log gets an entry that a member cannot apply.
//! 2. Each group commits two [purge entries](crate::state_machine::entry::DecodedEntry::Purge). The state after the second one holds nothing that was
//!    deleted before the first one.
//! 3. Each host [cleans](cleaning) its files of all that precedes that state.
//!
//! Nothing but the entries is stored. A host that restarts is simply asked again.

mod cleaning;
mod coordinator;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::{Either, join_all, select};
use raft_actor_core::{GroupId, NodeId};
use tokio::sync::oneshot;

use super::RaftHost;
use super::actor::{HostActor, SharedHostResources};
use super::inbound::HostInbound;
use super::open_storage::StorageLocation;
use super::outbound::Relay;
use super::pulse::NO_GROUP;
use crate::envelope::purge::{PurgeMessage, PurgeProgress, PurgeReport, PurgeStep};
use crate::envelope::{Carried, Envelope};
use crate::handle::{
    DirectRequest, HostShutdownHandle, MemberForPurge, MemberPurgeRequest, PurgeCaller, PurgeError, Purged,
};
use crate::log_storage::LogStorageActor;
use crate::transport::Outbound;

/// The pause before a host or a member is asked again.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a request waits for its reply.
const REPLY_WAIT: Duration = Duration::from_secs(3);

impl RaftHost {
    /// Does the same as [`RaftAdmin::purge`](crate::RaftAdmin::purge), even if this host has no group left.
    ///
    /// # Errors
    /// If a host has not confirmed the purge within `timeout`.
    pub fn purge(&self, timeout: Duration) -> impl Future<Output = Result<Purged, PurgeError>> + Send + use<> {
        let (caller, outcome) = oneshot::channel();
        self.shared.hold.purge(timeout, caller);
        async move { outcome.await.unwrap_or(Err(PurgeError::HostStopped {})) }
    }
}

/// What a host remembers of the purges in progress.
pub(super) struct PurgeState {
    home: StorageLocation,
    last_id: Cell<u64>,
    /// See [`PurgeProgress::Done`].
    starts: Cell<u64>,
    /// The requests that wait for a reply, by their receivers and ids.
    requests: RefCell<BTreeMap<(NodeId, u64), oneshot::Sender<PurgeReport>>>,
    cleanings: RefCell<BTreeMap<u64, Rc<cleaning::Cleaning>>>,
}

impl PurgeState {
    /// `seed` differs for each start of the host.
    pub(super) fn new(home: StorageLocation, seed: u64) -> Rc<Self> {
        let (requests, cleanings) = Default::default();
        Rc::new(Self { home, last_id: seed.into(), starts: seed.into(), requests, cleanings })
    }

    pub(super) fn record_member_start(&self) {
        self.starts.set(self.starts.get().wrapping_add(1));
    }

    fn next_id(&self) -> u64 {
        self.last_id.replace(self.last_id.get().wrapping_add(1))
    }
}

#[derive(Message)]
#[rtype(result = "()")]
pub(super) enum PurgeEvent {
    Requested(Duration, PurgeCaller),
    Received(NodeId, PurgeMessage),
}

impl Handler<PurgeEvent> for HostActor {
    type Result = ();

    fn handle(&mut self, event: PurgeEvent, ctx: &mut Context<Self>) {
        let host = PurgingHost {
            state: Rc::clone(&self.purges),
            resources: Arc::clone(&self.resources),
            inbound: Arc::clone(&self.inbound),
            relay: self.relay.clone(),
            log: self.storage.clone(),
            address: ctx.address(),
        };
        ctx.spawn(host.handle(event).into_actor(self));
    }
}

/// The parts of a host that a task of a purge uses. The task ends with the host's actor.
struct PurgingHost {
    state: Rc<PurgeState>,
    resources: Arc<SharedHostResources>,
    inbound: Arc<HostInbound>,
    relay: Relay,
    log: Addr<LogStorageActor>,
    address: Addr<HostActor>,
}

impl PurgingHost {
    async fn handle(self, event: PurgeEvent) {
        match event {
            PurgeEvent::Requested(timeout, caller) => drop(caller.send(coordinator::run(&self, timeout).await)),
            PurgeEvent::Received(from, PurgeMessage::Reply { id, report }) => {
                if let Some(request) = self.state.requests.borrow_mut().remove(&(from, id)) {
                    drop(request.send(report));
                }
            }
            PurgeEvent::Received(from, PurgeMessage::Request { id, onward, step }) => {
                if from != self.resources.node && !self.inbound.gate.others().contains(&from) {
                    crate::log::debug!(%from, "dropped the purge of a host that is no member");
                } else if onward.is_empty() {
                    self.take_step(from, id, step).await;
                } else if let Some(report) = self.ask_host(&onward, step).await {
                    self.send(from, PurgeMessage::Reply { id, report });
                }
            }
        }
    }

    async fn take_step(&self, from: NodeId, id: u64, step: PurgeStep) {
        let members = self.members().await;
        let mut proposed = BTreeMap::new();
        let mut new_cleaning = None;
        let done = PurgeProgress::Done(self.state.starts.get());
        let progress = match step {
            PurgeStep::Survey => self.check_can_purge(&members).await.err().unwrap_or(done),
            PurgeStep::Propose(entries) => {
                let proposals = entries.into_iter().map(async |(group, through)| {
                    Some((group, self.ask_member(group, |answer| MemberPurgeRequest::Propose(through, answer)).await?))
                });
                proposed.extend(join_all(proposals).await.into_iter().flatten());
                done
            }
            PurgeStep::Clean { purge, through, timeout_ms } => {
                let progress;
                (progress, new_cleaning) = self.find_cleaning(purge, through, Duration::from_millis(timeout_ms.into()));
                progress
            }
        };
        let groups =
            members.into_iter().filter_map(|(group, member)| member.map(|its| (group, (its.term, its.commit))));
        let report = PurgeReport { peers: self.inbound.gate.others(), groups: groups.collect(), proposed, progress };
        self.send(from, PurgeMessage::Reply { id, report });
        if let Some(cleaning) = new_cleaning {
            self.clean(&cleaning).await;
        }
    }

    fn send(&self, to: NodeId, message: PurgeMessage) {
        let from = self.resources.node;
        if to == from {
            self.address.do_send(PurgeEvent::Received(from, message));
        } else {
            self.relay.send(Envelope { from, to, group: NO_GROUP, body: Carried::Purge(Box::new(message)).encode() });
        }
    }

    /// Asks the last host of `route` through those before it, because only hosts that share a group are connected.
    async fn ask_host(&self, route: &[NodeId], step: PurgeStep) -> Option<PurgeReport> {
        let (&next, onward) = route.split_first()?;
        let id = self.state.next_id();
        let (request, reply) = oneshot::channel();
        self.state.requests.borrow_mut().retain(|_, earlier| !earlier.is_closed());
        self.state.requests.borrow_mut().insert((next, id), request);
        self.send(next, PurgeMessage::Request { id, onward: onward.to_vec(), step });
        self.within(REPLY_WAIT, reply).await?.ok()
    }

    fn tell_member(&self, group: GroupId, request: MemberPurgeRequest) {
        self.inbound.groups.with(&group, |member| member.do_send(DirectRequest::Purge(request)));
    }

    async fn ask_member<T>(
        &self,
        group: GroupId,
        request: impl FnOnce(oneshot::Sender<T>) -> MemberPurgeRequest,
    ) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        self.tell_member(group, request(answer));
        answered.await.ok()
    }

    /// Returns the groups that are not destroyed here, each with its member if that runs.
    async fn members(&self) -> Vec<(GroupId, Option<MemberForPurge>)> {
        let (_, kept) = self.resources.groups.destroyed_and_kept();
        join_all(
            kept.into_iter().map(async |group| (group, self.ask_member(group, MemberPurgeRequest::Describe).await)),
        )
        .await
    }

    async fn within<T>(&self, time: Duration, work: impl Future<Output = T>) -> Option<T> {
        match select(pin!(work), pin!(self.resources.clock.sleep(time))).await {
            Either::Left((outcome, _)) => Some(outcome),
            Either::Right(_) => None,
        }
    }
}
