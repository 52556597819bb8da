//! Sessions: their commands are applied once, even if they are sent several times (§8, dissertation 6.3).

use std::collections::BTreeSet;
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
use crate::state_machine::command::Sequence;
use crate::state_machine::command::{self, SessionHeader};
use crate::state_machine::sessions::ANSWERS_MAX;
use crate::state_machine::{StateMachine, WriteRequests};

/// Maximum number of times that a command is sent if its outcome is unknown. Each time, the command may have been
/// appended again. It is still applied only once, but each copy takes space in the log.
pub(super) const TRIES_MAX: u32 = 16;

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
/// # use raft_actor::{LocalCluster, test_counter::Counter};
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// let session = cluster.node(2).session();
/// assert_eq!(session.write(5).await?, 5); // applied once, even if the leader dies meanwhile
/// # Ok(())
/// # }
/// ```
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
    numbers: Mutex<Vec<SequenceNumbers>>,
}

struct SequenceNumbers {
    /// The name by which the cluster knows the client.
    name: Arc<str>,
    next: u64,
    outstanding: BTreeSet<u64>,
    /// Whether a command under this name has been answered, which shows that the cluster knows the client.
    is_open: bool,
    /// The time at which a command was last numbered under this name.
    used_at: Time,
}

impl SequenceNumbers {
    fn new(name: Arc<str>) -> Self {
        Self { name, next: 1, outstanding: BTreeSet::new(), is_open: false, used_at: Time::ZERO }
    }

    fn first_outstanding(&self) -> u64 {
        self.outstanding.first().copied().unwrap_or(self.next)
    }

    /// Returns whether the cluster would remember the answers to all commands in progress and to one more.
    fn has_capacity(&self) -> bool {
        self.next - self.first_outstanding() < ANSWERS_MAX as u64
    }
}

impl SessionState {
    /// Returns the session that the handles of a node share. `run`: a number that differs for each run of the node.
    /// `lifetime`: how long the cluster remembers an idle client.
    pub(crate) fn shared(run: u64, lifetime: Duration) -> Arc<Self> {
        let names = Arc::new(SessionNameGenerator { run, count: AtomicU64::new(0), lifetime });
        Arc::new(Self { names, is_shared: true, numbers: Mutex::default() })
    }

    /// Writes a command of this session.
    pub(super) fn write<S: StateMachine>(
        self: &Arc<Self>,
        queue: &Arc<RequestQueue<S>>,
        timeout: Duration,
        command: S::Command,
    ) -> SessionWrite<S> {
        let (name, sequence, acknowledged, may_open) = self.number_next_command(queue.now());
        let once = SessionHeader { client: &name, sequence, acknowledged, may_open };
        let outstanding = OutstandingCommand { client: Arc::clone(self), name: Arc::clone(&name), sequence };
        SessionWrite::new(queue, (timeout, self.names.lifetime), &once, command, Some(outstanding))
    }

    fn numbers(&self) -> MutexGuard<'_, Vec<SequenceNumbers>> {
        // No user code runs while this lock is held, so the data is consistent even if the lock is poisoned.
        self.numbers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Numbers the next command. Returns the client's name, the command's sequence, the sequence through which all
    /// answers have arrived, and whether the cluster may not know the client yet.
    fn number_next_command(&self, now: Time) -> (Arc<str>, u64, u64, bool) {
        let mut all = self.numbers();
        let place = all.iter().position(SequenceNumbers::has_capacity).unwrap_or(all.len());
        let is_stale = |numbers: &SequenceNumbers| now.since(numbers.used_at) > self.names.lifetime / 2;
        if place == all.len() {
            all.push(SequenceNumbers::new(self.names.next()));
        } else if (place > 0 || self.is_shared) && all[place].outstanding.is_empty() && is_stale(&all[place]) {
            // This name was not used for long, so the cluster may soon forget it. Continue with a new name.
            all[place] = SequenceNumbers::new(self.names.next());
        }
        let numbers = &mut all[place];
        let sequence = numbers.next;
        numbers.next += 1;
        numbers.used_at = now;
        numbers.outstanding.insert(sequence);
        (Arc::clone(&numbers.name), sequence, numbers.first_outstanding() - 1, !numbers.is_open)
    }
}

