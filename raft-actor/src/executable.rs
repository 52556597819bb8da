//! Tells builds of a program apart.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Number of bytes at the beginning of the file that are hashed. They hold the linker's id of the build.
const HEAD_BYTES: u64 = 256 << 10;
/// The end of the head of the note with that id, in a file of Linux. Other systems always write an id.
const BUILD_ID_NOTE: &[u8] = b"\x03\0\0\0GNU\0";

/// Returns a hash of this process's executable file, or `None` if that cannot be read.
pub(crate) fn executable_hash() -> Option<u64> {
    let warn = |error: &io::Error| tracing::warn!(%error, "the executable cannot be read, so this node's states are not compared");
    read_hash().inspect_err(warn).ok()
}

fn read_hash() -> io::Result<u64> {
    // The link leads to the file that runs, even after an upgrade has replaced it.
    let file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
    let size = file.metadata()?.len();
    let mut head = Vec::new();
    (&file).take(HEAD_BYTES).read_to_end(&mut head)?;
    let has_id = !head.starts_with(b"\x7fELF") || head.windows(BUILD_ID_NOTE.len()).any(|bytes| bytes == BUILD_ID_NOTE);
    let mut hash = xxh3_64_with_seed(&head, size);
    // Without an id, a changed constant may show anywhere in the file.
    while !has_id && !head.is_empty() {
        head.clear();
        (&file).take(HEAD_BYTES).read_to_end(&mut head)?;
        hash = xxh3_64_with_seed(&head, hash);
    }
    Ok(hash)
}

/// The code that applies a log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Build {
    executable: u64,
    /// The type and the version of the state machine, because one program may contain several.
    machine: u64,
}

impl Build {
    pub(crate) fn new(executable: u64, type_name: &str, version: u32) -> Self {
        Self { executable, machine: xxh3_64_with_seed(type_name.as_bytes(), version.into()) }
    }

    /// Returns the number by which other members know this build.
    pub(crate) fn number(self) -> u64 {
        self.executable ^ self.machine
    }
}

/// The name for operators, which is the same for all groups of a host.
impl fmt::Display for Build {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.executable as u32)
    }
}
