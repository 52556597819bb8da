//! Checks that a run of real cores is a run of the specification.
//!
//! One [`StepTranslator`] for each server turns the inputs and effects of its core into [`Observation`]s. They name
//! nodes. The [`Refinement`] knows which disk each node has, and lets the specification take the actions.

mod translator;

use std::collections::BTreeMap;

pub use translator::StepTranslator;

use crate::rules::{Action, BrokenRule, Cluster, Index, Log, Position, Read, Server, ServerId, Term, Voters, require};

/// The entry that founders write without a leader.
const FIRST_ENTRY: Position = (1, 1);

/// What a node has done, as far as the specification is concerned.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Observation {
    /// The node has started for the first time on this disk, with this state and this commit index. If its log is not
    /// empty, the cluster was founded with it.
    FirstStart(Server, Index),
    /// The node has started again, with a log that ends here.
    Restart(Position),
    /// The node has lost its disk.
    Wipe,
    /// An action, in which ids are those of nodes. To append in term 0 is to store the first entry as a founder.
    Act(Action),
    /// The read with this id has arrived at the leader of this term.
    ReadArrived(u64, Term),
    /// The read with this id was answered from the state at this index, or refused.
    ReadEnded(u64, Option<Index>),
}

/// What corresponds to a run so far.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Refinement {
    /// The state of the specification.
    pub cluster: Cluster,
    /// The node of each disk that has replaced another. A node's first disk is the server with the node's id, and later
    /// ones count down from the highest id.
    later_disks: BTreeMap<ServerId, u64>,
    /// The reads that wait for an answer, by node and id.
    reads: BTreeMap<(u64, u64), Read>,
}

impl Refinement {
    /// Follows what a node has done.
    ///
    /// # Errors
    /// Returns the rule of the specification that forbids it.
    pub fn observe(&mut self, node: u64, observation: &Observation) -> Result<(), BrokenRule> {
        let me = self.present_disk(node);
        match observation {
            Observation::FirstStart(server, commit) => self.add_server(me, server, *commit)?,
            Observation::Restart(end) => {
                self.reads.retain(|(of, _), _| *of != node);
                let is_as_stored = self.cluster.servers.get(&me).is_some_and(|server| server.log.end() == *end);
                require(is_as_stored, "starts_with_what_is_durable", "start with the log that was stored")?;
            }
            Observation::Wipe => {
                self.reads.retain(|(of, _), _| *of != node);
                let disk = self.later_disks.keys().next().map_or(ServerId::MAX, |latest| latest - 1);
                self.later_disks.insert(disk, node);
            }
            Observation::Act(Action::Append(0, Some(voters))) => self.store_first_entry(node, voters)?,
            Observation::Act(Action::Vote(candidate)) => {
                self.cluster.act(me, &Action::Vote(self.disk_that_campaigned(me, *candidate)))?;
            }
            Observation::Act(Action::Append(term, Some(voters))) => {
                self.cluster.act(me, &Action::Append(*term, Some(self.disks_of_voters(*term, voters))))?;
            }
            Observation::Act(action) => self.cluster.act(me, action)?,
            Observation::ReadArrived(id, term) => {
                self.reads.insert((node, *id), self.cluster.read(*term));
            }
            Observation::ReadEnded(id, index) => match (self.reads.remove(&(node, *id)), index) {
                (Some(read), Some(index)) => self.cluster.act(me, &Action::Answer(read, *index))?,
                (None, Some(_)) => return Err(("reads_are_answered_once", "answer only a read that waits")),
                (_, None) => {}
            },
        }
        Ok(())
    }

    /// Follows the arrival of a read that has begun at another node. `read` describes the time of its beginning.
    pub fn observe_forwarded_read(&mut self, node: u64, id: u64, read: Read) {
        self.reads.insert((node, id), read);
    }

    fn add_server(&mut self, me: ServerId, server: &Server, commit: Index) -> Result<(), BrokenRule> {
        let founding = self.cluster.terms.entry(0).or_default();
        if founding.log == Log::default() {
            founding.log = server.log.clone();
            founding.commit = commit;
        }
        let is_of_founding = founding.log.contains(server.log.end()) && commit <= founding.commit;
        require(is_of_founding, "log_matching", "begin with an empty log, or with that of the founders")?;
        self.cluster.servers.insert(me, server.clone());
        Ok(())
    }

    /// Follows a blank member that founds the cluster, or copies the first entry from another founder.
    fn store_first_entry(&mut self, node: u64, voters: &Voters) -> Result<(), BrokenRule> {
        let log = Log { terms: vec![FIRST_ENTRY.0], configurations: [(FIRST_ENTRY.1, voters.clone())].into() };
        let blank = self.cluster.servers.remove(&self.present_disk(node)).unwrap_or_default();
        require(blank.log.terms.is_empty(), "log_matching", "write the first entry only into an empty log")?;
        // Disks that were lost before they promised anything leave the founder's vote to this one.
        let promises = self.cluster.terms.values().flat_map(|then| then.votes.keys().chain(then.stored.keys()));
        if !promises.copied().any(|disk| self.node_of(disk) == node) {
            self.later_disks.retain(|_, of| *of != node);
        }
        let lost = blank.lost.filter(|lost| FIRST_ENTRY < *lost);
        self.add_server(self.present_disk(node), &Server { log: log.clone(), lost, ..blank }, 0)?;
        let is_same = self.cluster.terms[&0].log.through(FIRST_ENTRY.1) == log;
        require(is_same, "log_matching", "write the same first entry as the other founders")
    }

    fn node_of(&self, disk: ServerId) -> u64 {
        self.later_disks.get(&disk).copied().unwrap_or(disk)
    }

    fn present_disk(&self, node: u64) -> ServerId {
        self.later_disks.iter().find(|(_, of)| **of == node).map_or(node, |(disk, _)| *disk)
    }

    /// A request for a vote may outlive the disk of its candidate.
    fn disk_that_campaigned(&self, voter: ServerId, node: u64) -> ServerId {
        let now = self.cluster.servers.get(&voter).and_then(|voter| self.cluster.terms.get(&voter.term));
        let candidates = now.into_iter().flat_map(|now| &now.candidates);
        let of_node = candidates.filter(|(disk, _)| self.node_of(**disk) == node);
        of_node.max_by_key(|(_, end)| **end).map_or(node, |(disk, _)| *disk)
    }

    /// A node that stays a voter keeps the disk with which it got its vote, even if that is lost. This does not look at
    /// the disks that the core records.
    fn disks_of_voters(&self, term: Term, nodes: &Voters) -> Voters {
        let latest = self.cluster.terms.get(&term).and_then(|now| now.log.configurations.last_key_value());
        let disk_of = |node: &u64| {
            let mut voters = latest.into_iter().flat_map(|(_, voters)| voters).flatten().copied();
            voters.find(|disk| self.node_of(*disk) == *node).unwrap_or_else(|| self.present_disk(*node))
        };
        nodes.iter().map(|set| set.iter().map(disk_of).collect()).collect()
    }
}
