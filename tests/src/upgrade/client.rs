//! Requests to the nodes by HTTP.

use std::io::ErrorKind;
use std::time::Duration;

use serde_json::Value;
use ureq::Agent;
use ureq::http::Request;

/// How long a client waits for a response. Nodes answer each request within its own timeout, which is shorter.
const PATIENCE: Duration = Duration::from_secs(10);

/// The response of a node.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) text: String,
}

impl Answer {
    /// Returns the body as JSON, or `null` if it is not JSON.
    pub(super) fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or(Value::Null)
    }
}

/// Why an HTTP request to a node got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoAnswer {
    /// No process listened, so the request was not sent.
    NotSent,
    /// The connection broke or stayed silent.
    Lost,
}

/// A client of one node.
#[derive(Debug, Clone)]
pub(super) struct Client {
    agent: Agent,
    base: String,
}

impl Client {
    /// `address`: where the node serves HTTP.
    pub(super) fn new(address: &str) -> Self {
        let config = Agent::config_builder().timeout_global(Some(PATIENCE)).http_status_as_error(false);
        Self { agent: config.build().new_agent(), base: format!("http://{address}") }
    }

    /// Returns a client of the same node with connections of its own.
    pub(super) fn another(&self) -> Self {
        Self::new(self.base.trim_start_matches("http://"))
    }

    pub(super) fn send(
        &self,
        method: &str,
        path: &str,
        body: &str,
        headers: &[(&str, &str)],
    ) -> Result<Answer, NoAnswer> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.base));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(body.to_owned()).expect("paths and headers are plain text");
        let mut response = self.agent.run(request).map_err(|error| match error {
            ureq::Error::Io(error) if error.kind() == ErrorKind::ConnectionRefused => NoAnswer::NotSent,
            _ => NoAnswer::Lost,
        })?;
        let text = response.body_mut().read_to_string().map_err(|_| NoAnswer::Lost)?;
        Ok(Answer { status: response.status().as_u16(), text })
    }

    /// Returns the status of the node, if it answers.
    pub(super) fn status(&self) -> Option<Value> {
        let answer = self.send("GET", "/raft/status", "", &[]).ok()?;
        (answer.status == 200).then(|| answer.json())
    }
}
