//! Decides which other hosts may connect, and whether this host may vote.
//!
//! Every data directory has a random id, and hosts durably remember the ids of each other's directories. So they notice
//! a host that returns with a wiped disk. Such a host gets no vote, because it has forgotten its votes and the entries
//! that it has acknowledged. When a cluster is founded, no host knows any other. Therefore a founder neither votes nor
//! campaigns before every other founder has recorded its directory.
//!
//! A configuration can record the directories of its members. The recorded directory of a member counts, even if this
//! host has met the member with another one. When a member gets a vote later, the configuration records its directory,
//! so that all hosts accept the same disk for it (`directories` in the consensus crate). If the configuration records
//! no directory for a member, the one that this host has met counts.
//!
//! The log of this host may be outdated, because the host was away for long, or has joined and still replays all
//! entries. The directories that the log records are then outdated, too. So another host may prove with its own log
//! that it is a member ([`Credentials`]). This host admits it if that log records its directory in a later
//! configuration than our log contains. Until our log reaches that configuration, we ignore the directory that our log
//! records for that host.
//!
//! No vote can count wrongly because of this. A voter gets another directory only after a configuration without that
//! voter was committed. The other host's log contains this configuration and ours does not, so its log is newer than
//! ours (§5.4.1). It neither votes for us nor acknowledges our entries.
//!
//! Only the directories of members are remembered, because no other votes count. So a node with a wiped disk is
//! admitted once it was removed, and its new directory is recorded when it is added again.

mod history;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};

use litemap::LiteMap;
use raft_consensus::{GroupId, LeaseReads, LogIndex, NodeId};

use crate::collect::collect;
use crate::log_storage::{DataDirectory, Identity, LogError};
use crate::node::MembersChanged;
use crate::recovery::identity::founding;
use crate::transport::{Credentials, DirectoryId, Hello, Incarnation, Refusal};

pub(super) use history::Sender;

/// Maximum number of other hosts whose directories are remembered.
const PEERS_MAX: usize = 1024;

/// Admits other hosts, and maintains the identity file.
pub(crate) struct Gate {
    hello: Hello,
    founders: BTreeSet<NodeId>,
    state: Mutex<State>,
    /// Whether this host may still learn its incarnation: whether it belongs to the original cluster, or to one that
    /// was restored or recovered from it.
    is_undecided: AtomicBool,
}

struct State {
    identity: Identity,
    /// The data directory with the identity file. `None` if the identity is only in memory, or after the gate was
    /// closed.
    directory: Option<DataDirectory>,
    /// Whether the data directory was released, so that nothing can be recorded any more.
    closed: bool,
    /// The founders that have recorded the id of this host's data directory, each with the id of its own directory at
    /// that time.
    confirmed_by: BTreeMap<NodeId, DirectoryId>,
    /// For each group, the members of its committed configuration and of later ones, which may still be committed.
    members: LiteMap<GroupId, BTreeSet<NodeId>>,
    /// For each group, the index of the latest configuration in our log, and whether that configuration records our
    /// present directory.
    latest: LiteMap<GroupId, (LogIndex, bool)>,
    /// For admitted hosts whose logs are newer than ours: the index of the configuration, by group, with which each has
    /// proved that it is a member. An item is removed once our log contains that configuration.
    ahead: LiteMap<NodeId, BTreeMap<GroupId, LogIndex>>,
    /// The directories of the hosts that were admitted in this run. A host that leaves all groups is removed from here.
    admitted: BTreeMap<NodeId, DirectoryId>,
    /// Hosts that were admitted and have left all groups since. Their connections may still be open.
    departed: BTreeSet<NodeId>,
    /// For each admitted host, the incarnation of the cluster that it belongs to. A restore or recovery begins a new
    /// incarnation.
    incarnations: LiteMap<NodeId, Incarnation>,
    /// Hosts that were admitted before this host knew that they belong to another incarnation of the cluster.
    strangers: BTreeSet<NodeId>,
}

impl State {
    /// Returns whether a host is a member of any group. While no group is known, every host may be a member.
    fn is_member(&self, node: NodeId) -> bool {
        self.members.is_empty() || self.members.values().any(|members| members.contains(&node))
    }

    /// Returns whether a host is a member of another group than this one.
    fn is_member_besides(&self, group: GroupId, node: NodeId) -> bool {
        self.members.iter().any(|(other, members)| *other != group && members.contains(&node))
    }

