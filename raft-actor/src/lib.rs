//! Raft as actix actors. You write a state machine; this crate replicates it, keeps it durable and makes it
//! linearizable.
//!
//! ```
//! use raft_actor::{ApplyContext, LocalCluster, StateMachine};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Clone, Default, Serialize, Deserialize)]
//! struct Counter(u64);
//!
//! impl StateMachine for Counter {
//!     type Command = u64; // how much to add
//!     type Response = u64; // the sum after it
//!     type Query = ();
//!     type Answer = u64;
//!
//!     fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
//!         self.0 += add;
//!         self.0
//!     }
//!
//!     fn query(&self, (): ()) -> u64 {
//!         self.0
//!     }
//! }
//!
//! #[actix_rt::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let cluster = LocalCluster::<Counter>::start(3).await?;
//!     assert_eq!(cluster.node(1).write(5).await?, 5);
//!     assert_eq!(cluster.node(2).read(()).await?, 5);
//!     Ok(())
//! }
//! ```
//!
//! | to | see |
//! |---|---|
//! | write the state machine that is replicated | [`StateMachine`], and [`OnDisk`] if its state lives in a database |
//! | let it handle actix messages, set timers, call workers and publish events | [`messages`], [`collections`], and [`prelude`] for the imports |
//! | send such messages, and wait for changes | [`RaftClient`] |
//! | make it a service, with options, TLS, tokens and `raftctl` | the crate `raft-actor-server` |
//! | start a durable node on each machine | [`RaftHost::builder`], with the transport `Tcp` of the crate `raft-transport` |
//! | write, read, and use sessions | [`RaftHandle`] |
//! | watch and operate a node | [`RaftAdmin`], [`events`]; over HTTP `web::admin_routes` (feature `actix-web`) |
//! | make backups and restore them | [`backup`] |
//! | serve many groups with one host | [`RaftHost`] |
//! | look at the data of a stopped node, or go on after a majority was lost | [`recovery`] |
//! | use a cluster from a program that runs no node | `RemoteClient` of the crate `raft-transport` |
//!
//! The folder `docs` of the repository has a page for each of these topics. Nodes log through
//! [tracing](https://docs.rs/tracing). Without a subscriber, nothing is printed.
//!
//! # The actors
//! A `RaftNode` runs the members of all groups on its thread. It passes every input to the rules of Raft, which are a pure
//! function, and turns their effects into messages to the actors that wait for disks, the network and your state
//! machine.
//!
//! ```text
//!  your tasks ===> RaftHandle <=== [Gateway] <--- Write, Read --- your actors
//!                      |                                               ^
//!                      | ClientQueue                                   |
//!                      v                                               |
//! +-[RaftNode]------------------+ --- BecameLeader, BecameFollower ----+
//! |  for each Member with work: |
//! |                             | --- Apply, Query, TakeSnapshot -----------> [StateMachineActor]
//! |  Input, LocalChange         | <-- Applied, SnapshotDone -----------------   owns your state
//! |    |                        |
//! |    v                        | --- Persist, Flush -----------------------> [LogStorageActor]
//! |  Raft::step, in one role:   | <-- Persisted -----------------------------   one for each host
//! |                             |
//! |    Follower <-------+       | --- MembersChanged, GroupStopped ---------> [HostActor]
//! |     |   ^           |       | <-- StartMember, StopMember, HostSilent ---   one for each host
//! |     v   |           |       |
//! |    Candidate --> Leader     | --- Replicate ----> [ReplicationStream] ===> +-----------+
//! |                             | --- ReplyArrived -> [SnapshotSender] ======> |           |
//! |    |                        | --- ChunkArrived -> [SnapshotReceiver] ====> | Transport |
//! |    v                        | <-- SnapshotReceived ---+                    | to other  |
//! |  Effect                     | === PeerMessage ===========================> | hosts     |
//! |                             | <-- PeerMessageReceived -------------------- |           |
//! +-----------------------------+                                              +-----------+
//!
//! [actor]    ---> message    ===> function call
//! ```
//!
//! The roles are structs within the node, with one handler for each message of the protocol. A handler returns the next
//! role, so a missing handler or an illegal transition does not compile. Your actors can
//! [subscribe](RaftAdmin::subscribe) to [`BecameLeader`], [`BecameFollower`] and [`BecameCandidate`].
//!
//! A function call replaces a message where the work needs no other thread. The node sends cached entries itself, so a
//! `ReplicationStream` exists only while a peer needs entries from the disk. The node also calls a log in memory, and a
//! state machine that is [placed](Placement) on its thread. Writes to a log on disk wait in one queue for all groups,
//! and one `Flush` makes the log take all of them.
//!
//! # For authors of transports, logs and simulators
//! Applications need none of these modules.
//!
//! | to | see |
//! |---|---|
//! | carry messages between hosts | [`transport`], and [`envelope`] for the messages and their encoding |
//! | serve or write a remote client | [`remote`] |
//! | store logs in another way | [`log_storage`] |
//! | replace the time, and see each step of a node | [`clock`], [`observer`] |
//! | use the rules of Raft without actors | [`consensus`] |
#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[cfg(not(any(unix, windows)))]
compile_error!(
    "raft-actor does not run on this platform: nodes need a Unix system, and programs that use them through \
     raft_transport::RemoteClient need Unix or Windows"
);

