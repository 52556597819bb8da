//! Tests the page "Raft made visible" as people use it: with mouse and keyboard, in a real browser.

mod actions;
mod browser;
mod layout;
mod rendering;
mod tab;
mod tour;
