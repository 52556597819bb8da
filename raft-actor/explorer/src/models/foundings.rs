//! The identity of foundings: no disk takes the entries of two clusters, or votes in both.
//!
//! Three hosts run the production admission rules. Nodes 1 and 2 have founded a cluster, and node 3 has joined it. Then
//! disks are wiped, and their hosts start with the same options as before. Cores are left out: any host with entries may
//! act as a leader, and a ghost variable says which cluster its entries belong to.

use raft_actor::internal::explore::ExploredGate;
use raft_actor_core::{Configuration, DirectoryId, LogIndex};

use super::{System, require};
use crate::cluster::node;
use crate::search::{self, Violation, Witnesses};

const HOSTS: usize = 3;
/// The place of the host that joins. The others are founders.
const JOINER: usize = 2;

#[derive(Clone, Hash)]
pub(crate) struct Foundings {
    hosts: [Host; HOSTS],
    /// Whether the first host has a connection that the second one has admitted.
    is_connected: [[bool; HOSTS]; HOSTS],
    clusters: u8,
    wipes_left: u8,
}

#[derive(Clone, Hash)]
struct Host {
    gate: ExploredGate,
    /// The cluster whose entries the disk holds, in the order of their first elections.
    cluster: Option<u8>,
    /// The latest configuration in the log, with its index.
    members: (LogIndex, Configuration),
    disks_used: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Connect {
        from: usize,
        to: usize,
    },
    /// A founder asks the other one for its vote.
    Elect(usize),
    AddJoiner {
        leader: usize,
    },
    Replicate {
        from: usize,
        to: usize,
    },
    /// The hosts from one place to another get empty disks.
    Wipe {
        first: usize,
        last: usize,
    },
}

impl Host {
    fn new(me: usize, disks_used: u64) -> Self {
        let founders = [0, 1].map(|founder| (node(founder), "")).into_iter().filter(|_| me != JOINER);
        let members = (LogIndex::new(u64::from(me != JOINER)), Configuration::of_voters(founders));
        let directory = DirectoryId(node(me).get() * 10 + disks_used);
        let mut gate = ExploredGate::new(node(me), directory, members.1.voters.clone());
        gate.set_members(members.0, &members.1);
        Self { gate, cluster: None, members, disks_used: disks_used + 1 }
    }

    fn set_members(&mut self, members: (LogIndex, Configuration)) {
        self.gate.set_members(members.0, &members.1);
        self.members = members;
    }
}

impl Foundings {
    pub(crate) fn new(wipes: u8) -> Self {
        let hosts = std::array::from_fn(|me| Host::new(me, 0));
        let is_connected = Default::default();
        let mut all = Self { hosts, is_connected, clusters: 0, wipes_left: wipes };
        let connect = |(from, to)| Step::Connect { from, to };
        let replicate = |to| Step::Replicate { from: 0, to };
        let found = [(0, 1), (1, 0), (0, 1)].map(connect).into_iter().chain([Step::Elect(0)]);
        let join = [connect((2, 0)), Step::AddJoiner { leader: 0 }, connect((0, 2)), replicate(1), replicate(2)];
        for step in found.chain(join) {
            assert_eq!(all.take(&step, &Witnesses::default()), Ok(true), "the first cluster fails at {step:?}");
        }
        all
    }

    fn disconnect(&mut self, me: usize) {
        self.is_connected[me] = [false; HOSTS];
        self.is_connected.iter_mut().for_each(|to| to[me] = false);
    }

    /// Returns whether a message reaches the core of its receiver.
    fn reaches_core(&mut self, from: usize, to: usize, is_leader: bool) -> bool {
        self.is_connected[from][to] && self.hosts[to].gate.accepts_message(node(from), is_leader)
    }

    /// Checks that a host which takes part in a cluster has taken part in no other.
    fn enter(&mut self, me: usize, cluster: u8) -> Result<(), Violation> {
        let is_first = *self.hosts[me].cluster.get_or_insert(cluster) == cluster;
        require(is_first, "one_history", "a disk takes entries of one founding only, and votes in no other")
    }
}

impl System for Foundings {
    type Step = Step;

    fn steps(&self) -> Vec<Step> {
        let running = || (0..HOSTS).filter(|me| !self.hosts[*me].gate.has_stopped());
        let wipes = [(0, 0), (1, 1), (0, 1), (JOINER, JOINER)].into_iter().filter(|_| self.wipes_left > 0);
        let mut steps: Vec<_> = wipes.map(|(first, last)| Step::Wipe { first, last }).collect();
        for from in running() {
            let has_entries = self.hosts[from].cluster.is_some();
            for to in running().filter(|to| *to != from) {
                steps.push(Step::Connect { from, to });
                steps.extend((has_entries && self.is_connected[from][to]).then_some(Step::Replicate { from, to }));
                steps.extend((from + to == 1 && self.is_connected[to][from]).then_some(Step::Elect(from)));
            }
            let lacks_joiner = !self.hosts[from].members.1.is_member(node(JOINER));
            steps.extend((has_entries && lacks_joiner).then_some(Step::AddJoiner { leader: from }));
        }
        steps
    }

    fn take(&mut self, step: &Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        match *step {
            Step::Connect { from, to } => {
                let [ours, theirs] = self.hosts.get_disjoint_mut([from, to]).expect("two hosts");
                self.is_connected[from][to] = ours.gate.connect(&mut theirs.gate).is_ok();
                if !self.is_connected[from][to] && ours.cluster.zip(theirs.cluster).is_some_and(|(a, b)| a != b) {
                    witnesses.add("a disk of another founding is refused");
                }
            }
            Step::Elect(me) => {
                let may_vote = self.hosts[..JOINER].iter().all(|founder| founder.gate.may_vote());
                if !may_vote || !self.reaches_core(me, 1 - me, false) {
                    return Ok(false);
                }
                let cluster = self.hosts[me].cluster.or(self.hosts[1 - me].cluster).unwrap_or(self.clusters);
                self.clusters = self.clusters.max(cluster + 1);
                [0, 1].into_iter().try_for_each(|founder| self.enter(founder, cluster))?;
            }
            Step::AddJoiner { leader } => {
                let host = &mut self.hosts[leader];
                let mut members = host.members.1.clone();
                let mut directories = host.gate.directories();
                directories.retain(|id, _| members.voters.contains(id));
                members.learners = [node(JOINER)].into();
                members.directories = directories;
                // A later cluster has the longer log, so that the earlier one's disks take their own for outdated.
                host.set_members((LogIndex::new(2 + u64::from(host.cluster.unwrap_or(0))), members));
            }
            Step::Replicate { from, to } => {
                let Some(cluster) = self.hosts[from].cluster else { return Ok(false) };
                let members = self.hosts[from].members.clone();
                if !members.1.is_member(node(to)) {
                    return Ok(false);
                }
                if self.reaches_core(from, to, true) {
                    self.enter(to, cluster)?;
                    if members.0 > self.hosts[to].members.0 {
                        self.hosts[to].set_members(members);
                    }
                }
            }
            Step::Wipe { first, last } => {
                self.wipes_left -= 1;
                for me in first..=last {
                    self.hosts[me] = Host::new(me, self.hosts[me].disks_used);
                    self.disconnect(me);
                }
            }
        }
        Ok(true)
    }

    fn fingerprint(&self) -> u128 {
        search::fingerprint(self)
    }
}
