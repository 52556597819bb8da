//! Streams of events in Chromium and in Firefox.

use raft_test_clusters::Client;
use raft_test_support::firefox::Firefox;
use serde_json::{Value, json};

use super::both_servers::board_cluster;
use crate::tab::Tab;

trait Browser: Sized {
    /// Returns `None` if the browser is not installed.
    fn open(address: &str) -> Option<Self>;
    fn value_of(&mut self, expression: &str) -> Value;
    fn wait_until(&mut self, expression: &str);
}

impl Browser for Tab {
    fn open(address: &str) -> Option<Self> {
        Self::navigate(address, 800, 600)
    }

    fn value_of(&mut self, expression: &str) -> Value {
        self.get(expression)
    }

    fn wait_until(&mut self, expression: &str) {
        self.wait_for(expression);
    }
}

impl Browser for Firefox {
    fn open(address: &str) -> Option<Self> {
        Self::navigate(address)
    }

    fn value_of(&mut self, expression: &str) -> Value {
        self.get(expression)
    }

    fn wait_until(&mut self, expression: &str) {
        self.wait_for(expression);
    }
}

/// Pins two notes for each number, under the topic of the page and under another one. Returns those that the page has to show.
fn pin(writer: &Client, numbers: std::ops::Range<u32>) -> Vec<String> {
    let pin_two = |number| {
        let notes = [format!("{number}"), format!("<b>{number}</b>\n\nid: 1\ndata: \"forged\"\r\n\r\n")];
        for topic in ["news", "other"] {
            let key = format!("{topic}-{number}");
            writer.served("POST", &format!("/notes/{topic}"), &json!(notes).to_string(), &[("Idempotency-Key", &key)]);
        }
        notes
    };
    numbers.flat_map(pin_two).collect()
}

/// One browser goes through all scenes, because its start takes longest.
fn check_streams<B: Browser>() {
    let mut cluster = board_cluster(3);
    let leader = cluster.await_leader();
    let writer = cluster.clients[(leader + 1) % 3].clone();
    let Some(mut tab) = B::open(&format!("{}/page", cluster.clients[leader].base())) else { return };

    // A tab that has had no event yet has only its position. Then it fails again between two events.
    tab.wait_until("window.positions > 0");
    let mut expected = Vec::new();
    for numbers in [0..5, 5..10] {
        cluster.nodes[leader].kill();
        expected.extend(pin(&writer, numbers.clone()));
        cluster.nodes[leader].restart();
        tab.wait_until(&format!("window.notes.at(-2) === '{}'", numbers.end - 1));
    }
    expected.extend(pin(&writer, 10..15));
    tab.wait_until("window.notes.at(-2) === '14'");
    assert_eq!(tab.value_of("window.notes"), json!(expected));

    // A connection that breaks within an event gives no part of it, and the browser resumes before it.
    tab.value_of("window.listen('/broken')");
    tab.wait_until("window.messages.length === 1");
    writer.served("POST", "/notes/break", r#"["now"]"#, &[("Idempotency-Key", "break")]);
    tab.wait_until("window.messages.length === 2");
    assert_eq!(tab.value_of("window.messages"), json!(["whole", "resumed after 1"]));

    // No cache keeps a 410.
    assert_eq!(tab.value_of("window.statusOf({ 'Last-Event-ID': '999999' })"), 410);
    assert_eq!(tab.value_of("window.statusOf({})"), 200);
}

#[test]
fn chromium_gets_each_event_once_and_whole() {
    check_streams::<Tab>();
}

#[test]
fn firefox_gets_each_event_once_and_whole() {
    check_streams::<Firefox>();
}
