//! Uses the public items that 0a4a1d99 added to `raft_transport`.

use std::fmt::Debug;

use actix::Message;
use futures_util::future::BoxFuture;
use raft_actor::StateMachine;
use raft_actor::messages::HandlesCommand;
use raft_transport::RemoteClient;
use raft_transport::client::{KeyedClient, RemoteError, WaitingFor};

use super::super::any;

fn remote_client_api<S: StateMachine, A1: AsRef<[u8]>>() {
    let _: KeyedClient<S> = RemoteClient::<S>::once(any::<&RemoteClient<S>>(), any::<Option<A1>>());
}

fn keyed_client_api<S: StateMachine>() {
    let _: BoxFuture<'static, Result<S::Response, RemoteError>> =
        KeyedClient::<S>::apply_once(any::<KeyedClient<S>>(), any::<S::Command>());
    implements!(KeyedClient<S>: Clone + Debug);
}

fn keyed_client_call_api<S: StateMachine, M: Message>()
where
    S: HandlesCommand<M>,
{
    let _: BoxFuture<'static, Result<M::Result, RemoteError>> =
        KeyedClient::<S>::call::<M>(any::<KeyedClient<S>>(), any::<M>());
}

fn remote_error_api() {
    let _ = matches!(any::<RemoteError>(), RemoteError::Panicked { .. });
    let _ = matches!(any::<RemoteError>(), RemoteError::KeyReused { .. });
    let _ = matches!(any::<RemoteError>(), RemoteError::BadKey { .. });
    let _ = matches!(any::<RemoteError>(), RemoteError::TooManyKeys { .. });
    let _ = matches!(any::<RemoteError>(), RemoteError::KeysNeedUpgrade { .. });
    let _ = matches!(any::<RemoteError>(), RemoteError::ResultErased { .. });
}

fn waiting_for_api() {
    let _: WaitingFor = WaitingFor::CannotApply;
}
