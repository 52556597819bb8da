//! Tests the page "Raft made visible" as people use it: with mouse and keyboard, in a real browser.

mod actions;
mod alerts;
mod layout;
mod live;
mod members;
mod recordings;
mod rendering;
mod sentences;
mod tasks;
mod tour;

use raft_test_support::{length, tab};
