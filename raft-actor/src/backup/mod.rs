//! Backups of a group: made while the group serves, and restored as a new cluster.
//!
//! [`RaftAdmin::stream_backup`](crate::RaftAdmin::stream_backup) returns a [`BackupStream`], which is a [`Read`](std::io::Read). It holds
//! the state at one moment after the call, with the sessions of clients. [`BackupWriter`] stores it in a file and checks
//! every byte. [`restore`] turns the file into the data directory of a node that begins a new cluster alone.
//! [RECOVERY](crate::manual::operate::recovery) says when to do what, and
//! [DISK_FORMAT](crate::manual::internals::disk_format) describes the file. `raftctl backup` and `raftctl restore` do
//! the same from a terminal.
//!
//! ```
//! use raft_actor::backup::{BackupFile, NewCluster, restore};
//! use raft_actor::backup::BackupWriter;
//! use raft_actor::{RaftHost, transport::LocalNetwork};
//! # use raft_actor::LocalCluster;
//! # use raft_actor::internal::test_counter::Counter;
//! # #[actix_rt::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let place = tempfile::tempdir()?;
//! # let file = place.path().join("counter.backup");
//! # let data = place.path().join("data");
//! let cluster = LocalCluster::<Counter>::start(3).await?;
//! cluster.node(1).write(5).await?;
//!
//! // Any node can make a backup. Reading and writing may block, so a server does this on a thread for such work.
//! let mut backup = cluster.node(2).admin().stream_backup().await?;
//! let mut writer = BackupWriter::create(&file)?;
//! std::io::copy(&mut backup, &mut writer)?;
//! writer.finish()?;
//!
//! // `data` must be empty or absent. Node 1 of the new cluster listens at this address.
//! let backup = BackupFile::open(&file)?;
//! restore(&[backup], &data, &NewCluster::of(1).address("local:1").name("restored"))?;
//! let node = RaftHost::builder().node(1).cluster("restored").data_dir(&data).peers([(1, "local:1")]);
//! let node = node.transport(LocalNetwork::default().transport(1)).start(Counter::default()).await?;
//! assert_eq!(node.read(()).await?, 5);
//! # Ok(())
//! # }
//! ```
//!
//! | file | what it is about |
//! |---|---|
//! | `stream` | a backup of a running node |
//! | `writer` | stores a backup in a file |
//! | `end_check` | notices a backup that was cut short, without storing it |
//! | `file` | a backup file that was checked |
//! | `format` | the beginning of the file; a snapshot follows |
//! | `from_state` | a backup of data from outside of any cluster |
//! | `lineage` | whether two backups come from one history |
//! | `load` | the state in a backup, as the program's own type |
//! | `restore` | the data directory of a new cluster |

pub(crate) mod end_check;
mod error;
mod file;
mod file_slice;
mod format;
mod from_state;
pub(crate) mod lineage;
mod load;
pub(crate) mod restore;
mod stream;
#[cfg(test)]
mod tests;
mod writer;

pub use error::{BackupError, TakeBackupError};
pub use file::{BackupFile, BackupInfo};
pub use from_state::{save, write_from_state};
pub use load::load;
pub use restore::{NewCluster, RestoreReport, restore};
pub use stream::{Backup, BackupStream};
pub use writer::BackupWriter;
