//! Starts hosts.

use futures_util::future::BoxFuture;
use raft_actor_core::GroupId;
use tokio::sync::oneshot;

use super::any_machine::{AnyMachine, StartedGroup, erase};
use super::assemble::assemble;
use super::builder::HostBuilder;
use super::open_storage::{GROUP, open};
use super::raft_host::RaftHost;
use super::start_group::GroupLifetime;
use super::threads::run_on_new_thread;
use super::{GroupError, StartError};
use crate::handle::RaftHandle;
use crate::state_machine::StateMachine;

impl HostBuilder {
    /// Starts a host with one group, which ends with it. The host has threads of its own, so this works on any runtime
    /// and without one.
    ///
    /// Returns as soon as the group runs, even if it has no leader yet. Requests wait for a leader.
    ///
    /// # Errors
    /// If an option is missing or invalid, if the directory, the log, the snapshot or the state machine cannot be used,
    /// or if the transport cannot listen. Directory and address are then free again.
    pub async fn start<S: StateMachine>(self, machine: S) -> Result<RaftHandle<S>, StartError> {
        Ok(self.start_with(erase(machine), GroupLifetime::WithHost).await?.1.into_handle())
    }

    /// Like [`start`](Self::start), and also returns the host, which can create further groups. The first group has the id 1,
    /// and is founded or joined together with the cluster. So it can hold the directory of the others.
    ///
    /// # Errors
    /// The errors of [`start`](Self::start).
    pub async fn start_host_with<S: StateMachine>(self, machine: S) -> Result<(RaftHost, RaftHandle<S>), StartError> {
        let (host, first) = self.start_with(erase(machine), GroupLifetime::OfItsOwn).await?;
        Ok((host, first.into_handle()))
    }

    /// Like [`start`](Self::start), and also returns the host, which the simulator watches.
    #[doc(hidden)]
    pub async fn start_and_show_host<S: StateMachine>(
        self,
        machine: S,
    ) -> Result<(RaftHost, RaftHandle<S>), StartError> {
        let (host, only) = self.start_with(erase(machine), GroupLifetime::WithHost).await?;
        Ok((host, only.into_handle()))
    }

    fn start_with(
        mut self,
        machine: AnyMachine,
        lifetime: GroupLifetime,
    ) -> BoxFuture<'static, Result<(RaftHost, StartedGroup), StartError>> {
        Box::pin(async move {
            self.machine_code = Some(machine.code_address());
            self.complete_build_options()?;
            let config = self.member.for_only_group();
            let host = self.launch(Some(GROUP), lifetime).await?;
            let started = host.start_first_group(machine, config, lifetime).await;
            stop_on_error(&host, started).await.map(|first| (host, first))
        })
    }

    /// Starts a host without a group. Use the returned handle to create, open and destroy groups. They share one log,
    /// and one connection to each peer.
    ///
    /// # Errors
    /// If an option is missing or invalid, if the directory or the log cannot be used, or if the transport cannot
    /// listen.
    ///
    /// # Examples
    /// The documentation of [`RaftHost`] has an example.
    pub async fn start_host(self) -> Result<RaftHost, StartError> {
        self.start_empty().await
    }

    fn start_empty(mut self) -> BoxFuture<'static, Result<RaftHost, StartError>> {
        Box::pin(async move {
            self.complete_build_options()?;
            let host = self.launch(None, GroupLifetime::OfItsOwn).await?;
            let connected = host.run_on_host(|host, _| host.connect()).await;
            stop_on_error(&host, connected.and_then(|connected| Ok(connected?))).await?;
            Ok(host)
        })
    }

    /// Opens the directory and the log, and starts a host that is not connected to others yet. If the caller gives up,
    /// the returned handle is dropped, which stops the host.
    async fn launch(mut self, only_group: Option<GroupId>, lifetime: GroupLifetime) -> Result<RaftHost, StartError> {
        self.validate()?;
        if self.placement.is_current_thread() {
            let opened = open(&mut self, only_group)?;
            return assemble(self, opened, only_group, lifetime, None);
        }
        // Reading the disk may take long and must not block the caller's runtime.
        let (opened, builder) = run_on_new_thread("raft-open", move || (open(&mut self, only_group), self)).await?;
        let opened = opened?;
        let thread = builder.placement.node_thread(builder.node.expect("validated before"));
        let thread = thread.map_err(StartError::Thread)?.expect("only the current thread is no other one");
        let own_thread = builder.placement.owns_node_thread().then(|| thread.clone());
        let (done, started) = oneshot::channel();
        thread.run(move || {
            let _ = done.send(assemble(builder, opened, only_group, lifetime, own_thread));
        });
        started.await.map_err(|_| StartError::Crashed)?
    }
}

/// Returns the result of starting a host. If the start has failed, first stops the host, so that its directory and
/// address are free.
async fn stop_on_error<T>(host: &RaftHost, started: Result<T, GroupError>) -> Result<T, StartError> {
    let error = match started {
        Ok(started) => return Ok(started),
        Err(error) => error,
    };
    host.shutdown().await;
    Err(match error {
        GroupError::Start(error) => error,
        GroupError::Destroyed { group } => {
            let what =
                format!("group {group} was destroyed on this host for good; start its other groups with start_host()");
            StartError::Settings { what }
        }
        GroupError::HostStopped
        | GroupError::CannotRejoin { .. }
        | GroupError::Exists { .. }
        | GroupError::Unknown { .. }
        | GroupError::Running { .. }
        | GroupError::Busy { .. } => StartError::Crashed,
    })
}

#[cfg(test)]
mod tests;
