//! Tells builds of a program apart.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};

use raft_actor_core::NodeId;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::registry::Registry;

/// Number of bytes at the beginning of the file that are hashed. They hold the linker's id of the build.
const HEAD_BYTES: u64 = 256 << 10;
/// The end of the head of the note with that id, in a file of Linux. Other systems always write an id.
const BUILD_ID_NOTE: &[u8] = b"\x03\0\0\0GNU\0";

/// Maximum number of hosts in [`PeerExecutables`], except for members.
const HOSTS_MAX: usize = 1 << 10;

/// Returns a hash of this process's executable file, or `None` if that cannot be read.
pub(crate) fn executable_hash() -> Option<u64> {
    let warn = |error: &io::Error| {
        tracing::warn!(%error, "the executable cannot be read, so this node's states are not compared");
    };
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

/// The hash of an executable file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Executable(u64);

impl Executable {
    /// The executable of a host that names none, because it runs 0.1.4 or an earlier release.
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

    /// Returns the executable of a host, if it is known to differ from this one's. A transport without credentials shows no difference.
    pub(crate) fn other_than_own(&self, host: NodeId) -> Option<Executable> {
        let own = self.own?;
        self.others.get(&host).filter(|executable| *executable != own)
    }

    /// Returns whether a host has connected without naming its executable, as version 0.1.4 and earlier ones do.
    pub(crate) fn is_unnamed(&self, host: NodeId) -> bool {
        self.own.is_some() && self.others.get(&host) == Some(Executable::UNNAMED)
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
