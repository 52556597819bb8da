//! Changes of the membership that check who is present: they keep the majority, replace only voters that are gone, and
//! end.
//!
//! Three voters and a spare server run the production core and [`Autopilot`]. Each step is one second, which begins with
//! at most one fault or request. Within it, all messages between running servers arrive. At first the spare answers but
//! gets no entries.

use std::time::Duration;

use raft_actor_core::{Autopilot, AutopilotRules, ChangeOrigin, Configuration, Message, NodeId, Role, WaitingServer};

use super::{System, require};
use crate::cluster::{Bounds, Event, LiveCluster, NodeSet, Packet, node};
use crate::search::{self, Replay, Violation, Witnesses};

const SERVERS: usize = 4;
const SPARE: usize = 3;
const BOUNDS: Bounds = Bounds {
    servers: SERVERS,
    begins_with_leader: true,
    has_slow_disks: false,
    knows_disks: true,
    checks_presence: true,
    ..Bounds::SMALLEST
};
const REPLACES_AFTER_SECONDS: u8 = 2;
/// How long a change may wait for a server that makes no progress: the ten seconds of a first attempt, and three checks.
const WAITING_SECONDS_MAX: u8 = 13;

#[derive(Clone)]
pub(crate) struct AutomaticMembership {
    cluster: LiveCluster,
    world: World,
}

/// Everything but the cores.
#[derive(Clone, Hash)]
struct World {
    autopilots: [Autopilot; SERVERS],
    seconds_left: u8,
    faults_left: u8,
    /// For how many seconds each server has been cut off, or else running, including this one.
    is_up: [bool; SERVERS],
    unchanged_seconds: [u8; SERVERS],
    is_spare_slow: bool,
    /// The voter that the operator has asked to remove.
    unwanted: Option<NodeId>,
    /// For how many seconds an automatic change has waited under one leader.
    waiting_seconds: u8,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Nothing,
    /// The server is cut off, or returns.
    Toggle(usize),
    SpareCatchesUp,
    /// The operator asks the leader to remove a voter.
    Remove(usize),
    /// No further faults happen, for so long that every change has to end.
    Finish,
}

impl AutomaticMembership {
    pub(crate) fn new(seconds: u8, faults: u8) -> Self {
        let replaces_after = Some(Duration::from_secs(REPLACES_AFTER_SECONDS.into()));
        let world = World {
            autopilots: [(); SERVERS].map(|()| Autopilot::new(AutopilotRules { adds_servers: false, replaces_after })),
            seconds_left: seconds + 1,
            faults_left: faults,
            is_up: [true; SERVERS],
            unchanged_seconds: [0; SERVERS],
            is_spare_slow: true,
            unwanted: None,
            waiting_seconds: 0,
        };
        Self { cluster: LiveCluster::start(&BOUNDS, false), world }
    }

    fn leader(&self) -> Option<usize> {
        let leaders = (0..SERVERS).filter(|me| self.cluster.raft(*me).role() == Role::Leader);
        leaders.max_by_key(|me| self.cluster.raft(*me).term())
    }

    /// Lets an event happen with all its consequences, and checks the changes of the voters that it causes.
    fn run(&mut self, me: usize, event: Event, witnesses: &Witnesses) -> Result<(), Violation> {
        let before = self.cluster.raft(me).log().last().index;
        let World { is_up, is_spare_slow, .. } = &self.world;
        let carries_entries = |message: &Message| matches!(message, Message::AppendEntries(m) if !m.entries.is_empty());
        let arrives = |Packet { from, to, message, .. }: &Packet| {
            let are_up = [from, to].iter().all(|id| is_up[id.get() as usize - 1]);
            are_up && !(*is_spare_slow && *to == node(SPARE) && carries_entries(message))
        };
        self.cluster.take(me, event)?;
        self.cluster.settle(arrives)?;
        let raft = self.cluster.raft(me);
        let own = |index| raft.log().term_at(index) == Some(raft.term()) && raft.leader() == Some(node(me));
        let appended = raft.log().configurations(before.next(), raft.log().last().index);
        let mut joint = appended.filter(|(index, configuration)| own(*index) && configuration.is_joint());
        joint.try_for_each(|(_, joint)| self.world.check_joint_configuration(joint, witnesses))
    }

