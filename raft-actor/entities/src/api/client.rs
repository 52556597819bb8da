//! Calls entities, on a host or from a remote client.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raft_actor::extension::DeliveryHost;
use raft_actor::internal::{KeyTable, Workers, remote};
use raft_actor::remote::{LastSeenAnswer, ObservedAnswer};
use raft_actor::{LogIndex, RaftClient, StateMachine, revision};
use raft_transport::RemoteClient;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

use super::scan::Scan;
use crate::protocol::batch::join;
use crate::protocol::{EntityError, Key, KeyHash, Reply, ShardCommand, ShardResponse, check_size, decode};
use crate::routing::Router;
use crate::routing::calls::{Call, TIMEOUT_MAX};
use crate::routing::reader::{Access, Pending, ShardReader, find_groups};
use crate::shard::typed::Shard;
use crate::shard::types::{Entity, EntityTypes, encode_message};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// All entities of a cluster. Any host takes any request, and passes it to the leader of the entity's shard.
///
/// Clones are cheap, and keep the host running. Queries need a tokio runtime with timers.
#[derive(Clone)]
pub struct Entities<T: EntityTypes> {
    shared: Arc<Shared<T>>,
    timeout: Duration,
}

struct Shared<T: EntityTypes> {
    access: Access,
    calls: Calls<T::Response>,
}

enum Calls<R> {
    Host(Arc<Router>, mpsc::Sender<Call<R>>),
    Remote(Box<RemoteCall<R>>),
}

/// Sends an encoded call to the shard of its key. Only a program with a remote client compiles this function.
type RemoteCall<R> = dyn Fn(ShardReader, KeyHash, &Bytes, Option<Key>, bool) -> Pending<ShardResponse<R>> + Send + Sync;

impl<T: EntityTypes> AsRef<Access> for Shared<T> {
    fn as_ref(&self) -> &Access {
        &self.access
    }
}

impl<T: EntityTypes> Entities<T> {
    fn new(access: Access, calls: Calls<T::Response>) -> Self {
        Self { shared: Arc::new(Shared { access, calls }), timeout: DEFAULT_TIMEOUT }
    }

    pub(crate) fn on_host(router: Arc<Router>, calls: mpsc::Sender<Call<T::Response>>) -> Self {
        Self::new(Access::Host(Arc::clone(&router)), Calls::Host(router, calls))
    }

    /// Returns the entities for a program that is no host. Connect the client as usual, with any of your entity types:
    /// `Entities::through(&RemoteClient::<Account>::connect("bank", addresses).await?).await?`. It follows the shards when they move.
    ///
    /// The program depends on the crate `raft-transport` for the client, and usually shares the entity types with the hosts in a library.
    /// The client's type is an entity type such as `Account`, and not the `#[sharded]` struct. `connect` takes the name of the cluster and
    /// the Raft address of any host. Under the command `dev`, these are `"dev"` and `127.0.0.1:7101`.
    ///
    /// # Errors
    /// If the cluster does not answer, or its shards are not founded yet.
    pub async fn through<E: Entity<Types = T>>(client: &RemoteClient<E>) -> Result<Self, EntityError> {
        let groups = find_groups(client.group(remote::GROUP)).await?;
        // All these clients share their connections.
        let shards: Vec<RemoteClient<Shard<T>>> = groups.iter().map(|group| client.group(*group)).collect();
        let access = Access::Remote(groups.iter().map(|group| client.group(*group).without_session()).collect());
        let known = Arc::new(AtomicU32::new(0));
        let call = move |reader: ShardReader,
                         key: KeyHash,
                         message: &Bytes,
                         once: Option<Key>,
                         needs_entity: bool|
              -> Pending<_> {
            let client = shards[key.shard(shards.len() as u32) as usize].with_timeout(reader.timeout);
            let batch = join([message].into_iter());
            let known = Arc::clone(&known);
            let (needed, too_old) = match (needs_entity, &once) {
                (true, _) => (revision::GUARDED_ENTITIES, EntityError::NeedsUpgrade {}),
                (false, once) => (once.as_ref().map_or(0, |_| revision::ENTITY_KEYS), EntityError::KeysNeedUpgrade {}),
            };
            let may_send = known.load(Ordering::Relaxed) >= needed;
            let send = move |client: &RemoteClient<_>| {
                client.write(
                    ShardCommand::of_calls(
                        batch.clone(),
                        vec![once.clone()],
                        Vec::from_iter(needs_entity.then_some(0)),
                    )
                    .into(),
                )
            };
            let mut sent = may_send.then(|| send(&client));
            Box::pin(async move {
                if !may_send {
                    let in_use = Some(reader.revision(key).await?).filter(|in_use| *in_use >= needed).ok_or(too_old)?;
                    known.fetch_max(in_use, Ordering::Relaxed);
                }
                let mut left = reader.timeout;
                loop {
                    match sent.take().unwrap_or_else(|| send(&client)).await? {
                        Reply(Ok(response)) => return Ok(response),
                        Reply(Err(refusal)) => reader.pause_after(refusal, &mut left).await?,
                    }
                }
            })
        };
        Ok(Self::new(access, Calls::Remote(Box::new(call))))
    }

