//! Lets only one state serve after a check has found several. All code in this module is pure.
//!
//! The leader [judges](Evidence) the digests of a check, and appends a [`Verdict`] to the log. That names the hash of one state, or none.
//!
//! **From the commit of a verdict until a repair, only the state that it names serves:**
//!
//! - Each member applies the verdict before any later command or linearizable read, also if it was absent, and is elected later. It goes on
//!   serving only if its own digest at the check has the named hash. So a member that has no such digest stops too.
//! - A member stores its stop before any snapshot or commit covers the verdict. A named member records its state, so a replay that
//!   gives another one is refused. A member that has stopped gives no snapshot, and a named standby takes none from before the verdict, so each copy
//!   is one of the named state.
//! - A later verdict names a state that comes from the named one. It is that of a leader that serves, or of a majority without the members
//!   that have stopped for good. And no verdict, repair or switch lies between a check and its verdict, so its digests show all earlier stops.
//!
//! **No verdict gives up a result that its leader has answered.** It names another state only if the leader has answered nothing from its
//! own, or a member of the majority had the leader's state after its last answer.
//!
//! `node/state_checks/verdicts.rs` appends the entry, and `state_machine/parts/guard/checks.rs` applies it. The scopes `verdict_*` of
//! `raft-verify` explore both properties with these functions.

mod advice;
mod evidence;
#[cfg(feature = "explore")]
pub mod explored;
mod ruling;
#[cfg(test)]
mod tests;

pub(crate) use advice::advise_after_check;
pub(crate) use evidence::{Equality, Evidence, is_majority};
pub(crate) use ruling::{Outcome, Ruling, Stop, Verdict};
