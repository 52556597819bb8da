//! What an error asks the operator to do, as a value.

use std::error::Error;

/// The setting or the step that the text of an error advises. The library has no command line, so a program adds its own options.
///
/// Errors return it from their method `remedy`. Log events have it in the field `remedy`, which a subscriber can downcast in `record_error`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{self:?}")]
#[non_exhaustive]
pub enum Remedy {
    /// Let a node [join](crate::HostBuilder::join) with an empty directory.
    Join,
    /// Start a node without [`HostBuilder::found`](crate::HostBuilder::found).
    DoNotFound,
    /// Check that the data directory, the id of the node and the name of the cluster belong together.
    CheckDirectory,
    /// Correct the id of a node.
    CorrectId,
    /// Correct the name of the cluster.
    CorrectClusterName,
    /// Start a node with a certificate.
    UseCertificate,
    /// See [`HostBuilder::accept_replay`](crate::HostBuilder::accept_replay).
    AcceptReplay,
    /// See [`HostBuilder::fail_handler`](crate::HostBuilder::fail_handler).
    FailHandler,
    /// Run all members with no limit on the version of commands.
    LiftVersionLimit,
    /// Drop a fatal entry. The text ends with the command of `raftctl` for that.
    DropFatalEntry,
    /// Give up the values of a lost field, with [`HostBuilder::accept_replay`](crate::HostBuilder::accept_replay).
    AcceptLoss,
    /// Set the option that a rollout with [one build at a time](crate::HostBuilder::one_build_at_a_time) waits for.
    SteerRollout,
    /// See [`HostBuilder::allow_mixed_builds`](crate::HostBuilder::allow_mixed_builds).
    AllowMixedBuilds,
    /// See [`HostBuilder::set_date_back`](crate::HostBuilder::set_date_back).
    SetDateBack,
}

impl Remedy {
    /// Returns the value for the field `remedy` of a log event.
    pub fn logged(self) -> Box<dyn Error> {
        Box::new(self)
    }
}
