//! A small HTTP client that distinguishes an error response from a missing one.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raft_actor::internal::local_secret::{LocalRights, LocalSecret};
use serde_json::Value;
use ureq::Agent;
use ureq::http::Request;

use crate::process::config_home;
use crate::{DEADLINE, eventually};

/// The response of a node.
#[derive(Debug, Clone)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub text: String,
}

impl Response {
    /// Returns the body as JSON, or `null` if it is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or(Value::Null)
    }

    /// Returns the first value of a metric in a response of `/raft/metrics`.
    pub fn metric(&self, name: &str) -> Option<u64> {
        self.text.lines().find(|line| line.split(['{', ' ']).next() == Some(name))?.rsplit(' ').next()?.parse().ok()
    }

    /// Returns whether the write may have been applied, according to this 503 response. Every such response must say
    /// so.
    #[track_caller]
    pub fn maybe_applied(&self) -> bool {
        let json = self.json();
        json["maybe_applied"].as_bool().unwrap_or_else(|| panic!("503 without maybe_applied: {self:?}"))
    }
}

/// The reasons for a missing response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoResponse {
    /// No process listened, so the request was not sent.
    NotSent,
    /// The connection broke or stayed silent, so the outcome of the request is unknown.
    Unknown,
}

impl From<ureq::Error> for NoResponse {
    fn from(error: ureq::Error) -> Self {
        match error {
            ureq::Error::Io(error) if error.kind() == ErrorKind::ConnectionRefused => Self::NotSent,
            _ => Self::Unknown,
        }
    }
}

/// The credential of some clients, which can change while they run.
#[derive(Debug, Clone, Default)]
pub struct Login(Arc<Mutex<Option<Credential>>>);

/// What a client shows to the nodes.
#[derive(Debug, Clone)]
pub enum Credential {
    /// A bearer token.
    Token(String),
    /// The certificate of this agent, with which requests use TLS.
    Certificate(Agent),
}

impl Login {
    /// Sets the credential for the next requests.
    pub fn set(&self, credential: Credential) {
        *self.0.lock().expect("no holder panics") = Some(credential);
    }

    fn get(&self) -> Option<Credential> {
        self.0.lock().expect("no holder panics").clone()
    }
}

/// A client of one node.
#[derive(Debug, Clone)]
pub struct Client {
    agent: Agent,
    base: String,
    login: Login,
}

impl Client {
    /// Returns a client of the node with this URL.
    pub fn new(base: &str) -> Self {
        Self::with_timeout(base, Duration::from_secs(30))
    }

    /// Returns a client of the same node with another timeout, and with connections of its own.
    pub fn impatient(&self, patience: Duration) -> Self {
        Self::with_timeout(&self.base, patience).with_login(&self.login)
    }

    /// Returns a client of the same node that shows the present credential of `login`.
    pub fn with_login(&self, login: &Login) -> Self {
        Self { login: login.clone(), ..self.clone() }
    }

    fn with_timeout(base: &str, patience: Duration) -> Self {
        let config = Agent::config_builder().timeout_global(Some(patience)).http_status_as_error(false).proxy(None);
        Self { agent: config.build().new_agent(), base: base.to_owned(), login: Login::default() }
    }

    /// Returns the URL of the node.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Sends a request, and waits for the response.
    pub fn send(&self, method: &str, path: &str, body: &[u8]) -> Result<Response, NoResponse> {
        self.send_with(method, path, body, &[])
    }

