//! Exchanges introductions with the other members, and says when this member waits to be added.
//!
//! The core decides whose messages count (its module `identity`), so nothing here affects safety. A member offers its
//! introduction when the others will need it. If a message arrives first, it is held while this member asks its sender.

use std::collections::VecDeque;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use litemap::LiteMap;
use raft_actor_core::{
    DirectoryId, GroupId, IdentityInput, Input, Introduction, LogIndex, NodeId, Raft, SenderObjection, Time,
};

use super::group_search::GroupSearch;
use crate::envelope::{Carried, PeerMessage};
use crate::handle::{UncountedMember, UncountedReason, advice_on_founders};
use crate::node::context::PartContext;
use crate::node::parts::Part;
use crate::node::status::StatusPublisher;
use crate::node::{MemberSetup, VotingPermission};

/// How often a member says that it waits to be added.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(1);

/// After so many election timeouts, the log says why the group has not begun.
const WARNING_TIMEOUTS: u32 = 10;

/// Maximum number of messages that wait for an introduction. Older ones are lost, as on a network.
const HELD_MAX: usize = 32;

/// What a member needs of its host while it has no place in its group.
pub(crate) trait JoiningHost: Send + Sync {
    /// Returns the hosts that should hear that this one waits to be added to the group, or `None` if it does not wait.
    fn hosts_to_ask(&self, group: GroupId) -> Option<Vec<NodeId>>;

    /// Returns the hosts that may have a group which an earlier disk of this node has founded. Returns `None` while this host is
    /// no part of the cluster, and so does not know them.
    fn hosts_to_search(&self) -> Option<Vec<NodeId>>;

    /// Records durably that this host's disk is not among the founders of the group.
    fn record_join(&self, group: GroupId);
}

/// A message whose sender has yet to introduce itself.
struct HeldMessage {
    sender: (NodeId, Option<DirectoryId>),
    message: PeerMessage,
    until: Time,
}

pub(crate) struct Introductions {
    host: Arc<dyn JoiningHost>,
    permission: VotingPermission,
    /// Whether this member has started blank to found its group, and has heard no leader since.
    may_found: bool,
    search: Option<Box<GroupSearch>>,
    /// Whether it has a vote only by a record, whatever the host has said so far.
    needs_record: bool,
    /// The hash of the last introduction that each member has got.
    sent: LiteMap<NodeId, u64>,
    /// The servers that were asked lately, and when they may be asked again.
    asked: LiteMap<NodeId, Time>,
    held: VecDeque<HeldMessage>,
    announce_at: Time,
    warn_at: Time,
}

impl Introductions {
    /// Tells the core what the host has known about its disk at the start.
    pub(in crate::node) fn start(&mut self, cx: &mut PartContext<'_>) {
        self.tell_core(cx);
        self.search.take_if(|search| search.run(cx, &*self.host).is_none());
        self.warn_at = cx.now.after(cx.raft.settings().election_timeout_min() * WARNING_TIMEOUTS);
        // A founding is usually over before the first announcement.
        self.announce_at = if self.may_found { cx.now.after(ANNOUNCE_EVERY) } else { cx.now };
    }

    pub(in crate::node) fn on_permission(&mut self, cx: &mut PartContext<'_>, permission: VotingPermission) {
        if std::mem::replace(&mut self.permission, permission) != permission {
            self.tell_core(cx);
            self.announce_at = self.announce_at.min(cx.now.after(ANNOUNCE_EVERY));
        }
    }

    fn tell_core(&self, cx: &mut PartContext<'_>) {
        if self.permission.replaces_disk {
            cx.input(Input::Identity(IdentityInput::ReplacesDisk));
        }
        cx.input(Input::Identity(IdentityInput::Joined(self.permission.has_joined || self.needs_record)));
    }

    /// A leader has reached this member before it has got any entry from one. So the group exists, and this disk joins it, unless
    /// it has a vote. Otherwise it could take itself for a founder while it replays configurations that record no disk.
    pub(in crate::node) fn on_leader_found(&mut self, cx: &mut PartContext<'_>, brings_entries: bool) {
        let is_blank_founder = cx.raft.log().last().index == LogIndex::ZERO && std::mem::take(&mut self.may_found);
        let is_joining = self.permission.has_joined || self.needs_record;
        if is_blank_founder || (brings_entries && !is_joining && cx.raft.objection_to(cx.node()).is_some()) {
            self.host.record_join(cx.group());
            self.needs_record = true;
            self.tell_core(cx);
        }
    }

    /// A host has connected. It may have restarted, and forgotten this member's introduction.
    pub(in crate::node) fn on_peer_connected(&mut self, peer: NodeId) {
        self.sent.remove(&peer);
        self.asked.remove(&peer);
    }

