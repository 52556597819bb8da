//! A host is one server of a cluster: a node id, a data directory, a log, a transport, and any number of groups.
//!
//! A process can contain several hosts, even whole clusters, because there are no static variables. A host gets
//! everything from its builder or creates it.
//!
//! | file | what it is about |
//! |---|---|
//! | `builder`, `member_options`, `group_options`, `thread_placement` | the options of a host and its groups |
//! | `start`, `open_storage`, `assemble`, `connect` | starts a host: its disk, then its parts, then the transport |
//! | `raft_host`, `group_table` | [`RaftHost`], and which groups a host has |
//! | `start_group`, `opening`, `reconcile_group` | starts a group: restores its state from the disk |
//! | `start_decision` | judges the start of a member, in one pure function |
//! | `group_lifecycle`, `member_wiring` | runs and stops the actors of a member |
//! | `discarded_entries` | starts a group whose damaged log was given up |
//! | `rejoin` | lets a destroyed group return |
//! | `salvage` | rebuilds a state from what a member has stored, without a leader |
//! | `group_threads` | the threads that run groups, and what the groups of one thread share |
//! | `actor`, `threads` | owns the parts of a host, and takes them down |
//! | `admission` | which other hosts may connect, and whether this one may vote |
//! | `inbound`, `outbound` | pass messages between the transport and the groups |
//! | `extension` | lets a layer on top of the groups reach those of other hosts |
//! | `cluster_conflicts` | the hosts that belong to another cluster than this one |
//! | `labels` | the labels of this host and of the others |
//! | `joining_hosts` | the hosts that wait to be added to a group |
//! | `liveness`, `pulse` | tell quiescent groups whether the hosts of their leaders are alive |
//! | `file_watch` | writes deleted files again that the next start needs |
//! | `purge` | erases deleted data from the files of all hosts |

mod actor;
pub(crate) mod admission;
mod any_machine;
mod assemble;
pub(crate) mod bootstrap;
mod build_options;
mod builder;
mod cluster_conflicts;
mod connect;
mod date_options;
pub(crate) mod extension;
mod file_watch;
mod forgotten_peers;
mod group_error;
mod group_lifecycle;
pub(crate) mod group_options;
mod group_table;
mod group_threads;
mod inbound;
mod joining_hosts;
mod liveness;
mod member_options;
mod member_wiring;
mod new_history;
mod open_storage;
mod opening;
pub(crate) mod operator_labels;
mod outbound;
mod planned_stop;
mod pulse;
mod purge;
mod raft_host;
mod reconcile_group;
mod rejoin;
mod restored_state;
pub(crate) mod salvage;
mod start;
mod start_decision;
mod start_error;
mod start_group;
mod thread_placement;
mod threads;

pub use crate::busy_poll::busy_poll;
pub use crate::handle::disk_check::DiskCheckError;
pub use builder::HostBuilder;
#[cfg(test)]
pub(crate) use cluster_conflicts::ClusterConflicts;
pub use group_error::GroupError;
pub use group_options::GroupOptions;
pub(crate) use member_options::{MemberOptions, member_option_setters};
pub(crate) use open_storage::GROUP;
pub use raft_host::RaftHost;
pub use start_error::StartError;
pub use thread_placement::Placement;
pub use threads::NodeThread;
