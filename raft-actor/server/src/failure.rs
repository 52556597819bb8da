//! The errors with which a program ends, with an exit code other than 0.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use raft_actor::internal::Remedy;
use raft_actor::internal::log::OneLine;
use raft_actor::log_storage::LogError;
use raft_actor::{StartError, StopReason};

use super::advice::{options_for, owner_advice};
use super::options::OptionsError;
pub use crate::access::{AccessError, AccessListError};

/// Any error of the application.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The reason why the program could not start or continue. The text says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// The command line is not valid.
    #[error("{0}")]
    Options(#[from] OptionsError),
    /// The token file or the local secret, which control access to the HTTP interface, cannot be used.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// An HTTP or Raft port cannot be opened.
    #[error("cannot listen on {address}: {source}{}", port_advice(source, option))]
    Port {
        /// The address on which the node cannot listen.
        address: SocketAddr,
        /// The option that selects the address.
        option: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The certificate of the node cannot be used.
    #[cfg(feature = "tls")]
    #[error(
        "{0}{advice}",
        advice = owner_advice(.0)
            .unwrap_or("; raftctl secret and raftctl cert create these files, and docs/operate/SECURITY.md says more")
    )]
    Certificate(raft_transport::tls::TlsError),
    /// The certificate for HTTPS cannot be used.
    #[error("cannot serve HTTPS with {certificate} (--https-cert) and {key} (--https-key): {reason}")]
    HttpsCertificate {
        /// Path of the HTTPS certificate.
        certificate: PathBuf,
        /// Path of the HTTPS certificate's private key.
        key: PathBuf,
        /// Why the certificate or its key cannot be used.
        reason: String,
    },
    /// This program was built without TLS.
    #[error("this program was built without TLS; install it with --features tls")]
    NoTls,
    /// The data directory was created for a cluster with a different number of nodes.
    #[error(
        "{path} holds the data of {found} nodes, not of {asked}; use --nodes {found}, or another --data-dir \
         (to change the members of a cluster, run its nodes one by one, with the command node)"
    )]
    OtherSize {
        /// Path of the data directory.
        path: PathBuf,
        /// The number of nodes that have data in the directory.
        found: u16,
        /// The requested number of nodes.
        asked: u16,
    },
    /// The data directory belongs to another program.
    #[error(
        "{path} holds the data of {owner}; choose another --data-dir. Only if this is the same program under a new name, \
         delete the file {record}"
    )]
    #[non_exhaustive]
    OtherProgram {
        /// Path of the data directory.
        path: PathBuf,
        /// A description of the other program.
        owner: String,
        /// Path of the file that names it.
        record: PathBuf,
    },
    /// The backup of entities in a new data directory cannot be restored.
    #[error(
        "cannot restore {path}: {}. Start again to retry, or run raftctl restore with another empty directory",
        OneLine(reason)
    )]
    #[non_exhaustive]
    Restore {
        /// Path of the backup.
        path: PathBuf,
        /// Why it cannot be restored.
        reason: String,
    },
    /// The data directory cannot be used.
    #[error("cannot use {path} as --data-dir: {source}")]
    Directory {
        /// Path of the data directory that cannot be used.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The node could not start.
    #[error(
        "node {id} cannot start: {}{}{}",
        OneLine(source),
        options_for(source.remedy()),
        owner_advice(source).unwrap_or_default()
    )]
    Start {
        /// The id of the node that could not start.
        id: u64,
        /// Why the node could not start.
        source: StartError,
    },
    /// The application could not open its state machine.
    #[error("node {id} cannot open its state machine: {source}{}", owner_advice(&**source).unwrap_or_default())]
    #[non_exhaustive]
    Machine {
        /// The id of the node.
        id: u64,
        /// The application's error.
        source: BoxError,
    },
    /// A task of the application has failed.
    #[error("a task of node {id} has failed: {}", OneLine(reason))]
    #[non_exhaustive]
    Task {
        /// The id of the node.
        id: u64,
        /// The application's error.
        reason: String,
    },
    /// The node stopped without being asked to.
    #[error("node {id} stopped: {}{}", OneLine(reason), stop_advice(reason))]
    Stopped {
        /// The id of the node that stopped.
        id: u64,
        /// Why the node stopped.
        reason: StopReason,
    },
    /// An error of the operating system that no other variant covers.
    #[error("{0}")]
    System(#[from] io::Error),
}