    /// Sends this member's introduction to the members that need it and do not have it.
    pub(in crate::node) fn offer(&mut self, cx: &PartContext<'_>) {
        if !cx.raft.is_introduction_needed() {
            return;
        }
        let latest = cx.raft.log().configuration();
        self.sent.retain(|id, _| latest.is_member(*id));
        for to in latest.members().into_iter().filter(|id| *id != cx.node() && cx.raft.disk_of(*id).is_some()) {
            let Some(own) = cx.raft.introduction(to) else { return };
            let last = self.sent.get(&to).copied();
            if last != Some(hash_of(&own)) {
                // A founder may have offered its own before this member was there.
                self.send(cx, to, own, last.is_none() && !latest.directories.contains_key(&to));
            }
        }
    }

    /// Asks a server for its introduction, unless that was done a moment ago.
    pub(in crate::node) fn ask(&mut self, cx: &PartContext<'_>, peer: NodeId) {
        self.ask_and_pause(cx, peer, cx.raft.settings().heartbeat());
    }

    fn ask_and_pause(&mut self, cx: &PartContext<'_>, peer: NodeId, pause: Duration) {
        if self.asked.get(&peer).is_none_or(|again_at| *again_at <= cx.now)
            && let Some(own) = cx.raft.introduction(peer)
        {
            self.asked.insert(peer, cx.now.after(pause));
            self.send(cx, peer, own, true);
        }
    }

    pub(in crate::node) fn answer(&mut self, cx: &PartContext<'_>, to: NodeId) {
        if let Some(own) = cx.raft.introduction(to) {
            self.send(cx, to, own, false);
        }
    }

    fn send(&mut self, cx: &PartContext<'_>, to: NodeId, own: Introduction, wants_answer: bool) {
        let hash = hash_of(&own);
        cx.send(to, Carried::Introduction { introduction: Box::new(own), wants_answer });
        self.sent.insert(to, hash);
    }

    /// Keeps a message until its sender has introduced itself. To the core, that is a delay in the network.
    pub(in crate::node) fn hold(&mut self, cx: &PartContext<'_>, from: NodeId, message: PeerMessage) {
        if self.held.len() == HELD_MAX {
            self.held.pop_front();
        }
        let until = cx.now.after(cx.raft.settings().election_timeout_min());
        self.held.push_back(HeldMessage { sender: (from, cx.raft.disk_of(from)), message, until });
        self.ask(cx, from);
    }

    /// Returns the oldest held message of the present disk of `from` that counts now.
    pub(in crate::node) fn release(&mut self, raft: &Raft, from: NodeId) -> Option<PeerMessage> {
        let counts = |held: &HeldMessage| {
            held.sender == (from, raft.disk_of(from)) && objection_to(raft, from, &held.message).is_none()
        };
        self.held.remove(self.held.iter().position(counts)?).map(|held| held.message)
    }

    pub(in crate::node) fn on_host_without_group(&mut self, host: NodeId) {
        if let Some(search) = &mut self.search {
            search.hosts_without.insert(host);
        }
    }

    fn search_group(&mut self, cx: &mut PartContext<'_>) {
        let Some(mut search) = self.search.take() else { return };
        if cx.raft.term().get() > 1 {
            return;
        }
        let Some(hosts) = search.run(cx, &*self.host) else {
            // The other founders wait for the news, which the core has after this run.
            return self.asked.iter_mut().for_each(|(_, again_at)| *again_at = cx.now.after(Duration::from_millis(1)));
        };
        for host in hosts {
            self.ask_and_pause(cx, host, cx.raft.settings().election_timeout_min() / 2);
        }
        self.search = Some(search);
    }

    fn warn_of_delayed_founding(&mut self, cx: &PartContext<'_>, awaited: &[NodeId]) {
        let obstacle = self.search.as_ref().and_then(|search| search.obstacle.as_ref());
        let of_search = obstacle.map(|reason| format!("this host does not found the group, because {reason}"));
        for warning in of_search.into_iter().chain(advice_on_founders(awaited)) {
            self.warn_at = Time::NEVER;
            crate::log::warn!(node = %cx.node(), group = %cx.group(), "{warning}");
        }
    }

    fn announce_if_waiting(&mut self, cx: &PartContext<'_>) {
        let hosts = self.host.hosts_to_ask(cx.group());
        // Only the leader can tell a member without entries that another disk has its vote.
        let has_no_entries = cx.raft.log().last().index.get() <= 1;
        if hosts.is_some()
            && has_no_entries
            && let Some(leader) = cx.raft.leader()
        {
            self.ask(cx, leader);
        }
        self.announce_at = if hosts.is_some() { cx.now.after(ANNOUNCE_EVERY) } else { Time::NEVER };
        for to in hosts.into_iter().flatten() {
            cx.send(to, Carried::WaitsToBeAdded);
        }
    }

