//! Controls a headless Firefox through Marionette. Each message of that protocol is JSON, after its length and a colon.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::tools;

/// Maximum time to wait for the browser.
const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A Firefox with one tab. It ends when this is dropped.
pub struct Firefox {
    connection: BufReader<TcpStream>,
    _process: Process,
}

struct Process {
    child: Child,
    profile: TempDir,
    /// A proxy that never answers, so that Firefox reaches nothing but this machine.
    _proxy: TcpListener,
}

impl Process {
    fn start() -> Option<Self> {
        let program = tools::find("firefox-esr")?;
        let profile = tempfile::tempdir().expect("a folder for the profile");
        let proxy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let port = proxy.local_addr().expect("an address").port();
        let preferences = [
            ("marionette.port", json!(0)),
            ("network.proxy.type", json!(1)),
            ("network.proxy.failover_direct", json!(false)),
            ("network.proxy.http", json!("127.0.0.1")),
            ("network.proxy.http_port", json!(port)),
            ("network.proxy.ssl", json!("127.0.0.1")),
            ("network.proxy.ssl_port", json!(port)),
            ("dom.server-events.default-reconnection-time", json!(500)),
        ];
        let lines = preferences.map(|(name, value)| format!("user_pref({name:?}, {value});\n"));
        fs::write(profile.path().join("user.js"), lines.concat()).expect("the folder is writable");
        let mut command = Command::new(program);
        command.args(["--headless", "--no-remote", "--marionette", "--profile"]).arg(profile.path());
        command.env("HOME", profile.path()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Some(Self { child: command.spawn().expect("Firefox starts"), profile, _proxy: proxy })
    }

    fn connect(&self) -> Option<TcpStream> {
        let port = fs::read_to_string(self.profile.path().join("MarionetteActivePort")).ok()?;
        TcpStream::connect((Ipv4Addr::LOCALHOST, port.trim().parse().ok()?)).ok()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // An error means that it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Firefox {
    /// Opens the page at this address. Returns `None` if Firefox is not installed.
    pub fn navigate(address: &str) -> Option<Self> {
        let process = Process::start()?;
        let connection = poll("Firefox listens", || process.connect());
        connection.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        let mut firefox = Self { connection: BufReader::new(connection), _process: process };
        let _greeting = firefox.receive();
        firefox.ask("WebDriver:NewSession", json!({}));
        firefox.ask("WebDriver:Navigate", json!({ "url": address }));
        Some(firefox)
    }

    /// Returns the value of a JavaScript expression in the page. If it is a promise, waits for its result.
    pub fn get<T: DeserializeOwned>(&mut self, expression: &str) -> T {
        let mut answer =
            self.ask("WebDriver:ExecuteScript", json!({ "script": format!("return {expression}"), "args": [] }));
        serde_json::from_value(answer["value"].take()).unwrap_or_else(|error| panic!("{expression}: {error}"))
    }

    /// Waits until a JavaScript expression is true.
    pub fn wait_for(&mut self, expression: &str) {
        poll(expression, || self.get::<bool>(&format!("Boolean({expression})")).then_some(()));
    }

    fn ask(&mut self, command: &str, parameters: Value) -> Value {
        let request = json!([0, 0, command, parameters]).to_string();
        self.connection.get_mut().write_all(format!("{}:{request}", request.len()).as_bytes()).expect("Firefox runs");
        let mut answer = self.receive();
        assert!(answer[2].is_null(), "{request}: {}", answer[2]);
        answer[3].take()
    }

    fn receive(&mut self) -> Value {
        let mut length = Vec::new();
        self.connection.read_until(b':', &mut length).expect("Firefox answers");
        let length = String::from_utf8_lossy(&length).trim_end_matches(':').parse().expect("a length");
        serde_json::from_reader(self.connection.by_ref().take(length)).expect("Firefox writes JSON")
    }
}

fn poll<T>(claim: &str, mut check: impl FnMut() -> Option<T>) -> T {
    for _ in 0..TIMEOUT.as_millis() / POLL_INTERVAL.as_millis() {
        if let Some(value) = check() {
            return value;
        }
        thread::sleep(POLL_INTERVAL);
    }
    panic!("this has not become true in Firefox: {claim}");
}
