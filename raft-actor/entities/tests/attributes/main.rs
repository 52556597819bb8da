//! Actors and entities that are written with `#[replicated]`, `#[handlers]` and `#[sharded]`.
#![allow(clippy::disallowed_methods, reason = "these hosts run in real time")]

mod atomic;
mod compile_errors;
mod hidden_collections;
mod local_names;
mod rewritten;
mod second_actor;
mod several_actors;
mod shop;
mod stored_forms;
mod typed_backups;

const PATIENCE: std::time::Duration = std::time::Duration::from_secs(120);

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
