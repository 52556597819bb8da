//! A host is one server of a cluster: a node id, a data directory, a log, a transport, and any number of groups.
//!
//! A process can contain several hosts, even whole clusters, because there are no static variables. A host gets
//! everything from its builder or creates it.
//!
//! | file | what it is about |
//! |---|---|
//! | `builder`, `member_options`, `group_options`, `placement` | the options of a host and its groups |
//! | `start`, `open`, `assemble`, `connect` | starts a host: opens its disk, assembles its parts, starts the transport |
//! | `raft_host`, `groups` | [`RaftHost`], and which groups a host has |
//! | `start_group`, `restore`, `group` | starts a group: restores its state, runs its node |
//! | `discarded_entries` | starts a group whose damaged log was given up |
//! | `actor`, `threads` | owns the parts of a host, and takes them down |
//! | `gate` | which other hosts may connect, and whether this one may vote |
//! | `inbound`, `outbound` | pass messages between the transport and the groups |
//! | `conflicts` | the hosts that belong to another cluster than this one |
//! | `labels` | the labels of this host and of the others |
//! | `pending_joins` | the hosts that wait to be added to a group |
//! | `liveness`, `pulse` | tell quiescent groups whether the hosts of their leaders are alive |

mod actor;
mod assemble;
mod builder;
mod conflicts;
mod connect;
mod discarded_entries;
mod gate;
mod group;
mod group_error;
mod group_options;
mod groups;
mod inbound;
mod labels;
mod liveness;
mod member_options;
mod open;
mod outbound;
mod pending_joins;
mod placement;
mod pulse;
mod raft_host;
mod restore;
mod start;
mod start_error;
mod start_group;
mod threads;

pub use crate::handle::disk_check::DiskCheckError;
pub use builder::HostBuilder;
#[cfg(test)]
pub(crate) use conflicts::ClusterConflicts;
pub use group_error::GroupError;
pub use group_options::GroupOptions;
pub(crate) use member_options::{MemberOptions, member_option_setters};
pub(crate) use open::GROUP;
pub use placement::Placement;
pub use raft_host::RaftHost;
pub use start_error::StartError;
pub use threads::NodeThread;
