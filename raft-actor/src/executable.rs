//! Tells builds of a program apart.

use std::fs::File;
use std::io::{self, Read};

/// Number of bytes at the beginning of the file that are hashed. They hold the sizes of its sections, and the linker's id
/// of the build if it has written one.
const HEAD_BYTES: u64 = 256 << 10;

/// Returns a hash of this process's executable file.
pub(crate) fn executable_hash() -> io::Result<u64> {
    // The link leads to the file that runs, even after an upgrade has replaced it.
    let file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
    let (size, mut head) = (file.metadata()?.len(), Vec::new());
    file.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(xxhash_rust::xxh3::xxh3_64_with_seed(&head, size))
}
