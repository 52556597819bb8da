//! The requests of clients, from the moment the node accepts them until they are answered.
//!
//! ```text
//! this node's handles --+                +--> proposals, reads --> pending --> state machine    if this node leads
//!                       +--> dispatch ---+
//! incoming -------------+                +--> forwarding --> the leader's incoming              otherwise
//! ```

use rand::rngs::ChaCha8Rng;
use rand::{RngExt, SeedableRng};

use crate::envelope::ID_COUNTER_BITS;

mod commit_times;
mod dates;
mod duplicates;
mod early_commands;
mod early_keys;
pub(super) mod failing_handlers;
pub(super) mod forwarding;
pub(super) mod incoming;
pub(super) mod job_failures;
pub(super) mod leader_only;
pub(super) mod leader_request;
pub(super) mod local_reads;
mod new_sessions;
pub(super) mod pending;
mod preambles;
pub(super) mod proposals;
mod read_time;
pub(super) mod reads;
pub(super) mod rehearsals;
mod reply_timeouts;
pub(super) mod waiting_reads;

/// Numbers the requests that a node sends to its core and to other nodes.
pub(super) struct RequestIds(u64);

impl RequestIds {
    /// `run` differs each time the node starts, so that an answer to a request from before a restart is not mistaken
    /// for the answer to a new one.
    pub(super) fn new(run: u64) -> Self {
        // Begin in the lower half of the numbers that the counter has, so that the ids never run out.
        Self(ChaCha8Rng::seed_from_u64(run).random::<u64>() >> (u64::BITS - ID_COUNTER_BITS + 1))
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.0 += 1;
        self.0
    }
}
