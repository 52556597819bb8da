//! Sends requests to a node.

use std::io::{BufRead, BufReader, Read};
use std::time::{Duration, Instant};

use raft_actor::internal::ErrorCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use ureq::http::{Method, Response};

use super::command_line::CommandLine;
use super::connection::Connection;
use super::credentials::Credentials;
use super::errors::{Failure, explain_missing_route, refused};
use super::received::Received;
use super::reports::Status;

/// The node that is asked without `--node`.
pub(super) const DEFAULT_NODE: &str = "http://127.0.0.1:8101";
/// How long to wait for the answer after a request's timeout has passed. The node also knows the timeout, and then
/// answers with an error.
const ANSWER_MARGIN: Duration = Duration::from_secs(5);
/// How long to wait for a leader, for commands that also work without one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for the leader's answer to a question. This is enough for an election and for asking all members.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum size of an event. A longer line ends the stream.
const EVENT_BYTES_MAX: u64 = 4 << 20;

/// What a backup has to hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BackupKind {
    Complete,
    PossiblyOld,
    Salvaged,
}

/// The body of a node's error.
#[derive(Deserialize)]
struct Refusal {
    error: String,
    detail: String,
}

/// The node that gets the requests of a command, and the time when the command has to end.
#[derive(Clone)]
pub(super) struct NodeClient {
    connection: Connection,
    give_up_at: Instant,
    reach: Credentials,
}

impl NodeClient {
    pub(super) fn new(url: &str, timeout: Duration, reach: Credentials) -> Result<Self, Failure> {
        Ok(Self { connection: Connection::new(url, &reach)?, give_up_at: Instant::now() + timeout, reach })
    }

    pub(super) fn for_group(mut self, group: Option<u64>) -> Self {
        self.reach.group = group;
        self
    }

    /// Returns a client with the same connections, whose requests have this time from now on.
    pub(super) fn with_time_left(&self, timeout: Duration) -> Self {
        Self { give_up_at: Instant::now() + timeout, ..self.clone() }
    }

    /// Returns the group that `--group` has selected.
    pub(super) fn group(&self) -> Option<u64> {
        self.reach.group
    }

    fn with_group(&self, path: &str) -> String {
        let group = if is_route_of_server(path) { None } else { self.reach.group };
        let group = group.map(|group| format!("{}group={group}", if path.contains('?') { '&' } else { '?' }));
        format!("{path}{}", group.unwrap_or_default())
    }

    /// Returns the token and TLS settings, so that the caller can use them for other nodes of the same cluster.
    pub(super) fn credentials(&self) -> &Credentials {
        &self.reach
    }

    /// Returns the options for the credentials and the group of this client.
    pub(super) fn access_options(&self) -> CommandLine {
        self.reach.options.clone().optional("--group", self.reach.group)
    }

    /// Completes a command, so that it reaches the same node and group as this client. Without that, it could change another cluster.
    pub(super) fn address_command(&self, command: CommandLine) -> CommandLine {
        let url = (self.url() != DEFAULT_NODE).then_some(self.url());
        command.optional("--node", url).options_of(&self.access_options())
    }

    /// Returns how much time is left for all further requests together.
    pub(super) fn time_left(&self) -> Duration {
        self.give_up_at.saturating_duration_since(Instant::now())
    }

    /// Returns the present status of the node, without waiting for other nodes.
    pub(super) fn status(&self) -> Result<Received<Status>, Failure> {
        self.get("/raft/status")
    }

    /// Returns the status of the node after it has applied everything that is committed now.
    pub(super) fn latest_status(&self) -> Result<Received<Status>, Failure> {
        self.get(&format!("/raft/status?consistency=linearizable&{}", self.timeout_ms()))
    }