    /// Like [`send`](Self::send), with headers. A node that asks for the local secret gets it.
    pub fn send_with(
        &self,
        method: &str,
        path: &str,
        body: &[u8],
        headers: &[(&str, &str)],
    ) -> Result<Response, NoResponse> {
        let url = format!("{}{path}", self.base);
        let request = Request::builder().method(method);
        let (agent, mut request) = match self.login.get() {
            None => (self.agent.clone(), request.uri(url)),
            Some(Credential::Token(token)) => {
                (self.agent.clone(), request.uri(url).header("Authorization", format!("Bearer {token}")))
            }
            Some(Credential::Certificate(agent)) => (agent, request.uri(url.replacen("http:", "https:", 1))),
        };
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(body.to_vec()).expect("a valid request");
        let mut response = agent.run(request)?;
        let text = response.body_mut().read_to_string().map_err(|_| NoResponse::Unknown)?;
        let has_token =
            self.login.get().is_some() || headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("authorization"));
        if response.status() == 401 && text.contains("local secret") && !has_token {
            return self.send_with(method, path, body, &[headers, &[("Authorization", &local_bearer())]].concat());
        }
        Ok(Response { status: response.status().as_u16(), text })
    }

    /// Repeats a request while the node is unavailable.
    #[track_caller]
    pub fn served(&self, method: &str, path: &str, body: &str, headers: &[(&str, &str)]) -> Response {
        let send = || self.send_with(method, path, body.as_bytes(), headers);
        eventually(path, || send().ok().filter(|answer| answer.status != 503))
    }

    /// Writes a key.
    pub fn put(&self, key: &str, value: &str, timeout_ms: u64) -> Result<Response, NoResponse> {
        self.send("PUT", &format!("/kv/{key}?timeout_ms={timeout_ms}"), value.as_bytes())
    }

    /// Reads a key linearizably.
    pub fn get(&self, key: &str, timeout_ms: u64) -> Result<Response, NoResponse> {
        self.send("GET", &format!("/kv/{key}?timeout_ms={timeout_ms}"), b"")
    }

    /// Reads a key from the state of this node.
    pub fn get_stale(&self, key: &str) -> Result<Response, NoResponse> {
        self.send("GET", &format!("/kv/{key}?consistency=stale"), b"")
    }

    /// Returns the status of the node.
    pub fn status(&self) -> Result<Value, NoResponse> {
        let answer = self.send("GET", "/raft/status", b"")?;
        if answer.status == 408 {
            // The test has paused the process after it accepted the connection. When the process continued, the time
            // for receiving the request had passed, so it refused the request.
            return Err(NoResponse::Unknown);
        }
        assert_eq!(answer.status, 200, "the status is always answered: {answer:?}");
        Ok(answer.json())
    }
}

/// Returns the value of the header `Authorization` with the local secret of the tests' processes.
pub fn local_bearer() -> String {
    let secret = LocalSecret::open_in(config_home().join("raft-actor"));
    let token = secret.and_then(|secret| secret.token(LocalRights::Administer));
    format!("Bearer {}", token.expect("a writable build directory"))
}

/// A request that has been sent. Its response is read later.
pub struct PendingResponse {
    stream: TcpStream,
}

impl PendingResponse {
    /// Sends a `GET`. Returns when the operating system has the request, even if the node does not read it yet.
    pub fn get(node: &Client, path: &str) -> Self {
        Self::send(node, &format!("GET {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n"))
    }

    /// Connects to the node and sends `request` as raw HTTP, without reading the response.
    pub fn send(node: &Client, request: &str) -> Self {
        let address = node.base.strip_prefix("http://").expect("a plain address");
        let mut stream = TcpStream::connect(address).expect("the node listens");
        stream.set_read_timeout(Some(DEADLINE)).expect("a socket");
        stream.write_all(request.as_bytes()).expect("a socket");
        Self { stream }
    }

    /// Reads from an endless response, such as a stream of events, until it contains `part`.
    pub fn read_response(&mut self, part: &str) -> String {
        let mut answer = Vec::new();
        let mut buffer = [0; 4096];
        loop {
            let text = String::from_utf8_lossy(&answer);
            if text.contains(part) {
                return text.into_owned();
            }
            let bytes = self.stream.read(&mut buffer).expect("an answer");
            assert!(bytes > 0, "it ended without {part:?}: {text}");
            answer.extend(&buffer[..bytes]);
        }
    }

    /// Reads the whole response, with its head and its body.
    pub fn answer(mut self) -> String {
        let mut answer = String::new();
        self.stream.read_to_string(&mut answer).expect("an answer, and the end of the connection");
        answer
    }
}
