//! Tests the page "Raft made visible" as people use it: with mouse and keyboard, in a real browser.

mod actions;
mod browser;
mod layout;
#[path = "../../../../tests/src/length.rs"]
pub mod length;
mod live;
mod recordings;
mod rendering;
mod sentences;
mod tab;
mod tasks;
mod tour;
