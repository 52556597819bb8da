//! Uses the public items that a7a3dc3d added to `raft_transport`.

use raft_actor::client::RequestError;
use raft_actor::consensus::GroupId;
use raft_actor::{RaftClient, StateMachine};
use raft_transport::RemoteClient;
use raft_transport::client::{RemoteError, WaitingFor};

use super::{Machine, any};

fn remote_client_api() {
    implements!(RemoteClient<Machine>: RaftClient<Machine>);
}

fn remote_client_group_api<T: StateMachine, D: Into<GroupId>>() {
    let _: RemoteClient<T> = RemoteClient::<Machine>::group::<T>(any::<&RemoteClient<Machine>>(), any::<D>());
}

fn remote_error_api() {
    let _ = matches!(any::<RemoteError>(), RemoteError::TooManyWaiters { .. });
    implements!(RemoteError: RequestError);
}

fn waiting_for_api() {
    let _ = WaitingFor::NoSuchGroup;
}
