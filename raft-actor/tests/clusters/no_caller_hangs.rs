//! Every part of a node is killed at many points under load. Every caller must be answered by its deadline.
//!
//! The test reaches these parts through what an application provides to a host: the state machine, the log and the
//! transport. They run inside of the actors and threads that are to die. A panic ends the calling actor. Stopping the
//! arbiter or the System ends the whole thread.
#![allow(clippy::disallowed_methods, reason = "the hosts run on their own threads, in real time")]

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use raft_actor::envelope::Envelope;
use raft_actor::log_storage::{GroupWrite, LogError, LogReader, LogStorage, MemoryLog, RecoveredGroup};
use raft_actor::transport::{Hello, Inbound, LocalNetwork, Outbound, Transport};
use raft_actor::{ApplyContext, GroupId, NodeId, RaftHandle, RaftHost, Settings, StateMachine};
use serde::{Deserialize, Serialize};

/// The kind of fault that the test causes in a part of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultKind {
    Panic,
    /// Ends the thread's arbiter, which drops everything on that thread.
    StopArbiter,
    /// Ends the node's thread.
    StopSystem,
    /// The disk returns an error.
    Fail,
    /// The call takes longer than any caller waits.
    Hang,
}

/// Counts the calls of one part of the node, and causes the fault at a chosen call.
#[derive(Debug, Clone)]
struct FaultTrigger {
    kill: FaultKind,
    calls_left: Arc<AtomicU64>,
    /// Set when the hosts run. Earlier calls do not count, because founding a cluster also writes.
    armed: Arc<AtomicBool>,
    /// Releases a call that the test has made hang, once the test is over.
    over: Arc<(std::sync::Mutex<bool>, std::sync::Condvar)>,
}

impl FaultTrigger {
    fn new(kill: FaultKind, calls_before: u64) -> Self {
        Self { kill, calls_left: Arc::new(AtomicU64::new(calls_before)), armed: Arc::default(), over: Arc::default() }
    }

    /// Counts a call, and causes the fault if it is the chosen one. Returns whether the call should return an error.
    fn fire(&self) -> bool {
        if !self.armed.load(Ordering::SeqCst) {
            return false;
        }
        let left = self.calls_left.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
        if left != Ok(1) {
            return false;
        }
        match self.kill {
            FaultKind::Panic => panic!("killed on purpose"),
            FaultKind::StopArbiter => drop(actix::Arbiter::current().stop()),
            FaultKind::StopSystem => actix::System::current().stop(),
            FaultKind::Fail => return true,
            FaultKind::Hang => {
                let (over, told) = &*self.over;
                let guard = over.lock().expect("no thread panics with this lock");
                drop(told.wait_while(guard, |over| !*over).expect("no thread panics with this lock"));
            }
        }
        false
    }

    fn release(&self) {
        *self.over.0.lock().expect("no thread panics with this lock") = true;
        self.over.1.notify_all();
    }
}

/// The part of the node in which the fault happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NodePart {
    Apply,
    Query,
    LogWrite,
    LogSync,
    Send,
}

/// The fault triggers are not part of the replicated state, so a snapshot contains nothing of them.
#[derive(Clone, Serialize, Deserialize)]
struct KillableMachine {
    sum: u64,
    #[serde(skip)]
    apply: Option<FaultTrigger>,
    #[serde(skip)]
    query: Option<FaultTrigger>,
}

impl StateMachine for KillableMachine {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
        if let Some(trigger) = &self.apply {
            trigger.fire();
        }
        self.sum += add;
        self.sum
    }

    fn query(&self, (): ()) -> u64 {
        if let Some(trigger) = &self.query {
            trigger.fire();
        }
        self.sum
    }
}

/// A memory log that claims to be durable, so that it gets its own thread. It can be killed.
struct KillableLog {
    inner: MemoryLog,
    write: Option<FaultTrigger>,
    sync: Option<FaultTrigger>,
}

