//! What members tell each other about their disks and their foundings, and how they compare foundings.
//!
//! The *name* of a founding is a set of ids, which every configuration carries ([`Configuration::founding`]). Two logs belong
//! to the same founding if their names share an id. `founding` says who chooses a name, and why that test is exact.
//!
//! A group that an earlier build has founded has no name, and never gets one. So it differs from every later founding.
//! But a leader with such a build also drops the name when it changes the members. Therefore a log without a name matches
//! a named one if that has seen its name dropped, or if it is on the disk of one of its founders.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Identities;
use super::founding::hash_of;
use crate::configuration::FoundingNotes;
use crate::{Configuration, DirectoryId, Log, LogIndex, NodeId, Term};

/// What a member tells another one about its disk and its founding; see [`Raft::introduction`](crate::Raft::introduction).
/// Like any message, it may be lost, late or repeated.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Introduction {
    pub(super) origin: LogOrigin,
    /// The voters of the sender's latest configuration, with their recorded disks. If its log is blank, the voters with
    /// which it is ready to found the group.
    pub(super) voters: BTreeMap<NodeId, Option<DirectoryId>>,
    /// Whether the sender's disk has the vote of its node where no configuration records one.
    pub(super) is_founder: bool,
    /// The disk with which the sender counts the receiver's node.
    pub(super) receiver_disk: Option<DirectoryId>,
    /// The sender's term, if it has campaigned in it.
    pub(super) campaigned_in: Option<Term>,
    /// The term of the sender's last vote, and the disk that has got it. The sender forgets this when it restarts.
    pub(crate) vote: Option<(Term, DirectoryId)>,
    /// The group's first entry, while the sender has no other. A founder needs it to elect the first leader.
    pub(super) first_entry: Option<Configuration>,
    pub(super) searches_group: bool,
}

impl Introduction {
    /// Returns whether the sender has yet to find out that no other node has the group.
    pub fn searches_group(&self) -> bool {
        self.searches_group
    }
}

/// What a log shows about its founding.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum LogOrigin {
    /// The log has no entries.
    Blank,
    /// The log has only a first entry without a name. The first leader of any founding replaces that configuration.
    Initial,
    /// An earlier build has founded the group, or has dropped its name. Or the group was restored or recovered.
    Unnamed,
    Named(BTreeSet<DirectoryId>, FoundingNotes),
}

impl LogOrigin {
    fn of(log: &Log, installing: Option<&Configuration>) -> Self {
        let in_log = log.configurations(LogIndex::ZERO, log.last().index).map(|(_, configuration)| configuration);
        let mut name = BTreeSet::new();
        let mut notes = FoundingNotes::default();
        for configuration in in_log.chain(installing) {
            let FoundingNotes { first_voters, was_dropped } = configuration.founding_notes();
            notes.first_voters = first_voters.or(notes.first_voters);
            notes.was_dropped |= was_dropped || (!name.is_empty() && configuration.founding().next().is_none());
            name.extend(configuration.founding());
        }
        if !name.is_empty() {
            Self::Named(name, notes)
        } else if installing.is_some() || !has_only_first_entry(log) {
            Self::Unnamed
        } else if log.configuration().voters.is_empty() {
            Self::Blank
        } else {
            Self::Initial
        }
    }

    pub(super) fn has_founding(&self) -> bool {
        matches!(self, Self::Unnamed | Self::Named(..))
    }
}

/// Returns whether no leader has added anything to this log.
pub(super) fn has_only_first_entry(log: &Log) -> bool {
    log.last().index <= LogIndex::new(1) && log.last().index <= log.configured_at().index
}

/// Whether a member may take the entries of another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum FoundingMatch {
    Same,
    Other,
    /// The other log belonged to no founding yet.
    Unknown,
}

/// One side of a comparison of foundings.
struct ComparedLog<'a> {
    node: NodeId,
    /// The disk of the log, unless it has joined the group.
    founder_disk: Option<DirectoryId>,
    origin: &'a LogOrigin,
    voters: &'a BTreeMap<NodeId, Option<DirectoryId>>,
}

fn compare(ours: &ComparedLog<'_>, theirs: &ComparedLog<'_>) -> FoundingMatch {
    use LogOrigin::{Blank, Initial, Named, Unnamed};
    // A disk that has never joined has had only one group with this id. Any other may have rejoined another founding since it
    // was recorded.
    let has_lost_name = |name: &BTreeSet<DirectoryId>, named: &ComparedLog<'_>, unnamed: &ComparedLog<'_>| {
        name.iter().chain(named.voters.values().flatten()).any(|disk| unnamed.founder_disk == Some(*disk))
    };
    let is_same = match (ours.origin, theirs.origin) {
        (Unnamed | Named(..), Initial) if began_otherwise(ours, theirs) => false,
        (_, Blank) | (Unnamed | Named(..), Initial) => return FoundingMatch::Unknown,
        (Initial, _) => !began_otherwise(theirs, ours),
        (Blank, _) | (Unnamed, Unnamed) => true,
        (Named(our_name, _), Named(their_name, _)) => !our_name.is_disjoint(their_name),
        (Named(name, notes), Unnamed) => notes.was_dropped || has_lost_name(name, ours, theirs),
        (Unnamed, Named(name, notes)) => notes.was_dropped || has_lost_name(name, theirs, ours),
    };
    if is_same { FoundingMatch::Same } else { FoundingMatch::Other }
}

