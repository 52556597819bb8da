//! Compatibility with released builds: their data and their messages.

mod actor_compatibility;
mod data_compatibility;
mod entry_bytes;
mod wire_compatibility;
