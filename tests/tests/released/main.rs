//! Compatibility with released builds: their data, their messages, and programs that use their API.

mod actor_compatibility;
mod api;
mod data_compatibility;
mod entry_bytes;
mod wire_compatibility;
