//! Controls a headless Chromium through a pipe. The messages of its DevTools protocol are JSON and end with a zero
//! byte.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::tools;

/// Maximum time to wait for an answer of the browser.
const TIMEOUT: Duration = Duration::from_secs(120);

const PROGRAM: &str = "chromium";

/// A test has a browser to itself, because tabs share their storage, and only one of them is visible. Each browser starts
/// when it is first needed, and ends when its pipe to this process is closed.
static BROWSERS: [LazyLock<Mutex<Browser>>; 4] = [const { LazyLock::new(|| Mutex::new(Browser::start())) }; 4];

pub(crate) struct Browser {
    _process: Child,
    _profile: tempfile::TempDir,
    requests: ChildStdin,
    messages: Receiver<Value>,
    last_id: u64,
    /// Events that arrived while a test waited for an answer.
    events: Vec<Value>,
}

impl Browser {
    /// Returns a free browser, or `None` if Chromium is not installed. [`tools::find`] then skips or fails the test.
    pub(crate) fn get() -> Option<MutexGuard<'static, Self>> {
        tools::find(PROGRAM)?;
        // Ignore a poisoned lock. The test that panicked has only left its page open, so the browser is still usable.
        let free = BROWSERS.iter().find_map(|browser| {
            browser.clear_poison();
            browser.try_lock().ok()
        });
        Some(free.unwrap_or_else(|| BROWSERS[0].lock().unwrap_or_else(std::sync::PoisonError::into_inner)))
    }

    fn start() -> Self {
        let program = tools::find(PROGRAM).expect("Chromium is installed");
        let profile = tempfile::tempdir().expect("a folder for the profile");
        // Chromium reads requests from file descriptor 3 and writes its answers to 4.
        let mut command = Command::new("sh");
        command.arg("-c").arg("exec \"$0\" \"$@\" 3<&0 4>&1 1>&2").arg(program);
        command.args(["--headless", "--remote-debugging-pipe", "--disable-gpu", "--no-first-run", "--disable-quic"]);
        command.args([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--mute-audio",
        ]);
        // Without this, Chromium ignores changes of the address beyond 200 in ten seconds. Tests are faster than that.
        command.arg("--disable-ipc-flooding-protection");
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        if is_root() {
            // Chromium refuses to start as root unless its sandbox is off.
            command.arg("--no-sandbox");
        }
        let mut process = command
            .arg("about:blank")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("a shell that starts Chromium");
        let requests = process.stdin.take().expect("it is piped");
        let mut output = BufReader::new(process.stdout.take().expect("it is piped"));
        let (sender, messages) = mpsc::channel();
        thread::spawn(move || {
            let mut text = Vec::new();
            while output.read_until(0, &mut text).is_ok_and(|length| length > 0) {
                let message =
                    serde_json::from_slice(text.strip_suffix(&[0]).unwrap_or(&text)).expect("Chromium writes JSON");
                text.clear();
                if sender.send(message).is_err() {
                    return;
                }
            }
        });
        Self { _process: process, _profile: profile, requests, messages, last_id: 0, events: Vec::new() }
    }

    /// Sends a request to the browser and returns its answer.
    pub(crate) fn ask(&mut self, session: Option<&str>, method: &str, params: Value) -> Value {
        self.try_ask(session, method, params).unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Like [`ask`](Self::ask), but returns the browser's error.
    pub(crate) fn try_ask(&mut self, session: Option<&str>, method: &str, params: Value) -> Result<Value, Value> {
        self.last_id += 1;
        let id = self.last_id;
        let mut request = json!({ "id": id, "method": method, "params": params });
        if let Some(session) = session {
            request["sessionId"] = session.into();
        }
        self.requests.write_all(format!("{request}\0").as_bytes()).expect("Chromium runs");
        // The events of a live page must not prolong the wait.
        #[allow(clippy::disallowed_methods, reason = "the browser runs in real time")]
        let sent_at = Instant::now();
        loop {
            #[allow(clippy::disallowed_methods, reason = "the browser runs in real time")]
            let message = TIMEOUT.checked_sub(sent_at.elapsed()).and_then(|left| self.messages.recv_timeout(left).ok());
            let mut message = message.unwrap_or_else(|| panic!("no answer to {request}"));
            if message["id"] == id {
                return message.get("error").cloned().map_or_else(|| Ok(message["result"].take()), Err);
            }
            self.events.push(message);
        }
    }

    /// Returns the browser's events for this DevTools session since the last call.
    pub(crate) fn take_events(&mut self, session: &str) -> Vec<Value> {
        self.events.extend(self.messages.try_iter());
        let (taken, kept) =
            std::mem::take(&mut self.events).into_iter().partition(|event| event["sessionId"] == session);
        self.events = kept;
        taken
    }
}

#[cfg(unix)]
fn is_root() -> bool {
    use std::os::unix::fs::MetadataExt;
    std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

#[cfg(not(unix))]
fn is_root() -> bool {
    false
}
