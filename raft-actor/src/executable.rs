//! Tells builds of a program apart.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use raft_actor_core::NodeId;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::registry::Registry;

#[cfg(target_os = "linux")]
mod code_files;

#[cfg(target_os = "linux")]
use code_files::code_files;

/// This link leads to the file that runs, even after an upgrade has replaced it.
const EXECUTABLE: &str = "/proc/self/exe";

/// Number of bytes at each end of the file that are hashed. The first ones hold the linker's id of the build.
const END_BYTES: u64 = 256 << 10;
/// The end of the head of the note with that id, in a file of Linux. Other systems always write an id.
const BUILD_ID_NOTE: &[u8] = b"\x03\0\0\0GNU\0";

/// Maximum number of hosts in [`PeerExecutables`], except for members.
const HOSTS_MAX: usize = 1 << 10;

/// Returns a hash of the files with this process's code, or `None` if one cannot be read. `machine_code`: an address in the code of
/// the state machine, if the host starts with one.
pub(crate) fn executable_hash(machine_code: Option<usize>) -> Option<u64> {
    let warn = |error: &io::Error| {
        crate::log::warn!(%error, "the executable cannot be read, so this node's states are not compared");
    };
    let own_code = (executable_hash as *const ()).addr();
    let addresses = Vec::from_iter(machine_code.into_iter().chain([own_code]));
    hash_code_at(&addresses).inspect_err(warn).ok()
}

#[cfg(not(target_os = "linux"))]
fn code_files(_addresses: &[usize]) -> Vec<PathBuf> {
    vec![EXECUTABLE.into()]
}

/// A single file gives its own hash, so a program is the same build with and without the dynamic loader in its command line.
fn hash_code_at(addresses: &[usize]) -> io::Result<u64> {
    let files: Vec<PathBuf> = code_files(addresses);
    let mut hashes = Vec::new();
    for path in &files {
        let name_file = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        hashes.push(open(path).and_then(read_hash).map_err(name_file)?);
    }
    // A file that was replaced has another name now, and its old name may have led to other code than the one that runs.
    if code_files(addresses) != files {
        return Err(io::Error::other("a file of the program was replaced during the start"));
    }
    let combined = hashes.into_iter().reduce(|all, next| xxh3_64_with_seed(&next.to_le_bytes(), all));
    Ok(combined.expect("a program has a file"))
}

fn open(path: &Path) -> io::Result<File> {
    match File::open(path) {
        Err(_) if path == Path::new(EXECUTABLE) => File::open(std::env::current_exe()?),
        opened => opened,
    }
}

fn read_hash(mut file: File) -> io::Result<u64> {
    let size = file.metadata()?.len();
    let mut piece = Vec::new();
    (&file).take(END_BYTES).read_to_end(&mut piece)?;
    // The id covers all that the linker has written, but not what is appended later. Without an id, a changed constant may be anywhere.
    if has_build_id(&piece) {
        file.seek(SeekFrom::Start(size.saturating_sub(END_BYTES)))?;
    }
    let mut hash = size;
    while !piece.is_empty() {
        hash = xxh3_64_with_seed(&piece, hash);
        piece.clear();
        (&file).take(END_BYTES).read_to_end(&mut piece)?;
    }
    Ok(hash)
}

fn has_build_id(head: &[u8]) -> bool {
    !head.starts_with(b"\x7fELF") || head.windows(BUILD_ID_NOTE.len()).any(|bytes| bytes == BUILD_ID_NOTE)
}

/// The hash of an executable file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Executable(u64);

impl Executable {
    /// The executable of a host that names none, because it cannot read that file.
    const UNNAMED: Self = Self(u64::MAX);

    pub(crate) const fn new(hash: u64) -> Self {
        Self(hash)
    }
}

/// The executables that other hosts have named when they last connected. Any thread may use this.
#[derive(Debug, Default)]
pub(crate) struct PeerExecutables {
    own: Option<Executable>,
    others: Registry<NodeId, Executable>,
}

impl PeerExecutables {
    pub(crate) fn new(own: Option<u64>) -> Self {
        Self { own: own.map(Executable::new), others: Registry::default() }
    }

    pub(crate) fn own(&self) -> Option<Executable> {
        self.own
    }

    /// Returns the hash that a host has named.
    pub(crate) fn of(&self, host: NodeId) -> Option<u64> {
        self.others.get(&host).filter(|executable| *executable != Executable::UNNAMED).map(|executable| executable.0)
    }

    /// Returns the executable of a host, if it is known to differ from this one's.
    pub(crate) fn other_than_own(&self, host: NodeId) -> Option<Executable> {
        let executable = self.others.get(&host)?;
        (executable != self.own?).then_some(executable)
    }

    /// Returns whether a host has been admitted since this one has started.
    pub(crate) fn has_connected(&self, host: NodeId) -> bool {
        self.others.get(&host).is_some()
    }

    /// Records what an admitted host has named. `members` returns the members of all groups, which are kept if there are too many hosts.
    pub(crate) fn record(&self, host: NodeId, named: Option<Executable>, members: impl FnOnce() -> BTreeSet<NodeId>) {
        self.others.make_space(HOSTS_MAX, members);
        self.others.insert(host, named.unwrap_or(Executable::UNNAMED));
    }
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

    pub(crate) fn executable(self) -> Executable {
        Executable::new(self.executable)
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

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    /// Returns the hash of a file of 1 MiB that begins with `head`, and has a one at this offset.
    fn hash_with_change(head: &[u8], offset: usize) -> u64 {
        let mut bytes = head.to_vec();
        bytes.resize(1 << 20, 0);
        bytes[offset] = 1;
        let mut file = tempfile::tempfile().expect("there is a temporary directory");
        file.write_all(&bytes).expect("the disk has space");
        file.rewind().expect("it is a file");
        read_hash(file).expect("it is readable")
    }

    #[test]
    fn data_at_the_end_of_a_file_with_a_build_id_counts() {
        let head = [b"\x7fELF", BUILD_ID_NOTE].concat();
        assert_ne!(hash_with_change(&head, (1 << 20) - 1), hash_with_change(&head, (1 << 20) - 2));
    }

    #[test]
    fn all_of_a_file_without_a_build_id_counts() {
        assert_ne!(hash_with_change(b"\x7fELF", 500_000), hash_with_change(b"\x7fELF", 500_001));
    }
}