    pub(in crate::node) fn run(&mut self, cx: &mut PartContext<'_>, status: &mut StatusPublisher) {
        self.asked.retain(|_, again_at| cx.now < *again_at);
        self.held.retain(|held| cx.now < held.until);
        self.held.shrink_to_fit();
        let awaited = cx.raft.awaited_founders();
        for founder in &awaited {
            self.ask_and_pause(cx, *founder, cx.raft.settings().election_timeout_min() / 2);
        }
        self.search_group(cx);
        if cx.now >= self.warn_at {
            self.warn_of_delayed_founding(cx, &awaited);
        }
        for sender in self.held.iter().map(|held| held.sender.0).collect::<Vec<_>>() {
            self.ask(cx, sender);
        }
        // A member of another founding may have rejoined, and followers do not hear from each other.
        let members = cx.raft.log().configuration().members();
        for member in members.into_iter().filter(|id| cx.raft.objection_to(*id) == Some(SenderObjection::OtherFounding))
        {
            self.ask_and_pause(cx, member, cx.raft.settings().election_timeout_min());
        }
        self.offer(cx);
        if cx.now >= self.announce_at {
            self.announce_if_waiting(cx);
        } else if cx.raft.objection_to(cx.node()).is_some() {
            self.announce_at = self.announce_at.min(cx.now.after(ANNOUNCE_EVERY));
        }
        report_uncounted(cx, status, awaited);
    }
}

impl Part for Introductions {
    fn from_setup(setup: &MemberSetup) -> Self {
        Self {
            host: Arc::clone(&setup.host),
            permission: setup.permission,
            may_found: setup.start.may_found,
            search: setup.start.may_found.then(Box::default),
            needs_record: setup.start.may_found,
            sent: LiteMap::new(),
            asked: LiteMap::new(),
            held: VecDeque::new(),
            announce_at: Time::NEVER,
            warn_at: Time::NEVER,
        }
    }

    fn next_deadline(&self, _: &PartContext<'_>) -> Time {
        self.asked.values().copied().chain(self.held.front().map(|held| held.until)).fold(self.announce_at, Time::min)
    }

    /// The other founders wait for the news that the first entry is durable.
    fn watches(&self, cx: &PartContext<'_>) -> bool {
        cx.raft.durable() == LogIndex::ZERO && cx.raft.log().last().index > LogIndex::ZERO
    }
}

/// Returns why a message does not count because of its sender, if it does not.
pub(in crate::node) fn objection_to(raft: &Raft, from: NodeId, message: &PeerMessage) -> Option<SenderObjection> {
    match message {
        PeerMessage::Raft(message) => raft.objection_to_message(from, &message.clone().into()),
        PeerMessage::Carried(Carried::Introduction { .. }) => None,
        PeerMessage::SnapshotChunk(chunk) => raft.objection_to_leader(from, chunk.term),
        PeerMessage::Carried(Carried::CommitNotice(term, _)) => raft.objection_to_leader(from, *term),
        PeerMessage::Forward(_) | PeerMessage::Carried(Carried::Question { .. } | Carried::CanStop { .. }) => {
            raft.objection_to_forwarder(from)
        }
        PeerMessage::ForwardReply(_) | PeerMessage::SnapshotReply(_) | PeerMessage::Carried(_) => {
            // This member's configuration may be too old to record its leader's disk.
            let objection = raft.objection_to(from)?;
            let leads = raft.leader() == Some(from) && raft.objection_to_leader(from, raft.term()).is_none();
            if leads { None } else { Some(objection) }
        }
    }
}

/// Logs that a server belongs to another founding of this group.
pub(in crate::node) fn warn_of_other_founding(cx: &PartContext<'_>, peer: NodeId) {
    crate::log::warn!(node = %cx.node(), group = %cx.group(),
        "node {peer} has another group with this id, which was founded apart from the one on this node. The two ignore each \
        other. Destroy the outdated group on all nodes that have it. Then create it there with GroupOptions::rejoin and the \
        founders of the present group, and add these nodes");
}

fn report_uncounted(cx: &PartContext<'_>, status: &mut StatusPublisher, awaited_founders: Vec<NodeId>) {
    let uncounted = |node_id| {
        let is_foreign = cx.raft.objection_to(node_id)? == SenderObjection::OtherFounding;
        let reason = if is_foreign { UncountedReason::OtherFounding } else { UncountedReason::OtherDisk };
        // Before the first election, founders may only be waiting for each other.
        (is_foreign || cx.raft.term().get() > 1).then_some(UncountedMember { node_id, reason })
    };
    let mut members = cx.raft.log().configuration().members();
    members.insert(cx.node());
    let uncounted = members.into_iter().filter_map(uncounted).collect();
    status.set_uncounted(uncounted, awaited_founders);
}

fn hash_of(introduction: &Introduction) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(introduction)
}
