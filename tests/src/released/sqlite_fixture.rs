//! The data directory and a backup of the example `sqlite_service`, whose process was killed.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use raft_test_clusters::{ProcessCluster, Program, eventually, spawn};
use tempfile::tempdir;

use super::disk_archive::{pack_directory, unpack_directory};

/// The title and the text of each write. Released builds have written data with them, so they must never change.
const WRITES: [(&str, &str); 5] = [("a", "milk"), ("b", "it's\nGrüße"), ("c", "7"), ("a", "tea"), ("d", "last")];
/// The number of writes before the snapshot and the backup.
const IN_BACKUP: usize = 3;

/// The programs that write and open the data.
#[derive(Debug, Clone)]
pub struct NotesService {
    /// The example `sqlite_service`.
    pub program: PathBuf,
    /// The `raftctl` of the same build.
    pub raftctl: PathBuf,
}

/// A single node, which is killed when this value is dropped.
struct RunningNotes(ProcessCluster);

impl RunningNotes {
    fn start(program: Program, data_dir: &Path) -> io::Result<Self> {
        let mut cluster = ProcessCluster::new(program, 300).with_founders(1, "");
        let (node, app) = (&mut cluster.nodes[0], cluster.ports.app_client(0));
        node.set("--data-dir", data_dir.display()).set("--app", cluster.ports.app(0)).try_start(|command| command)?;
        eventually("the node serves", || app.send("GET", "/notes/none", b"").ok().filter(|got| got.status == 404));
        Ok(Self(cluster))
    }

    fn write(&self, writes: &[(&str, &str)]) {
        for (title, text) in writes {
            let answer = self.0.ports.app_client(0).send("PUT", &format!("/notes/{title}"), text.as_bytes());
            assert_eq!(answer.expect("the node answers").status, 200, "note {title}");
        }
    }

    fn check(&self, writes: &[(&str, &str)]) {
        let expected = BTreeMap::from_iter(writes.iter().copied());
        for (title, _) in WRITES {
            let found =
                self.0.ports.app_client(0).send("GET", &format!("/notes/{title}"), b"").expect("the node answers");
            let expected = expected.get(title).map_or((404, None), |text| (200, Some(*text)));
            assert_eq!((found.status, found.json().as_str()), expected, "note {title}");
        }
    }
}

impl NotesService {
    /// Writes new data. Returns the packed data directory and backup.
    ///
    /// # Errors
    /// If a file cannot be used.
    ///
    /// # Panics
    /// If a request fails.
    pub fn write(&self) -> io::Result<Vec<u8>> {
        let place = tempdir()?;
        let notes = RunningNotes::start(Program::plain(&self.program), &place.path().join("data"))?;
        notes.write(&WRITES[..IN_BACKUP]);
        self.run_raftctl(place.path(), &["--node", &notes.0.ports.http(0), "snapshot"])?;
        self.run_raftctl(place.path(), &["--node", &notes.0.ports.http(0), "backup", "notes.backup"])?;
        notes.write(&WRITES[IN_BACKUP..]);
        drop(notes);
        pack_directory(place.path())
    }

    /// Checks the rows in the packed directory and in the restored backup, also after another write and a restart.
    ///
    /// # Errors
    /// If a file cannot be used.
    ///
    /// # Panics
    /// If the rows differ, or a request fails.
    pub fn check_and_continue(&self, packed: &[u8]) -> io::Result<()> {
        let (place, later) = (tempdir()?, [("c", "later")]);
        unpack_directory(packed, place.path())?;
        self.run_raftctl(place.path(), &["restore", "notes.backup", "--data-dir", "restored"])?;
        for (directory, writes) in [("data", &WRITES[..]), ("restored", &WRITES[..IN_BACKUP])] {
            let start = || RunningNotes::start(Program::server(&self.program), &place.path().join(directory));
            let notes = start()?;
            notes.check(writes);
            notes.write(&later);
            drop(notes);
            start()?.check(&[writes, &later].concat());
        }
        Ok(())
    }

    fn run_raftctl(&self, place: &Path, args: &[&str]) -> io::Result<()> {
        let mut command = Command::new(self.raftctl.canonicalize()?);
        let status = spawn(command.args(args).current_dir(place).stdout(Stdio::null())).wait()?;
        assert!(status.success(), "raftctl {args:?}: {status}");
        Ok(())
    }
}
