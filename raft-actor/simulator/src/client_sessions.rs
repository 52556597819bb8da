//! Clients that write in sessions. Each of their writes must be applied at most once, whatever happens to servers and
//! messages.
//!
//! A session belongs to one client, or to a few clients with concurrent writes. A write that failed or got no answer is
//! repeated under the same sequence number, mostly through another server. A client sometimes gives up, and a session
//! is sometimes silent for about as long as its lifetime.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raft_actor::consensus::NodeId;
use raft_actor::remote::Sequence;

use super::clients::{ClientOutcome, Outcome};
use super::event_loop::Engine;
use super::faults::FaultKind;
use super::seeded_rng::SimRng;

/// Probability that a client joins the session of the previous client, in parts per million.
const JOIN_PARTS: u32 = 400_000;
/// Maximum number of clients that share a session.
const SHARED_MAX: usize = 3;
/// Probability that a client gives up a write without an answer, in parts per million.
const GIVE_UP_PARTS: u32 = 20_000;
/// Probability that the clients of a session pause for a while after one of its writes has ended, in parts per million.
const SILENCE_PARTS: u32 = 6_000;
/// How long a client repeats a write that could open its session, in microseconds. After the lifetime of a session,
/// such a write could open the session a second time.
const OPENS_WITHIN_US: u64 = 1_000_000;
/// Minimum age of a session before its clients may pause, in microseconds. By then, all write attempts that may have
/// opened the session have ended.
const SILENT_FROM_US: u64 = 4_000_000;

/// A command of a session: its sequence number, and what the client knows of its attempts.
#[derive(Debug, Clone)]
pub(super) struct SessionCommand {
    /// The name of the client.
    pub(super) client: Arc<str>,
    pub(super) sequence: u64,
    acknowledged: u64,
    may_open: bool,
    /// The index of the session in the list of all sessions. `None` if a script has chosen the sequence number.
    session: Option<usize>,
    since_us: u64,
    /// Whether the command may already have been applied.
    may_have_happened: bool,
}

impl SessionCommand {
    /// Creates a sequence number that a script has chosen.
    pub(super) fn scripted(sequence: Sequence<'_>, now_us: u64) -> Self {
        let Sequence { client, sequence, acknowledged, may_open } = sequence;
        let client = Arc::from(client);
        let session = None;
        Self { client, sequence, acknowledged, may_open, session, since_us: now_us, may_have_happened: false }
    }

    /// Returns the sequence number in the form in which servers get it.
    pub(super) fn sequence(&self) -> Sequence<'_> {
        let Self { ref client, sequence, acknowledged, may_open, .. } = *self;
        Sequence { client, sequence, acknowledged, may_open }
    }
}

struct Session {
    name: Arc<str>,
    /// The index of the Raft group that the session's clients use.
    group: usize,
    /// Number of earlier sessions of the same clients. Each session has its own client name.
    before: u64,
    clients: usize,
    next: u64,
    outstanding: BTreeSet<u64>,
    /// When a command of this session was answered for the first time.
    open_since_us: Option<u64>,
    silent_until_us: u64,
    /// When a command of this session was last answered.
    used_us: u64,
}

/// The sessions of all clients, and the writes to repeat.
#[derive(Default)]
pub(super) struct Sessions {
    list: Vec<Session>,
    /// The session of each client.
    of: BTreeMap<usize, usize>,
    /// For each client, the request that got no answer and is to be repeated, with its sequence number.
    again: BTreeMap<usize, (u64, SessionCommand)>,
}

impl Sessions {
    /// Lets a client write in a session from now on.
    fn join(&mut self, client: usize, group: usize, chance: &mut SimRng) {
        let is_shared = chance.happens(JOIN_PARTS);
        let has_room = |last: &&mut Session| is_shared && last.group == group && last.clients < SHARED_MAX;
        if let Some(last) = self.list.last_mut().filter(has_room) {
            last.clients += 1;
        } else {
            self.list.push(Session::new(group, self.list.len(), 0));
        }
        self.of.insert(client, self.list.len() - 1);
    }

