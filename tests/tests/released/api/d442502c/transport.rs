//! Uses the public items that d442502c added to `raft_transport`.

use raft_transport::client::RemoteError;

use super::super::any;

fn remote_error_api() {
    let _ = matches!(any::<RemoteError>(), RemoteError::UnknownToLeader { .. });
}
