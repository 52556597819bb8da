//! The program `raft-sim` from its user's point of view, and the seeds that must pass.

mod buggy_state_machine;
mod command_line;
mod entity_seeds;
mod mistake_seeds;
mod operator_seeds;
mod passing_seeds;
mod release_seeds;
mod scripts;
mod soak;
mod verify;