    /// Returns the directories of all known hosts. If a host was admitted in this run, the directory that it had then
    /// takes precedence over the one in the identity file.
    fn known(&self) -> BTreeMap<NodeId, DirectoryId> {
        collect(self.identity.peers.iter().chain(&self.admitted).map(|(peer, directory)| (*peer, *directory)))
    }

    /// Durably records the directory of a host.
    fn record(&mut self, other: &Hello) -> Result<(), Refusal> {
        if self.closed {
            return Err(Refusal::Busy);
        }
        let before = self.identity.peers.insert(other.node, other.directory);
        self.store().map_err(|error| {
            tracing::error!(%error, peer = %other.node, "cannot record a peer on the disk, so it is not let in");
            match before {
                Some(before) => self.identity.peers.insert(other.node, before),
                None => self.identity.peers.remove(&other.node),
            };
            Refusal::Busy
        })
    }

    /// Returns whether the other host's log contains, for any group, a later configuration than our log.
    fn is_behind(&self, credentials: &Credentials) -> bool {
        let ours = |group| self.latest.get(group).map(|(latest, _)| *latest);
        credentials.configured.iter().any(|(group, theirs)| ours(group).is_some_and(|ours| ours < *theirs))
    }

    fn store(&mut self) -> Result<(), LogError> {
        self.directory.as_mut().map_or(Ok(()), |directory| directory.store(&self.identity))
    }
}

impl Gate {
    pub(crate) fn new(
        hello: Hello,
        founders: BTreeSet<NodeId>,
        identity: Identity,
        directory: Option<DataDirectory>,
    ) -> Self {
        let is_undecided = AtomicBool::new(identity.incarnation == Incarnation::default());
        let state = State {
            identity,
            directory,
            closed: false,
            confirmed_by: BTreeMap::new(),
            members: LiteMap::new(),
            latest: LiteMap::new(),
            ahead: LiteMap::new(),
            admitted: BTreeMap::new(),
            departed: BTreeSet::new(),
            incarnations: LiteMap::new(),
            strangers: BTreeSet::new(),
        };
        Self { hello, founders, state: Mutex::new(state), is_undecided }
    }

    pub(crate) fn hello(&self) -> &Hello {
        &self.hello
    }

    fn state(&self) -> MutexGuard<'_, State> {
        // No panic can leave a change half made, so continue with a poisoned mutex.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Decides whether another host may connect. On `Ok`, its directory is recorded on disk if it is a member.
    pub(crate) fn admit(&self, other: &Hello, credentials: &Credentials) -> Result<(), Refusal> {
        let ours = &self.hello;
        if other.cluster != ours.cluster {
            return Err(Refusal::Cluster { ours: ours.cluster.clone() });
        }
        let mut state = self.state();
        if !state.may_share_history(other, credentials) {
            return Err(Refusal::Incarnation);
        }
        if other.node == ours.node {
            return Err(Refusal::Identity { node: other.node });
        }
        match state.identity.peers.get(&other.node) {
            Some(known) if *known == other.directory => {}
            Some(known) if !state.is_behind(credentials) => {
                return Err(Refusal::Wiped { node: other.node, known: *known });
            }
            Some(_) => {
                tracing::info!(node = %ours.node, peer = %other.node, "a member has got another disk; our log is behind");
                state.record(other)?;
            }
            None if state.closed || state.known().len() >= PEERS_MAX => return Err(Refusal::Busy),
            None if !state.is_member(other.node) => {}
            None => state.record(other)?,
        }
        state.ahead.insert(other.node, credentials.configured.clone());
        state.admitted.insert(other.node, other.directory);
        state.incarnations.insert(other.node, history::incarnation_of(other, credentials));
        state.strangers.remove(&other.node);
        state.departed.remove(&other.node);
        Ok(())
    }

    /// Returns the index of the last committed configuration of a group that this host has processed, in this run or an
    /// earlier one. The index may be too low if no member has left since then, which does no harm.
    pub(crate) fn configured(&self, group: GroupId) -> LogIndex {
        self.state().identity.configured.get(&group).copied().unwrap_or(LogIndex::ZERO)
    }

