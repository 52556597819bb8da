//! Uses the public items that 5cf14c36 added to `raft_transport`.

use raft_transport::client::{RemoteError, WaitingFor};
use raft_transport::{ClientOptions, TcpOptions};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, take};

fn client_options_api() {
    implements!(ClientOptions: DeserializeOwned + Serialize);
}

fn tcp_options_api() {
    implements!(TcpOptions: DeserializeOwned + Serialize);
}

fn remote_error_api() {
    if let RemoteError::GroupDestroyed { maybe_applied, .. } = any::<RemoteError>() {
        take::<bool>(maybe_applied)
    }
}

fn waiting_for_api() {
    let _: WaitingFor = WaitingFor::DiskFull;
}