/// Returns whether `log` is known to begin with other voters than `initial`, which has only its first entry.
fn began_otherwise(log: &ComparedLog<'_>, initial: &ComparedLog<'_>) -> bool {
    match log.origin {
        LogOrigin::Blank => false,
        LogOrigin::Initial => log.voters != initial.voters,
        LogOrigin::Named(_, notes) => {
            notes.first_voters.is_some_and(|hash| hash != hash_of(initial.voters.keys().map(|id| id.get())))
        }
        // A voter without a record is a first voter.
        LogOrigin::Unnamed => {
            let is_unknown =
                |(id, disk): (&NodeId, &Option<DirectoryId>)| disk.is_none() && !initial.voters.contains_key(id);
            log.voters.get(&initial.node) == Some(&None) && log.voters.iter().any(is_unknown)
        }
    }
}

fn recorded_voters(configuration: &Configuration) -> BTreeMap<NodeId, Option<DirectoryId>> {
    configuration.voter_sets().flatten().map(|id| (*id, configuration.directories.get(id).copied())).collect()
}

impl Identities {
    /// Returns this member's introduction to the server `to`.
    pub(crate) fn introduction(
        &self,
        to: NodeId,
        log: &Log,
        term: Term,
        may_vote: bool,
        has_campaigned: bool,
    ) -> Introduction {
        let configuration = log.configuration();
        Introduction {
            origin: self.origin.clone(),
            voters: recorded_voters(self.proposed_founding(term).unwrap_or(configuration)),
            // The other host may know an earlier disk of this node, and says so when it is met.
            is_founder: may_vote && !self.has_joined && self.present_disk(to).is_some(),
            receiver_disk: if configuration.is_voter(to) { self.disk_of_voter(to, configuration) } else { None },
            campaigned_in: has_campaigned.then_some(term),
            vote: self.vote,
            searches_group: self.searches_group && self.proposed_founding(term).is_some(),
            first_entry: self.has_only_named_first_entry(log).then(|| configuration.clone()),
        }
    }

    /// Returns whether the other members need this member's introduction before they count its messages.
    pub(crate) fn is_introduction_needed(&self, log: &Log, term: Term, has_campaigned: bool) -> bool {
        let latest = log.configuration();
        let is_unrecorded = latest.is_voter(self.id) && !latest.directories.contains_key(&self.id);
        self.uses_introductions
            && (is_unrecorded || (has_campaigned && self.compares_foundings) || self.awaits_first_election(log, term))
    }

    /// Returns whether a candidate needs this member's introduction before it counts the vote of `term`.
    pub(crate) fn must_confirm_vote(&self, term: Term) -> bool {
        self.vote.is_some_and(|(voted_in, _)| voted_in == term)
    }

    /// Keeps the introduction of the present disk of `from`. Call [`follow_log`](Self::follow_log) afterwards.
    pub(crate) fn keep_introduction(&mut self, from: NodeId, introduction: Box<Introduction>) {
        let peer = self.peer_mut(from);
        peer.campaigned_in = introduction.campaigned_in;
        peer.introduction = Some(introduction);
    }

    /// Judges all introductions again, after one of them or the log's configurations have changed. `installing` is the
    /// configuration of a snapshot that is about to replace the log.
    pub(crate) fn follow_log(&mut self, log: &Log, installing: Option<&Configuration>) {
        if !self.uses_introductions {
            return;
        }
        self.origin = LogOrigin::of(log, installing);
        let voters = &recorded_voters(log.configuration());
        let ours = ComparedLog {
            node: self.id,
            founder_disk: if self.has_joined { None } else { self.disk },
            origin: &self.origin,
            voters,
        };
        for peer in &mut self.peers {
            let Some(Introduction { origin, voters, is_founder, .. }) = peer.introduction.as_deref() else { continue };
            let founder_disk = if *is_founder { peer.disk } else { None };
            peer.founding = compare(&ours, &ComparedLog { node: peer.id, founder_disk, origin, voters });
            // A log without a founding cannot tell whether the peer has founded this group or an earlier one.
            let may_be_foreign =
                peer.founding == FoundingMatch::Other || (origin.has_founding() && !ours.origin.has_founding());
            if *is_founder && !(may_be_foreign && self.compares_foundings) && ours.voters.get(&peer.id) == Some(&None) {
                peer.founder = peer.founder.or(peer.disk);
            }
        }
    }

    /// Returns whether `configuration` names another founding than this member's log.
    pub(super) fn is_of_other_founding(&self, configuration: &Configuration) -> bool {
        let LogOrigin::Named(name, _) = &self.origin else { return false };
        self.compares_foundings
            && configuration.founding().next().is_some()
            && !configuration.founding().any(|id| name.contains(&id))
    }

    /// Returns whether `id` is no voter with a known disk, and has not said to which founding it belongs.
    pub(crate) fn is_stranger(&self, id: NodeId, configuration: &Configuration) -> bool {
        let is_known = |peer: &super::KnownPeer| peer.introduction.is_some();
        let is_counted = || configuration.is_voter(id) && self.check_disk(id, configuration).is_ok();
        self.compares_foundings && !self.peer(id).is_some_and(is_known) && !is_counted()
    }

    /// Returns whether this member has no log to say so, but its leader has given its node a vote that is not this disk's.
    pub(crate) fn lacks_vote_at(&self, leader: NodeId) -> bool {
        let Some(theirs) = self.peer(leader).and_then(|peer| peer.introduction.as_ref()) else { return false };
        !self.origin.has_founding()
            && theirs.voters.contains_key(&self.id)
            && theirs.receiver_disk.map_or(self.has_joined, |disk| self.disk != Some(disk))
    }

    /// Returns whether the present disk of `id` has said that it is no founder.
    pub(crate) fn denies_founding(&self, id: NodeId) -> bool {
        self.peer(id).and_then(|peer| peer.introduction.as_ref()).is_some_and(|theirs| !theirs.is_founder)
    }
}
