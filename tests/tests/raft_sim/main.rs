//! The program `raft-sim` from its user's point of view, and the seeds that must pass.

mod broken_machine;
mod command_line;
mod lifecycle;
mod seeds;
