//! Runs `raft-kv` within another program. The program `raft-kv` needs none of this.

pub mod config;
pub mod options;

/// `raft-kv dev`: a whole cluster in one process.
pub mod dev {
    use super::config::ValidatedConfig;
    use super::options::{Command, Dev};
    use crate::failure::Failure;
    use raft_actor_server::output::LineSender;

    /// Runs until the process is asked to stop. Only `snapshot_every` decides when snapshots are taken; [`ValidatedConfig::run`]
    /// also knows whether that is the default.
    ///
    /// # Errors
    /// The reason why a node cannot start or continue.
    pub async fn run(options: Dev) -> Result<(), Failure> {
        run_with_log(options, None).await
    }

    /// Like [`run`], for a program that logs to `log`. `GET /raft/metrics` then reports how many lines were lost.
    ///
    /// # Errors
    /// The same errors as [`run`].
    pub async fn run_with_log(options: Dev, log: Option<LineSender>) -> Result<(), Failure> {
        ValidatedConfig { command: Command::Dev(options), settings: Vec::new(), unknown_variables: Vec::new() }
            .run(log)
            .await
    }
}

/// `raft-kv node`: one node of a cluster.
pub mod node {
    use super::config::ValidatedConfig;
    use super::options::{Command, Node};
    use crate::failure::Failure;
    use raft_actor_server::output::LineSender;

    /// Runs until the process is asked to stop. Only `snapshot_every` decides when snapshots are taken; [`ValidatedConfig::run`]
    /// also knows whether that is the default.
    ///
    /// # Errors
    /// The reason why a node cannot start or continue.
    pub async fn run(options: Node) -> Result<(), Failure> {
        run_with_log(options, None).await
    }

    /// Like [`run`], for a program that logs to `log`. `GET /raft/metrics` then reports how many lines were lost.
    ///
    /// # Errors
    /// The same errors as [`run`].
    pub async fn run_with_log(options: Node, log: Option<LineSender>) -> Result<(), Failure> {
        ValidatedConfig { command: Command::Node(options), settings: Vec::new(), unknown_variables: Vec::new() }
            .run(log)
            .await
    }
}
