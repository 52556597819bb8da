//! Decides whose messages count. These are pure functions.
//!
//! **The invariant: a message counts only if the pair (node, disk) that sent it is a voter in the receiver's
//! configuration, and both belong to the same founding of the group.** [`Identities::judge`] checks it for every message.
//! Each pair is then a server that never forgets, all logs descend from one first entry, and the paper's proof applies.
//!
//! # The disk
//!
//! A configuration gives each voter's vote to one disk: the one that it [records](Configuration::directories), or else
//! the *founder*, which has written the group's first entry itself. A founder says so in its [`Introduction`], and the
//! leader then records it. A disk that has joined never says so. To have met a disk gives it nothing.
//!
//! - A vote passes to another disk only by a removal and a promotion, which records the disk that has caught up. To Raft,
//!   one server has left and another has come (§6). The record of a founder changes no majority, because it names the disk
//!   that had the vote already.
//! - Only replies count towards an election, a commit, a read or a lease, and a reply of another disk is dropped. A learner
//!   may have any disk, because no majority includes it.
//! - Requests of another disk are served, because the receiver's configuration may be outdated (dissertation 4.1). The
//!   sender has applied the rule to its own vote: a member neither votes nor campaigns while another disk has its vote.
//! - A reply is addressed to a node, so it may reach another disk than the one that has asked. Therefore a vote counts only
//!   if the voter's introduction names the candidate's disk. A term then has one leader, to which all acknowledgements belong.
//!
//! This needs one founder for each node. [`founding`] says how a group ensures that.
//!
//! # The founding
//!
//! Two entries with the same index and term are equal (§5.3) only within one founding. So a member serves a candidate or
//! a leader only after that has introduced itself, for the term of the request, with the same founding ([`introduction`]).
//!
//! - A disk campaigns at most once in a term, even if it destroys its member and rejoins (`rejoin`). So disk and term
//!   determine the founding, however late or often an introduction or a request arrives.
//! - The sender of a reply has compared the foundings for the request. A PreVote needs no comparison: it changes nothing.
//! - A member without entries gets the founding of the first entries that it stores.
//!
//! An old identity file may name a founder's disk, which then counts like one that has introduced itself
//! ([`IdentityInput::DiskBound`](crate::IdentityInput::DiskBound)).

mod founding;
mod introduction;

use std::collections::BTreeSet;

use smallvec::SmallVec;

use crate::{Configuration, DirectoryId, Log, Message, NodeId, PreVote, RequestVote, Term};
pub use introduction::Introduction;
use introduction::{FoundingMatch, LogOrigin};

/// The term of a group's first election. No node can have a second disk in the group before it.
const FIRST_ELECTION: Term = Term::new(2);

/// How a member that exchanges [introductions](Introduction) begins; see
/// [`Raft::with_introductions`](crate::Raft::with_introductions).
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub struct IntroductionRules {
    /// Set if the transport connects only members of one founding, so that the member need not compare foundings.
    pub trusts_founding: bool,
    /// The first configuration, if a member without entries should found the group once all its voters agree. Do not set
    /// it for a member that rejoins, or whose log was damaged.
    pub founds: Option<Configuration>,
    /// The founders of the group that a member without entries should enter. Default: the voters of `founds`, or else any.
    /// If they are a majority of the voters in the first entry, the first election does not wait for the other voters.
    pub expected_founders: BTreeSet<NodeId>,
    /// Set if the group may exist on other nodes than its founders. It is then founded only once the driver of one founder has
    /// reported [`IdentityInput::GroupIsNew`](crate::IdentityInput::GroupIsNew).
    pub searches_group: bool,
}

/// The reason why the messages of a server do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SenderObjection {
    /// Another disk has the vote of its node.
    OtherDisk,
    /// Its log belongs to another founding of the group.
    OtherFounding,
    /// It may count once its next [`Introduction`] has arrived.
    NeedsIntroduction,
}

