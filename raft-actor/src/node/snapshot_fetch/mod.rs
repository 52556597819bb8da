//! Fetches a snapshot from another member, and lets the state machine load it.
//!
//! The snapshot does not travel through the core, whose log lacks nothing. The member takes only a snapshot whose entries it has committed
//! and stored, so the core sees it as one that the member has taken itself. Of an [unverified](crate::builds::Unverified) one, the core
//! learns nothing.
//!
//! | a member fetches | from | on the order of |
//! |---|---|---|
//! | the state of a repair | all other members in turn | its state machine when that halts, or [`repairs`](super::repairs) |
//! | a state after a command that it must not apply | all other members in turn | its state machine when that halts |
//! | the state of the build in charge | the member that has offered it | [`builds`](super::builds) |
//!
//! `giving` has the side of the member that is asked. `common_halt` ends a wait that no member can answer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use actix::Addr;
use litemap::LiteMap;
use raft_actor_core::{LogIndex, NodeId, SnapshotMeta, Time};

use super::apply::ApplyProgress;
use super::context::PartContext;
use super::parts::Part;
use super::{MemberSetup, MembersChanged};
use crate::envelope::SnapshotChunk;
use crate::envelope::repair::RepairMessage;
use crate::handle::StopReason;
use crate::member_recipient::{Deliver, MemberRecipient};
use crate::replication::{OutgoingTransfer, SnapshotReceived, SnapshotReceiverHandle, StreamContext};
use crate::state_machine::snapshots::{ReceivedSnapshot, SnapshotId};
use crate::state_machine::{RestoreSnapshot, StateMachineActor};
use crate::transport::FlowControlCredit;

mod common_halt;
mod giving;

/// Time between two requests for the snapshot.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// After this many requests, a member asks a tenth as often.
const QUICK_ATTEMPTS: usize = 600;

/// All chunks of a fetched snapshot have arrived.
pub(crate) struct SnapshotFetched(ReceivedSnapshot);

/// A snapshot that another member has named in its report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) giver: NodeId,
    /// The last entry that the snapshot covers.
    pub(super) end: LogIndex,
    /// The giver of an unverified snapshot may be this member.
    pub(super) is_unverified: bool,
}

/// A fetched snapshot that the state machine loads.
pub(super) enum Fetched {
    Verified(Box<SnapshotMeta>),
    Unverified,
}

/// How far a member is with fetching, for the parts that have to know.
#[derive(Debug, Clone, Copy)]
pub(super) struct FetchProgress {
    pub(super) awaits_snapshot: bool,
    pub(super) is_loading: bool,
}

pub(crate) struct SnapshotFetch {
    awaited: Option<AwaitedSnapshot>,
    /// The source of the repair at whose entry the state machine has halted. Each request names it.
    source: Option<NodeId>,
    /// The snapshot that the state machine loads.
    loading: Option<Fetched>,
    /// The transfers to the members that have asked this one.
    sendings: LiteMap<NodeId, OutgoingTransfer>,
    streams: StreamContext,
    machine: Addr<StateMachineActor>,
    executable: u64,
}

struct AwaitedSnapshot {
    /// The entry that the snapshot has to cover.
    index: LogIndex,
    /// The member that has offered the snapshot. Without one, all members are asked in turn.
    giver: Option<NodeId>,
    is_unverified: bool,
    ask_at: Time,
    attempts: usize,
    reception: Option<SnapshotReceiverHandle>,
    /// The unverified snapshots that have arrived in place of the awaited one, because this member had asked for them earlier. If their
    /// chunks got replies, their senders would repeat them for ever, and keep the awaited one out.
    refused: BTreeSet<SnapshotId>,
    /// The members that have asked for the state after the same entry.
    also_waiting: Vec<NodeId>,
}

impl AwaitedSnapshot {
    fn new(index: LogIndex, giver: Option<NodeId>, now: Time) -> Self {
        Self {
            index,
            giver,
            is_unverified: false,
            ask_at: now,
            attempts: 0,
            reception: None,
            refused: BTreeSet::new(),
            also_waiting: Vec::new(),
        }
    }

    fn member_to_ask(&self, cx: &PartContext<'_>) -> NodeId {
        if let Some(giver) = self.giver {
            return giver;
        }
        let others = Vec::from_iter(cx.raft.log().configuration().members().into_iter().filter(|id| *id != cx.node()));
        // An only member asks itself, and so learns that all members wait.
        if others.is_empty() { cx.node() } else { others[self.attempts % others.len()] }
    }
}

impl SnapshotFetch {
    /// Begins to ask all other members in turn for a snapshot that covers this entry.
    pub(super) fn fetch_from_any(&mut self, cx: &PartContext<'_>, index: LogIndex) {
        self.awaited = Some(AwaitedSnapshot::new(index, None, cx.now));
    }

    /// Begins to fetch the snapshot that a member has offered. `None` ends the wait for an earlier offer.
    pub(super) fn fetch_offered(&mut self, cx: &PartContext<'_>, offer: Option<Offer>) {
        if let Some(Offer { giver, end, is_unverified }) = offer {
            self.awaited = Some(AwaitedSnapshot { is_unverified, ..AwaitedSnapshot::new(end, Some(giver), cx.now) });
        } else if let Some(AwaitedSnapshot { giver: Some(_), .. }) = self.awaited {
            self.end_wait();
        }
    }

