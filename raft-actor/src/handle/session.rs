//! Sessions: their commands are applied once, even if they are sent several times (§8, dissertation 6.3).

use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use raft_actor_core::Time;

use super::WriteError;
use super::queue::RequestQueue;
use super::raft_handle::RaftHandle;
use crate::callers::slots::CallerFuture;
use crate::client::engine::{Attempts, CallOrder, ClientSession, Opening, Repetition, Route, safe_time};
use crate::state_machine::entry::Sequence;
use crate::state_machine::entry::{self, SessionHeader};
use crate::state_machine::{StateMachine, WriteRequests};

/// A client whose commands are applied exactly once.
///
/// If a leader dies, its callers cannot know whether their commands were applied. A session sends them again until the
/// deadline. That is safe, because all members remember which commands of a session were applied, and what the
/// responses were. This memory is part of every snapshot.
///
/// The cluster forgets a session if it was idle for longer than its [lifetime](crate::HostBuilder::session_lifetime),
/// measured in log time. With more than 65 536 sessions, it forgets the one that was idle longest. The next command of
/// a forgotten session is not applied and fails with [`WriteError::SessionExpired`]. Later commands use a new session
/// with another name.
///
/// Clones share the session. The cluster remembers the last 1 024 answers of a client. If a session has more commands
/// in progress, it uses several client names, and numbers the commands of each one separately.
///
/// # Example
/// ```
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// let session = cluster.node(2).session();
/// assert_eq!(session.write(5).await?, 5); // applied once, even if the leader dies meanwhile
/// # Ok(())
/// # }
/// ```
///
/// # What the cluster forgets
/// | the cluster forgets | when |
/// |---|---|
/// | a response | the client confirms that it has the response. `apply_once` and `call` confirm it with their next command. If you number commands yourself, set `acknowledged` in `write_sequenced` |
/// | a client's oldest response | the client has more than 1 024 stored responses |
/// | the responses of the clients that have been idle longest | all responses take more than 64 MiB |
/// | a client | its lifetime ends |
/// | the client that has been idle longest (*eviction*) | there are more than 65 536 clients, or more than 524 288 responses. Before [revision 2](crate::revision::STABLE_SIZES), also if the responses take more than 64 MiB |
///
/// The retry of a command whose response is forgotten fails with `SessionExpired`, and is not applied.
///
/// A client's first command opens its session, so a retry of that command after an eviction would be applied again. To refuse it,
/// the cluster keeps a hash of each evicted client's name until its lifetime ends. At 524 288 such hashes, every new client gets
/// `SessionExpired` until some expire. So use one client name per process instead of one per request, or shorten the lifetime.
///
/// The library's own retries are safe with any lifetime. They can open a session only for half of the lifetime, and later fail with
/// `SessionExpired` if they find none. A `RemoteClient` learns the lifetime from the cluster. The command that opens a session
/// names the lifetime on which its client relies, and the leader grants at least that. `apply_once` and `call` replace a session
/// that has been idle for half of its lifetime, so a pause causes no error.
///
/// # What a session costs
/// - Opening a session writes no extra log entry.
/// - In a session, each command takes 30 more bytes in the log, plus the length of the client's name, which is 32 bytes for a
///   `RemoteClient`.
/// - An idle `RemoteClient` keeps its session open with *keep-alives*, which are log entries of about 64 bytes. It sends three
///   keep-alives in each session lifetime, so that the session survives if two are lost.
/// - One session can have at most 1 024 commands in progress. If you send more through a `RemoteClient`, they wait; its method
///   `session()` returns a client with another session on the same connection. If you send more through a `RaftHandle`, it opens
///   additional sessions, which count towards the cluster's limit of clients.
pub struct Session<S: StateMachine> {
    raft: RaftHandle<S>,
    client: Arc<SessionState>,
}

/// The state that all clones of a session share.
pub(crate) struct SessionState {
    names: Arc<SessionNameGenerator>,
    /// Whether this is the session that a node's handles share. No caller has opened it, so none should have to handle
    /// its expiry: it takes a new name before the cluster could forget an idle one.
    is_shared: bool,
    /// The client names of the session. A later name is used while all earlier ones have as many commands
    /// in progress as the cluster remembers answers.
    numbers: Mutex<Vec<ClientSession>>,
}

