//! Tests the page "Raft made visible" as people use it: with mouse and keyboard, in a real browser.

mod actions;
mod alerts;
mod browser;
mod layout;
#[path = "../../../../tests/src/length.rs"]
pub mod length;
mod live;
mod members;
mod recordings;
mod rendering;
mod sentences;
mod tab;
mod tasks;
mod tour;
