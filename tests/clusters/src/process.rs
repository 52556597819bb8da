//! Starts, kills and restarts processes.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::eventually;

/// Has the number of threads for every node process that can be given one.
const THREADS_VARIABLE: &str = "RAFT_TEST_THREADS";
/// Makes a test run as a service. It contains the arguments, one on each line.
const ARGS_VARIABLE: &str = "RAFT_TEST_SERVICE_ARGS";
/// Names the directory of the local secret.
const CONFIG_VARIABLE: &str = "XDG_CONFIG_HOME";

/// Held while a test looks for free ports, and while it starts a process. A new process has copies of all files and
/// ports that its parent had open, until it runs its own program. So without this lock, it could keep a port in use
/// that another test only tries.
static FORK: Mutex<()> = Mutex::new(());

pub(crate) fn lock_out_forks() -> MutexGuard<'static, ()> {
    FORK.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the directory in which the processes of tests keep their local secret. It lies beside this program, because no code runs
/// at its end that could remove a temporary one.
pub(crate) fn config_home() -> PathBuf {
    env::current_exe().expect("this program").with_file_name("config-of-tests")
}

/// Keeps a process from the user's own local secret, unless the test has chosen a directory.
fn set_config_home(command: &mut Command) -> &mut Command {
    let is_chosen = command.get_envs().any(|(name, _)| name == CONFIG_VARIABLE);
    if is_chosen { command } else { command.env(CONFIG_VARIABLE, config_home()) }
}

/// Starts a process.
pub fn spawn(command: &mut Command) -> Child {
    let _one_at_a_time = lock_out_forks();
    set_config_home(command).spawn().expect("the program can be started")
}

/// The program that a process runs.
#[derive(Debug, Clone)]
pub struct Program {
    path: PathBuf,
    test: Option<&'static str>,
    has_thread_option: bool,
}

impl Program {
    /// Returns a server of the current build.
    pub fn server(path: impl AsRef<Path>) -> Self {
        Self { has_thread_option: true, ..Self::plain(path) }
    }

    /// Returns a program that may lack `--host-threads`: a released build, or one with a command line of its own.
    pub fn plain(path: impl AsRef<Path>) -> Self {
        // The process runs in another directory.
        Self { path: std::path::absolute(path).expect("a path"), test: None, has_thread_option: false }
    }

    /// Returns a server that is a test of this test program. That test begins with [`service_args`].
    pub fn test(name: &'static str) -> Self {
        Self { test: Some(name), ..Self::server(env::current_exe().expect("this program")) }
    }
}

/// Returns the command line if this process is a [`Program::test`]. Its first word stands for the program.
pub fn service_args() -> Option<Vec<OsString>> {
    Some(["service"].into_iter().chain(env::var(ARGS_VARIABLE).ok()?.lines()).map(Into::into).collect())
}

/// A process that can be started several times. It is killed when this value is dropped.
pub struct Process {
    /// The program of the next start.
    pub program: Program,
    /// Its arguments.
    pub args: Vec<String>,
    /// Its further environment variables.
    pub variables: BTreeMap<String, String>,
    /// The number of threads of a server, unless `RAFT_TEST_THREADS` is set.
    pub threads: Option<u16>,
    /// Whether a limit on the size of its files makes the writes of the process fail, instead of killing it.
    pub survives_file_size_limit: bool,
    /// Whether a node gets `--insecure`, so that the test needs no credential. By default, a server of the current build does.
    pub is_insecure: bool,
    /// Whether a node with `--peer` and without `--join` gets `--init`. That ends as soon as its directory has an identity.
    pub may_found: bool,
    dir: PathBuf,
    output: PathBuf,
    child: Option<Child>,
}

impl Process {
    /// Returns a process that has not been started yet. It runs in `dir`, and appends its output to `NAME.txt` there.
    pub fn new(program: Program, args: Vec<String>, dir: &Path, name: &str) -> Self {
        let dir = dir.to_owned();
        let output = dir.join(format!("{name}.txt"));
        let variables = BTreeMap::new();
        let is_insecure = program.has_thread_option;
        Self {
            program,
            args,
            variables,
            is_insecure,
            threads: None,
            survives_file_size_limit: false,
            may_found: true,
            dir,
            output,
            child: None,
        }
    }

    /// Replaces the value of an option for the next start, or adds the option.
    pub fn set(&mut self, option: &str, value: impl ToString) -> &mut Self {
        match self.args.iter().position(|arg| arg == option) {
            Some(at) => self.args[at + 1] = value.to_string(),
            None => self.args.extend([option.to_owned(), value.to_string()]),
        }
        self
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

    /// Starts the process. `adjust` may change the command, for example its input.
    pub fn try_start(&mut self, adjust: impl FnOnce(&mut Command) -> &mut Command) -> io::Result<()> {
        assert!(self.child.is_none(), "still running");
        let mut output = File::options().create(true).append(true).open(&self.output)?;
        let mut command = Command::new(&self.program.path);
        if self.survives_file_size_limit {
            // The signal XFSZ kills a process that exceeds the maximum file size. The shell ignores it, and so does the
            // program that replaces the shell. The output goes through a pipe, to which the limit does not apply.
            let (mut printed, stdout) = io::pipe()?;
            command = Command::new("sh");
            command.args(["-c", r#"trap '' XFSZ; exec "$0" "$@""#]).arg(&self.program.path);
            command.stderr(stdout.try_clone()?).stdout(stdout);
            std::thread::spawn(move || io::copy(&mut printed, &mut output));
        } else {
            command.stderr(output.try_clone()?).stdout(output);
        }
        let threads = env::var(THREADS_VARIABLE).ok().or(self.threads.map(|threads| threads.to_string()));
        let mut args = self.args.clone();
        self.note_first_start();
        let has = |option: &str| self.args.iter().any(|arg| arg == option);
        if self.may_found && has("--peer") && !has("--join") && !has("--init") {
            args.push("--init".to_owned());
        }
        args.extend(threads.filter(|_| self.program.has_thread_option).map(|count| format!("--host-threads={count}")));
        let is_node = args.first().is_some_and(|word| word == "node" || word == "dev" || word.starts_with("--"));
        if self.is_insecure && is_node && !args.iter().any(|word| word == "--insecure" || word == "--secret") {
            args.push("--insecure".to_owned());
        }
        match self.program.test {
            Some(test) => command.args(["--exact", test, "--nocapture"]).env(ARGS_VARIABLE, args.join("\n")),
            None => command.args(args),
        };
        command.current_dir(&self.dir).env("RUST_LOG", "info").envs(&self.variables).stdin(Stdio::null());
        let _one_at_a_time = lock_out_forks();
        self.child = Some(set_config_home(adjust(&mut command)).spawn()?);
        Ok(())
    }

    fn note_first_start(&mut self) {
        let data_dir = self.args.iter().skip_while(|arg| *arg != "--data-dir").nth(1);
        if data_dir.is_some_and(|data_dir| self.dir.join(data_dir).join("identity").exists()) {
            self.may_found = false;
        }
    }

    /// Starts a server, and waits until it says that it serves.
    pub fn serving(mut self) -> Self {
        self.restart();
        eventually("the node serves", || {
            assert!(self.is_running(), "{}", self.printed());
            self.printed().contains(" serves http").then_some(())
        });
        self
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
        self.note_first_start();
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
