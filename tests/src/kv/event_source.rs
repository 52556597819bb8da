//! Reads a watch as a browser's `EventSource` does.

use std::io::{BufRead, BufReader, Lines};

use raft_test_clusters::{Client, DEADLINE};
use serde_json::Value;
use ureq::{Agent, BodyReader};

/// A watch that can continue at any node. It yields the changes of its present connection, until that ends.
pub struct EventSource {
    /// The query of the URL. It stays the same in every connection.
    query: String,
    /// The last `id` that a complete block of the stream has named. The next connection sends it as `Last-Event-ID`.
    pub last_event_id: Option<String>,
    lines: Option<Lines<BufReader<BodyReader<'static>>>>,
}

impl EventSource {
    /// Returns a watch with a query such as `after=7`, which is not connected yet.
    pub fn new(query: &str) -> Self {
        Self { query: query.to_owned(), last_event_id: None, lines: None }
    }

    /// Connects to a node for at most [`DEADLINE`]. Returns the HTTP status, or `None` if there is no response.
    pub fn connect(&mut self, node: &Client) -> Option<u16> {
        let config = Agent::config_builder().timeout_global(Some(DEADLINE)).http_status_as_error(false).proxy(None);
        let url = format!("{}/watch?{}", node.base(), self.query);
        let mut request = config.build().new_agent().get(url).header("Accept", "text/event-stream");
        if let Some(id) = &self.last_event_id {
            request = request.header("Last-Event-ID", id);
        }
        self.lines = None;
        let response = request.call().ok()?;
        let status = response.status().as_u16();
        self.lines = (status == 200).then(|| BufReader::new(response.into_body().into_reader()).lines());
        Some(status)
    }
}

impl Iterator for EventSource {
    type Item = Value;

    /// A block counts only when its empty line has arrived. Blocks with an `event` line are no changes.
    fn next(&mut self) -> Option<Value> {
        let mut id = None;
        let mut data = None;
        let mut is_named = false;
        loop {
            let line = self.lines.as_mut()?.next()?.ok()?;
            match line.split_once(':').map(|(field, value)| (field, value.trim_start().to_owned())) {
                Some(("id", value)) => id = Some(value),
                Some(("data", value)) => data = Some(value),
                Some(("event", _)) => is_named = true,
                None if line.is_empty() => {
                    self.last_event_id = id.take().or(self.last_event_id.take());
                    if let (Some(data), false) = (data.take(), std::mem::take(&mut is_named)) {
                        return Some(serde_json::from_str(&data).unwrap_or(Value::String(data)));
                    }
                }
                Some(_) | None => {}
            }
        }
    }
}
