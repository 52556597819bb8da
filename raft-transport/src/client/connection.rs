//! A connection to a node, which the clients of all groups share.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use raft_actor::envelope::{Body, Envelope};
use raft_actor::internal::remote::ClientNotice;
use raft_actor::{GroupId, NodeId};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::address_book::AddressBook;
use super::background_task::SharedClientState;
use super::environment::{AbortOnDrop, Environment, Link, OpenedLink};
use super::{deadline_after, lock};
use crate::shared_writer::PushError;

/// Maximum time by which transfers prolong the wait for an answer.
const PROLONGED_MAX: Duration = Duration::from_secs(120);

/// A connection to a node. It closes when no group uses it any more, or when it is silent for all of them.
pub(super) struct Connection {
    pub(super) node: NodeId,
    link: Arc<dyn Link>,
    inbox: Arc<Inbox>,
    task: AbortOnDrop,
}

/// The receiving half of a connection.
pub(super) struct Inbox {
    environment: Arc<dyn Environment>,
    address: String,
    book: Arc<Mutex<AddressBook>>,
    state: Mutex<InboxState>,
    /// Notified when the connection breaks.
    broken: Notify,
}

struct InboxState {
    /// The clients that get the replies of their groups.
    routes: BTreeMap<GroupId, Weak<SharedClientState>>,
    /// When the last message of any group arrived, or when the connection was opened.
    heard_at: Instant,
    /// The total time in which messages were on their way, and only the speed of the network held them up.
    transferring: Duration,
    error: Option<Arc<io::Error>>,
}

/// The moment at which a wait for an answer began.
#[derive(Debug, Clone, Copy)]
pub(super) struct WaitStart {
    at: Instant,
    transferring: Duration,
}

/// Passes the replies of a group to its client until it is dropped.
pub(super) struct ReplyRouteGuard<'a>(&'a Inbox, &'a Arc<SharedClientState>);

impl Inbox {
    pub(super) fn new(environment: Arc<dyn Environment>, address: &str, book: Arc<Mutex<AddressBook>>) -> Arc<Self> {
        let routes = BTreeMap::new();
        let heard_at = environment.now();
        let state = Mutex::new(InboxState { routes, heard_at, transferring: Duration::ZERO, error: None });
        Arc::new(Self { environment, address: address.to_owned(), book, state, broken: Notify::new() })
    }

    /// Records that a further part of a message was received or sent, after a wait of this length.
    pub(super) fn on_transfer(&self, waited: Duration) {
        lock(&self.state).transferring += waited;
    }

    /// Passes a reply to the client of its group.
    pub(super) fn on_message(&self, envelope: Envelope) {
        let Envelope { from, group, body: Body::ForwardReply(reply), .. } = envelope else {
            return crate::log::debug!("ignored a message that only hosts should get");
        };
        let now = self.environment.now();
        let client = {
            let mut state = lock(&self.state);
            state.heard_at = now;
            state.routes.get(&group).and_then(Weak::upgrade)
        };
        match (ClientNotice::from_reply(&reply), client) {
            (Some(ClientNotice::Members(members)), _) => lock(&self.book).record_members(&self.address, from, &members),
            (Some(notice), Some(client)) => client.with_requests(|requests| requests.on_notice(notice, now)),
            (None, Some(client)) => client.with_requests(|requests| {
                requests.on_reply(reply, now);
                requests.flush(now);
            }),
            (_, None) => {}
        }
    }

    fn on_broken(&self, error: io::Error) {
        lock(&self.state).error.get_or_insert_with(|| Arc::new(error));
        self.broken.notify_waiters();
    }
}

impl Connection {
    pub(super) fn start(OpenedLink { node, members, link, transfer }: OpenedLink, inbox: Arc<Inbox>) -> Arc<Self> {
        lock(&inbox.book).record_members(&inbox.address, node, &members);
        let closed = Arc::clone(&link);
        let told = Arc::clone(&inbox);
        let task = inbox.environment.spawn(async move {
            told.on_broken(transfer.await);
            closed.close();
        });
        Arc::new(Self { node, link, inbox, task })
    }