    fn second(&mut self, witnesses: &Witnesses) -> Result<(), Violation> {
        self.world
            .unchanged_seconds
            .iter_mut()
            .for_each(|seconds| *seconds = (*seconds + 1).min(REPLACES_AFTER_SECONDS));
        (0..SERVERS).chain(0..SERVERS).try_for_each(|me| self.run(me, Event::Tick, witnesses))?;
        let Some(me) = self.leader() else {
            self.world.waiting_seconds = 0;
            return Ok(());
        };
        let raft = self.cluster.raft(me);
        let spare = WaitingServer { id: node(SPARE), address: "a".to_owned() };
        let waiting = Vec::from_iter(self.world.is_up[SPARE].then_some(spare));
        let configuration = raft.log().configuration().clone();
        let is_waiting = configuration.wish.is_some() && raft.commit() >= raft.log().configured_at().index;
        self.world.waiting_seconds = if is_waiting { self.world.waiting_seconds + 1 } else { 0 };
        require(self.world.waiting_seconds <= WAITING_SECONDS_MAX, "changes_end", "every automatic change ends")?;
        let Some(wanted) = self.world.autopilots[me].poll(raft, &waiting, self.cluster.now(me)) else { return Ok(()) };
        for leaving in configuration.voters.difference(&wanted.voters) {
            let is_gone = self.world.has_been(*leaving, false, REPLACES_AFTER_SECONDS - 1);
            require(is_gone, "replaced_voters_are_gone", "replace only a voter that has been silent for long")?;
        }
        if is_waiting && wanted.voters == configuration.voters {
            witnesses.add("a replacement is called off");
        }
        let voters = NodeSet::of(&wanted.voters.iter().map(|id| id.get()).collect::<Vec<_>>());
        self.run(me, Event::Change { voters, is_automatic: true }, witnesses)
    }

    /// Requests a removal as a node does: after a check of the voters, for which a read sends heartbeats.
    fn remove(&mut self, voter: NodeId, witnesses: &Witnesses) -> Result<bool, Violation> {
        let Some(me) = self.leader().filter(|me| self.cluster.raft(*me).log().configuration().is_settled()) else {
            return Ok(false);
        };
        let check = self.cluster.raft(me).begin_presence_check(self.cluster.now(me)).expect("it leads");
        self.run(me, Event::Read(0), witnesses)?;
        let raft = self.cluster.raft(me);
        let configuration = raft.log().configuration();
        let presence = raft.presence(&check, check.deadline());
        let voters = configuration.voters.iter().copied().filter(|id| *id != voter).collect();
        if presence.and_then(|found| found.allows_change(configuration, &voters, ChangeOrigin::Operator))
            == Some(Ok(()))
        {
            self.world.unwanted = Some(voter);
            self.run(me, Event::change(NodeSet::of(&voters.iter().map(|id| id.get()).collect::<Vec<_>>())), witnesses)?;
        } else {
            witnesses.add("a removal is refused");
        }
        Ok(true)
    }
}

impl World {
    /// Returns whether a server has been running, or cut off, for at least this many seconds.
    fn has_been(&self, id: NodeId, is_up: bool, seconds: u8) -> bool {
        let me = id.get() as usize - 1;
        self.is_up[me] == is_up && self.unchanged_seconds[me] >= seconds
    }

    /// A check takes a second, so what a server has done only since the last one does not count against the leader.
    fn check_joint_configuration(&self, joint: &Configuration, witnesses: &Witnesses) -> Result<(), Violation> {
        for voters in joint.voter_sets() {
            let present = voters.iter().filter(|id| !self.has_been(**id, false, 2)).count();
            require(
                present * 2 > voters.len(),
                "changes_keep_the_majority",
                "change voters only if a majority is left",
            )?;
        }
        for leaving in joint.voters_outgoing.difference(&joint.voters).filter(|id| self.unwanted != Some(**id)) {
            require(
                !self.has_been(*leaving, true, 2),
                "replaced_voters_are_gone",
                "replace no voter that has returned",
            )?;
            witnesses.add("a voter is replaced");
        }
        Ok(())
    }
}

impl System for AutomaticMembership {
    type Step = Step;

    fn steps(&self) -> Vec<Step> {
        let faults = [Step::Toggle(1), Step::Toggle(2), Step::Toggle(SPARE), Step::SpareCatchesUp, Step::Remove(1)];
        match self.world.seconds_left {
            0 => Vec::new(),
            1 => vec![Step::Finish],
            _ => faults.into_iter().filter(|_| self.world.faults_left > 0).chain([Step::Nothing]).collect(),
        }
    }

    fn take(&mut self, step: &Step, witnesses: &Witnesses) -> Result<bool, Violation> {
        self.cluster.tell(format!("# The next second: {step:?}"));
        self.world.seconds_left -= 1;
        self.world.faults_left -= u8::from(!matches!(step, Step::Nothing | Step::Finish));
        match *step {
            Step::Nothing => {}
            Step::Toggle(me) => {
                self.world.is_up[me] = !self.world.is_up[me];
                self.world.unchanged_seconds[me] = 0;
            }
            Step::SpareCatchesUp if !std::mem::take(&mut self.world.is_spare_slow) => return Ok(false),
            Step::Remove(voter) if !self.remove(node(voter), witnesses)? => return Ok(false),
            Step::SpareCatchesUp | Step::Remove(_) => {}
            Step::Finish => (0..WAITING_SECONDS_MAX + 2).try_for_each(|_| self.second(witnesses))?,
        }
        self.second(witnesses).map(|()| true)
    }

    fn fingerprint(&self) -> u128 {
        search::fingerprint(&(self.cluster.key(), &self.world))
    }

    fn replay(mut self, steps: &[Step]) -> Replay {
        self.cluster = LiveCluster::start(&BOUNDS, true);
        let violation = steps.iter().find_map(|step| self.take(step, &Witnesses::default()).err());
        self.cluster.into_replay(violation)
    }
}
