//! Lets a handler's panic fail its own call, and nothing else.
//!
//! **The rule: whether a handler has failed is in the log, in the entry of its command.** A member that caught the panic and went on
//! would differ from a corrected build, which replays the same command with success.
//!
//! 1. Before the leader appends commands, it [rehearses](rehearsal) them on a *fork*, which is a copy of its state and its sessions.
//! 2. If a handler panics there, the leader [marks](marking) it in the entry, and continues with a new fork. If that takes
//!    too much of its time, a [sieve] refuses further such calls. A state machine with several handlers can undo a panic on the fork itself.
//! 3. No member ever runs a marked handler, whatever its build or its options.
//!
//! **Safety.** The state stays a function of the committed log. A command and its mark are committed or lost together, so a failover, an
//! absent member and a later build need no further rule. Only a fork is ever half changed. A wrong rehearsal either fails a good call on
//! all members alike, or lets a panic through. The members that meet such a panic halt, and keep their votes.
//!
//! **Progress.** By log matching (§5.3), an entry is applied after exactly the entries after which it was rehearsed. So a deterministic
//! handler of the leader's build cannot panic there.

mod disposal;
mod fork;
mod handlers;
mod marking;
mod panic_log;
mod rehearsal;
mod sieve;
mod silence;
mod watch;

pub(crate) use fork::{Fork, Original};
pub(crate) use handlers::{Handlers, Supervision};
pub(crate) use marking::{HandlerPanic, Purpose, Rehearse, Rehearsed};
pub(crate) use panic_log::{PanicLog, PanicOutput, warn_if_panics_abort};
pub(crate) use rehearsal::Rehearser;
pub(crate) use silence::{is_rehearsing, is_rehearsing_new_entries};
