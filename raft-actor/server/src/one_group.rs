//! The service of one state machine in one group. The library's own routes answer its operators.

use std::any::Any;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use actix_web::web::{Bytes, Payload};
use actix_web::{FromRequest, HttpRequest, Result};
use futures_util::future::{BoxFuture, LocalBoxFuture, ready};
use raft_actor::internal::NamedQueries;
use raft_actor::internal::web::{AdminRoute, Answer, Target};
use raft_actor::remote::ObservedAnswer;
use raft_actor::web::explained;
use raft_actor::{HostBuilder, Metrics, RaftAdmin, RaftClient, RaftHandle, ReadError, StateMachine};

use crate::failure::{BoxError, Failure};
use crate::http::bodies::AskRequest;
use crate::named_queries::{Ask, bad_request};
use crate::service::{Launch, NodePlace, Service, StartFuture, StartedNode};

type Observed = BoxFuture<'static, Result<ObservedAnswer, ReadError>>;

pub(crate) struct OneGroup {
    /// Finds the node's typed handle in the data of a request.
    find: fn(&HttpRequest) -> Result<RaftAdmin>,
    queries: NamedQueries,
    /// Sends an encoded query through that handle.
    observe: fn(&HttpRequest, Bytes, Duration) -> Result<Observed>,
}

impl OneGroup {
    pub(crate) fn of<S: StateMachine>() -> &'static Self {
        const {
            &Self {
                find: |http| Ok(RaftHandle::<S>::extract(http).into_inner()?.admin()),
                queries: NamedQueries::of::<S>(),
                observe: |http, query, timeout| {
                    Ok(RaftHandle::<S>::extract(http).into_inner()?.with_timeout(timeout).observe(query, None))
                },
            }
        }
    }
}

/// Opens the state machine, and starts a node with it.
pub(crate) async fn launch<S: StateMachine>(
    host: HostBuilder,
    id: u64,
    open: impl FnOnce() -> Result<S, BoxError> + Send + 'static,
) -> Result<StartedNode, Failure> {
    let machine = open_on_other_thread(id, Box::new(|| Ok(Box::new(open()?)))).await?;
    let machine: S = *machine.downcast().expect("`open` returns this type");
    let raft = host.start(machine).await.map_err(|source| Failure::Start { id, source })?;
    Ok(StartedNode::new(raft.admin(), raft, |raft, data| drop(data.insert(raft.clone()))))
}

type AnyMachine = Box<dyn Any + Send>;

fn open_on_other_thread(
    id: u64,
    open: Box<dyn FnOnce() -> Result<AnyMachine, BoxError> + Send>,
) -> BoxFuture<'static, Result<AnyMachine, Failure>> {
    Box::pin(async move {
        let machine = tokio::task::spawn_blocking(open).await.map_err(io::Error::other)?;
        machine.map_err(|source| Failure::Machine { id, source })
    })
}

impl Service for OneGroup {
    fn has_entities(&self) -> bool {
        false
    }

    fn adapt_option(&self, option: clap::Arg) -> clap::Arg {
        option
    }

    /// `raftctl restore` builds the whole data directory, so nothing is left to do.
    fn pending_restore(&self, _: &NodePlace) -> Option<PathBuf> {
        None
    }

    fn start(&self, host: HostBuilder, place: NodePlace, launch: &Launch) -> StartFuture {
        launch(host, place)
    }

    fn answer(&self, route: AdminRoute, http: HttpRequest, body: Payload) -> Answer {
        route.answer((self.find)(&http).map(Target::Group), http, body)
    }

    fn metrics(&self, http: HttpRequest) -> LocalBoxFuture<'static, Result<(Metrics, bool)>> {
        Box::pin(ready((self.find)(&http).map(|node| (Metrics::of(&node), true))))
    }

    fn ask(&self, http: HttpRequest, body: Payload) -> Answer {
        let Self { find, queries, observe } = *self;
        Box::pin(async move {
            let admin = &find(&http)?;
            let request = AskRequest::read(body).await?;
            if request.entity_type.is_some() || request.key.is_some() {
                return Err(bad_request("this program has no entities, so name no type and no key".to_owned()).into());
            }
            let http = &http;
            let ask: Ask<'_> = &|query, timeout| {
                Box::pin(async move {
                    let observed = observe(http, query, timeout)?.await.map_err(explained(admin))?;
                    Ok(Bytes::copy_from_slice(observed.answer()))
                })
            };
            request.answer(http, queries, ask).await
        })
    }

    fn jobs(&self, http: HttpRequest, body: Payload) -> Answer {
        Box::pin(crate::job_orders::outboxes((self.find)(&http), http, body))
    }

    fn own_routes(&self) -> Vec<crate::service::OwnRoute> {
        Vec::new()
    }
}