impl SessionState {
    /// Returns the session that the handles of a node share. `run`: a number that differs for each run of the node.
    /// `lifetime`: how long the cluster remembers an idle client.
    pub(crate) fn shared(run: u64, lifetime: Duration) -> Arc<Self> {
        let names = Arc::new(SessionNameGenerator { run, count: AtomicU64::new(0), lifetime });
        Arc::new(Self { names, is_shared: true, numbers: Mutex::default() })
    }

    /// Returns the ordered session for the only gateway of this run.
    pub(super) fn call_order(&self, timeout: Duration) -> CallOrder {
        CallOrder::new(self.names.run, self.names.lifetime, timeout)
    }

    /// Writes a command of this session.
    pub(super) fn write<S: StateMachine>(
        self: &Arc<Self>,
        queue: &Arc<RequestQueue<S>>,
        timeout: Duration,
        command: S::Command,
    ) -> SessionWrite<S> {
        let now = queue.now();
        let (name, sequence, acknowledged, may_open) = self.number_next_command(now);
        let once = SessionHeader { client: &name, sequence, acknowledged, may_open };
        let outstanding = OutstandingCommand { client: Arc::clone(self), name: Arc::clone(&name), sequence };
        SessionWrite::new(queue, now, (timeout, self.names.lifetime), &once, command, Some(outstanding))
    }

    fn numbers(&self) -> MutexGuard<'_, Vec<ClientSession>> {
        // No user code runs while this lock is held, so the data is consistent even if the lock is poisoned.
        self.numbers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Numbers the next command. Returns the client's name, the command's sequence, the sequence through which all
    /// answers have arrived, and whether the cluster may not know the client yet.
    fn number_next_command(&self, now: Time) -> (Arc<str>, u64, u64, bool) {
        let mut all = self.numbers();
        let place = all.iter().position(ClientSession::has_capacity).unwrap_or(all.len());
        if place == all.len() {
            all.push(self.names.new_session());
        } else if all[place].has_failed_to_open() || ((place > 0 || self.is_shared) && all[place].is_stale(now)) {
            all[place] = self.names.new_session();
        }
        let session = &mut all[place];
        let sequence = session.begin_command();
        let Sequence { acknowledged, may_open, .. } = session.header(sequence, None, now).expect("it is not in doubt");
        (Arc::clone(session.name()), sequence, acknowledged, may_open)
    }
}

impl<S: StateMachine> Session<S> {
    pub(super) fn new(raft: RaftHandle<S>) -> Self {
        let names = Arc::clone(&raft.shared_session().names);
        let numbers = Mutex::new(vec![names.new_session()]);
        Self { raft, client: Arc::new(SessionState { names, is_shared: false, numbers }) }
    }

    /// Writes a command, which is applied exactly once. It is in the queue when this method returns. Until the timeout
    /// of the handle, it is sent again as often as necessary.
    ///
    /// # Errors
    /// The errors of [`RaftHandle::write`]. The outcome is unknown only if the deadline passes, this node stops, or a
    /// retry is refused after an attempt that may have been applied.
    /// [`WriteError::SessionExpired`] if the cluster has forgotten the session.
    pub fn write(&self, command: S::Command) -> SessionWrite<S> {
        self.raft.write_in(&self.client, command)
    }

    /// Returns the name by which the cluster knows this client, unless it has forgotten it. If the session uses several
    /// names, returns the first.
    pub fn client(&self) -> Arc<str> {
        Arc::clone(self.client.numbers()[0].name())
    }
}

impl<S: StateMachine> Clone for Session<S> {
    fn clone(&self) -> Self {
        Self { raft: self.raft.clone(), client: Arc::clone(&self.client) }
    }
}

impl<S: StateMachine> fmt::Debug for Session<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").field("client", &self.client()).finish_non_exhaustive()
    }
}

impl<S: StateMachine> RaftHandle<S> {
    /// Opens a session, whose commands are applied exactly once. It costs nothing until the first command.
    ///
    /// Most programs need no session of their own, because [`apply_once`](crate::RaftClient::apply_once) uses the node's.
    #[must_use]
    pub fn session(&self) -> Session<S> {
        Session::new(self.clone())
    }

