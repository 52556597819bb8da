//! Compatibility with released builds: their data, their messages, and programs that use their API.

mod api;
mod data_compatibility;
mod wire_compatibility;