impl<S: StateMachine> Session<S> {
    pub(super) fn new(raft: RaftHandle<S>) -> Self {
        let names = Arc::clone(&raft.shared_session().names);
        let numbers = Mutex::new(vec![SequenceNumbers::new(names.next())]);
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
        Arc::clone(&self.client.numbers()[0].name)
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
    /// # Errors
    /// The errors of [`Session::write`]. [`WriteError::BadRequest`] if the client's name is empty or longer than 128
    /// bytes, or if the sequence is 0.
    ///
    /// ```
    /// # use raft_actor::{LocalCluster, test_counter::Counter};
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
    /// # use raft_actor::{LocalCluster, test_counter::Counter};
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
    framed: Bytes,
    deadline: Time,
    /// The latest time at which this command may open its session. Later, the cluster may have forgotten a session that
    /// an earlier attempt opened. It would then take the client for a new one and apply the command again.
    may_begin_until: Time,
    tries: u32,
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
    /// Updates the session from the answer: whether the cluster knows the client, or has forgotten it.
    fn record_answer(&self, is_known: bool) {
        let mut all = self.client.numbers();
        let Some(numbers) = all.iter_mut().find(|numbers| *numbers.name == *self.name) else { return };
        if is_known {
            numbers.is_open = true;
        } else {
            // The other commands in progress under the old name will fail in the same way.
            *numbers = SequenceNumbers::new(self.client.names.next());
        }
    }
}

impl Drop for OutstandingCommand {
    fn drop(&mut self) {
        let mut all = self.client.numbers();
        if let Some(numbers) = all.iter_mut().find(|numbers| *numbers.name == *self.name) {
            numbers.outstanding.remove(&self.sequence);
        }
    }
}

impl<S: StateMachine> SessionWrite<S> {
    fn new(
        queue: &Arc<RequestQueue<S>>,
        (timeout, lifetime): (Duration, Duration),
        once: &SessionHeader<'_>,
        command: S::Command,
        outstanding: Option<OutstandingCommand>,
    ) -> Self {
        let queue = Arc::clone(queue);
        let deadline = queue.deadline(timeout);
        let may_begin_until = queue.now().after(lifetime / 2);
        // If a copy of the command waited longer, perhaps for a leader, it could open the session a second time after
        // the cluster had forgotten the first one.
        let first_deadline = if once.may_open { deadline.min(may_begin_until) } else { deadline };
        let (pending, framed) = match queue.encode_session_command(once, command) {
            Ok(framed) => (queue.enqueue_encoded_command(framed.clone(), first_deadline), framed),
            Err(failure) => (CallerFuture::ready(Err(failure.into())), Bytes::new()),
        };
        Self { queue, pending, framed, deadline, may_begin_until, tries: 1, outstanding }
    }

    pub(super) fn refused(queue: &Arc<RequestQueue<S>>, error: WriteError) -> Self {
        let (queue, pending, framed) = (Arc::clone(queue), CallerFuture::ready(Err(error)), Bytes::new());
        Self { queue, pending, framed, deadline: Time::ZERO, may_begin_until: Time::ZERO, tries: 1, outstanding: None }
    }

    fn retry(&mut self) {
        self.tries += 1;
        let mut deadline = self.deadline;
        if self.has_earlier_session_open_deadline() {
            if self.queue.now() >= self.may_begin_until {
                let mut framed = self.framed.to_vec();
                command::forbid_new_session(&mut framed);
                self.framed = framed.into();
            } else {
                deadline = self.may_begin_until;
            }
        }
        self.pending = self.queue.enqueue_encoded_command(self.framed.clone(), deadline);
    }

    /// Returns whether the command may open a session, and the time limit for opening it ends before the caller's
    /// deadline.
    fn has_earlier_session_open_deadline(&self) -> bool {
        self.may_begin_until < self.deadline && command::client_opening_session(&self.framed).is_some()
    }

    /// Returns whether the command failed only because the time for opening a session is over. The caller's deadline
    /// has not passed.
    fn may_continue(&self, error: &WriteError) -> bool {
        let is_late =
            matches!(error, WriteError::TimedOut { .. } | WriteError::NoLeader { .. } | WriteError::Unknown {});
        is_late
            && self.has_earlier_session_open_deadline()
            && (self.may_begin_until..self.deadline).contains(&self.queue.now())
    }
}

/// This type never pins its fields.
impl<S: StateMachine> Unpin for SessionWrite<S> {}

impl<S: StateMachine> Future for SessionWrite<S> {
    type Output = Result<S::Response, WriteError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        loop {
            match ready!(Pin::new(&mut this.pending).poll(cx)) {
                // The leader is gone or has lost track of the command. The next leader knows whether it was applied.
                Err(WriteError::Unknown {}) if this.tries < TRIES_MAX => {
                    this.retry();
                }
                Err(error) if this.may_continue(&error) => this.retry(),
                outcome => {
                    // The caller has its answer, so the cluster no longer has to remember it.
                    match (&outcome, this.outstanding.take()) {
                        (Ok(_), Some(outstanding)) => outstanding.record_answer(true),
                        (Err(WriteError::SessionExpired { .. }), Some(outstanding)) => outstanding.record_answer(false),
                        (Ok(_) | Err(_), _) => {}
                    }
                    // The error only describes the last attempt. An earlier one may have been applied.
                    let is_first = this.tries == 1;
                    return Poll::Ready(
                        outcome.map_err(|error| if is_first { error } else { error.adjusted_for_retry() }),
                    );
                }
            }
        }
    }
}

impl<S: StateMachine> fmt::Debug for SessionWrite<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionWrite").field("tries", &self.tries).finish_non_exhaustive()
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
    fn next(&self) -> Arc<str> {
        format!("{:016x}-{}", self.run, self.count.fetch_add(1, Ordering::Relaxed)).into()
    }
}

/// How long the cluster remembers an idle session, unless the builder says otherwise.
pub(crate) const DEFAULT_LIFETIME: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests {
    use super::*;

    fn client() -> SessionState {
        let names = Arc::clone(&SessionState::shared(7, Duration::from_secs(10)).names);
        let numbers = Mutex::new(vec![SequenceNumbers::new(names.next())]);
        SessionState { names, is_shared: false, numbers }
    }

    #[test]
    fn shared_session_is_renamed_before_it_could_expire() {
        let client = SessionState::shared(7, Duration::from_secs(10));
        let write = |at_ms| {
            let (name, sequence, ..) = client.number_next_command(Time::from_millis(at_ms));
            OutstandingCommand { client: Arc::clone(&client), name: Arc::clone(&name), sequence }.record_answer(true);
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
            outstanding.record_answer(true);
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
