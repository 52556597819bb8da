//! One trial: the leader crashes, and the others elect a new one.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raft_actor_core::{
    AppendEntries, Configuration, Effect, Effects, Entries, HardState, Input, Log, LogIndex, LogPosition, Message,
    NodeId, PeerInput, PreVoteReply, Raft, Role, Round, StartState, Term, Time,
};
use rand::rngs::ChaCha8Rng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::experiment::Experiment;

/// Maximum duration of a trial.
pub const CAP: Duration = Duration::from_secs(30);

/// The leader that crashes. Only its last heartbeat matters, so the trial contains no consensus core for it.
const LEADER: NodeId = NodeId::new(1);
const SURVIVORS: [u64; 4] = [2, 3, 4, 5];
const TERM: Term = Term::new(1);

/// The travel times of messages. Each message draws its own, up to a fifth more or less than the mean.
#[derive(Debug, Clone, Copy)]
pub struct NetworkDelays {
    /// The mean travel time of a request. It also applies to the heartbeat and to the notice that a connection was
    /// closed.
    pub request: Duration,
    /// The mean travel time of a reply.
    pub reply: Duration,
}

impl NetworkDelays {
    /// Creates a network with this broadcast time (§5.6). `request_percent` of it passes before the requests arrive.
    pub fn new(broadcast: Duration, request_percent: u64) -> Self {
        // The broadcast time is the round trip to the slowest of four servers, which takes about a tenth longer than
        // the mean.
        let round_trip_us = u64::try_from(broadcast.as_micros()).unwrap_or(u64::MAX / 1000) * 10 / 11;
        let request = Duration::from_micros(round_trip_us * request_percent.min(100) / 100);
        Self { request, reply: Duration::from_micros(round_trip_us) - request }
    }
}

/// Returns how long the survivors have no leader, or `None` if it takes longer than [`CAP`].
///
/// The leader sends a last heartbeat to all members at the same time, and crashes before the next one is due. All logs
/// have different lengths, so that two of the four survivors cannot be elected. Both is as in the paper, which aims for
/// split votes. Disks take no time.
pub fn trial(line: &Experiment, network: &NetworkDelays, seed: u64) -> Option<Duration> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let heartbeat_us = line.timeouts_ms.0 * 1000 / 2;
    let crash = Time::from_micros(rng.random_range(0..heartbeat_us));
    let preferred = NodeId::from(SURVIVORS[rng.random_range(0..SURVIVORS.len())]);
    let mut lengths = [1, 2, 3, 4];
    lengths.shuffle(&mut rng);

    let mut cluster =
        Cluster { line: *line, network: *network, rng, servers: BTreeMap::new(), queue: BTreeMap::new(), queued: 0 };
    for (id, length) in SURVIVORS.map(NodeId::from).into_iter().zip(lengths) {
        cluster.start_server(id, length, id == preferred, crash);
    }
    let until = crash.after(CAP);
    loop {
        let (now, id, input) = cluster.next_event();
        if now > until {
            return None;
        }
        if cluster.step(now, id, input) {
            return Some(now.since(crash));
        }
    }
}

struct Cluster {
    line: Experiment,
    network: NetworkDelays,
    rng: ChaCha8Rng,
    servers: BTreeMap<NodeId, Raft>,
    /// Messages and notices by the time of their arrival. Simultaneous ones arrive in the order in which they were
    /// sent.
    queue: BTreeMap<(Time, u64), (NodeId, Input)>,
    queued: u64,
}