    /// Returns the address of the entity of type `E` with this key. That sends nothing, and creates no entity.
    pub fn entity<E: Entity<Types = T>>(&self, key: impl AsRef<str>) -> EntityRef<E> {
        EntityRef { entities: self.clone(), key: key.as_ref().into(), once: None, needs_entity: false }
    }

    /// Begins to go through all entities of type `E`, as in `shop.scan::<Cart>().ask(Contents)`.
    pub fn scan<E: Entity<Types = T>>(&self) -> Scan<E> {
        Scan::new(self.reader(), None)
    }

    /// Returns the same entities with another timeout for each request. The default is five seconds, and the maximum ten minutes.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { shared: Arc::clone(&self.shared), timeout: timeout.min(TIMEOUT_MAX) }
    }

    /// Waits until all shards use this [version of commands](StateMachine::version), which they do once all hosts are upgraded.
    ///
    /// # Errors
    /// If this host or client has stopped.
    pub async fn wait_for_version(&self, version: u32) -> Result<(), EntityError> {
        self.reader().wait_for_version(version).await
    }

    pub(crate) fn reader(&self) -> ShardReader {
        ShardReader { entities: Arc::clone(&self.shared) as _, timeout: self.timeout }
    }
}

impl<T: EntityTypes> fmt::Debug for Entities<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entities").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// The address of one entity. It is a [`RaftClient`], so it has `call`, `ask`, `ask_until` and `follow`, as the handle of a
/// replicated actor does.
///
/// Calls that are in progress at the same time may be applied in any order.
///
/// These methods keep their guarantees while the entity's shard moves to another host. There are no lease reads or stale reads:
/// `ask_lease` and `ask_local` make a linearizable read at the shard's leader, as `ask` does.
///
/// A call or a query may have up to 8 MB. The results of up to 255 calls share one message of 30 MiB. If they do not fit, the largest
/// ones fail with [`BadResponse`](EntityError::BadResponse), although their calls are applied. So read large data with a query.
///
/// To serve the events of `follow` over HTTP, map each item to `web::Bytes`, and pass the stream to `HttpResponse::Ok().streaming(..)`.
#[derive(Clone)]
pub struct EntityRef<E: Entity> {
    entities: Entities<E::Types>,
    key: Key,
    /// The idempotency key.
    once: Option<Result<Key, EntityError>>,
    needs_entity: bool,
}

fn check_key(key: &[u8]) -> Result<Key, EntityError> {
    match str::from_utf8(key) {
        Ok(text) if KeyTable::unquote(key).is_some() => Ok(Key::from(text)),
        _ => Err(EntityError::BadKey {}),
    }
}

impl<E: Entity> EntityRef<E> {
    /// Returns the key of the entity.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the same address for one call with an idempotency key, which has 1 to 255 bytes of text. With `None`, the call has no key.
    /// So a route passes on the header as it is: `account.once(headers.get("Idempotency-Key")).call(transfer)`.
    ///
    /// For a day by default, a call to this entity with the same key gets the first result, and is not applied. That holds at any host, and after a
    /// deletion. Backups contain the keys. Another message under that key gets [`KeyReused`](EntityError::KeyReused).
    ///
    /// With axum, pass the header in the same way, and turn errors into responses with [`EntityError::http_status_and_name`].
    #[must_use]
    pub fn once(self, key: Option<impl AsRef<[u8]>>) -> Self {
        Self { once: key.map(|key| check_key(key.as_ref())), ..self }
    }

    /// Returns the same address for calls that must not create the entity, as in a migration. If it does not exist when such a call is
    /// applied, the call gets [`NotFound`](EntityError::NotFound). Queries are not affected.
    #[must_use]
    pub fn if_exists(self) -> Self {
        Self { needs_entity: true, ..self }
    }

