//! Tests the lab through its public interface, as the page uses it.

mod actions;
mod docs_match_code;
mod event_hashes;
mod paper_rules;
mod random_actions;
mod scenes;
mod support;
mod timeline;

use raft_test_support::length;