    /// Returns the sequence number for a new write, or `None` if the client writes without a session.
    pub(super) fn next_sequence(&mut self, client: usize, now_us: u64) -> Option<SessionCommand> {
        let at = *self.of.get(&client)?;
        let session = self.list.get_mut(at).filter(|session| session.silent_until_us <= now_us)?;
        let client = Arc::clone(&session.name);
        let sequence = session.next;
        session.next += 1;
        session.outstanding.insert(sequence);
        let acknowledged = 0;
        let may_open = true;
        let number = SessionCommand {
            client,
            sequence,
            acknowledged,
            may_open,
            session: Some(at),
            since_us: now_us,
            may_have_happened: false,
        };
        Some(self.refresh_session_header(number))
    }

    /// Returns the session to which this sequence number belongs, unless a new session has replaced it.
    fn session_of(&mut self, number: &SessionCommand) -> Option<&mut Session> {
        self.list.get_mut(number.session?).filter(|session| session.name == number.client)
    }

    /// Updates what a repeated command tells the servers: whether it may open the session (`may_open`), and which
    /// answers the client has received (`acknowledged`).
    fn refresh_session_header(&mut self, mut number: SessionCommand) -> SessionCommand {
        if number.session.is_some() {
            let known = self.session_of(&number);
            let first = |session: &Session| session.outstanding.first().copied().unwrap_or(session.next);
            // If the client has changed to another session, it knows that the cluster has forgotten the old session.
            // The command must not open the old session again.
            number.may_open = known.as_ref().is_some_and(|session| session.open_since_us.is_none());
            number.acknowledged = known.map_or(0, |session| first(session) - 1);
        }
        number
    }

    /// Returns the request that a client should repeat now, if any.
    fn take_due_retry(&mut self, client: usize, now_us: u64, is_awake: bool) -> Option<(u64, SessionCommand)> {
        let (_, number) = self.again.get(&client)?;
        let is_silent = |at: usize| self.list.get(at).is_some_and(|session| session.silent_until_us > now_us);
        if !is_awake && number.session.is_some_and(is_silent) {
            return None;
        }
        let (request, number) = self.again.remove(&client)?;
        Some((request, self.refresh_session_header(number)))
    }

    /// Returns whether a client still has a request to repeat.
    pub(super) fn must_retry(&self, client: usize) -> bool {
        self.again.contains_key(&client)
    }

    /// Records that the client no longer waits for an answer to the write with this sequence number.
    fn on_write_ended(&mut self, number: &SessionCommand) {
        if let Some(session) = self.session_of(number) {
            session.outstanding.remove(&number.sequence);
        }
    }

    fn on_write_answered(&mut self, number: &SessionCommand, now_us: u64) {
        self.on_write_ended(number);
        if let Some(session) = self.session_of(number) {
            session.open_since_us.get_or_insert(now_us);
            session.used_us = now_us;
        }
    }

    /// Replaces the session to which this sequence number belongs with a new one.
    fn replace_session(&mut self, number: &SessionCommand) {
        if let Some(session) = self.session_of(number) {
            let group = session.group;
            let clients = session.clients;
            let place = number.session.unwrap_or_default();
            *session = Session { clients, ..Session::new(group, place, session.before + 1) };
        }
    }

    /// Gives all clients new sessions with new names, because the servers may have lost what they knew about the old
    /// sessions.
    pub(super) fn replace_all_sessions(&mut self) {
        for (place, session) in self.list.iter_mut().enumerate() {
            *session = Session { clients: session.clients, ..Session::new(session.group, place, session.before + 1) };
        }
    }

    /// Returns whether a write that could open its session was repeated for too long. After the lifetime of the
    /// session, it could open the session a second time.
    fn is_too_late_to_open(&mut self, number: &SessionCommand, now_us: u64) -> bool {
        let is_late = now_us > number.since_us + OPENS_WITHIN_US;
        is_late && self.session_of(number).is_some_and(|session| session.open_since_us.is_none())
    }
}

impl Session {
    fn new(group: usize, place: usize, before: u64) -> Self {
        let name = format!("session-{place}-{before}").into();
        let outstanding = BTreeSet::new();
        let open_since_us = None;
        Self { name, group, before, clients: 1, next: 1, outstanding, open_since_us, silent_until_us: 0, used_us: 0 }
    }
}

impl Engine {
    /// Lets some of the clients write in sessions, as the seed decides.
    pub(super) fn maybe_enable_sessions(&mut self, client: usize) {
        if self.chance.happens(self.setup.session_parts) {
            self.sessions.join(client, self.clients.group_of(client), &mut self.chance);
        }
    }

