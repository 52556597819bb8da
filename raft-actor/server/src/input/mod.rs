//! Reads what people type and save, so that it means what they meant or is refused with the cause.

pub(crate) mod paths;
mod times;

pub(crate) use paths::with_path_parsers;
pub(crate) use raft_actor::internal::text_files::{read_text_file, read_text_file_lossy};
pub use times::{parse_time, parse_time_within};
