//! The name and the help of a program.

/// How a program presents itself.
#[derive(Clone, Copy)]
pub(crate) struct Program {
    pub(crate) name: &'static str,
    pub(crate) version: Option<&'static str>,
    pub(crate) about: &'static str,
    /// Returns requests to try, for the addresses of two nodes.
    pub(crate) example: fn(&str, &str) -> String,
    /// Whether the application serves a port of its own.
    pub(crate) has_port: bool,
}

impl Program {
    pub(crate) fn named(name: &'static str) -> Self {
        Self {
            name,
            version: None,
            about: "A replicated, durable service",
            example: |_, _| String::new(),
            has_port: false,
        }
    }
}