    /// Returns the node's status after it has applied everything that is committed, and `true`. Without a leader,
    /// returns its present status, which may be old, and `false`.
    pub(super) fn latest_status_if_any(&self) -> Result<(Received<Status>, bool), Failure> {
        let timeout_ms = self.time_left().min(LEADER_TIMEOUT).as_millis().max(1);
        match self.get(&format!("/raft/status?consistency=linearizable&timeout_ms={timeout_ms}")) {
            Ok(status) => Ok((status, true)),
            // The request is valid, but the node cannot serve it now. Ask for the present status instead.
            Err(Failure::Refused { error, .. }) if error != ErrorCode::BadParameter.name() => {
                Ok((self.status()?, false))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Sends a `GET` for this path to the node, and returns the JSON response.
    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Received<T>, Failure> {
        self.call_api(Method::GET, path, "")
    }

    /// Sends a `POST` with this text as its body.
    pub(super) fn post_text<T: DeserializeOwned>(&self, path: &str, text: &str) -> Result<Received<T>, Failure> {
        self.call_api(Method::POST, path, text)
    }

    /// Sends a `POST` with this request as its body.
    pub(super) fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        request: &impl Serialize,
    ) -> Result<Received<T>, Failure> {
        self.post_text(&format!("{path}?{}", self.timeout_ms()), &json!(request).to_string())
    }

    /// Sends a `POST` without a body.
    pub(super) fn post_empty<T: DeserializeOwned>(&self, path: &str) -> Result<Received<T>, Failure> {
        self.post_text(&format!("{path}?{}", self.timeout_ms()), "")
    }

    /// Returns the parameter for a question that a leader answers within an election timeout. Without a leader, the
    /// command need not use up all its time to say so.
    pub(super) fn leader_timeout_ms(&self) -> String {
        format!("timeout_ms={}", self.time_left().min(QUESTION_TIMEOUT).as_millis().max(1))
    }

    fn timeout_ms(&self) -> String {
        // A node refuses a timeout of zero, so use at least a millisecond.
        format!("timeout_ms={}", self.time_left().as_millis().max(1))
    }

    fn call_api<T: DeserializeOwned>(&self, method: Method, path: &str, body: &str) -> Result<Received<T>, Failure> {
        let answer = self.parse_response(self.send(method, path, body, Some(self.time_left() + ANSWER_MARGIN))?);
        answer.map_err(|failure| match explain_missing_route(path, &failure) {
            Some(explained) if self.status().is_ok() => explained,
            _ => failure,
        })
    }

    /// Fails unless the body has the type of the answer, because a wrong `--node` may lead to a service that says yes to everything.
    fn parse_response<T: DeserializeOwned>(&self, mut response: Response<ureq::Body>) -> Result<Received<T>, Failure> {
        let status = response.status();
        let text = response.body_mut().read_to_string().map_err(|error| self.connection.failure(error))?;
        match serde_json::from_str(&text) {
            Ok(answer) if status.is_success() => Ok(answer),
            Err(error) if status.is_success() && error.is_data() => {
                Err(self.error_from_response(status.as_u16(), format!("{error} of {text}")))
            }
            Ok(_) | Err(_) => Err(self.error_from_response(status.as_u16(), text)),
        }
    }

    /// Converts an HTTP error response into a `Failure`: a node's refusal, or an answer of something that is not a
    /// node.
    fn error_from_response(&self, status: u16, text: String) -> Failure {
        match serde_json::from_str(&text) {
            Ok(Refusal { error, detail }) => match &self.reach.local_token {
                Some(Err(reason)) if status == 401 => {
                    Failure::Refused { error, detail: format!("{detail}. raftctl has sent no token: {reason}") }
                }
                Some(Ok(_)) if error == ErrorCode::TokenUnknown.name() => {
                    let own = "this route needs a credential, and raftctl has sent only the local secret of its user";
                    Failure::Refused { error, detail: format!("{own}: {detail}") }
                }
                Some(_) | None => Failure::Refused { error, detail },
            },
            Err(_) => Failure::NoNode { url: self.url().to_owned(), status, text },
        }
    }

    /// Fails if an answer has the right type, but does not confirm the request.
    pub(super) fn confirmed<T>(
        &self,
        answer: Received<T>,
        confirms: impl Fn(&T) -> bool,
    ) -> Result<Received<T>, Failure> {
        if confirms(&answer) { Ok(answer) } else { Err(self.error_from_response(200, answer.json().to_string())) }
    }

    /// Asks for a backup. Returns its size, if the node knows it, and its bytes, which arrive without a time limit.
    pub(super) fn backup(&self, kind: BackupKind) -> Result<(Option<u64>, impl Read + Send + 'static), Failure> {
        let patience = Some(self.time_left() + ANSWER_MARGIN);
        let route = match kind {
            BackupKind::Complete => "/raft/backup?",
            BackupKind::PossiblyOld => "/raft/backup?consistency=stale&",
            BackupKind::Salvaged => "/raft/backup/salvage?",
        };
        let path = self.with_group(&format!("{route}{}", self.timeout_ms()));
        let response = self.connection.send(&Method::GET, &path, |agent, request| {
            let request = request.header("Raft-Backup-Format", "2").body(())?;
            agent.run(agent.configure_request(request).timeout_recv_response(patience).build())
        })?;
        let body = self.stream_of(response)?;
        Ok((body.content_length(), body.into_reader()))
    }

    /// Returns the body of a backup or of events. A proxy may drop or change its type, so only the usual types of other services fail.
    fn stream_of(&self, response: Response<ureq::Body>) -> Result<ureq::Body, Failure> {
        let status = response.status();
        let mut body = response.into_body();
        let text = match body.mime_type() {
            _ if !status.is_success() => body.read_to_string().unwrap_or_default(),
            Some(foreign @ ("application/json" | "text/html")) => format!("{foreign} in place of a stream"),
            Some(_) | None => return Ok(body),
        };
        Err(self.error_from_response(status.as_u16(), text))
    }

    /// Sends a `POST` with a body of any length to a node that has just answered. The timeout holds for each step of the node, and not for
    /// the whole request.
    pub(super) fn upload<T: DeserializeOwned>(&self, path: &str, body: &mut dyn Read) -> Result<Received<T>, Failure> {
        let path = self.with_group(&format!("{path}?{}", self.timeout_ms()));
        let response = self.connection.send(&Method::POST, &path, |agent, request| {
            agent.run(request.body(ureq::SendBody::from_reader(&mut *body))?)
        });
        match response {
            // A proxy that refuses a long body may close the connection before its answer is read.
            Err(Failure::Unreachable { url, source }) => Err(Failure::UploadBroke { url, source }),
            response => self.parse_response(response?),
        }
    }

    /// Returns a client of this or another node of the cluster, with the same credentials.
    pub(super) fn at(&self, url: &str, timeout: Duration) -> Result<Self, Failure> {
        Self::new(url, timeout, self.reach.clone())
    }

    /// Returns a client of one of these hosts that answers, if possible of this one.
    pub(super) fn one_of(&self, hosts: &[u64]) -> Result<Self, Failure> {
        let node = self.clone().for_group(None);
        let status = node.status()?;
        if hosts.contains(&status.node_id) {
            return Ok(node);
        }
        let reach = |host: &u64| {
            let other = node.at(status.url_of(*host)?, Duration::ZERO).ok()?;
            (other.status().ok()?.node_id == *host).then(|| other.with_time_left(node.time_left()))
        };
        let detail = format!("none of its hosts {hosts:?} can be reached from here; ask one of them with --node");
        hosts.iter().find_map(reach).ok_or_else(|| refused(ErrorCode::NoSuchGroup, detail))
    }

    /// Returns the events of the node as text, each a JSON object on one line. With a limit, the node leaves out the
    /// events that exceed it.
    pub(super) fn event_lines(&self, per_second: Option<u32>) -> Result<impl Iterator<Item = String>, Failure> {
        let limit = per_second.map(|per_second| format!("?per_second={per_second}")).unwrap_or_default();
        let response = self.send(Method::GET, &format!("/raft/events{limit}"), "", None)?;
        let mut stream = BufReader::new(self.stream_of(response)?.into_reader());
        let lines = std::iter::from_fn(move || {
            let mut line = String::new();
            stream.by_ref().take(EVENT_BYTES_MAX).read_line(&mut line).ok()?;
            Some(line.strip_suffix('\n')?.trim_end().to_owned())
        });
        Ok(lines.filter_map(|line| line.strip_prefix("data: ").map(str::to_owned)))
    }

    pub(super) fn url(&self) -> &str {
        self.connection.url()
    }

    fn send(
        &self,
        method: Method,
        path: &str,
        body: &str,
        timeout: Option<Duration>,
    ) -> Result<Response<ureq::Body>, Failure> {
        self.connection.send(&method, &self.with_group(path), |agent, request| {
            agent.run(agent.configure_request(request.body(body.to_owned())?).timeout_global(timeout).build())
        })
    }
}

/// Returns whether a route is about the whole process, and comes with `raft-actor-server`.
fn is_route_of_server(path: &str) -> bool {
    path.starts_with("/raft/init") || path.starts_with("/raft/log-level")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broken_upload_is_not_blamed_on_the_address() {
        let proxy = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = proxy.local_addr().expect("an address").to_string();
        std::thread::spawn(move || drop(proxy.accept()));
        let node = NodeClient::new(&address, Duration::from_secs(60), Credentials::default()).expect("a node");
        let failure = node.upload::<()>("/raft/restore", &mut std::io::repeat(0)).expect_err("it is closed");
        assert!(matches!(failure, Failure::UploadBroke { .. }), "{failure}");
    }

    #[test]
    fn printed_command_keeps_the_node_the_credentials_and_the_group() {
        let mut credentials = Credentials::default();
        credentials.options = CommandLine::default().path("--token-file", "my token");
        let node = NodeClient::new("[::1]:8102/admin", Duration::ZERO, credentials).expect("a node").for_group(Some(7));
        assert_eq!(
            node.address_command(CommandLine::raftctl("remove").operand(4)).to_string(),
            "raftctl remove 4 --node 'http://[::1]:8102/admin' --token-file 'my token' --group 7"
        );
    }

    /// A command may send several requests. If each had the whole timeout, the command could take three times as long
    /// as the user allowed.
    #[test]
    fn requests_of_a_command_share_its_timeout() {
        let mut node =
            NodeClient::new("http://127.0.0.1:8101", Duration::from_secs(60), Credentials::default()).expect("a node");
        // Pretend that the earlier requests have used all the time.
        node.give_up_at = Instant::now();
        assert_eq!(node.timeout_ms(), "timeout_ms=1");
    }
}
