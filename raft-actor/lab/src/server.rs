//! A server: the production core with its disk, clock and state machine.

use std::sync::Arc;

use raft_actor_core::{
    Configuration, DirectoryId, Input, LogIndex, LogPosition, Message, NodeId, PeerState, Raft, StartState, Term,
    VoteRefusal,
};

use crate::clients::RequestId;
use crate::clock::Clock;
use crate::disk::{Disk, DiskImage};
use crate::kv_machine::{KvMachine, Snapshot};
use crate::run_config::Settings;
use crate::small_map::SmallMap;

/// An input of the Raft core. If the input is a received message, `message_id` is its number, otherwise 0.
#[derive(Debug, Clone)]
pub(crate) struct CoreInput {
    pub(crate) input: Input,
    pub(crate) message_id: u64,
}

impl From<Input> for CoreInput {
    fn from(input: Input) -> Self {
        Self { input, message_id: 0 }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub(crate) id: NodeId,
    /// The server's Raft core. `None` while the server is stopped.
    pub(crate) core: Option<Box<Raft>>,
    pub(crate) clock: Clock,
    pub(crate) disk: Disk,
    pub(crate) machine: KvMachine,
    /// The configuration before the first entry of the log.
    pub(crate) first: Configuration,
    /// The inputs that wait while the process is suspended. `None` while it is not suspended.
    pub(crate) paused_inputs: Option<Vec<CoreInput>>,
    /// The id of the disk of each server from which this server has received messages since its start.
    pub(crate) met: SmallMap<NodeId, DirectoryId>,
    /// For each candidate, why this server last refused it a vote. The reply may be sent later, after a write.
    pub(crate) refusals: SmallMap<NodeId, VoteRefusal>,
    /// The last heartbeat that this server has sent to each peer. Kept only under the rules of the paper.
    pub(crate) heartbeats: SmallMap<NodeId, Message>,
    /// Snapshots that were received and neither installed nor dropped.
    pub(crate) received: SmallMap<LogPosition, Arc<Snapshot>>,
    /// The snapshot that is being taken, and when it is durable.
    pub(crate) saving: Option<(u64, Arc<Snapshot>)>,
    pub(crate) installing: Option<(u64, Arc<Snapshot>)>,
    pub(crate) requests: PendingRequests,
    /// When the core last received an `Input::Deadline`.
    deadline_given_us: Option<u64>,
}

/// The requests of clients that wait for this server.
#[derive(Debug, Clone, Default)]
pub(crate) struct PendingRequests {
    /// Client requests that the core has not answered yet, by proposal id or read id. A read is stored with its key.
    pub(crate) at_core: SmallMap<u64, (RequestId, String)>,
    /// Writes that wait until their entry is applied, by its index.
    pub(crate) entries: SmallMap<LogIndex, (Term, RequestId)>,
    /// Reads that wait until the entry at this index is applied.
    pub(crate) reads: Vec<(LogIndex, RequestId, String)>,
}

impl Server {
    /// Returns a server that does not run. `first` is the configuration before the first log entry. It is empty for a
    /// server that is added to the cluster later.
    pub(crate) fn new(id: NodeId, first: Configuration, image: DiskImage) -> Self {
        Self {
            id,
            core: None,
            clock: Clock::new(),
            disk: Disk::with(disk_id(id, 0), image),
            machine: KvMachine::new(first.clone()),
            first,
            paused_inputs: None,
            met: SmallMap::default(),
            refusals: SmallMap::default(),
            heartbeats: SmallMap::default(),
            received: SmallMap::default(),
            saving: None,
            installing: None,
            requests: PendingRequests::default(),
            deadline_given_us: None,
        }
    }

    /// Starts the server from its disk.
    pub(crate) fn start(&mut self, now_us: u64, settings: &Settings, seed: u64) {
        let log = self.disk.open(&self.first);
        let snapshot = self.disk.snapshot.clone();
        self.machine = match &snapshot {
            Some(snapshot) => snapshot.machine.clone(),
            None => KvMachine::new(self.first.clone()),
        };
        self.core = Some(Box::new(Raft::new(StartState {
            id: self.id,
            settings: settings.core_settings(),
            hard_state: self.disk.durable().hard_state,
            log,
            snapshot: snapshot.map(|snapshot| snapshot.meta.clone()),
            applied: self.machine.applied.index,
            suffrage: true,
            directory: Some(self.disk.directory),
            seed,
            now: self.clock.read(now_us),
        })));
    }