pub mod backup;
mod busy_poll;
mod callers;
pub mod client;
pub mod clock;
pub mod collections;
mod encoding;
pub mod envelope;
pub mod events;
mod executable;
pub mod handle;
mod history;
pub mod host;
mod latency;
mod local_cluster;
pub mod log_storage;
mod machine_errors;
mod member_recipient;
pub mod messages;
mod metrics;
mod node;
pub mod observer;
pub mod prelude;
pub mod recovery;
mod registry;
pub mod remote;
mod replication;
pub mod state_machine;
mod tasks;
#[cfg(any(test, feature = "sim"))]
#[doc(hidden)]
pub mod test_counter;
#[cfg(test)]
mod tests;
pub mod transport;
#[cfg(feature = "actix-web")]
#[allow(clippy::disallowed_methods, reason = "HTTP clients have a time of their own")]
pub mod web;

#[cfg(test)]
use raft_test_support::{fuzz, length};

pub use busy_poll::busy_poll;
/// Binary data in a command or a state. A `Vec<u8>` takes up to twice as much space, because serde writes it as a list.
#[doc(no_inline)]
pub use bytes::Bytes;
pub use client::RaftClient;
pub use handle::{
    BecameCandidate, BecameFollower, BecameLeader, CanStopError, Gateway, Leadership, MembershipError, NodeStopped,
    QueueLimits, RaftAdmin, RaftHandle, Read, ReadError, Session, SessionWrite, Status, StopReason, TakeSnapshotError,
    TransferError, Write, WriteError,
};
pub use host::{DiskCheckError, GroupError, GroupOptions, HostBuilder, NodeThread, Placement, RaftHost, StartError};
pub use latency::{Latencies, Latency};
pub use local_cluster::{LocalCluster, LocalClusterBuilder};
pub use metrics::Metrics;
pub use raft_actor_core as consensus;
#[doc(hidden)]
#[allow(deprecated, reason = "the former names stay available at this path")]
pub use raft_actor_core::{Absence, LeaseChange, LeaseReads, Membership, Shortfall};
pub use raft_actor_core::{
    AbsenceReason, DesiredMembership, ELECTION_PRIORITY_MAX, GroupId, InvalidMembership, LEASE_DRIFT_PERCENT_MAX,
    LeaseReadSettings, LeaseReadsChange, LogIndex, LogPosition, NodeId, QuorumShortfall, Role, Settings, Term,
};
pub use state_machine::{
    ApplyContext, BlockingRuntime, Digest, MachineError, OnDisk, QueryContext, Records, Snapshot, SnapshotError,
    Stamped, StateMachine, View, check_on_disk,
};

/// Compiles the program in `docs/internals/LAB.md` as a doctest.
#[cfg(all(doctest, feature = "actix-web"))]
#[doc = include_str!("../../docs/internals/LAB.md")]
struct LabDoctests;

/// Compiles the program in `docs/reference/LEASE_READS.md` as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../../docs/reference/LEASE_READS.md")]
struct ReadsDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/STATE_MACHINES.md")]
struct StateMachinesDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/GROUPS.md")]
struct GroupsDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/ACTORS.md")]
struct ActorsDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/CHANGING_ACTORS.md")]
struct ChangingActorsDoctests;