    /// Writes a command for a client that numbers its commands itself, for example a client of your HTTP interface. A
    /// command with the same `client` and `sequence` is applied only once. If it is sent again, it gets the first
    /// response.
    ///
    /// The first command of a client must have the `sequence` 1, unless the cluster still remembers the client. It
    /// remembers the last 1 024 answers of each client, for as long as those of a [`Session`].
    ///
    /// A client must never give two different commands the same sequence number. The second command would not be applied, and would
    /// get the response of the first.
    ///
    /// **Never retry a client's first command after the [session's lifetime](crate::HostBuilder::session_lifetime).** By then the
    /// cluster has forgotten the client, so the sequence number 1 opens a new session, and the command is applied twice.
    ///
    /// # Errors
    /// The errors of [`Session::write`]. [`WriteError::BadRequest`] if the client's name is empty or longer than 128
    /// bytes, or if the sequence is 0.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// assert_eq!(cluster.node(1).write_once("till-7", 1, 5).await?, 5);
    /// assert_eq!(cluster.node(2).write_once("till-7", 1, 5).await?, 5, "not applied again");
    /// # Ok(())
    /// # }
    /// ```
    pub fn write_once(&self, client: &str, sequence: u64, command: S::Command) -> SessionWrite<S> {
        self.write_sequenced(Sequence { client, sequence, acknowledged: 0, may_open: sequence == 1 }, command)
    }

    /// Like [`write_once`](Self::write_once), for clients that also say which answers they have received. The cluster
    /// can then forget those answers.
    ///
    /// # Errors
    /// The errors of [`write_once`](Self::write_once), and [`WriteError::BadRequest`] if `acknowledged` is not less
    /// than `sequence`.
    ///
    /// ```
    /// # use raft_actor::LocalCluster;
    /// # use raft_actor::internal::test_counter::Counter;
    /// use raft_actor::remote::Sequence;
    /// # #[actix_rt::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = LocalCluster::<Counter>::start(3).await?;
    /// let raft = cluster.node(1);
    /// let first = Sequence { client: "till-7", sequence: 1, acknowledged: 0, may_open: true };
    /// assert_eq!(raft.write_sequenced(first, 5).await?, 5);
    /// let second = Sequence { client: "till-7", sequence: 2, acknowledged: 1, may_open: false };
    /// assert_eq!(raft.write_sequenced(second, 5).await?, 10);
    /// assert!(raft.write_sequenced(first, 5).await.is_err(), "its answer is acknowledged");
    /// # Ok(())
    /// # }
    /// ```
    pub fn write_sequenced(&self, sequence: Sequence<'_>, command: S::Command) -> SessionWrite<S> {
        let Sequence { client, sequence, acknowledged, may_open } = sequence;
        let limits = (self.timeout(), self.shared_session().names.lifetime);
        SessionWrite::new(
            self.queue(),
            self.queue().now(),
            limits,
            &SessionHeader { client, sequence, acknowledged, may_open },
            command,
            None,
        )
    }
}

/// A command of a [`Session`] in progress. Dropping it does not cancel the command.
#[must_use = "the command is under way, but only the future knows whether it was applied"]
pub struct SessionWrite<S: StateMachine> {
    queue: Arc<RequestQueue<S>>,
    pending: CallerFuture<WriteRequests<S>>,
    command: RetriedCommand,
}

/// The part of a [`SessionWrite`] that does not depend on the user's types.
struct RetriedCommand {
    framed: Bytes,
    deadline: Time,
    /// The deadline of the latest attempt. One that may open the session ends with the safe time, because the node could
    /// otherwise hold it until the cluster has forgotten the session.
    attempt_deadline: Time,
    safe_time: Duration,
    attempts: Attempts,
    /// Counts the command as in progress. The cluster has to remember its answer until this is dropped.
    outstanding: Option<OutstandingCommand>,
}

struct OutstandingCommand {
    client: Arc<SessionState>,
    /// The client's name when it sent the command.
    name: Arc<str>,
    sequence: u64,
}