    pub(super) fn end_wait(&mut self) {
        self.awaited = None;
    }

    pub(super) fn set_source(&mut self, source: NodeId) {
        self.source = Some(source);
    }

    pub(super) fn progress(&self) -> FetchProgress {
        FetchProgress { awaits_snapshot: self.awaited.is_some(), is_loading: self.loading.is_some() }
    }

    /// Asks for the snapshot, if that is due.
    pub(super) fn run(&mut self, cx: &PartContext<'_>, apply: &ApplyProgress) {
        let Some(awaited) = &mut self.awaited else { return };
        if cx.now < awaited.ask_at {
            return;
        }
        let pause = if awaited.attempts < QUICK_ATTEMPTS { ASK_EVERY } else { 10 * ASK_EVERY };
        awaited.ask_at = cx.now.after(pause);
        awaited.attempts += 1;
        awaited.reception = None;
        if self.loading.is_some() {
            return;
        }
        let AwaitedSnapshot { index: from, is_unverified, .. } = *awaited;
        let giver = awaited.member_to_ask(cx);
        let store = &self.streams.snapshots;
        if !is_unverified || giver != cx.node() {
            let request =
                RepairMessage::WantsState { from, through: apply.allowed(), source: self.source, is_unverified };
            cx.send_to_any_member(giver, request);
        } else if let Some(stored) = store.unverified_from(from) {
            cx.address().do_send(SnapshotFetched(ReceivedSnapshot::of_stored(store, stored)));
        }
    }

    /// Returns whether this snapshot may end the wait.
    pub(super) fn wants(&self, apply: &ApplyProgress, id: SnapshotId) -> bool {
        let Some(awaited) = &self.awaited else { return false };
        (awaited.index..=apply.allowed()).contains(&id.position.index) && !awaited.refused.contains(&id)
    }

    pub(super) fn receive_chunk(
        &mut self,
        cx: &PartContext<'_>,
        from: NodeId,
        chunk: SnapshotChunk,
        credit: FlowControlCredit,
    ) {
        let Some(awaited) = &mut self.awaited else { return };
        awaited.ask_at = cx.now.after(self.streams.snapshot_limits.give_up_after);
        let notices = || MemberRecipient::new(Arc::new(FetchedSnapshots(cx.address().recipient())));
        let start = || SnapshotReceiverHandle::start(self.streams.clone(), notices());
        awaited.reception.get_or_insert_with(start).accept_chunk(from, chunk, credit);
    }

    /// Lets the state machine load the snapshot. One that comes at a bad moment is dropped, and its sender sends it again.
    pub(super) fn load(&mut self, cx: &PartContext<'_>, apply: &mut ApplyProgress, fetched: SnapshotFetched) {
        let SnapshotFetched(snapshot) = fetched;
        let end = snapshot.meta().position;
        let is_busy = self.loading.is_some() || cx.raft.is_taking_snapshot() || cx.raft.installing().is_some();
        let awaits_unverified = matches!(self.awaited, Some(AwaitedSnapshot { is_unverified: true, .. }));
        let fetched = match snapshot.flaw() {
            None => Fetched::Verified(Box::new(snapshot.meta().clone())),
            Some(flaw) if awaits_unverified && !flaw.release.contains(self.executable) => Fetched::Unverified,
            Some(_) => {
                if let Some(awaited) = &mut self.awaited {
                    awaited.refused.insert(snapshot.id());
                    // This receiver would drop the chunks of any other snapshot.
                    awaited.reception = None;
                    awaited.ask_at = cx.now.after(ASK_EVERY);
                }
                return;
            }
        };
        if !is_busy && self.wants(apply, snapshot.id()) && cx.raft.log().contains(end) {
            self.loading = Some(fetched);
            apply.pause_for_snapshot();
            self.machine.do_send(RestoreSnapshot { snapshot });
        }
    }

    /// The state machine has loaded a snapshot, or needs none any more. Returns the snapshot, if it was a fetched one.
    pub(super) fn finish(&mut self) -> Option<Fetched> {
        self.awaited = None;
        self.source = None;
        self.loading.take()
    }
}

/// Keeps fetched snapshots apart from those for the core, which would take their sender for a leader.
struct FetchedSnapshots(MemberRecipient<SnapshotFetched>);

impl Deliver<SnapshotReceived> for FetchedSnapshots {
    fn deliver(&self, received: SnapshotReceived) {
        self.0.do_send(SnapshotFetched(received.snapshot));
    }

    fn is_running(&self) -> bool {
        self.0.is_running()
    }
}

impl Part for SnapshotFetch {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            awaited: None,
            source: None,
            loading: None,
            sendings: LiteMap::new(),
            streams: setup.links.streams.clone(),
            machine: setup.machine.actor.clone(),
            executable: setup.start.builds.own.executable,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        match &self.awaited {
            Some(awaited) => awaited.ask_at,
            None => Time::NEVER,
        }
    }

    fn on_peer_lost(&mut self, _: NodeId) {
        // The peer may return with another build, and give its state to those that have waited.
        if let Some(awaited) = &mut self.awaited {
            awaited.also_waiting.clear();
        }
    }

    fn on_members_change(&mut self, change: &MembersChanged) {
        self.sendings.retain(|peer, _| !change.is_gone(*peer));
    }

    fn on_stop(&mut self, _: &StopReason) {
        self.awaited = None;
        self.sendings.clear();
    }
}
