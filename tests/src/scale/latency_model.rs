//! How long requests take, by formula. Disks and processors count as nothing, because distances take much longer.

use super::round_trips::RoundTripTimes;

/// The kind of a client's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// A write: a command that goes through the log.
    Write,
    /// A linearizable read.
    Read,
    /// A read by the leader's lease.
    LeaseRead,
    /// A read of the nearest member's state, which may be stale.
    StaleRead,
}

impl Operation {
    /// All kinds of requests.
    pub const ALL: [Self; 4] = [Self::Write, Self::Read, Self::LeaseRead, Self::StaleRead];

    /// Returns the name of the operation in the output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Write => "write",
            Self::Read => "read",
            Self::LeaseRead => "lease_read",
            Self::StaleRead => "stale_read",
        }
    }
}

/// Where the members of a cluster are, and which of them leads.
#[derive(Debug, Clone)]
pub struct Deployment<'a> {
    /// The round trips between all places.
    pub trips: &'a RoundTripTimes,
    /// The places of the members, all of which vote.
    pub members: Vec<usize>,
    /// The place of the leader.
    pub leader: usize,
}

impl<'a> Deployment<'a> {
    /// Returns the deployment with the leader at the member where writes take the least time, as a mean over these
    /// clients. Returns `None` if there is no member.
    pub fn with_best_leader(trips: &'a RoundTripTimes, members: &[usize], clients: &[usize]) -> Option<Self> {
        let all = members.iter().map(|leader| Self { trips, members: members.to_vec(), leader: *leader });
        all.min_by(|one, other| one.mean_write_ms(clients).total_cmp(&other.mean_write_ms(clients)))
    }

    /// Returns how long the leader needs to hear from a majority: the round trip to the farthest member of the nearest
    /// majority.
    pub fn majority_ms(&self) -> f64 {
        let others = self.members.iter().filter(|member| **member != self.leader);
        let mut others: Vec<f64> = others.map(|member| self.trips.between(self.leader, *member)).collect();
        others.sort_by(f64::total_cmp);
        // The leader and half of all members, rounded down, are a majority.
        let last_needed = (self.members.len() / 2).checked_sub(1);
        last_needed.and_then(|at| others.get(at)).copied().unwrap_or(0.0)
    }

    /// Returns how long an operation takes for a client at this place, in milliseconds.
    ///
    /// The client asks a member at its own place, or else the leader.
    pub fn latency_ms(&self, operation: Operation, client: usize) -> f64 {
        let to_leader = self.trips.between(client, self.leader);
        let is_at_follower = client != self.leader && self.members.contains(&client);
        match operation {
            // That follower and the leader are a majority.
            Operation::Read if is_at_follower && self.members.len() <= 3 => to_leader,
            Operation::Write | Operation::Read => to_leader + self.majority_ms(),
            Operation::LeaseRead => to_leader,
            Operation::StaleRead => {
                self.members.iter().map(|member| self.trips.between(client, *member)).fold(f64::INFINITY, f64::min)
            }
        }
    }

    /// Returns how long a write takes, as a mean over these clients.
    pub fn mean_write_ms(&self, clients: &[usize]) -> f64 {
        let sum: f64 = clients.iter().map(|client| self.latency_ms(Operation::Write, *client)).sum();
        sum / clients.len().max(1) as f64
    }

    /// Returns how long a write takes for the client that waits the longest.
    pub fn longest_write_ms(&self, clients: &[usize]) -> f64 {
        clients.iter().map(|client| self.latency_ms(Operation::Write, *client)).fold(0.0, f64::max)
    }
}