impl KillableLog {
    fn fire(trigger: &Option<FaultTrigger>) -> Result<(), LogError> {
        match trigger {
            Some(trigger) if trigger.fire() => {
                Err(LogError::Io { action: "write to", path: "a broken disk".into(), source: io::Error::other("no") })
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl LogStorage for KillableLog {
    fn groups(&self) -> Vec<GroupId> {
        self.inner.groups()
    }

    fn recover(&mut self, group: GroupId) -> Result<RecoveredGroup, LogError> {
        self.inner.recover(group)
    }

    fn write(&mut self, writes: &[GroupWrite]) -> Result<(), LogError> {
        Self::fire(&self.write)?;
        self.inner.write(writes)
    }

    fn sync(&mut self) -> Result<(), LogError> {
        Self::fire(&self.sync)?;
        self.inner.sync()
    }

    fn reader(&self) -> Arc<dyn LogReader> {
        self.inner.reader()
    }
}

struct KillableTransport<T> {
    inner: T,
    trigger: Option<FaultTrigger>,
}

impl<T: Transport> Transport for KillableTransport<T> {
    fn start(self: Box<Self>, hello: Hello, inbound: Arc<dyn Inbound>) -> io::Result<Rc<dyn Outbound>> {
        let inner = Box::new(self.inner).start(hello, inbound)?;
        Ok(Rc::new(KillableOutbound { inner, trigger: self.trigger }))
    }

    fn address(&self) -> String {
        self.inner.address()
    }
}

struct KillableOutbound {
    inner: Rc<dyn Outbound>,
    trigger: Option<FaultTrigger>,
}

impl Outbound for KillableOutbound {
    fn send(&self, envelope: Envelope) -> bool {
        if let Some(trigger) = &self.trigger {
            trigger.fire();
        }
        self.inner.send(envelope)
    }

    fn set_address(&self, peer: NodeId, address: &str) {
        self.inner.set_address(peer, address);
    }

    fn forget(&self, peer: NodeId) {
        self.inner.forget(peer);
    }
}

/// Starts `nodes` nodes that share the trigger, so the fault happens in only one of them.
async fn start_nodes(nodes: u64, part: NodePart, trigger: &FaultTrigger) -> Vec<RaftHandle<KillableMachine>> {
    let network = LocalNetwork::default();
    let at = |wanted: NodePart| (part == wanted).then(|| trigger.clone());
    let mut handles = Vec::new();
    for node in 1..=nodes {
        let host = RaftHost::builder()
            .node(node)
            .transport(KillableTransport { inner: network.transport(node), trigger: at(NodePart::Send) })
            .peers((1..=nodes).map(|peer| (peer, format!("local:{peer}"))))
            .found_if_empty()
            .settings(Settings { election_timeout_ms_min: 100, heartbeat_ms: 20, ..Settings::default() })
            .allow_mixed_builds()
            .log_storage(KillableLog {
                inner: MemoryLog::new(),
                write: at(NodePart::LogWrite),
                sync: at(NodePart::LogSync),
            });
        let machine = KillableMachine { sum: 0, apply: at(NodePart::Apply), query: at(NodePart::Query) };
        handles.push(host.start(machine).await.expect("starts"));
    }
    handles
}

/// Sends requests to all nodes until shortly after the kill. Every caller must get an answer.
async fn assert_all_answered(nodes: u64, part: NodePart, kill: FaultKind, calls_before: u64) {
    let trigger = FaultTrigger::new(kill, calls_before);
    let handles = start_nodes(nodes, part, &trigger).await;
    trigger.armed.store(true, Ordering::SeqCst);
    let clients: Vec<_> = handles
        .iter()
        .cycle()
        .take(12)
        .cloned()
        .map(|handle| {
            let trigger = trigger.clone();
            tokio::spawn(async move {
                let handle = handle.with_timeout(Duration::from_millis(200));
                let mut after = 0;
                while after < 5 {
                    // An error is also an answer.
                    let _ = handle.write(1).await;
                    let _ = handle.read(()).await;
                    after += u64::from(trigger.calls_left.load(Ordering::SeqCst) == 0);
                }
            })
        })
        .collect();
    let all = async {
        for client in clients {
            client.await.expect("a client does not panic");
        }
    };
    let what = format!("{nodes} nodes, {part:?}, {kill:?} at call {calls_before}");
    tokio::time::timeout(Duration::from_secs(60), all).await.unwrap_or_else(|_| panic!("a caller hangs: {what}"));
    trigger.release();
    for handle in handles {
        let down = tokio::time::timeout(Duration::from_secs(30), handle.shutdown()).await;
        assert!(down.is_ok(), "a node does not stop: {what}");
    }
}

async fn kill_at_many_points(part: NodePart, kill: FaultKind) {
    for (nodes, calls_before) in [(1, 1), (1, 2), (1, 17), (3, 3), (3, 40)] {
        // A single node sends no messages, so no fault can happen while it sends one.
        if part != NodePart::Send || nodes > 1 {
            assert_all_answered(nodes, part, kill, calls_before).await;
        }
    }
}

macro_rules! nobody_hangs {
    ($($name:ident: $part:ident, $kill:ident;)*) => {
        $(
            #[tokio::test]
            async fn $name() {
                kill_at_many_points(NodePart::$part, FaultKind::$kill).await;
            }
        )*
    };
}

nobody_hangs! {
    no_caller_hangs_when_apply_panics: Apply, Panic;
    no_caller_hangs_when_apply_hangs: Apply, Hang;
    no_caller_hangs_when_machine_thread_ends: Apply, StopArbiter;
    no_caller_hangs_when_query_panics: Query, Panic;
    no_caller_hangs_when_query_hangs: Query, Hang;
    no_caller_hangs_when_log_write_panics: LogWrite, Panic;
    no_caller_hangs_when_log_sync_panics: LogSync, Panic;
    no_caller_hangs_when_log_write_fails: LogWrite, Fail;
    no_caller_hangs_when_log_sync_fails: LogSync, Fail;
    no_caller_hangs_when_log_sync_hangs: LogSync, Hang;
    no_caller_hangs_when_log_thread_ends: LogSync, StopArbiter;
    no_caller_hangs_when_send_panics: Send, Panic;
    no_caller_hangs_when_node_thread_ends: Send, StopSystem;
}
