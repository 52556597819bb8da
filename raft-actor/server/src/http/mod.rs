//! Helps an application's routes to behave like those of the server. [`EventStream`] sends a feed to browsers.
//!
//! # Connections
//! - Idle connections may use a quarter of the process's file descriptors, and at most 4 096. The node closes each further one after
//!   five to ten seconds. The others stay open for `--http-idle-timeout`, and at most five seconds longer.
//! - A new connection is idle until its first byte. It then has five seconds for the head of that request, and gets 408 otherwise.
//! - The application's routes get no new connection once the process has used five eighths of its file descriptors, or all but 1 536 if
//!   that is more. The routes for operators get further ones. The public can reach these only on `--http`, so give it `--app`.
//! - A streamed answer ends when its client has closed its side of the connection, and the answer has been silent for 15 s.
//! - A node that stops closes its idle connections, and does not wait for their timeout. Nor does it wait for the reader of
//!   server-sent events.
//! - TCP's keepalive probes end the connection of a client whose machine has vanished, after 65 s.
//! - Every connection has `TCP_NODELAY`, so the events of a stream leave at once.
//!
//! An `HttpServer` of your own has [other limits](crate::EmbeddedNode::run).
//!
//! # A sign-up that hands out a secret
//! An API key must not come from `ctx.random()`, because a reader of the log or of a backup can compute those numbers. So the route
//! draws the key, and the command has only its hash. A retry then has another command, which [`once`](raft_actor::RaftHandle::once)
//! would refuse. So the handler recognizes the retry itself, and adds its key to the account:
//!
//! ```
//! use std::time::Duration;
//!
//! use actix_web::error::{ErrorBadRequest, ErrorConflict};
//! use actix_web::{App, HttpRequest, test, web};
//! use raft_actor::prelude::*;
//! use serde::{Deserialize, Serialize};
//! use sha2::{Digest, Sha256};
//!
//! type Hash = [u8; 32];
//!
//! #[derive(Clone, Serialize, Deserialize)]
//! struct Account {
//!     request: Hash,
//!     retry_until: Duration,
//!     keys: Vec<Hash>,
//! }
//!
//! #[replicated]
//! #[derive(Default)]
//! struct Accounts {
//!     by_name: StateMap<String, Account>,
//! }
//!
//! #[handlers]
//! impl Accounts {
//!     /// Returns false if another request has taken the name, or if this one may not be repeated any more.
//!     fn sign_up(&mut self, name: String, request: Hash, key: Hash, ctx: &mut ApplyContext<'_>) -> bool {
//!         let retry_until = ctx.time() + Duration::from_secs(600);
//!         let account = self.by_name.entry(name).or_insert(Account { request, retry_until, keys: Vec::new() });
//!         let is_accepted = account.request == request && ctx.time() < account.retry_until && account.keys.len() < 20;
//!         if is_accepted {
//!             account.keys.push(key);
//!         }
//!         is_accepted
//!     }
//!
//!     fn has_key(&self, name: String, key: Hash) -> bool {
//!         self.by_name.get(&name).is_some_and(|account| account.keys.contains(&key))
//!     }
//! }
//!
//! fn hash(secret: impl AsRef<[u8]>) -> Hash {
//!     Sha256::digest(secret).into()
//! }
//!
//! async fn sign_up(accounts: RaftHandle<Accounts>, http: HttpRequest, name: String) -> actix_web::Result<String> {
//!     let request = http.headers().get("Idempotency-Key").filter(|id| id.len() >= 32);
//!     let request = request.ok_or_else(|| ErrorBadRequest("send a random UUID as Idempotency-Key"))?;
//!     let key = format!("{:032x}", rand::random::<u128>());
//!     let is_accepted = accounts.sign_up(name, hash(request), hash(&key)).await?;
//!     if is_accepted { Ok(key) } else { Err(ErrorConflict("this name is taken")) }
//! }
//!
//! # #[actix_web::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = LocalCluster::<Accounts>::start(1).await?;
//! let app = test::init_service(App::new().app_data(cluster.node(1).clone()).route("/", web::post().to(sign_up))).await;
//! let post = |id| test::TestRequest::post().insert_header(("Idempotency-Key", id)).set_payload("ada").to_request();
//! for _attempt in 1..=2 {
//!     let key = test::call_and_read_body(&app, post("3f2b8c1e-7a54-4d09-b6e3-91c0d5a8f274")).await;
//!     assert!(cluster.node(1).has_key("ada".into(), hash(key)).await?);
//! }
//! let stranger = test::call_service(&app, post("c81d4e2e-bcf2-41e6-869b-7df92533d2db")).await;
//! assert_eq!(stranger.status(), 409);
//! # cluster.shutdown().await;
//! # Ok(())
//! # }
//! ```
//!
//! - A retry adds a key, and replaces none. Otherwise a delayed first attempt could invalidate the key that the client has got.
//! - For ten minutes, the request's id is as good as the key. So the client draws it at random, and the command has only its hash.
//!   Use HTTPS, and keep the header out of your logs.
//! - A fast hash is enough for a random key. A password needs a slow one, such as Argon2.

mod abandoned_body;
pub(crate) mod access;
pub mod answers;
pub mod bodies;
pub(crate) mod body;
pub(crate) mod chaos;
pub(crate) mod client_end;
mod cors;
pub(crate) mod current_node;
mod events;
pub(crate) mod host_names;
mod init;
mod init_addresses;
mod log_level;
mod metrics;
mod metrics_history;
pub(crate) mod middleware;
pub(crate) mod paths;
pub(crate) mod port_data;
mod remedies;
pub(crate) mod request_errors;
pub(crate) mod retry_headers;
mod revocable_body;
pub(crate) mod routes;

pub use events::{EventStream, feed_response};
pub use middleware::retry_if_unavailable;
pub use routes::{operator_routes, wrong_method};
