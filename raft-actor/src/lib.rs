//! Replicated actors for actix applications. You write an actor as a struct with methods. This crate keeps a copy of it on each
//! node of a cluster with the Raft algorithm, so it survives crashes and lost machines.
//!
//! This program runs three nodes in one process, as a test would:
//!
//! ```
//! use raft_actor::prelude::*;
//!
//! #[replicated]
//! #[derive(Default)]
//! struct Seats {
//!     guests: StateMap<u32, String>,
//! }
//!
//! #[handlers]
//! impl Seats {
//!     /// Returns the guest who has the seat.
//!     fn book(&mut self, seat: u32, guest: String) -> String {
//!         self.guests.entry(seat).or_insert(guest).clone()
//!     }
//!
//!     fn guest(&self, seat: u32) -> Option<String> {
//!         self.guests.get(&seat).cloned()
//!     }
//! }
//!
//! #[actix_rt::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let mut cluster = LocalCluster::<Seats>::start(3).await?;
//!     assert_eq!(cluster.node(1).book(7, "ada".into()).await?, "ada");
//!     cluster.stop(1).await;
//!     // The other nodes still have the booking, and each of them accepts any request.
//!     assert_eq!(cluster.node(2).book(7, "grace".into()).await?, "ada");
//!     assert_eq!(cluster.node(3).guest(7).await?.as_deref(), Some("ada"));
//!     Ok(())
//! }
//! ```
//!
//! In your actix-web application, `Server::embed` from the crate `raft-actor-server` starts a durable node. Your routes then take a
//! [`RaftHandle`], which has the same methods. **[The tutorial](manual::tutorial)** builds such an application.
//!
//! # Where to start
//! | to | use | read |
//! |---|---|---|
//! | write an actor, with timers, jobs and feeds | [`attributes`], [`collections`] | [Actors](manual::guide::actors) |
//! | run it in your actix-web application | `Server::embed` | [Embedding](manual::guide::embedding) |
//! | take it to production | the tool `raftctl` | [Checklist](manual::operate::checklist) |
//! | test with crashes and partitions | the crate `raft-simulator` | [Simulation](manual::guide::simulation) |
//! | watch, back up and recover nodes | [`RaftAdmin`], [`events`], [`backup`], [`recovery`] | [Operating](manual::operate::operating) |
//!
//! The module [`manual`] has all pages. Nodes log through [tracing](https://docs.rs/tracing). `Server` prints that log, but a node of
//! the low-level API prints nothing unless you install a subscriber.
//!
// The first definition of a link counts, so these replace the links of the included page.
//! [`StateMachine`]: StateMachine
//! [`OnDisk`]: OnDisk
//! [`RaftHost`]: RaftHost
//! [`LocalCluster`]: LocalCluster
//! [tutorial]: manual::tutorial
//! [actors]: manual::guide::actors
//! [entities]: manual::guide::entities
//! [databases]: manual::guide::databases
//! [embedding]: manual::guide::embedding
//! [services]: manual::guide::services
//! [clients]: manual::guide::clients
//! [`Call(message)`]: handle::Call
//! [`Ask(query)`]: handle::Ask
//! [`RaftHandle::write`]: RaftHandle::write
//! [`maybe_applied`]: WriteError::maybe_applied
//! [`once`]: RaftHandle::once
//! [`write_as_leader`]: RaftHandle::write_as_leader
//! [`call_as_leader`]: RaftHandle::call_as_leader
//! [`write_many`]: RaftHandle::write_many
//! [`read`]: RaftHandle::read
//! [`read_lease`]: RaftHandle::read_lease
//! [`read_local`]: RaftHandle::read_local
//! [`apply_once`]: RaftClient::apply_once
//! [`call`]: RaftClient::call
//! [`call_stamped`]: RaftClient::call_stamped
//! [`ask`]: RaftClient::ask
//! [`ask_lease`]: RaftClient::ask_lease
//! [`ask_local`]: RaftClient::ask_local
//! [`read_stamped`]: RaftClient::read_stamped
//! [`ask_stamped`]: RaftClient::ask_stamped
//! [`wait_for`]: RaftClient::wait_for
//! [`ask_until`]: RaftClient::ask_until
//! [`follow`]: RaftClient::follow
//! [`deliver_to`]: RaftClient::deliver_to
//!
#![cfg_attr(all(doc, unix, not(doctest)), doc = include_str!("../docs/guide/WHICH_API.md"))]
//!
//! # Cargo features
//! No feature is on by default.
//!
//! | feature | adds |
//! |---|---|
//! | `actix-web` | the module `web` with the routes for operators, [`RaftHandle`] as an extractor, and errors as HTTP responses |
//! | `operator-client` | for programs like `raftctl`: writes the requests of `web::bodies`, and reads the answers |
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
//! |                             | --- Rehearse -----------------------------> [StateMachineActor]
//! |                             | <-- Rehearsed -----------------------------   owns your state,
//! |                             | --- Apply, Query, TakeSnapshot ----------->   and a copy for
//! |  Input                      | <-- Applied, SnapshotDone -----------------   dry runs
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
//! # Extending the library
//! These modules are for authors of wrappers, transports and logs. Applications need none of them.
//!
//! | to | see |
//! |---|---|
//! | wrap a state machine or a client | [`extension`] |
//! | carry messages between hosts | [`transport`], and [`envelope`] for the messages and their encoding |
//! | store logs in another way | [`log_storage`] |
//! | use the rules of Raft without actors | [`consensus`] |
#![forbid(unsafe_code)]
#![warn(missing_docs)]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(not(any(unix, windows)))]
compile_error!(
    "raft-actor does not run on this platform: nodes need a Unix system, and programs that use them through \
     raft_transport::RemoteClient need Unix or Windows"
);

