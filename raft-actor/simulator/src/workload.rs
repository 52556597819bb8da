//! The requests of clients.

use raft_actor::StateMachine;
use raft_actor::consensus::{GroupId, LogIndex, NodeId};

use super::clients::{Outcome, Request};
use super::seeded_rng::SimRng;

/// Decides what the clients of a simulated cluster request, and sees the answers.
///
/// A closure `FnMut(client, &mut SimRng) -> Request<..>` is a workload that ignores the answers.
///
/// To check an invariant of your own, pass a workload to [`SimCluster::run`](crate::SimCluster::run), and return an error if an
/// outcome is wrong. A write with the outcome `Unknown` may have been applied, or may still be. For key-value data, the modules
/// [`history`](crate::history) and [`linearizable`](crate::linearizable) record the outcomes and check their linearizability.
///
/// In this example, `happens` takes a probability in parts per million.
///
/// ```
/// # use raft_actor::prelude::*;
/// use raft_simulator::{EndedRequest, Outcome, Request, SimCluster, SimRng, Workload};
/// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl StateMachine for Counter {
/// #     type Command = u64;
/// #     type Response = u64;
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn apply(&mut self, _: &mut ApplyContext<'_>, add: u64) -> u64 {
/// #         self.0 = self.0.wrapping_add(add);
/// #         self.0
/// #     }
/// #     fn query(&self, (): ()) -> u64 {
/// #         self.0
/// #     }
/// # }
///
/// // A client that has seen the counter at some value never sees it lower.
/// #[derive(Default)]
/// struct OnlyUp {
///     seen: std::collections::BTreeMap<usize, u64>,
/// }
///
/// impl Workload<Counter> for OnlyUp {
///     fn next(&mut self, _client: usize, chance: &mut SimRng) -> Request<u64, ()> {
///         if chance.happens(300_000) { Request::Read(()) } else { Request::Write(chance.between(1..=9)) }
///     }
///
///     fn returned(&mut self, back: &EndedRequest<'_, Counter>) -> Result<(), String> {
///         let (Outcome::Applied(now) | Outcome::Answered(now)) = back.outcome else { return Ok(()) };
///         let before = self.seen.insert(back.client, *now).unwrap_or(0);
///         if *now < before { Err(format!("client {} saw {before} and then {now}", back.client)) } else { Ok(()) }
///     }
/// }
///
/// SimCluster::<Counter>::of(3).fault_duration(std::time::Duration::from_secs(5)).run(1, OnlyUp::default())?;
/// # Ok::<(), Box<raft_simulator::Failure>>(())
/// ```
pub trait Workload<S: StateMachine>: 'static {
    /// Returns the next request of this client.
    fn next(&mut self, client: usize, chance: &mut SimRng) -> Request<S::Command, S::Query>;

    /// Called when a request is sent. Each request has its own number, and later ones have higher numbers.
    fn called(&mut self, call: &StartedRequest<'_, S>) {
        let _ = call;
    }

    /// Called when a request has ended.
    ///
    /// # Errors
    /// A description of what is wrong with the request's outcome. The error ends the simulation.
    fn returned(&mut self, returned: &EndedRequest<'_, S>) -> Result<(), String> {
        let _ = returned;
        Ok(())
    }

    /// Called at the end of the run.
    ///
    /// # Errors
    /// A description of what the workload's final checks have found to be wrong.
    fn finished(&mut self) -> Result<(), String> {
        Ok(())
    }
}

/// A request that is being sent.
#[derive(Debug)]
pub struct StartedRequest<'a, S: StateMachine> {
    /// The unique number of the request. Later requests have higher numbers.
    pub request: u64,
    /// The group that gets the request. The first one has the id 1.
    pub group: GroupId,
    /// The client that sends the request. A client always sends to the same group.
    pub client: usize,
    /// The node that gets the request.
    pub node: NodeId,
    /// When the request is sent, in microseconds of virtual time.
    pub at_us: u64,
    /// The command or query that the client sends.
    pub what: &'a Request<S::Command, S::Query>,
}

/// A request that has ended.
#[derive(Debug)]
pub struct EndedRequest<'a, S: StateMachine> {
    /// The unique number that the request got when it was sent.
    pub request: u64,
    /// The group that got the request.
    pub group: GroupId,
    /// The client that sent the request.
    pub client: usize,
    /// The node that got the request.
    pub node: NodeId,
    /// When the request ended, in microseconds of virtual time.
    pub at_us: u64,
    /// The index of the write's log entry. For a read, the index of the last command in the state that answered it.
    pub index: Option<LogIndex>,
    /// The outcome that the client was told, with the response or answer if there is one.
    pub outcome: Outcome<&'a S::Response, &'a S::Answer>,
}

impl<S, F> Workload<S> for F
where
    S: StateMachine,
    F: FnMut(usize, &mut SimRng) -> Request<S::Command, S::Query> + 'static,
{
    fn next(&mut self, client: usize, chance: &mut SimRng) -> Request<S::Command, S::Query> {
        self(client, chance)
    }
}
