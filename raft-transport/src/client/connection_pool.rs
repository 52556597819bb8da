//! The connections of a client: one for each node that is in use, shared by all its groups.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use raft_actor::GroupId;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::Instant;

use super::address_book::AddressBook;
use super::connection::{Connection, Inbox};
use super::environment::Environment;
use super::error::AttemptError;
use super::options::ClientOptions;
use super::{GroupClient, lock};

/// What the clients of all groups share.
pub(super) struct ConnectionPool {
    pub(super) environment: Arc<dyn Environment>,
    pub(super) book: Arc<Mutex<AddressBook>>,
    options: ClientOptions,
    by_address: Mutex<BTreeMap<String, Arc<AsyncMutex<LastConnectAttempt>>>>,
    /// The clients of the groups that are in use.
    pub(super) groups: Mutex<BTreeMap<GroupId, Weak<GroupClient>>>,
}

/// The outcome of the last attempt to connect to an address. Its lock is held during an attempt.
#[derive(Default)]
struct LastConnectAttempt {
    connection: Weak<Connection>,
    failure: Option<(Instant, AttemptError)>,
}

impl ConnectionPool {
    pub(super) fn new(environment: Arc<dyn Environment>, addresses: Vec<String>, options: ClientOptions) -> Arc<Self> {
        let book = Arc::new(Mutex::new(AddressBook::new(addresses)));
        Arc::new(Self { environment, book, options, by_address: Mutex::default(), groups: Mutex::default() })
    }

    /// Returns the connection to the node at `address`, and opens it if there is none.
    pub(super) async fn connect(&self, address: &str) -> Result<Arc<Connection>, AttemptError> {
        let asked_at = self.environment.now();
        let last = self.last_attempt(address);
        let mut last = last.lock().await;
        if let Some(connection) = last.connection.upgrade().filter(|connection| connection.error().is_none()) {
            return Ok(connection);
        }
        // Groups that have waited for an attempt share its failure. Otherwise each would wait for those of all others.
        if let Some((_, error)) = last.failure.as_ref().filter(|(at, _)| *at > asked_at) {
            return Err(error.clone());
        }
        let inbox = Inbox::new(Arc::clone(&self.environment), address, Arc::clone(&self.book));
        let opened = self.environment.open(address, &self.options, Arc::clone(&inbox)).await;
        let opened = opened.map(|opened| Connection::start(opened, inbox));
        match &opened {
            Ok(connection) => last.connection = Arc::downgrade(connection),
            Err(error) => {
                let now = self.environment.now();
                last.failure = Some((now, error.clone()));
                lock(&self.book).record_failure(address, now, error.clone());
            }
        }
        opened
    }

    fn last_attempt(&self, address: &str) -> Arc<AsyncMutex<LastConnectAttempt>> {
        let mut by_address = lock(&self.by_address);
        let is_connected = |last: &AsyncMutex<LastConnectAttempt>| {
            last.try_lock().is_ok_and(|last| last.connection.strong_count() > 0)
        };
        by_address.retain(|_, last| Arc::strong_count(last) > 1 || is_connected(last));
        Arc::clone(by_address.entry(address.to_owned()).or_default())
    }
}
