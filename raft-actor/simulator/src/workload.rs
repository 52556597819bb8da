//! The requests of clients.

use raft_actor::StateMachine;
use raft_actor::consensus::{GroupId, LogIndex, NodeId};

use super::clients::{Outcome, Request};
use super::seeded_rng::SimRng;

/// Decides what the clients of a simulated cluster request, and sees the answers.
///
/// A closure `FnMut(client, &mut SimRng) -> Request<..>` is a workload that ignores the answers.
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
