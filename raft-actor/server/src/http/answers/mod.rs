//! Keeps the memory of answers bounded while they wait for their readers.
//!
//! `budget` has the bytes that large answers share, and `paced_body` hands every long answer to its connection in small pieces.
//! The module `http_server` closes the connection of a reader that has stopped.

mod budget;
mod paced_body;

pub use budget::{AnswerBudget, Claim, Counted, Share};
pub(super) use paced_body::{is_long, pace};

/// Size of an answer up to which it needs nothing of the [`AnswerBudget`].
pub const UNCOUNTED_BYTES: usize = 64 << 10;
/// Maximum number of bytes that a connection gets at once. It copies them, and asks for more when it has sent them.
pub const PIECE_BYTES: usize = 32 << 10;
