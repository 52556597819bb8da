//! The background task of a client: follows the leader of its group, and handles deadlines.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_actor::internal::engine::Backoff;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::connection::Connection;
use super::connection_pool::ConnectionPool;
use super::deadline_after;
use super::options::ClientOptions;
use super::requests::PendingRequests;

/// How long to wait for the answers of a node that no longer leads.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(200);

/// The state that the task and all handles of a client share. Each group has its own.
pub(super) struct SharedClientState {
    requests: Mutex<PendingRequests>,
    /// Notified when there is something to send, or a reason to connect to another node.
    news: Notify,
    /// Notified when the next deadline is earlier than before.
    alarm: Notify,
    /// Changes with every attempt to connect. The value is whether the attempt succeeded.
    attempts: watch::Sender<bool>,
    pub(super) options: Arc<ClientOptions>,
    pub(super) pool: Arc<ConnectionPool>,
}

impl SharedClientState {
    pub(super) fn new(pool: Arc<ConnectionPool>, options: ClientOptions) -> Self {
        let news = Notify::new();
        let alarm = Notify::new();
        let attempts = watch::Sender::new(false);
        let options = Arc::new(options);
        let requests = Mutex::new(PendingRequests::new(Arc::clone(&options), Arc::clone(&pool)));
        Self { requests, news, alarm, attempts, options, pool }
    }

    /// Calls `change` on the locked set of unanswered requests. Outcomes are delivered to callers after the lock is
    /// released, because a waker may run arbitrary code.
    pub(super) fn with_requests<R>(&self, change: impl FnOnce(&mut PendingRequests) -> R) -> R {
        let mut requests = self.lock();
        let before = requests.next_deadline();
        let result = change(&mut requests);
        let settled = requests.take_outcomes();
        let is_earlier = requests.next_deadline().is_some_and(|alarm| before.is_none_or(|before| alarm < before));
        let is_leaving = requests.is_leaving();
        drop(requests);
        if is_earlier {
            self.alarm.notify_one();
        }
        if is_leaving {
            self.news.notify_one();
        }
        for (caller, outcome) in settled {
            // The receiver was dropped; ignore the error.
            let _ = caller.send(outcome);
        }
        result
    }

    /// Wakes the task to send the requests that the caller could not send itself.
    pub(super) fn notify(&self) {
        self.news.notify_one();
    }

    pub(super) fn watch_attempts(&self) -> watch::Receiver<bool> {
        self.attempts.subscribe()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, PendingRequests> {
        // If a thread has panicked while it held this lock, the state is still consistent, because no code of the user
        // runs under the lock.
        self.requests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn now(&self) -> Instant {
        self.pool.environment.now()
    }
}

/// Answers all callers when the task ends, for whatever reason.
struct AnswerCallersOnExit(Arc<SharedClientState>);

impl Drop for AnswerCallersOnExit {
    fn drop(&mut self) {
        self.0.with_requests(|requests| requests.close(self.0.now()));
    }
}

/// Processes the requests until the task is aborted.
pub(super) fn run(shared: Arc<SharedClientState>) -> impl Future<Output = ()> {
    // The task may be dropped before its first turn.
    let sentinel = AnswerCallersOnExit(shared);
    async move {
        tokio::select! {
            biased;
            () = connect_loop(&sentinel.0) => {}
            _ = run_timers(&sentinel.0) => {}
        }
    }
}

async fn run_timers(shared: &SharedClientState) -> Infallible {
    loop {
        let alarm = shared.lock().next_deadline();
        match alarm {
            Some(at) if at <= shared.now() => shared.with_requests(|requests| {
                let now = shared.now();
                requests.on_timer(now);
                requests.flush(now);
            }),
            Some(at) => _ = shared.pool.environment.until(at, shared.alarm.notified()).await,
            None => shared.alarm.notified().await,
        }
    }
}

/// Connects to one node after another. Ends only if there is no address.
async fn connect_loop(shared: &Arc<SharedClientState>) {
    let ClientOptions { retry_delay_min, retry_delay_max, .. } = *shared.options;
    let mut wait = Backoff::new(retry_delay_min, retry_delay_max);
    while let Some(address) = shared.with_requests(PendingRequests::next_address) {
        match shared.pool.connect(&address).await {
            Ok(connection) => {
                let node = connection.node;
                crate::log::debug!(%node, address, "connected");
                let since = shared.now();
                let why = serve_connection(shared, connection).await;
                crate::log::debug!(%node, address, why = why.as_ref().map(ToString::to_string), "disconnected");
                if shared.now() - since >= retry_delay_max {
                    wait.reset();
                }
                if why.is_none() {
                    // The client itself has decided to leave this node, so it needs no delay here. If the node has
                    // named the leader, the client connects to the leader at once. Otherwise it has already waited.
                    continue;
                }
            }
            Err(error) => {
                crate::log::debug!(address, %error, "cannot connect");
                shared.attempts.send_replace(false);
            }
        }
        shared.pool.environment.sleep(wait.next_delay(shared.pool.environment.random())).await;
    }
}

/// Sends requests to this node until there is a better one to use. Returns an error if the connection breaks first.
async fn serve_connection(shared: &Arc<SharedClientState>, connection: Arc<Connection>) -> Option<Arc<io::Error>> {
    let _route = connection.route_replies_to(shared);
    shared.with_requests(|requests| requests.on_connected(Arc::clone(&connection), shared.now()));
    shared.attempts.send_replace(true);
    let why = tokio::select! {
        biased;
        () = send_until_node_switch(shared) => None,
        error = connection.wait_until_broken() => Some(error),
    };
    shared.with_requests(|requests| requests.on_disconnected(shared.now()));
    why
}

/// Sends requests that arrive while others are in progress. All that are waiting are sent together. Ends when the
/// client should change to another node.
async fn send_until_node_switch(shared: &SharedClientState) {
    loop {
        shared.news.notified().await;
        shared.with_requests(|requests| requests.flush(shared.now()));
        if shared.lock().is_leaving() {
            break;
        }
    }
    let answered = async {
        while !shared.lock().is_idle() {
            shared.news.notified().await;
        }
    };
    // If no answers come in time, the client repeats the requests at the next node.
    shared.pool.environment.until(deadline_after(DRAIN_TIMEOUT, shared.now()), answered).await;
}
