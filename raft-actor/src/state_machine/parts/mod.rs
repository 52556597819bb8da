//! The parts around a state machine. Each has one job and its own fields, and none knows the runner or the actor.
//!
//! | part | job |
//! |---|---|
//! | `sessions` | applies a repeated command only once, and keeps the log time and the versions |
//! | `disk_commits` | ends the transactions of a state machine on disk |
//! | `guard` | finds a state that differs from that of other members, or from that of an earlier run |
//! | `supervision` | lets a panic fail only its own call |
//! | `apply_limit`, `apply_note` | record how far the log was applied, for a recovery |
//! | `apply_span` | tells the program's log which command runs |
//! | `saving`, `streaming` | write and load snapshots |
//! | `migrating` | runs the migration of a state with another schema |
//! | `handler_times` | counts the durations and the errors of handlers |
//! | `slow_clones` | warns when a clone of the state makes the calls wait |
//! | `replies` | answers the callers of a batch |
//! | `queries`, `views`, `read_threads`, `waiters` | answer reads |
//! | `alarm`, `backlog` | ask the state for its next deadline, and for its waiting jobs |

pub(crate) mod alarm;
pub(crate) mod apply_limit;
pub(crate) mod apply_note;
pub(crate) mod apply_span;
pub(crate) mod background;
pub(crate) mod backlog;
pub(crate) mod disk_commits;
pub(crate) mod guard;
pub(crate) mod handler_times;
pub(crate) mod migrating;
pub(crate) mod queries;
pub(crate) mod read_threads;
pub(crate) mod replies;
pub(crate) mod requests;
pub(crate) mod saving;
pub(crate) mod sessions;
pub(crate) mod slow_clones;
pub(crate) mod streaming;
pub(crate) mod supervision;
pub(crate) mod views;
pub(crate) mod waiters;
