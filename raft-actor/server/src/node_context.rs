//! What the application gets to know of each node.

use std::any::Any;
use std::io;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::sync::Arc;

use actix_web::ResponseError;
use raft_actor::internal::local_secret::token_in;
use raft_actor::{NodeId, RaftHandle, StateMachine};

use crate::access::Role;
use crate::access_rules::AccessRules;
use crate::http::request_errors::InvalidRequest;

/// A node that is about to start. `O` are the [application's options](crate::Server::with_options).
#[derive(Debug)]
pub struct NodeSetup<O = ()> {
    pub(crate) id: NodeId,
    pub(crate) data_dir: PathBuf,
    pub(crate) options: Arc<O>,
}

impl<O> NodeSetup<O> {
    /// Returns the id of the node.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the application's options.
    pub fn options(&self) -> &O {
        &self.options
    }

    /// Returns the directory for the files of a state machine on disk, and creates it if needed. It lies within `--data-dir`, so
    /// that an operator moves or empties the log and the state together.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn state_dir(&self) -> io::Result<PathBuf> {
        let path = self.data_dir.join(crate::data_dir::STATE_DIRECTORY);
        [&self.data_dir, &path].into_iter().try_for_each(|path| crate::data_dir::create_directory(path))?;
        Ok(path)
    }
}

/// A node that runs, for the application's [tasks](crate::Server::task). `S` is its state machine, or its `Entities`. Clones are cheap.
pub struct RunningNode<S, O = ()> {
    /// A `RaftHandle<S>`, or the `EntityHost` of these entities.
    pub(crate) handle: Arc<dyn Any + Send + Sync>,
    pub(crate) options: Arc<O>,
    pub(crate) access: Arc<AccessRules>,
    pub(crate) state: PhantomData<fn() -> S>,
}

impl<S: StateMachine, O> RunningNode<S, O> {
    /// Returns the handle through which the application writes and reads.
    pub fn raft(&self) -> &RaftHandle<S> {
        self.handle()
    }
}

impl<S, O> RunningNode<S, O> {
    pub(crate) fn handle<H: Any>(&self) -> &H {
        self.handle.downcast_ref().expect("each constructor of a server starts the handle that fits its type")
    }

    /// Returns the application's options.
    pub fn options(&self) -> &O {
        &self.options
    }

    /// Checks the value of a request's header `Authorization` against the present file of `--tokens`. Without that option, every
    /// request passes. [Routes](crate::Server::routes) of actix-web need no such call.
    ///
    /// # Errors
    /// If the token is missing or unknown, or has a lower role than `needed`.
    pub fn authorize(&self, header: Option<impl AsRef<[u8]>>, needed: Role) -> Result<(), AccessDenied> {
        if self.access.tokens.is_none() {
            return Ok(());
        }
        let token = header.as_ref().map(|header| token_in(header.as_ref()));
        self.access.holder_with_role(token, None, needed).map(drop).map_err(AccessDenied)
    }
}

impl<S, O> Clone for RunningNode<S, O> {
    fn clone(&self) -> Self {
        Self {
            handle: Arc::clone(&self.handle),
            options: Arc::clone(&self.options),
            access: self.access.clone(),
            state: PhantomData,
        }
    }
}

/// Why a request may not pass. The text is meant for its sender.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct AccessDenied(InvalidRequest);

impl AccessDenied {
    /// Returns the HTTP status for the response: 401 without a known token, and 403 if its role is too low.
    pub fn status(&self) -> u16 {
        self.0.status_code().as_u16()
    }
}
