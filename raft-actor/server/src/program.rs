//! The name and the help of a program.

/// How a program presents itself.
#[derive(Clone, Copy)]
pub(crate) struct Program {
    pub(crate) name: &'static str,
    pub(crate) version: Option<&'static str>,
    pub(crate) about: &'static str,
    /// Returns requests to try, for the addresses of two nodes.
    pub(crate) example: fn(&str, &str) -> String,
    /// Who serves the application's own port, if it has one.
    pub(crate) port: Option<PortServer>,
}

/// Who accepts the connections of the application's own port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortServer {
    /// The node's HTTP server, with all its checks.
    Node,
    /// A task of the program, which gets the listener.
    Program,
}

impl Program {
    pub(crate) fn named(name: &'static str) -> Self {
        Self { name, version: None, about: "A replicated, durable service", example: |_, _| String::new(), port: None }
    }
}
