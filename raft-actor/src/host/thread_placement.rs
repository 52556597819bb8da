//! Which part of a host runs on which thread.

use std::io;
use std::time::Duration;

use raft_actor_core::NodeId;

use super::NodeThread;

/// How long a node thread looks for more work before it sleeps. Waking a sleeping thread takes about as long.
const BUSY_POLL: Duration = Duration::from_micros(20);

const GROUP_THREADS_MAX: usize = 256;

/// On which threads the parts of a host run.
///
/// The default, [`own_threads`](Placement::own_threads), suits one node per process. The node, with its streams and its
/// transport, has one thread. The log has another one, because it waits for the disk, and the state machine has a
/// third, because `apply` may take long.
///
/// A message between threads takes several microseconds, because it wakes a thread. So fewer threads reply faster, as
/// long as the work does not exceed one processor.
///
/// A log in memory always runs on its node's thread.
#[derive(Debug, Clone)]
#[must_use]
pub struct Placement {
    node: NodePlacement,
    /// Threads for groups that the caller has given, besides the node's.
    more_threads: Vec<NodeThread>,
    pub(super) group_threads: usize,
    pub(super) apply_inline: bool,
    /// `None` leaves the choice to [`busy_poll_limit`](Self::busy_poll_limit).
    busy_poll: Option<Duration>,
}

#[derive(Debug, Clone)]
enum NodePlacement {
    Own,
    On(NodeThread),
    Current,
}

impl Placement {
    /// Runs every part that may block or take long on a thread of its own.
    pub fn own_threads() -> Self {
        let more_threads = Vec::new();
        Self { node: NodePlacement::Own, more_threads, group_threads: 1, apply_inline: false, busy_poll: None }
    }

    /// Runs the node on `thread`, which other nodes may share. Their messages to each other then wake no thread. The
    /// log and the state machine have threads of their own.
    pub fn on_thread(thread: &NodeThread) -> Self {
        Self { node: NodePlacement::On(thread.clone()), ..Self::own_threads() }
    }

    /// Like [`on_thread`](Self::on_thread) with the first of `threads`, and [spreads](Self::group_threads) the groups
    /// over all of them. Without any, it is [`own_threads`](Self::own_threads).
    pub fn on_threads(threads: &[NodeThread]) -> Self {
        let Some((first, more)) = threads.split_first() else { return Self::own_threads() };
        Self { more_threads: more.to_vec(), group_threads: threads.len(), ..Self::on_thread(first) }
    }

    /// Runs everything on the calling thread, including the log, and starts no other thread. The calling thread must be
    /// in an actix System. Use this in simulations. Everything that blocks this thread also blocks the node.
    pub fn current_thread() -> Self {
        Self {
            node: NodePlacement::Current,
            apply_inline: true,
            busy_poll: Some(Duration::ZERO),
            ..Self::own_threads()
        }
    }

    /// Spreads the groups of a [host](super::HostBuilder::start_host) over this many threads, from 1, the default, to
    /// 256. A group starts on the thread that has the fewest, and stays there. Each of these threads has another one for
    /// its state machines, unless they [run inline](Self::apply_inline).
    ///
    /// There is still one log, and one connection to each peer. The first thread runs the transport for all, so a
    /// message of another thread takes some microseconds longer. Use this when the groups keep one processor busy, and
    /// others are idle.
    ///
    /// On the [current thread](Self::current_thread), no thread is started, but messages take the same paths.
    pub fn group_threads(mut self, threads: usize) -> Self {
        self.group_threads = threads.clamp(1, GROUP_THREADS_MAX);
        self
    }

    /// Runs the state machine on its node's thread. That saves a message between threads, and suits state machines
    /// whose `apply`, `query` and `freeze` take a few microseconds at most. Snapshots are still written and loaded on
    /// other threads.
    pub fn apply_inline(mut self) -> Self {
        self.apply_inline = true;
        self
    }

    /// Sets how long the node's thread keeps looking for work before it sleeps; see [`busy_poll`](crate::busy_poll()).
    /// A request that arrives within this time does not have to wake the thread. In return, the thread uses the
    /// processor for this time after each activity.
    ///
    /// Default: 20 microseconds, which is what waking the thread costs. It is zero with a log on disk, and on the
    /// [current thread](Placement::current_thread). Zero: the thread sleeps at once.
    pub fn busy_poll(mut self, limit: Duration) -> Self {
        self.busy_poll = Some(limit);
        self
    }

    /// Returns how long the node's thread polls. A sync takes much longer than a wake-up, so with a log on disk, polling would
    /// mostly cost system calls.
    pub(super) fn busy_poll_limit(&self, is_log_volatile: bool) -> Duration {
        self.busy_poll.unwrap_or(if is_log_volatile { BUSY_POLL } else { Duration::ZERO })
    }

    /// Returns whether no thread may be started.
    pub(super) fn is_current_thread(&self) -> bool {
        matches!(self.node, NodePlacement::Current)
    }

    /// Returns the thread for the node, and starts it if needed. `None` stands for the calling thread.
    pub(super) fn node_thread(&self, node: NodeId) -> io::Result<Option<NodeThread>> {
        match &self.node {
            NodePlacement::Own => NodeThread::spawn(&format!("raft-{node}")).map(Some),
            NodePlacement::On(thread) => Ok(Some(thread.clone())),
            NodePlacement::Current => Ok(None),
        }
    }

    /// Returns the thread with this number, from 1 on, if the caller has given one.
    pub(super) fn given_group_thread(&self, number: usize) -> Option<&NodeThread> {
        self.more_threads.get(number - 1)
    }

    /// Returns whether the node's thread ends with the host.
    pub(super) fn owns_node_thread(&self) -> bool {
        matches!(self.node, NodePlacement::Own)
    }
}

impl Default for Placement {
    fn default() -> Self {
        Self::own_threads()
    }
}