impl OutstandingCommand {
    /// Changes the command's session, unless that was replaced.
    fn with_session<R>(&self, change: impl FnOnce(&mut ClientSession) -> R) -> Option<R> {
        self.client.numbers().iter_mut().find(|session| *session.name() == self.name).map(change)
    }

    fn record_answer(&self, sent_at: Time) {
        self.with_session(|session| session.confirm(sent_at));
    }
}

impl Drop for OutstandingCommand {
    fn drop(&mut self) {
        self.with_session(|session| session.end_command(self.sequence));
    }
}

impl RetriedCommand {
    fn new(deadline: Time, lifetime: Duration, outstanding: Option<OutstandingCommand>) -> Self {
        let attempts = Attempts::new(Repetition::SafeWrite, Route::Connection);
        let safe_time = safe_time(lifetime);
        Self { framed: Bytes::new(), deadline, attempt_deadline: deadline, safe_time, attempts, outstanding }
    }

    fn begin_attempt(&mut self, may_open: bool, now: Time) {
        self.attempts.begin(now);
        self.attempt_deadline = if may_open { self.deadline.min(self.safe_until()) } else { self.deadline };
    }

    fn safe_until(&self) -> Time {
        // A caller that numbers its commands may have sent this one before, so refusals do not clear it.
        let since =
            if self.outstanding.is_some() { self.attempts.in_doubt_since() } else { self.attempts.first_sent_at() };
        since.map_or(Time::NEVER, |since| since.after(self.safe_time))
    }

    /// Begins the next attempt, or returns the error for the caller.
    fn retry(&mut self, error: WriteError, now: Time) -> Result<(), WriteError> {
        // The session remembers this failure, so it is also that of all earlier attempts.
        if matches!(error, WriteError::Panicked {}) {
            return Err(error);
        }
        self.attempts.on_write_error(error, (self.attempt_deadline..self.deadline).contains(&now))?;
        let could_open = entry::client_opening_session(&self.framed).is_some();
        let may_open = could_open && self.may_still_open(now).ok_or(WriteError::SessionExpired {})?;
        if could_open && !may_open {
            let mut framed = self.framed.to_vec();
            entry::forbid_new_session(&mut framed);
            self.framed = framed.into();
        }
        self.begin_attempt(may_open, now);
        Ok(())
    }

    /// Returns whether the next attempt may open the session, or `None` if it must not be sent.
    fn may_still_open(&self, now: Time) -> Option<bool> {
        let admit = |mut opening: Opening| opening.admit(now, self.safe_until());
        let Some(own) = &self.outstanding else { return admit(Opening::ALLOWED) };
        own.with_session(|session| Some(session.header(own.sequence, self.attempts.in_doubt_since(), now)?.may_open))
            .unwrap_or_else(|| admit(Opening::ended_by(now)))
    }

    /// Tells the session the outcome. The cluster then no longer has to remember the answer.
    fn finish(&mut self, error: Option<&WriteError>) {
        let Some(own) = self.outstanding.take() else { return };
        match error {
            None | Some(WriteError::Panicked {} | WriteError::UnreadableResponse { .. }) => {
                own.record_answer(self.attempts.first_sent_at().unwrap_or_default())
            }
            // The other commands in progress under the old name will fail in the same way.
            Some(WriteError::SessionExpired {}) => {
                _ = own.with_session(|session| *session = own.client.names.new_session())
            }
            Some(_) => {}
        }
    }
}

impl<S: StateMachine> SessionWrite<S> {
    fn new(
        queue: &Arc<RequestQueue<S>>,
        now: Time,
        (timeout, lifetime): (Duration, Duration),
        once: &SessionHeader<'_>,
        command: S::Command,
        outstanding: Option<OutstandingCommand>,
    ) -> Self {
        let mut retried = RetriedCommand::new(queue.deadline(timeout), lifetime, outstanding);
        retried.framed = match queue.encode_session_command((once, lifetime), command) {
            Ok(framed) => framed,
            Err(failure) => return Self::refused(queue, failure.into()),
        };
        retried.begin_attempt(once.may_open, now);
        let pending = queue.enqueue_encoded_command(retried.framed.clone(), retried.attempt_deadline);
        Self { queue: Arc::clone(queue), pending, command: retried }
    }

