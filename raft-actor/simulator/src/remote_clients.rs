//! Runs the real remote client against simulated clusters. It is no part of the API.
//!
//! The client is in `raft-transport`, which depends on this package. So the caller of [`run`] supplies it, and puts it on
//! a [`ClientMachine`]. Only the sockets are replaced: the client's addresses, connections, requests, timers and sessions
//! are those of production, and so is everything behind the hosts' `Inbound`.
//!
//! | file | content |
//! |---|---|
//! | `machine` | the clock and the connections of the clients |
//! | `users` | the tasks that use the clients, and the check of their answers |
//! | `scenario` | the faults and the changes of members that a seed chooses, and the check of progress |

use std::time::Duration;

use raft_actor::{GroupId, RaftClient, StateMachine};

mod machine;
mod scenario;
mod users;

pub use machine::{ClientMachine, ReplyReceiver, RequestSender};
pub use scenario::run;

/// The options of a client that a seed chooses.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ClientPlan {
    /// The addresses that the client is given.
    pub addresses: Vec<String>,
    /// The group of the client.
    pub group: GroupId,
    /// How long a request may take.
    pub timeout: Duration,
    /// How long the client waits for a silent node.
    pub patience: Duration,
}

/// Creates remote clients.
pub trait RemoteClients: 'static {
    /// The client of a state machine.
    type Client<S: StateMachine>: RaftClient<S>;

    /// Connects a client that runs on `machine`. Returns `None` if no node has accepted it in time.
    fn connect<S: StateMachine>(
        machine: ClientMachine,
        plan: ClientPlan,
    ) -> impl Future<Output = Option<Self::Client<S>>>;

    /// Returns a client of another group that shares the connections of this one.
    fn of_group<S: StateMachine>(client: &Self::Client<S>, group: GroupId) -> Self::Client<S>;
}