    /// Processes a change of a group's members. Forgets the hosts that have left, unless they are members of another
    /// group. The directories in the latest configuration replace those that this host has met.
    ///
    /// Returns the hosts that must introduce themselves again: those that were known with another directory, and those
    /// that have left and returned, because they may still use their old connection.
    pub(crate) fn follow(&self, changed: &MembersChanged) -> BTreeSet<NodeId> {
        let MembersChanged { group, committed, left, members, latest, directories, addresses: _ } = changed;
        let (group, committed, latest) = (*group, *committed, *latest);
        let mut state = self.state();
        let names_us = directories.get(&self.hello.node) == Some(&self.hello.directory);
        state.latest.insert(group, (latest, names_us));
        let left: BTreeSet<NodeId> =
            collect(left.iter().copied().filter(|node| !state.is_member_besides(group, *node)));
        let State { identity, admitted, departed, ahead, incarnations, .. } = &mut *state;
        for (_, configured) in ahead.iter_mut() {
            configured.retain(|of, theirs| *of != group || latest < *theirs);
        }
        ahead.retain(|_, configured| !configured.is_empty());
        let before = identity.peers.clone();
        identity.peers.retain(|peer, _| !left.contains(peer));
        departed.extend(admitted.extract_if(.., |peer, _| left.contains(peer)).map(|(peer, _)| peer));
        if !left.is_empty() || identity.configured.contains_key(&group) {
            let configured = identity.configured.entry(group).or_default();
            *configured = committed.max(*configured);
        }
        let mut are_others: BTreeSet<NodeId> = collect(departed.extract_if(.., |peer| members.contains(peer)));
        for (peer, directory) in directories {
            if ahead.get(peer).is_some_and(|configured| configured.contains_key(&group)) {
                // The peer has proved that its own log contains a later configuration. So the directory that our log
                // records for it is outdated.
                continue;
            }
            if *peer != self.hello.node {
                let known = identity.peers.insert(*peer, *directory);
                let met = admitted.get(peer).copied();
                are_others.extend(known.or(met).filter(|known| known != directory).map(|_| *peer));
            } else if *directory != self.hello.directory {
                tracing::warn!(node = %peer, %group, %directory, ours = %self.hello.directory,
                    "this node once got its vote with another directory, which was wiped or replaced. If it was removed \
                     from the cluster and added again since, it gets its vote back when it has caught up; if not, do so \
                     now: until then it neither votes nor counts");
            }
        }
        incarnations.retain(|peer, _| admitted.contains_key(peer));
        for (guest, directory) in admitted.iter().filter(|(guest, _)| members.contains(guest)) {
            identity.peers.entry(*guest).or_insert(*directory);
        }
        let is_news = identity.peers != before || !left.is_empty();
        state.members.insert(group, members.clone());
        if is_news
            && !state.closed
            && let Err(error) = state.store()
        {
            // Continue despite the error: the membership change applies in memory, and after a restart the host reads
            // it from the log again.
            tracing::error!(%error, node = %self.hello.node, "cannot record the members on the disk");
        }
        are_others
    }

    /// Returns what this host says about its groups when it connects, without its labels.
    pub(crate) fn credentials(&self) -> Credentials {
        let state = self.state();
        // A group without any member is one that this host has joined, and whose leader has not sent anything yet.
        let empty = state.members.iter().filter(|(_, members)| members.is_empty());
        let joining = collect(empty.map(|(group, _)| *group).take(Credentials::GROUPS_MAX));
        let named = state.latest.iter().filter(|(_, (_, names_us))| *names_us);
        let configured = collect(named.map(|(group, (latest, _))| (*group, *latest)).take(Credentials::GROUPS_MAX));
        // This host's `Hello` message only has the incarnation that it knew at its start. So send one that it has
        // learned since.
        let has_learned = self.hello.incarnation != state.identity.incarnation;
        let incarnation = if has_learned { state.identity.incarnation } else { Incarnation::default() };
        Credentials { configured, incarnation, joining, labels: BTreeMap::new() }
    }

    /// Returns the directories of all hosts that this one has met.
    pub(crate) fn met(&self) -> BTreeMap<NodeId, DirectoryId> {
        self.state().known()
    }

    /// Forgets a group that was destroyed on this host.
    pub(crate) fn destroyed(&self, group: GroupId) {
        let mut state = self.state();
        state.members.remove(&group);
        state.latest.remove(&group);
        // This change need not be written to the disk now. A destroyed group never returns, so an outdated record of it
        // does no harm.
        state.identity.configured.remove(&group);
    }