    pub(super) fn refused(queue: &Arc<RequestQueue<S>>, error: WriteError) -> Self {
        let command = RetriedCommand::new(Time::ZERO, Duration::ZERO, None);
        Self { queue: Arc::clone(queue), pending: CallerFuture::ready(Err(error)), command }
    }
}

/// This type never pins its fields.
impl<S: StateMachine> Unpin for SessionWrite<S> {}

impl<S: StateMachine> Future for SessionWrite<S> {
    type Output = Result<S::Response, WriteError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { queue, pending, command } = self.get_mut();
        let outcome = loop {
            match ready!(Pin::new(&mut *pending).poll(cx)) {
                Ok(response) => break Ok(response),
                Err(error) => match command.retry(error, queue.now()) {
                    Ok(()) => {
                        *pending = queue.enqueue_encoded_command(command.framed.clone(), command.attempt_deadline)
                    }
                    Err(error) => break Err(error),
                },
            }
        };
        command.finish(outcome.as_ref().err());
        Poll::Ready(outcome)
    }
}

impl<S: StateMachine> fmt::Debug for SessionWrite<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionWrite").field("attempts", &self.command.attempts).finish_non_exhaustive()
    }
}

/// Makes names for the sessions of one node. All names are different, also across restarts.
#[derive(Debug)]
struct SessionNameGenerator {
    /// A number that differs for each run of the node.
    run: u64,
    count: AtomicU64,
    /// How long the cluster remembers an idle client.
    lifetime: Duration,
}

impl SessionNameGenerator {
    fn new_session(&self) -> ClientSession {
        let name = format!("{:016x}-{}", self.run, self.count.fetch_add(1, Ordering::Relaxed));
        ClientSession::new(name.into(), Some(self.lifetime))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::sessions::ANSWERS_MAX;

    fn client() -> SessionState {
        let names = Arc::clone(&SessionState::shared(7, Duration::from_secs(10)).names);
        let numbers = Mutex::new(vec![names.new_session()]);
        SessionState { names, is_shared: false, numbers }
    }

    #[test]
    fn shared_session_is_renamed_before_it_could_expire() {
        let client = SessionState::shared(7, Duration::from_secs(10));
        let write = |at_ms| {
            let (name, sequence, ..) = client.number_next_command(Time::from_millis(at_ms));
            OutstandingCommand { client: Arc::clone(&client), name: Arc::clone(&name), sequence }
                .record_answer(Time::from_millis(at_ms));
            (name.to_string(), sequence)
        };
        let name = |count| format!("0000000000000007-{count}");
        assert_eq!([0, 5_000, 10_001].map(write), [(name(0), 1), (name(0), 2), (name(1), 1)]);
    }

    /// If more commands were in progress under one client name than the cluster remembers answers, a retry after a lost
    /// answer would get "expired", although its session is in use.
    #[test]
    fn in_flight_commands_fit_remembered_responses() {
        let client = Arc::new(client());
        let begin = |at_ms| client.number_next_command(Time::from_millis(at_ms));
        let window = ANSWERS_MAX as u64;
        let (first, ..) = begin(0);
        assert!((2..=window).all(|number| begin(0) == (Arc::clone(&first), number, 0, true)));
        let (second, sequence, acknowledged, may_open) = begin(0);
        assert_ne!(second, first);
        assert_eq!((sequence, acknowledged, may_open), (1, 0, true));
        let answered = |name: &Arc<str>, sequence| {
            let outstanding = OutstandingCommand { client: Arc::clone(&client), name: Arc::clone(name), sequence };
            outstanding.record_answer(Time::ZERO);
        };
        answered(&first, 2);
        assert_eq!(begin(0).0, second, "the first one is still to be remembered");
        answered(&first, 1);
        assert_eq!(begin(0), (Arc::clone(&first), window + 1, 2, false));
        // The session's second client name was idle for so long that the cluster may have forgotten it.
        [1, 2].into_iter().for_each(|sequence| answered(&second, sequence));
        assert_eq!(begin(0).0, first, "it is full again");
        let (third, sequence, ..) = begin(6_000);
        assert!(third != first && third != second && sequence == 1);
    }
}