    /// Sends a message. A connection that takes no more messages counts as broken, even if its receiving half still waits.
    pub(super) fn send(&self, envelope: &Envelope) -> Result<(), PushError> {
        let sent = self.link.send(envelope);
        if matches!(sent, Err(PushError::Closed)) {
            self.inbox.on_broken(io::ErrorKind::BrokenPipe.into());
        }
        sent
    }

    pub(super) fn route_replies_to<'a>(&'a self, client: &'a Arc<SharedClientState>) -> ReplyRouteGuard<'a> {
        lock(&self.inbox.state).routes.insert(client.options.group, Arc::downgrade(client));
        ReplyRouteGuard(&self.inbox, client)
    }

    pub(super) fn begin_wait(&self, now: Instant) -> WaitStart {
        WaitStart { at: now, transferring: lock(&self.inbox.state).transferring }
    }

    /// Returns when a wait has lasted for `duration`, as far as that is known now. The time of transfers does not count,
    /// because the answer may be behind other messages on a slow network.
    pub(super) fn end_of_wait(&self, start: WaitStart, duration: Duration) -> Instant {
        let prolonged = lock(&self.inbox.state).transferring.saturating_sub(start.transferring);
        deadline_after(duration, start.at) + prolonged.min(PROLONGED_MAX)
    }

    /// Closes the connection for all groups, if none of them has got a message for this long. Otherwise each group would
    /// return to the dead connection that the others keep open.
    pub(super) fn close_if_silent(&self, duration: Duration, now: Instant) {
        if deadline_after(duration, lock(&self.inbox.state).heard_at) <= now {
            self.inbox.on_broken(io::Error::new(io::ErrorKind::TimedOut, "the node is silent"));
            self.link.close();
            self.task.0.abort();
        }
    }

    /// Returns why the connection has broken, or `None` if it is open.
    pub(super) fn error(&self) -> Option<Arc<io::Error>> {
        lock(&self.inbox.state).error.clone()
    }

    /// Waits until the connection has broken.
    pub(super) async fn wait_until_broken(&self) -> Arc<io::Error> {
        loop {
            let broken = self.inbox.broken.notified();
            if let Some(error) = self.error() {
                return error;
            }
            broken.await;
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.link.close();
    }
}

impl Drop for ReplyRouteGuard<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        let group = self.1.options.group;
        // A new client of the same group may already have taken the route.
        if state.routes.get(&group).is_some_and(|client| client.as_ptr() == Arc::as_ptr(self.1)) {
            state.routes.remove(&group);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::BoxFuture;
    use raft_actor::envelope::ForwardReply;

    use super::*;
    use crate::client::error::AttemptError;
    use crate::client::options::ClientOptions;

    /// A link that is closed, and a machine on which no task runs, so that the receiving half notices nothing.
    struct Stuck;

    impl Link for Stuck {
        fn send(&self, _: &Envelope) -> Result<(), PushError> {
            Err(PushError::Closed)
        }

        fn close(&self) {}
    }

    impl Environment for Stuck {
        fn now(&self) -> Instant {
            Instant::now()
        }

        fn sleep_until(&self, _: Instant) -> BoxFuture<'static, ()> {
            std::future::pending().boxed()
        }

        fn random(&self) -> u64 {
            0
        }

        fn spawn_detached(&self, _: BoxFuture<'static, ()>) {}

        fn open<'a>(
            &'a self,
            _: &'a str,
            _: &'a ClientOptions,
            _: Arc<Inbox>,
        ) -> BoxFuture<'a, Result<OpenedLink, AttemptError>> {
            std::future::pending().boxed()
        }
    }

    #[test]
    fn connection_that_takes_no_message_is_broken() {
        let node = NodeId::new(1);
        let book = Arc::new(Mutex::new(AddressBook::new(Vec::new())));
        let link = Arc::new(Stuck);
        let transfer = std::future::pending().boxed();
        let opened = OpenedLink { node, members: BTreeMap::new(), link, transfer };
        let connection = Connection::start(opened, Inbox::new(Arc::new(Stuck), "a", book));
        assert!(connection.wait_until_broken().now_or_never().is_none());
        let body = Body::ForwardReply(ForwardReply { id: 1, first: 0, outcomes: Vec::new() });
        assert!(connection.send(&Envelope { from: node, to: node, group: GroupId::new(1), body }).is_err());
        let error = connection.wait_until_broken().now_or_never().expect("it is broken");
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    }
}
