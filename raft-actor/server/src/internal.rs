//! The items that `raftctl` shares with the server. They are no part of the API, and may change in any release.

pub use raft_actor::internal::text_files::read_text_file;

pub use crate::access::AccessList;
pub use crate::data_dir::{PENDING_RESTORE_FILE, PROGRAM_FILE, ProgramRecord, STATE_DIRECTORY, create_directory};
pub use crate::input::paths::with_path_parsers;
pub use crate::options::Peer;
pub use crate::output::stdout_file::restrict_stdout;
pub use crate::shell_words::{quote, quote_path};
pub use crate::signals::Signals;