impl Cluster {
    /// Starts a server that has `length` entries in its log, and lets it hear the leader for the last time.
    fn start_server(&mut self, id: NodeId, length: u64, is_preferred: bool, crash: Time) {
        let voters = (1..=5).map(|n| (NodeId::from(n), String::new()));
        let mut log = Log::new(LogPosition::ZERO, Configuration::of_voters(voters));
        for index in 1..=length {
            log.push_metadata(LogPosition::new(TERM, LogIndex::new(index)), 1, None);
        }
        let heartbeat = AppendEntries {
            term: TERM,
            prev: log.last(),
            entries: Entries::new(),
            commit: LogIndex::ZERO,
            round: Round::ZERO,
            rest: false,
            repair: None,
        };
        let arrival = Time::ZERO.after(self.random_delay(self.network.request));
        let raft = Raft::new(StartState {
            id,
            settings: self.line.settings(is_preferred),
            hard_state: HardState { term: TERM, vote: None, damage: None },
            log,
            snapshot: None,
            applied: LogIndex::ZERO,
            suffrage: true,
            directory: None,
            seed: self.rng.random(),
            now: arrival,
        });
        self.servers.insert(id, raft);
        self.step(arrival, id, Input::Received { from: LEADER, message: Message::AppendEntries(heartbeat) });
        if self.line.variant.notifies_of_crash() {
            // The end of a connection arrives after everything that was sent over it.
            let told = crash.after(self.random_delay(self.network.request)).max(arrival);
            self.enqueue(told, id, Input::Peer(PeerInput::PeerProcessEnded(LEADER)));
        }
    }

    /// Returns the next event, its time, and the server that it concerns.
    fn next_event(&mut self) -> (Time, NodeId, Input) {
        let deadlines = self.servers.values().map(|raft| (raft.next_deadline(), raft.id()));
        let (deadline, id) = deadlines.min().expect("there are survivors");
        match self.queue.first_entry() {
            Some(first) if first.key().0 <= deadline => {
                let ((now, _), (id, input)) = first.remove_entry();
                (now, id, input)
            }
            Some(_) | None => (deadline, id, Input::Deadline),
        }
    }

    /// Processes an event. Returns whether the server becomes the leader.
    fn step(&mut self, now: Time, id: NodeId, input: Input) -> bool {
        let mut inputs = VecDeque::from([input]);
        let mut is_elected = false;
        while let Some(input) = inputs.pop_front() {
            let mut effects = Effects::new();
            self.servers.get_mut(&id).expect("a survivor").step(now, input, &mut effects);
            for effect in effects.drain() {
                match effect {
                    Effect::Persist { seq, .. } => inputs.push_back(Input::Persisted(seq)),
                    Effect::Send { to, message } => inputs.extend(self.send(now, id, to, message)),
                    Effect::RoleChanged { role, .. } => is_elected |= role == Role::Leader,
                    Effect::Halt { violation } => panic!("server {id} is broken: {violation}"),
                    // These effects do not matter, because there are no clients and the trial ends with the election.
                    Effect::Replicate(_)
                    | Effect::Apply { .. }
                    | Effect::TakeSnapshot
                    | Effect::SendSnapshot(_)
                    | Effect::InstallSnapshot(_)
                    | Effect::DropSnapshot { .. }
                    | Effect::Proposed { .. }
                    | Effect::MembershipChange { .. }
                    | Effect::Transfer { .. }
                    | Effect::ReadReady { .. }
                    | Effect::ReadRefused { .. } => {}
                }
            }
        }
        is_elected
    }

    /// Sends a message. If it is answered at once, returns the answer.
    ///
    /// The core always begins with a pre-vote. For elections as in the paper, all servers grant pre-votes without
    /// checking them, and no time passes. So a candidate enters its term when its timeout expires, and nothing else
    /// changes.
    fn send(&mut self, now: Time, from: NodeId, to: NodeId, message: Message) -> Option<Input> {
        let mean = match &message {
            Message::PreVote(request) if !self.line.variant.pre_votes() => {
                let reply = PreVoteReply { term: request.term, granted: true };
                return Some(Input::Received { from: to, message: Message::PreVoteReply(reply) });
            }
            Message::PreVote(_)
            | Message::RequestVote(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
            | Message::TimeoutNow(_) => self.network.request,
            Message::PreVoteReply(_) | Message::RequestVoteReply(_) | Message::AppendEntriesReply(_) => {
                self.network.reply
            }
        };
        if to != LEADER {
            let arrival = now.after(self.random_delay(mean));
            self.enqueue(arrival, to, Input::Received { from, message });
        }
        None
    }

    fn enqueue(&mut self, at: Time, to: NodeId, input: Input) {
        self.queue.insert((at, self.queued), (to, input));
        self.queued += 1;
    }

    fn random_delay(&mut self, mean: Duration) -> Duration {
        mean.mul_f64(self.rng.random_range(0.8..1.2))
    }
}