/// What a member knows about another server.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct KnownPeer {
    id: NodeId,
    /// The disk from which its messages come at present.
    disk: Option<DirectoryId>,
    /// The disk that has its vote as long as no configuration records one.
    founder: Option<DirectoryId>,
    /// The last introduction from `disk`. The next two fields follow from it.
    introduction: Option<Box<Introduction>>,
    founding: FoundingMatch,
    campaigned_in: Option<Term>,
}

impl KnownPeer {
    fn forget_introduction(&mut self) {
        self.introduction = None;
        self.founding = FoundingMatch::Unknown;
        self.campaigned_in = None;
    }
}

/// The disks and the foundings of a member and of the servers that it has heard from.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Identities {
    id: NodeId,
    disk: Option<DirectoryId>,
    /// Whether this member's disk has joined the group, so that it is no founder.
    pub(crate) has_joined: bool,
    /// Whether this member's node is known to have had another disk.
    pub(crate) replaces_disk: bool,
    /// Without introductions, a voter that is neither recorded nor bound counts with any disk.
    uses_introductions: bool,
    compares_foundings: bool,
    founds: Option<Box<Configuration>>,
    expected_founders: BTreeSet<NodeId>,
    /// Whether this member's driver has yet to find out that no other node has the group.
    pub(crate) searches_group: bool,
    origin: LogOrigin,
    /// The term of the last vote that this member has given since its start, and the disk that has got it.
    vote: Option<(Term, DirectoryId)>,
    /// By ascending id.
    peers: SmallVec<[KnownPeer; 2]>,
}

impl Identities {
    pub(crate) fn new(id: NodeId, disk: Option<DirectoryId>) -> Self {
        Self {
            id,
            disk,
            has_joined: false,
            replaces_disk: false,
            uses_introductions: false,
            compares_foundings: false,
            founds: None,
            expected_founders: BTreeSet::new(),
            searches_group: false,
            origin: LogOrigin::Blank,
            vote: None,
            peers: SmallVec::new(),
        }
    }

    pub(crate) fn use_introductions(&mut self, rules: IntroductionRules) {
        self.uses_introductions = self.disk.is_some();
        self.compares_foundings = self.uses_introductions && !rules.trusts_founding;
        self.founds = rules.founds.filter(|first| first.voters.contains(&self.id)).map(Box::new);
        self.expected_founders = self.founds.as_ref().map_or(rules.expected_founders, |first| first.voters.clone());
        self.searches_group = rules.searches_group;
    }