pub mod attributes;
pub mod backup;
mod builds;
mod busy_poll;
mod callers;
mod catch_up;
pub mod client;
mod clock;
mod clock_rule;
pub mod collections;
mod contained_panics;
pub mod date_and_random;
mod encoding;
pub mod envelope;
pub mod events;
mod executable;
pub mod extension;
pub mod group;
pub mod handle;
mod history;
pub mod host;
mod host_build;
#[doc(hidden)]
pub mod internal;
mod latency;
mod local_cluster;
mod local_secret;
mod log;
pub mod log_storage;
mod machine_errors;
pub mod manual;
mod member_recipient;
pub mod messages;
mod metrics;
pub mod migrations;
mod named_queries;
pub mod nested;
mod node;
mod observer;
pub mod prelude;
pub mod recovery;
mod registry;
mod remedy;
pub mod remote;
mod replication;
pub mod revision;
pub mod state_machine;
mod tasks;
mod test_counter;
#[cfg(test)]
mod tests;
mod text_files;
pub mod transport;
mod verdict;
#[cfg(feature = "actix-web")]
#[allow(clippy::disallowed_methods, reason = "HTTP clients have a time of their own")]
pub mod web;

#[cfg(test)]
use raft_test_support::{fuzz, length};

/// Binary data in a command or a state. A `Vec<u8>` takes up to twice as much space, because serde writes it as a list.
#[doc(no_inline)]
pub use bytes::Bytes;
pub use raft_actor_core as consensus;

// The front page shows the types that most applications use.
#[doc(inline)]
pub use self::{
    client::RaftClient,
    handle::{RaftAdmin, RaftHandle, ReadError, WriteError},
    host::{HostBuilder, RaftHost},
    local_cluster::{LocalCluster, LocalClusterBuilder},
    state_machine::{ApplyContext, OnDisk, Snapshot, StateMachine},
};

// These short paths are a part of the API too. They are hidden only because the modules show the same items.
#[doc(hidden)]
pub use self::{
    group::{
        AbsenceReason, DesiredMembership, ELECTION_PRIORITY_MAX, GroupId, InvalidMembership, LEASE_DRIFT_PERCENT_MAX,
        LeaseReadSettings, LeaseReadsChange, LogIndex, LogPosition, NodeId, QuorumShortfall, Role, Settings, Term,
    },
    handle::{
        BecameCandidate, BecameFollower, BecameLeader, CanStopError, Gateway, Latencies, Latency, Leadership,
        MembershipError, Metrics, NodeStopped, QueueLimits, Read, Session, SessionWrite, Status, StopReason,
        TakeSnapshotError, TransferError, Write,
    },
    host::{DiskCheckError, GroupError, GroupOptions, NodeThread, Placement, StartError, busy_poll},
    state_machine::{
        BlockingRuntime, Digest, MachineError, QueryContext, Records, SnapshotError, Stamped, View, check_on_disk,
    },
};

/// Compiles the program in `docs/internals/LAB.md` as a doctest.
#[cfg(all(doctest, feature = "actix-web"))]
#[doc = include_str!("../../docs/internals/LAB.md")]
struct LabDoctests;

/// Compiles the program in `docs/guide/READS.md` as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/READS.md")]
struct ReadsDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/STATE_MACHINES.md")]
struct StateMachinesDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/MIXED_BUILDS.md")]
struct MixedBuildsDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/TABLES.md")]
struct TablesDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/SEVERAL_ACTORS.md")]
struct SeveralActorsDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/COMPATIBILITY.md")]
struct CompatibilityDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guide/FROM_POSTGRES.md")]
struct FromPostgresDoctests;

#[cfg(doctest)]
#[doc = include_str!("../../docs/reference/EVENTS.md")]
struct EventsDoctests;
