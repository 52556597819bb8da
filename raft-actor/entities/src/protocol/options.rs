//! The options of a cluster of entities.

use std::time::Duration;

use raft_actor::NodeId;

use super::ids::Hosts;

pub(crate) const SHARDS_MAX: u32 = 4_096;
/// Size of the jobs of one kind from which a shard refuses calls that start another.
pub(crate) const JOB_BYTES_MAX: u64 = 256 << 20;

/// How a cluster divides and places its entities. Give all hosts the same options. Pass them to `Server::entities`, or build them
/// from your own command-line options with `Server::entities_with_options`.
#[derive(Debug, Clone)]
#[must_use]
pub struct EntityOptions {
    pub(crate) shards: u32,
    pub(crate) replicas: usize,
    pub(crate) rebuild_after: Duration,
    pub(crate) moves_max: usize,
    pub(crate) queue_bytes_max: u64,
    pub(crate) awaits_restore: bool,
    pub(crate) is_supervised: bool,
    /// A simulation should fail at a panic, so it ignores that an entity type is supervised by default.
    pub(crate) is_simulated: bool,
    pub(crate) awaited_hosts: Hosts,
    pub(crate) takes_spares: bool,
    /// A larger message travels in pieces. Simulations lower it.
    pub(crate) piece_bytes: usize,
    /// With this many batches of calls in flight, a host counts as busy. The simulator lowers it.
    pub(crate) busy_batches: usize,
    /// The size at which the jobs of one kind fill a shard. The simulator can lower it.
    pub(crate) job_bytes_max: u64,
    /// The version of commands of this build, and the names of its jobs. The start of a host sets both.
    pub(crate) version: u32,
    pub(crate) jobs: &'static [&'static str],
}

impl EntityOptions {
    /// Sets the number of shards, from 1 to 4 096. It counts only when the cluster is founded, and can never change. Take one or
    /// two for each host that the cluster may ever have, and enough to keep each shard below 100 MB. More shards lower the throughput.
    pub fn new(shards: u32) -> Self {
        Self {
            shards,
            replicas: 3,
            rebuild_after: Duration::from_secs(300),
            moves_max: 2,
            queue_bytes_max: 4 << 20,
            awaits_restore: false,
            is_supervised: false,
            is_simulated: false,
            awaited_hosts: Hosts::new(),
            takes_spares: false,
            busy_batches: 32,
            job_bytes_max: JOB_BYTES_MAX,
            version: 0,
            jobs: &[],
            piece_bytes: super::batch::BYTES_MAX,
        }
    }

    /// Sets how many hosts hold each shard, from 1 to 7. Default: 3. A cluster with fewer hosts has each shard on all of them.
    /// Five replicas survive the loss of two hosts at once.
    pub fn replicas(mut self, replicas: usize) -> Self {
        self.replicas = replicas;
        self
    }

    /// Sets how long a host may be down before its shards are rebuilt on other hosts. Keep it longer than a reboot takes. The
    /// option `--replace-after` of a service overrides it. Default: 5 min.
    pub fn rebuild_after(mut self, time: Duration) -> Self {
        self.rebuild_after = time;
        self
    }

    /// Sets how many shards may move to one host at the same time. Default: 2. Raise it for faster rebalancing, if the network
    /// has spare bandwidth.
    pub fn moves_max(mut self, moves: usize) -> Self {
        self.moves_max = moves;
        self
    }

    /// Sets how many bytes of messages may wait in one shard for another one, before calls that send more are refused. Each message
    /// counts with 64 bytes beyond its encoded size. Default: 4 MiB. It counts only when the cluster is founded.
    ///
    /// A sudden burst of large messages can exceed the limit, because a shard learns their sizes one log entry later, and an
    /// entry runs up to 255 handlers. While a queue is full, the library clones the entities that use it before their handlers
    /// run, so that it can undo a handler. [`send`](crate::EntityContext::send) says what happens at the limit. Raise it so that
    /// entities can keep sending during a longer outage of the receiving shard.
    pub fn queue_bytes_max(mut self, bytes: u64) -> Self {
        self.queue_bytes_max = bytes;
        self
    }

    /// Makes the hosts [supervised](raft_actor::HostBuilder::supervised), as their builders or their `Server` can.
    /// That is the default if an entity is `#[replicated]`.
    pub fn supervised(mut self) -> Self {
        self.is_supervised = true;
        self
    }

    /// Founds the cluster closed: entities answer [`Restoring`](crate::EntityError::Restoring) until a
    /// [restore](crate::EntityAdmin::restore) has succeeded. So no early call can keep the backup out. It counts only when the cluster is founded.
    pub fn await_restore(mut self) -> Self {
        self.awaits_restore = true;
        self
    }

    /// Lets a host that [founds](raft_actor::HostBuilder::found) the cluster alone found the shards only when these hosts have been
    /// [added](crate::EntityAdmin::add_host). So no shard begins with a single copy. After 30 election timeouts, it goes on without
    /// those that are still missing, unless it would be alone.
    pub fn await_hosts(mut self, hosts: impl IntoIterator<Item = NodeId>) -> Self {
        self.awaited_hosts = hosts.into_iter().collect();
        self
    }

    /// Lets a host that waits with [`join`](raft_actor::HostBuilder::join) replace any host that has been down for
    /// [`rebuild_after`](Self::rebuild_after). Everybody who reaches the hosts' ports can then join, so keep others out.
    pub fn take_spares(mut self) -> Self {
        self.takes_spares = true;
        self
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        if !(1..=SHARDS_MAX).contains(&self.shards) {
            return Err(format!("a cluster has 1 to {SHARDS_MAX} shards, not {}", self.shards));
        }
        if !(1..=7).contains(&self.replicas) {
            return Err(format!("a shard has 1 to 7 replicas, not {}", self.replicas));
        }
        if self.moves_max == 0 || self.queue_bytes_max == 0 {
            return Err("moves_max and queue_bytes_max must be at least 1".to_owned());
        }
        Ok(())
    }
}