    /// Stops the server as a power failure does.
    pub(crate) fn crash(&mut self) {
        self.core = None;
        self.paused_inputs = None;
        self.met.clear();
        self.refusals.clear();
        self.heartbeats.clear();
        self.received.clear();
        self.saving = None;
        self.installing = None;
        self.requests = PendingRequests::default();
        self.disk.crash();
    }

    /// Replaces the disk by an empty one. The server must be stopped.
    pub(crate) fn lose_disk(&mut self) {
        let delay_us = self.disk.delay_us;
        let losses = self.disk.directory.0 % DISKS_MAX + 1;
        self.first = Configuration::default();
        self.disk = Disk::with(disk_id(self.id, losses), DiskImage::default());
        self.disk.delay_us = delay_us;
        self.machine = KvMachine::new(Configuration::default());
    }

    /// Returns when this server's next event is due: the end of a sync or of a snapshot, or a deadline of its core.
    pub(crate) fn due_us(&self) -> Option<u64> {
        earlier_of(self.disk.due_us(), earlier_of(self.next_snapshot_due_us(), self.deadline_us()))
    }

    /// Returns when the next snapshot becomes durable. Returns `None` while the process is suspended.
    fn next_snapshot_due_us(&self) -> Option<u64> {
        let ends_us = |writing: &Option<(u64, _)>| writing.as_ref().map(|(ends_us, _)| *ends_us);
        earlier_of(ends_us(&self.saving), ends_us(&self.installing)).filter(|_| self.paused_inputs.is_none())
    }

    /// Stores a snapshot, unless there is a newer one.
    pub(crate) fn store_snapshot(&mut self, snapshot: Arc<Snapshot>) {
        let newest = self.disk.snapshot.as_ref().map(|newest| newest.meta.position.index);
        if newest.is_none_or(|newest| snapshot.meta.position.index > newest) {
            self.disk.snapshot = Some(snapshot);
        }
    }

    /// Returns when the core must receive its next `Input::Deadline`.
    pub(crate) fn deadline_us(&self) -> Option<u64> {
        let core = self.core.as_ref().filter(|_| self.paused_inputs.is_none())?;
        let due_us = self.clock.virtual_time_of(core.next_deadline())?;
        // Wait at least a microsecond between two deadlines. Otherwise, the core could ask for the next one at the same
        // moment again and again, and virtual time would stand still.
        Some(due_us.max(self.deadline_given_us.map_or(0, |given_us| given_us.saturating_add(1))))
    }

    /// Returns the input that tells the core that its deadline has come, and records the time.
    pub(crate) fn deadline(&mut self, now_us: u64) -> CoreInput {
        self.deadline_given_us = Some(now_us);
        Input::Deadline.into()
    }

    /// Returns whether this server is sending a snapshot to `peer`.
    pub(crate) fn sends_snapshot_to(&self, peer: NodeId) -> bool {
        let is_sent =
            |(id, status): (NodeId, raft_actor_core::PeerStatus)| id == peer && status.state == PeerState::Snapshot;
        self.core.as_ref().is_some_and(|core| core.peers().any(is_sent))
    }
}

/// Returns the earlier of two times.
fn earlier_of(one_us: Option<u64>, other_us: Option<u64>) -> Option<u64> {
    match (one_us, other_us) {
        (Some(one_us), Some(other_us)) => Some(one_us.min(other_us)),
        (us, None) | (None, us) => us,
    }
}

/// Maximum number of disks of a server. The id of a disk contains the server and the number of the disk.
const DISKS_MAX: u64 = 1 << 20;

/// Returns the id of the disk that a server has after it lost `losses` disks.
pub(crate) fn disk_id(id: NodeId, losses: u64) -> DirectoryId {
    DirectoryId(id.get() * DISKS_MAX + losses % DISKS_MAX)
}
