//! Reads the metrics of all nodes, as Prometheus does, and notices a refusal.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use raft_test_clusters::{Client, Login};

const INTERVAL: Duration = Duration::from_millis(200);

/// The running scraper. It stops when it is dropped.
pub(super) struct Scraper {
    running: Sender<()>,
    thread: JoinHandle<Option<String>>,
}

impl Scraper {
    pub(super) fn start(nodes: &[Client], login: &Login) -> Self {
        let nodes = Vec::from_iter(nodes.iter().map(|node| node.with_login(login)));
        let (running, stopped) = channel();
        let thread = thread::spawn(move || {
            let mut has_read = vec![false; nodes.len()];
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                for (node, has_read) in nodes.iter().zip(&mut has_read) {
                    match node.send("GET", "/raft/metrics", b"") {
                        Ok(answer) if answer.status == 200 => *has_read = true,
                        // The node is being restarted.
                        Ok(answer) if [408, 503].contains(&answer.status) => {}
                        Err(_) => {}
                        Ok(answer) => return Some(format!("{} refused the scraper: {answer:?}", node.base())),
                    }
                }
            }
            has_read.contains(&false).then(|| "the scraper has not read all nodes".to_owned())
        });
        Self { running, thread }
    }

    /// Stops the scraper, and returns what went wrong.
    pub(super) fn finish(self) -> Option<String> {
        drop(self.running);
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}