    /// Repeats a client's unanswered request through this server. Returns whether there was one.
    pub(super) fn retry(&mut self, client: usize, node: NodeId) -> bool {
        let now_us = self.now_us();
        let is_awake = self.group().is_quiet;
        let Some((request, number)) = self.sessions.take_due_retry(client, now_us, is_awake) else { return false };
        let Some(what) = self.group().replay.pending_request(request) else { return false };
        if !number.may_have_happened {
            self.checks.check_not_applied(self.group().id, request);
        }
        if self.retry_storms > 0 {
            self.tally.count(FaultKind::RetryStorm);
        }
        self.send_attempt(client, node, request, what, Some(number));
        true
    }

    /// Makes a client give up its unanswered request.
    pub(super) fn abandon_retry(&mut self, client: usize) {
        let Some((request, number)) = self.sessions.again.remove(&client) else { return };
        self.sessions.on_write_ended(&number);
        if self.sessions.session_of(&number).is_some_and(|session| session.open_since_us.is_none()) {
            self.sessions.replace_session(&number);
        }
        let outcome = if number.may_have_happened { Outcome::Unknown } else { Outcome::Failed };
        self.finish_request(client, request, NodeId::from(1), true, outcome);
    }

    /// Handles the outcome of an attempt to write in a session. Returns `None` if the client will repeat it.
    pub(super) fn on_attempt_outcome(
        &mut self,
        client: usize,
        request: u64,
        mut number: SessionCommand,
        outcome: ClientOutcome,
        is_forgotten: bool,
    ) -> Option<ClientOutcome> {
        let now_us = self.now_us();
        number.may_have_happened |= matches!(outcome, Outcome::Unknown);
        if is_forgotten {
            self.checks.check_expired(self.group().id, &number.client, number.sequence);
            self.check_session_survives_outage(&number);
            self.sessions.on_write_ended(&number);
            self.sessions.replace_session(&number);
            return Some(Outcome::Unknown);
        }
        if matches!(outcome, Outcome::Applied(_)) {
            self.sessions.on_write_answered(&number, now_us);
            self.maybe_pause_clients(&number);
            return Some(outcome);
        }
        let opens_too_late = self.sessions.is_too_late_to_open(&number, now_us);
        if opens_too_late || self.group().is_silent || (!self.group().is_quiet && self.chance.happens(GIVE_UP_PARTS)) {
            self.sessions.on_write_ended(&number);
            if opens_too_late {
                self.sessions.replace_session(&number);
            }
            return Some(if number.may_have_happened { Outcome::Unknown } else { Outcome::Failed });
        }
        self.maybe_pause_clients(&number);
        self.sessions.again.insert(client, (request, number));
        self.schedule_next_request(client);
        None
    }

    /// Checks that a session was not forgotten because of a time without a leader.
    fn check_session_survives_outage(&mut self, number: &SessionCommand) {
        let now_us = self.now_us();
        let Some(lifetime_us) = self.setup.session_silence_us else { return };
        let Some(outage) = self.outage else { return };
        let used_us = self.sessions.session_of(number).map(|session| session.used_us);
        let Some(used_us) = used_us.filter(|used_us| (1..=outage.from_us).contains(used_us)) else { return };
        let silent_us = now_us - used_us - (outage.to_us - outage.from_us);
        // Clocks may be wrong, so a session may be forgotten after half of its lifetime.
        if 2 * silent_us + OPENS_WITHIN_US < lifetime_us {
            let what = format!(
                "session {} was forgotten after {silent_us} us under leaders, but its lifetime is {lifetime_us} us",
                number.client
            );
            self.checks.flag_violation("outages_do_not_count", None, what);
        }
    }

    /// Sometimes makes the clients of a session pause, in runs that are long enough for sessions to expire.
    fn maybe_pause_clients(&mut self, number: &SessionCommand) {
        let now_us = self.now_us();
        let Some(lifetime_us) = self.setup.session_silence_us else { return };
        if !self.chance.happens(SILENCE_PARTS) {
            return;
        }
        let silent_us = self.chance.between(lifetime_us * 3 / 4..=lifetime_us * 3 / 2);
        if let Some(session) = self.sessions.session_of(number)
            && session.open_since_us.is_some_and(|open_us| open_us + SILENT_FROM_US < now_us)
        {
            session.silent_until_us = session.silent_until_us.max(now_us + silent_us);
        }
    }
}
