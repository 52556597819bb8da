//! The tasks that use remote clients. Each write adds one to its group's counter, which shows whether an answer is right.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use raft_actor::client::RequestError;
use raft_actor::internal::test_counter::Counter;
use raft_actor::{GroupId, RaftClient};

use super::{ClientMachine, ClientPlan, RemoteClients};
use crate::invariant_checks::ClusterChecks;
use crate::observed_machine::{CommandWithRequestId, ObservedMachine, ObservedQuery, UNREQUESTED};

/// Maximum pause between two requests of a user, in milliseconds.
const PAUSE_MS_MAX: u64 = 600;

/// What a user does with its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Habit {
    Writes,
    Reads,
    /// Waits until the counter has grown.
    Waits,
    /// Reads only when the check of progress asks for it, so its client is idle while the cluster changes.
    Rests,
}

/// What the users of a group know of its counter.
#[derive(Default)]
pub(super) struct CounterBounds {
    /// The highest value that any user has seen.
    seen: Cell<u64>,
    /// Number of writes that may have been applied.
    written: Cell<u64>,
}

/// A user of one group.
pub(super) struct User {
    pub(super) group: GroupId,
    pub(super) habit: Habit,
    bounds: Rc<CounterBounds>,
    /// Whether the check of progress waits for an answer to a request that begins from now on.
    pub(super) is_awaited: Cell<bool>,
    pub(super) last_error: RefCell<String>,
}

impl User {
    pub(super) fn new(group: GroupId, habit: Habit, bounds: Rc<CounterBounds>) -> Rc<Self> {
        Rc::new(Self { group, habit, bounds, is_awaited: Cell::new(false), last_error: RefCell::default() })
    }

    async fn run(
        &self,
        client: impl RaftClient<ObservedMachine<Counter>>,
        machine: &ClientMachine,
        checks: &ClusterChecks,
    ) {
        loop {
            machine.sleep(Duration::from_millis(1 + machine.random() % PAUSE_MS_MAX)).await;
            let was_awaited = self.is_awaited.get();
            let seen = self.bounds.seen.get();
            if self.habit == Habit::Rests && !was_awaited {
                continue;
            }
            match self.request(&client, seen).await {
                Ok(value) => {
                    let least = seen + u64::from(self.habit == Habit::Writes);
                    let most = self.bounds.written.get();
                    if !(least..=most).contains(&value) {
                        let what = format!("group {} answers {value}, not {least} to {most}", self.group);
                        checks.flag_violation("remote_answer_is_right", None, what);
                    }
                    self.bounds.seen.set(self.bounds.seen.get().max(value));
                    self.is_awaited.set(self.is_awaited.get() && !was_awaited);
                    checks.trace_event(None, "a remote client is served", value);
                }
                Err((error, true)) => *self.last_error.borrow_mut() = error,
                // No group is ever destroyed on all hosts.
                Err((error, false)) => checks.flag_violation("remote_error_is_temporary", None, error),
            }
        }
    }

    /// Returns the counter, or an error and whether that is temporary.
    async fn request(
        &self,
        client: &impl RaftClient<ObservedMachine<Counter>>,
        seen: u64,
    ) -> Result<u64, (String, bool)> {
        let answer = match self.habit {
            Habit::Writes => {
                let written = &self.bounds.written;
                written.set(written.get() + 1);
                let response = client.apply_once(CommandWithRequestId::new(UNREQUESTED, 1)).await;
                let has_failed = response.as_ref().is_err_and(|error| !error.maybe_applied());
                written.set(written.get() - u64::from(has_failed));
                return response.map(|response| response.value).map_err(describe);
            }
            Habit::Reads | Habit::Rests => client.read(ObservedQuery::Read(())).await,
            Habit::Waits => client.wait_for(ObservedQuery::Waiting(()), move |answer| answer.value > seen).await,
        };
        answer.map(|answer| answer.value).map_err(describe)
    }
}

fn describe(error: impl RequestError) -> (String, bool) {
    (error.to_string(), error.is_temporary())
}

/// Connects a client, and lets these users share it. Never returns.
pub(super) async fn run<C: RemoteClients>(
    machine: ClientMachine,
    plan: ClientPlan,
    users: Vec<Rc<User>>,
    checks: ClusterChecks,
) {
    let client = loop {
        if let Some(client) = C::connect::<ObservedMachine<Counter>>(machine.clone(), plan.clone()).await {
            break client;
        }
    };
    let tasks = users.iter().map(|user| user.run(C::of_group(&client, user.group), &machine, &checks));
    futures_util::future::join_all(tasks).await;
}
