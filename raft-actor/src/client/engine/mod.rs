//! The rules of a client, without I/O. Applications do not need them, unless they write a client of their own.
//!
//! A *driver* owns the connections, queues and timers. It tells the engine what has happened, passes in the time and
//! random numbers, and does what the engine returns. `RemoteClient` and the router of the entities are drivers. So is a
//! [`RaftHandle`](crate::RaftHandle), except that its node finds the leader.
//!
//! | type | decides |
//! |---|---|
//! | [`Attempts`] | whether a request is sent again, and whether it may have been applied |
//! | [`LeaderSearch`] | whether to follow a node's hint, and how long to pause |
//! | [`ClientSession`] | the numbers of commands, which attempts may open the session, and when it needs a new name |
//!
//! ```
//! use raft_actor::internal::engine::{Attempts, Next, Repetition, Route};
//! use raft_actor::consensus::Time;
//! use raft_actor::envelope::ForwardError;
//!
//! let mut attempts = Attempts::new(Repetition::SafeWrite, Route::Connection);
//! attempts.begin(Time::ZERO);
//! assert_eq!(attempts.on_error(ForwardError::Unknown), Next::Pause);
//! attempts.begin(Time::from_millis(20));
//! assert_eq!(attempts.on_error(ForwardError::NotLeader { leader: None }), Next::FindLeader(None));
//! assert!(attempts.maybe_applied(), "a refusal says nothing about the first attempt");
//! ```

mod backoff;
mod call_order;
mod leader_search;
mod retries;
mod sessions;

pub use backoff::Backoff;
pub(crate) use call_order::{CallAttempt, CallOrder, CallStep};
pub use leader_search::LeaderSearch;
pub use retries::{Attempts, Next, Repetition, Route};
pub use sessions::{ClientSession, DEFAULT_LIFETIME};
pub(crate) use sessions::{Opening, safe_time};

/// In a group with an earlier revision, the first idempotency key makes the leader raise it, and fails as if its session had expired. The
/// command is sent again after these delays, in milliseconds.
pub const UPGRADE_DELAYS_MS: &[u64] = &[4, 16, 64, 256, 1_024];

/// Maximum timeout of a command with an idempotency key. Its key lives for twice the timeout, and no caller asks for more than the default.
pub const KEYED_TIMEOUT_MAX: std::time::Duration = std::time::Duration::from_secs(43_200);