    /// Returns those of these groups of which a host is no member, as far as this host knows.
    pub(crate) fn groups_without(&self, node: NodeId, groups: &BTreeSet<GroupId>) -> BTreeSet<GroupId> {
        if groups.is_empty() {
            return BTreeSet::new();
        }
        let state = self.state();
        let is_member = |group: &GroupId| state.members.get(group).is_some_and(|members| members.contains(&node));
        collect(groups.iter().copied().filter(|group| !is_member(group)))
    }

    /// Returns the other members of all groups on this host.
    pub(crate) fn others(&self) -> BTreeSet<NodeId> {
        let own = self.hello.node;
        collect(self.state().members.values().flatten().copied().filter(|node| *node != own))
    }

    /// Returns whether a host is a member of another group than this one.
    pub(crate) fn is_member_besides(&self, group: GroupId, node: NodeId) -> bool {
        self.state().is_member_besides(group, node)
    }

    /// Processes the message that another host has recorded our directory. Returns whether all founders have now done
    /// so. This host may then vote.
    pub(crate) fn confirmed(&self, by: &Hello) -> bool {
        let mut state = self.state();
        if state.closed || state.identity.confirmed || !self.founders.contains(&by.node) {
            return false;
        }
        if state.identity.peers.get(&by.node).is_some_and(|known| *known != by.directory) {
            // That host's disk was wiped since we met it. If that happens again, it forgets the id of our data
            // directory. So do not count its confirmation that it has recorded this id.
            tracing::warn!(node = %self.hello.node, by = %by.node, "this peer has another data directory than when this node met it, so it does not count as met");
            return false;
        }
        let news = state.confirmed_by.insert(by.node, by.directory).is_none();
        let missing = self.missing(&state);
        if !missing.is_empty() {
            if news {
                tracing::info!(node = %self.hello.node, waiting_for = ?missing, "a new cluster begins when all its first members have met; waiting for these");
            }
            return false;
        }
        let before = state.identity.clone();
        state.identity.confirmed = true;
        // Remember the directories of all founders. Every host with a vote then knows them, and can record them in the
        // configuration when the membership changes.
        let State { identity, confirmed_by, .. } = &mut *state;
        for (founder, directory) in confirmed_by {
            identity.peers.entry(*founder).or_insert(*directory);
        }
        if let Err(error) = state.store() {
            tracing::error!(%error, "cannot record on the disk that all first members have met; this node gets no vote before it can");
            // Undo the change, so that the next confirmation from any founder tries to store it again.
            state.identity = before;
            return false;
        }
        true
    }

    /// Returns whether this host may vote and campaign.
    pub(crate) fn has_suffrage(&self) -> bool {
        self.state().identity.confirmed
    }

    /// Returns the founders that have not recorded our directory yet.
    pub(crate) fn waiting_for(&self) -> Vec<u64> {
        let state = self.state();
        if state.identity.confirmed { Vec::new() } else { self.missing(&state) }
    }

    /// Like [`waiting_for`](Self::waiting_for), but never blocks. Returns `None` while the disk is being written.
    pub(crate) fn waiting_for_now(&self) -> Option<Vec<u64>> {
        let state = self.state.try_lock().ok()?;
        Some(if state.identity.confirmed { Vec::new() } else { self.missing(&state) })
    }

    fn missing(&self, state: &State) -> Vec<u64> {
        let others = self.founders.iter().filter(|founder| **founder != self.hello.node);
        others.filter(|founder| !state.confirmed_by.contains_key(founder)).map(|founder| founder.get()).collect()
    }

    /// Releases the data directory, so that another host can open it.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.closed = true;
        state.directory = None;
    }
}

/// Identifies the founding of a cluster by its name and its first configuration.
pub(super) fn incarnation(cluster: &str, founders: &BTreeSet<NodeId>, lease_reads: Option<LeaseReads>) -> Incarnation {
    let mut members: Vec<u8> = founders.iter().flat_map(|founder| founder.get().to_le_bytes()).collect();
    if let Some(LeaseReads { election_timeout_ms_min, drift_percent_max }) = lease_reads {
        members.extend(election_timeout_ms_min.to_le_bytes());
        members.push(drift_percent_max);
    }
    founding(cluster, &members)
}

#[cfg(test)]
mod tests;
