//! Starts, kills and restarts processes, and reserves their ports.

use std::fs::File;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::{self, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::client::{Client, eventually};

/// Held while a test looks for free ports, and while it starts a process. A new process has copies of all files and
/// ports that its parent had open, until it runs its own program. So without this lock, it could keep a port in use
/// that another test only tries.
static FORK: Mutex<()> = Mutex::new(());

fn lock_out_forks() -> MutexGuard<'static, ()> {
    FORK.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts a process.
pub fn spawn(command: &mut Command) -> Child {
    let _one_at_a_time = lock_out_forks();
    command.spawn().expect("the program can be started")
}

/// A process that can be started several times. It is killed when this value is dropped.
pub struct Process {
    /// The program of the next start.
    pub program: PathBuf,
    /// Whether a limit on the size of its files makes the writes of the process fail, instead of killing it.
    pub survives_file_size_limit: bool,
    args: Vec<String>,
    output: PathBuf,
    child: Option<Child>,
}

impl Process {
    /// Returns a process that has not been started yet. Its output is appended to the file `output`.
    pub fn new(program: impl Into<PathBuf>, args: Vec<String>, output: &Path) -> Self {
        Self { program: program.into(), survives_file_size_limit: false, args, output: output.to_owned(), child: None }
    }

    /// Starts the process with other arguments.
    pub fn restart_with(&mut self, args: Vec<String>) {
        self.args = args;
        self.restart();
    }

    /// Starts the process.
    pub fn restart(&mut self) {
        self.try_start(|command| command).expect("the program can be started");
    }

    /// Starts the process. `adjust` may change the command, for example its input or its directory.
    pub fn try_start(&mut self, adjust: impl FnOnce(&mut Command) -> &mut Command) -> io::Result<()> {
        assert!(self.child.is_none(), "still running");
        let mut output = File::options().create(true).append(true).open(&self.output)?;
        let mut command = Command::new(&self.program);
        if self.survives_file_size_limit {
            // The signal XFSZ kills a process that exceeds the maximum file size. The shell ignores it, and so does the
            // program that replaces the shell. The output goes through a pipe, to which the limit does not apply.
            let (mut printed, stdout) = io::pipe()?;
            command = Command::new("sh");
            command.args(["-c", r#"trap '' XFSZ; exec "$0" "$@""#]).arg(&self.program);
            command.stderr(stdout.try_clone()?).stdout(stdout);
            std::thread::spawn(move || io::copy(&mut printed, &mut output));
        } else {
            command.stderr(output.try_clone()?).stdout(output);
        }
        let _one_at_a_time = lock_out_forks();
        self.child = Some(adjust(command.args(&self.args).env("RUST_LOG", "info").stdin(Stdio::null())).spawn()?);
        Ok(())
    }

    /// Writes a line to the standard input of the process, which must be a pipe.
    pub fn type_line(&mut self, line: &str) {
        let stdin = self.child.as_mut().and_then(|child| child.stdin.as_mut()).expect("a pipe");
        writeln!(stdin, "{line}").expect("the process reads");
    }

    /// Returns the id of the process.
    pub fn id(&self) -> u32 {
        self.child.as_ref().expect("running").id()
    }

    /// Kills the process with SIGKILL, so that it cannot react.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Asks the process to stop with SIGTERM, and waits until it has.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal("-TERM");
        self.exited()
    }

    /// Pauses the process with SIGSTOP. It does not notice this, and its sockets stay open.
    pub fn pause(&self) {
        self.signal("-STOP");
    }

    /// Resumes the process with SIGCONT. It continues as if nothing had happened.
    pub fn resume(&self) {
        self.signal("-CONT");
    }

    /// Sends a signal, named as for the command `kill`.
    pub fn try_signal(&self, signal: &str) -> io::Result<()> {
        let sent = Command::new("kill").args([signal, &self.id().to_string()]).status()?;
        if sent.success() { Ok(()) } else { Err(io::Error::other("the process is gone already")) }
    }

    fn signal(&self, signal: &str) {
        self.try_signal(signal).unwrap_or_else(|error| panic!("{signal}: {error}:\n{}", self.printed()));
    }

    /// Closes the input of the process, as Ctrl-D does, and waits until it has ended by itself.
    pub fn exited(&mut self) -> ExitStatus {
        self.child.as_mut().expect("running").stdin = None;
        let status = eventually("the process ends", || self.has_exited());
        self.child = None;
        status
    }

    /// Returns the exit status if the process has ended by itself.
    pub fn has_exited(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().expect("a child of ours")
    }

    /// Returns whether the process was started and has not ended.
    pub fn is_running(&mut self) -> bool {
        self.child.is_some() && self.has_exited().is_none()
    }

    /// Returns everything that the process has printed so far.
    pub fn printed(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap_or_default()
    }

    /// Returns the last 30 lines that the process has printed.
    pub fn last_lines(&self) -> String {
        let printed = self.printed();
        let lines: Vec<&str> = printed.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- end of {}:\n{}", self.output.display(), self.last_lines());
        }
    }
}

/// Returns the command line of `raft-kv node`, without its peers.
pub fn node_args(id: usize, data_dir: &Path, raft: &str, http: &str, election_timeout_ms: u64) -> Vec<String> {
    let heartbeat_ms = election_timeout_ms / 10;
    let args = format!(
        "node --cluster test --id {id} --listen {raft} --http {http} --election-timeout-ms {election_timeout_ms} \
         --heartbeat-ms {heartbeat_ms} --data-dir"
    );
    args.split(' ').map(str::to_owned).chain([data_dir.display().to_string()]).collect()
}

/// A block of neighbouring ports that no other test uses while this value exists, even if a node of this test is down
/// and its port is free. The ports are below the range for outgoing connections.
pub struct PortBlock {
    first: u16,
    /// Holds the port before the block. While it is bound, other tests use another block.
    _guard: TcpListener,
}

impl PortBlock {
    /// The number of ports in a reserved block.
    const COUNT: u16 = 11;

    /// Finds a free block.
    pub fn reserve() -> Self {
        eventually("free ports are found", || {
            let _no_child_inherits_them = lock_out_forks();
            let random = RandomState::new().build_hasher().finish() % 1_800;
            let guard = 10_000 + u16::try_from(random).expect("small") * (Self::COUNT + 1);
            let bind = |port| TcpListener::bind(("127.0.0.1", port));
            let ports = Self { first: guard + 1, _guard: bind(guard).ok()? };
            (0..Self::COUNT).all(|at| bind(ports.port(at)).is_ok()).then_some(ports)
        })
    }

    /// Returns a port of the block, counted from 0.
    pub fn port(&self, at: u16) -> u16 {
        assert!(at < Self::COUNT, "a block has {} ports", Self::COUNT);
        self.first + at
    }

    /// Returns the address with that port.
    pub fn address(&self, at: u16) -> String {
        format!("127.0.0.1:{}", self.port(at))
    }

    /// Returns the HTTP address of node `at`, counted from 0. There are ports for five nodes.
    pub fn http(&self, at: usize) -> String {
        self.address(u16::try_from(at).expect("few nodes"))
    }

    /// Returns a client of node `at`.
    pub fn client(&self, at: usize) -> Client {
        Client::new(&format!("http://{}", self.http(at)))
    }

    /// Returns the Raft address of node `at`, counted from 0. There are ports for five nodes.
    pub fn raft(&self, at: usize) -> String {
        self.address(u16::try_from(at).expect("few nodes") + 5)
    }
}