impl Failure {
    /// Returns the exit code of the program: 2 if the options are wrong, so that another start does not help, otherwise 1.
    pub fn exit_code(&self) -> u8 {
        let is_wrong_option = matches!(
            self,
            Self::Options(_)
                | Self::NoTls
                | Self::OtherSize { .. }
                | Self::OtherProgram { .. }
                | Self::Start {
                    source: StartError::Settings { .. }
                        | StartError::NotAPeer { .. }
                        | StartError::AlreadyFounded { .. },
                    ..
                }
        );
        if is_wrong_option { 2 } else { 1 }
    }

    /// Escapes the control characters in a message about this failure, unless its lines are a command or a schema to copy.
    pub(crate) fn printable(&self, message: String) -> String {
        if matches!(self, Self::Options(_) | Self::Machine { .. }) { message } else { OneLine(message).to_string() }
    }

    /// Returns the last message of the command `node`, which has this data directory.
    pub(crate) fn last_message_of_node(&self, data_dir: &Path) -> String {
        if !matches!(self, Self::Stopped { reason, .. } if reason.remedy() == Some(Remedy::DropFatalEntry)) {
            return self.to_string();
        }
        // The operator's shell may be in another directory than the node.
        let path = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        format!("{self} --data-dir {}", crate::shell_words::quote_path(&path))
    }

    /// Returns the last message of the command `dev`. If the stored data may be the cause, it ends with the advice for a fresh start.
    /// `dev` can neither let a node join nor continue after a recovery, which leaves a cluster of one node.
    pub(crate) fn last_message_of_dev(&self, fresh_start: &str) -> String {
        const CORRECT: &str = "The entry stays in the log. To keep the data, correct the program, and start it again";
        let what = match self {
            Self::Stopped { id, reason: StopReason::ApplyPanicked { index, message } } => {
                format!(
                    "node {id} stopped: the state machine panicked while applying entry {index}: {message}. {CORRECT}"
                )
            }
            Self::Stopped { id, reason: reason @ StopReason::Machine(error) }
                if reason.remedy() == Some(Remedy::DropFatalEntry) =>
            {
                format!("node {id} stopped: the state machine failed: {error}. {CORRECT}")
            }
            Self::Stopped { id, reason } if stop_concerns_data(reason) => format!("node {id} stopped: {reason}"),
            Self::Start { id, source } if start_concerns_data(source) && owner_advice(source).is_none() => {
                format!("node {id} cannot load its data: {source}")
            }
            Self::Machine { .. } => self.to_string(),
            _ => return self.to_string(),
        };
        format!("{what}. {fresh_start}")
    }
}

/// Returns whether a node with an empty directory would not have stopped for this reason.
fn stop_concerns_data(reason: &StopReason) -> bool {
    matches!(reason, StopReason::Snapshot(_) | StopReason::Machine(_)) || reason.remedy() == Some(Remedy::Join)
}

/// Returns whether a node with an empty directory would not have had this error.
fn start_concerns_data(error: &StartError) -> bool {
    !matches!(
        error,
        StartError::Settings { .. }
            | StartError::Transport { .. }
            | StartError::Thread(_)
            | StartError::Log(LogError::Locked { .. } | LogError::Foreign { .. } | LogError::Io { .. })
    )
}

/// Returns advice for an address that cannot be opened.
fn port_advice(error: &io::Error, option: &str) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!(" (in use by another process); stop that one, or choose another address with {option}")
        }
        io::ErrorKind::AddrNotAvailable => format!(
            "; this machine does not have that address. To be reached at it all the same, listen on 0.0.0.0 with {option}"
        ),
        io::ErrorKind::PermissionDenied => format!("; choose a port above 1023 with {option}"),
        _ => format!("; choose another address with {option}"),
    }
}

/// Returns advice for a node that has stopped.
fn stop_advice(reason: &StopReason) -> &'static str {
    match reason {
        StopReason::Log(error) if matches!(**error, LogError::Io { .. }) => {
            ". Check that the disk works and has free space, then start the node again"
        }
        _ => options_for(reason.remedy()),
    }
}