    /// Applies a command once for each client and sequence, as [`RaftHandle::write_once`](raft_actor::RaftHandle::write_once) does. The two
    /// form the key of [`once`](Self::once), so the sequences need no order. For a message of a replicated actor, use `once(key).call(..)`.
    pub fn write_once(
        &self,
        client: &str,
        sequence: u64,
        command: E::Command,
    ) -> BoxFuture<'static, Result<E::Response, EntityError>> {
        self.clone().once(Some(format!("{client}\n{sequence}"))).apply_once(command)
    }

    fn submit(&self, command: E::Command) -> Result<Pending<E::Response>, EntityError> {
        const MISFIT: EntityError = EntityError::BadResponse { maybe_applied: true };
        let key = KeyHash::of(&self.key);
        let timeout = self.entities.timeout;
        let once = self.once.clone().transpose()?;
        let message = encode_message::<E>(&self.key, command).map_err(|error| match error {
            remote::BadCommand::Malformed(_) => EntityError::BadRequest {},
            remote::BadCommand::UnwrittenField(reason) => EntityError::UnwrittenField { reason },
        })?;
        check_size(message.len())?;
        Ok(match &self.entities.shared.calls {
            Calls::Host(router, calls) => {
                let (caller, result) = oneshot::channel();
                let now = router.now();
                let call = Call {
                    key,
                    message,
                    once: once.map(Box::new),
                    needs_entity: self.needs_entity,
                    deadline: now.after(timeout),
                    late_at: now.after(timeout / 3),
                    caller: Some(caller),
                };
                calls.try_send(call).map_err(|refused| match refused {
                    TrySendError::Full(_) => EntityError::Overloaded {},
                    TrySendError::Closed(_) => EntityError::HostStopped { maybe_applied: false },
                })?;
                Box::pin(async {
                    E::unwrap(result.await.unwrap_or(Err(EntityError::HostStopped { maybe_applied: true }))?)
                        .ok_or(MISFIT)
                })
            }
            Calls::Remote(call) => {
                let response = call(self.entities.reader(), key, &message, once, self.needs_entity);
                Box::pin(async {
                    let ShardResponse::Calls(mut results) = response.await? else { return Err(MISFIT) };
                    E::unwrap(results.pop().ok_or(MISFIT)??).ok_or(MISFIT)
                })
            }
        })
    }
}

/// The host of the deliveries of an outbox within an entity.
struct OutboxHost {
    workers: Arc<Workers>,
    owner: String,
}

impl DeliveryHost for OutboxHost {
    fn workers(&self) -> &Workers {
        &self.workers
    }

    fn owner(&self) -> Option<&str> {
        Some(&self.owner)
    }
}

impl<E: Entity> RaftClient<E> for EntityRef<E> {
    type WriteError = EntityError;
    type ReadError = EntityError;

    fn apply_once(&self, command: E::Command) -> Pending<E::Response> {
        self.submit(command).unwrap_or_else(|error| Box::pin(async { Err(error) }))
    }

    fn read(&self, query: <E as StateMachine>::Query) -> Pending<E::Answer> {
        let observed = remote::encode_request(query).map(|query| self.observe(query, None));
        Box::pin(async { decode(observed.map_err(|_| EntityError::BadRequest {})?.await?.answer()) })
    }

    fn observe(&self, query: Bytes, seen: Option<LastSeenAnswer>) -> Pending<ObservedAnswer> {
        self.entities.reader().observe_entity(E::NAME, self.key.clone(), query, seen, None)
    }

    fn observe_feed(&self, query: Bytes, seen: Option<LastSeenAnswer>, position: LogIndex) -> Pending<ObservedAnswer> {
        self.entities.reader().observe_entity(E::NAME, self.key.clone(), query, seen, Some(position))
    }

    fn delivery_host(&self) -> Arc<dyn DeliveryHost> {
        let workers: Option<Arc<Workers>> =
            self.entities.reader().router().ok().map(|router| Arc::clone(router.host.workers()));
        let owner = format!("{} {:?}", E::NAME, format!("{:.200}", self.key));
        Arc::new(OutboxHost { workers: workers.unwrap_or_default(), owner })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        self.entities.reader().into_sleep(duration)
    }
}

impl<E: Entity> fmt::Debug for EntityRef<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple(E::NAME).field(&self.key).finish()
    }
}