    /// Checks the invariant for a message from the disk with which `from` was last met.
    pub(crate) fn judge(&self, from: NodeId, message: &Message, log: &Log) -> Result<(), SenderObjection> {
        let configuration = log.configuration();
        match message {
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) | Message::AppendEntriesReply(_) => {
                self.judge_reply(from, configuration)?;
                self.check_addressee(from, message, log)
            }
            // The candidate counts its own vote, and its log cannot hold a configuration that gives its disk one.
            Message::PreVote(PreVote { last, .. }) | Message::RequestVote(RequestVote { last, .. })
                if *last <= log.last() && self.is_replaced(from, configuration) =>
            {
                Err(SenderObjection::OtherDisk)
            }
            Message::PreVote(_) => self.check_founding(from, None),
            // A transfer takes long, so another disk may have been met since. But a snapshot names its founding itself.
            Message::InstallSnapshot(install) if self.is_of_other_founding(&install.snapshot.configuration) => {
                Err(SenderObjection::OtherFounding)
            }
            Message::RequestVote(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_) => self.check_founding(from, Some(message.term())),
        }
    }

    /// Checks the invariant for a reply, or for a follower's notice.
    pub(crate) fn judge_reply(&self, from: NodeId, configuration: &Configuration) -> Result<(), SenderObjection> {
        self.check_founding(from, None)?;
        self.check_disk(from, configuration)
    }

    /// The first half of the invariant: if `id` is a voter, its present disk must have that vote.
    pub(crate) fn check_disk(&self, id: NodeId, configuration: &Configuration) -> Result<(), SenderObjection> {
        match self.disk_of_voter(id, configuration) {
            Some(disk) if self.present_disk(id) == Some(disk) => Ok(()),
            _ if !configuration.is_voter(id) => Ok(()),
            Some(_) => Err(SenderObjection::OtherDisk),
            None if self.uses_introductions => Err(SenderObjection::NeedsIntroduction),
            None => Ok(()),
        }
    }

    /// The second half of the invariant. `campaigned_in` is the term in which `id` acts as a candidate or a leader.
    pub(crate) fn check_founding(&self, id: NodeId, campaigned_in: Option<Term>) -> Result<(), SenderObjection> {
        if !self.compares_foundings {
            return Ok(());
        }
        match self.peer(id) {
            Some(peer) if peer.founding == FoundingMatch::Other => Err(SenderObjection::OtherFounding),
            _ if self.origin == LogOrigin::Blank && campaigned_in.is_some() && !self.may_join(id) => {
                Err(SenderObjection::NeedsIntroduction)
            }
            Some(peer) if peer.founding == FoundingMatch::Same && peer.campaigned_in == campaigned_in => Ok(()),
            _ if campaigned_in.is_none() || self.origin == LogOrigin::Blank => Ok(()),
            _ => Err(SenderObjection::NeedsIntroduction),
        }
    }

    /// Checks that a reply is not meant for another disk of this member's node.
    fn check_addressee(&self, from: NodeId, reply: &Message, log: &Log) -> Result<(), SenderObjection> {
        if !self.uses_introductions {
            return Ok(());
        }
        let shows = |proof: &dyn Fn(&KnownPeer) -> bool| match self.peer(from) {
            Some(peer) if proof(peer) => Ok(()),
            Some(_) | None => Err(SenderObjection::NeedsIntroduction),
        };
        // The term of a reply from another founding would end the wait for the other founders.
        if self.has_only_named_first_entry(log) {
            shows(&|peer| peer.founding == FoundingMatch::Same)?;
        }
        if matches!(reply, Message::RequestVoteReply(vote) if vote.granted && vote.term > FIRST_ELECTION) {
            let own = self.disk.map(|disk| (reply.term(), disk));
            shows(&|peer| peer.introduction.as_ref().is_some_and(|theirs| theirs.vote == own))?;
        }
        Ok(())
    }

    /// Notes that this member gives its vote of `term` to the present disk of `candidate`.
    pub(crate) fn note_vote(&mut self, term: Term, candidate: NodeId) {
        let is_checked = self.uses_introductions && term > FIRST_ELECTION && candidate != self.id;
        self.vote = if is_checked { self.present_disk(candidate).map(|disk| (term, disk)) } else { None };
    }

    /// Returns whether leaders of several foundings may reach this member, and it has the entries of none.
    pub(crate) fn may_enter_any_founding(&self) -> bool {
        self.compares_foundings && self.origin == LogOrigin::Blank
    }

    /// Applies the first half to this member itself: returns whether its node has a vote that is not this disk's.
    pub(crate) fn lacks_own_vote(&self, configuration: &Configuration) -> bool {
        configuration.is_voter(self.id)
            && match configuration.directories.get(&self.id) {
                Some(recorded) => self.disk != Some(*recorded),
                None => self.has_joined || self.may_found_again(configuration),
            }
    }

    /// Returns whether this disk has joined, and `configuration` leaves its node's vote to a founder.
    pub(crate) fn has_vote_of_founder(&self, configuration: &Configuration) -> bool {
        self.has_joined && configuration.is_voter(self.id) && !configuration.directories.contains_key(&self.id)
    }

    /// Returns whether `id` is a voter that was met with another disk. Always `false` if the driver neither binds disks nor
    /// passes introductions: it then relies on a new disk never founding the group.
    pub(crate) fn is_replaced(&self, id: NodeId, configuration: &Configuration) -> bool {
        self.peer(id).is_some_and(|peer| peer.disk.is_some() && (self.uses_introductions || peer.founder.is_some()))
            && self.check_disk(id, configuration) == Err(SenderObjection::OtherDisk)
    }

    /// Returns whether a leader may send entries to `id`. With entries, a disk that has founded the group again by mistake
    /// could win an election with a vote that it was never given.
    pub(crate) fn may_get_entries(&self, id: NodeId, configuration: &Configuration) -> bool {
        !self.is_replaced(id, configuration)
            && self.check_disk(id, configuration) != Err(SenderObjection::NeedsIntroduction)
            && self.check_founding(id, None).is_ok()
    }

    fn disk_of_voter(&self, id: NodeId, configuration: &Configuration) -> Option<DirectoryId> {
        configuration.directories.get(&id).copied().or_else(|| self.peer(id)?.founder)
    }

    /// Returns the disk from which the messages of `id` come at present.
    pub(crate) fn present_disk(&self, id: NodeId) -> Option<DirectoryId> {
        if id == self.id { self.disk } else { self.peer(id)?.disk }
    }

    fn peer(&self, id: NodeId) -> Option<&KnownPeer> {
        self.peers.iter().find(|peer| peer.id == id)
    }

    fn peer_mut(&mut self, id: NodeId) -> &mut KnownPeer {
        let at = self.peers.binary_search_by_key(&id, |peer| peer.id).unwrap_or_else(|at| {
            let (disk, founder, introduction, campaigned_in) = Default::default();
            let founding = FoundingMatch::Unknown;
            self.peers.insert(at, KnownPeer { id, disk, founder, introduction, founding, campaigned_in });
            at
        });
        &mut self.peers[at]
    }

    /// Notes the disk from which the next messages of `id` come. Returns whether the last ones came from another.
    pub(crate) fn meet(&mut self, id: NodeId, disk: DirectoryId) -> bool {
        let peer = self.peer_mut(id);
        let has_changed = peer.disk.replace(disk).is_some_and(|before| before != disk);
        if has_changed {
            peer.forget_introduction();
        }
        has_changed
    }

    /// Takes the host's word for the founder of `id`, unless a founder has introduced itself.
    pub(crate) fn bind(&mut self, id: NodeId, disk: DirectoryId) {
        let keeps_first = self.uses_introductions;
        let founder = &mut self.peer_mut(id).founder;
        if !keeps_first || founder.is_none() {
            *founder = Some(disk);
        }
    }

    /// Records in `configuration` the disks of all voters whose disk is known. A server that gets its vote with this
    /// configuration is recorded with the disk that has caught up, whichever disk it had as a voter before.
    ///
    /// Returns `false` if that leaves a vote to any disk that asks for it. A member without an id for its own disk records
    /// nothing and returns `true`, so that no membership change waits for records.
    pub(crate) fn record(&self, configuration: &mut Configuration) -> bool {
        if self.disk.is_none() {
            return true;
        }
        let mut is_complete = true;
        for &voter in &configuration.voters {
            let is_promoted = configuration.is_joint() && !configuration.voters_outgoing.contains(&voter);
            let takes_present = is_promoted || voter == self.id || !self.uses_introductions;
            let known = if is_promoted { None } else { self.disk_of_voter(voter, configuration) };
            let present = if takes_present { self.present_disk(voter) } else { None };
            let disk = known.or(present);
            is_complete &= disk.is_some() || !takes_present;
            configuration.directories.remove(&voter);
            configuration.directories.extend(disk.map(|disk| (voter, disk)));
        }
        is_complete
    }

    /// Returns `latest` with the records that it lacks, if any: those of founders, and the name of the founding, which a log
    /// may have lost under a leader that knew no foundings.
    pub(crate) fn with_missing_records(&self, latest: &Configuration) -> Option<Configuration> {
        if !self.uses_introductions {
            return None;
        }
        let mut next = latest.clone();
        self.record(&mut next);
        if let LogOrigin::Named(name, notes) = &self.origin
            && next.founding().next().is_none()
        {
            next.name_founding(name.iter().copied());
            next.add_founding_notes(*notes);
        }
        (next != *latest).then(|| next.marked_as_record())
    }
}

#[cfg(test)]
mod tests;
