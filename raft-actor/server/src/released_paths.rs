//! Paths under which earlier releases had items that are now documented elsewhere.

#[doc(hidden)]
pub mod private_files {
    pub use crate::data_dir::create_directory;
    pub use crate::output::restrict_stdout;
}

#[doc(hidden)]
pub mod program_record {
    pub use crate::data_dir::{PENDING_RESTORE_FILE, ProgramRecord};
}
