//! Says at the start which ports the options leave open, because an operator who sets one option may take the node for protected.

use std::fmt::Display;
use std::net::SocketAddr;

use crate::options::{Node, TlsMode};
use crate::program::PortServer;

/// Returns a warning for each protection that a port of this node lacks. `app` is the application's port, if there is one.
pub(crate) fn of_node(options: &Node, app: Option<(SocketAddr, PortServer)>) -> Vec<String> {
    let has_tokens = options.access.tokens.is_some();
    let has_tls = options.tls.tls_cert.is_some();
    let has_https = options.https.https || options.https.https_cert.is_some();
    let is_public = |address: SocketAddr| !address.ip().to_canonical().is_loopback();
    let mut warnings = Vec::new();
    let mut http_ports = vec![(options.http, "--http", "read and change all data, and remove nodes")];
    match app {
        Some((app, PortServer::Node)) => http_ports.push((app, "--app", "use all routes of the application")),
        Some((app, PortServer::Program)) => warnings.push(of_program_port(format_args!("{app} (--app)"))),
        None => {}
    }
    for (address, option, harm) in http_ports.into_iter().filter(|(address, ..)| is_public(*address)) {
        if !has_tokens {
            warnings.push(format!("whoever reaches {address} ({option}) can {harm}; --tokens FILE asks for a token"));
        }
        if !has_https && (has_tokens || has_tls) {
            warnings.push(format!(
                "{address} ({option}) is not encrypted, so the network can read its data and tokens; \
                 --https encrypts it"
            ));
        }
    }
    if is_public(options.listen) {
        let open =
            format!("whoever reaches {} (--listen) can read and change all data without a token", options.listen);
        if has_tls && options.tls.tls_mode == TlsMode::Prefer {
            warnings.push(format!("{open}; remove --tls-mode prefer when all nodes and clients have certificates"));
        } else if !has_tls && (has_tokens || has_https) {
            warnings.push(format!("{open}; --tls-ca, --tls-cert and --tls-key protect this port"));
        }
    }
    warnings
}

/// Returns the warning for a port whose listener the program has got. The node never sees its connections.
pub(crate) fn of_program_port(port: impl Display) -> String {
    format!(
        "the node does not protect {port}, which the program serves by itself: --https does not encrypt it, --tokens counts \
         only where the program calls authorize, and nothing checks Host, Origin, Raft-Client-Id or the number of connections. \
         Protect it in the program or with a proxy, or let the node serve it with Server::serve_http"
    )
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::options::{Command, CommandLine};

    #[test]
    fn each_open_port_is_named_with_its_remedy() {
        const TLS: &str = "--tls-ca a --tls-cert b --tls-key c";
        let node = Some(PortServer::Node);
        let program = Some(PortServer::Program);
        let all = format!("{TLS} --https --tokens t");
        for (host, more, server, expected) in [
            ("127.0.0.1", "--tokens t", node, &[][..]),
            ("0.0.0.0", &all, node, &[]),
            ("0.0.0.0", &all, program, &[("0.0.0.0:3 (--app)", "serve_http")]),
            ("127.0.0.1", "", program, &[("127.0.0.1:3 (--app)", "Origin")]),
            ("0.0.0.0", "", node, &[("(--http)", "--tokens FILE"), ("(--app)", "--tokens FILE")]),
            ("0.0.0.0", "--tokens t", None, &[("(--http)", "--https"), ("(--listen)", "--tls-ca")]),
            ("0.0.0.0", &format!("{TLS} --tokens t"), node, &[("(--http)", "--https"), ("(--app)", "--https")]),
            ("0.0.0.0", &format!("{all} --tls-mode prefer"), None, &[("(--listen)", "--tls-mode")]),
        ] {
            let line =
                format!("kv node --id 1 --cluster c --data-dir d --join --listen {host}:1 --http {host}:2 {more}");
            let Some(Command::Node(options)) = CommandLine::parse_from(line.split_whitespace()).command else {
                panic!("it says node");
            };
            let warnings = of_node(&options, format!("{host}:3").parse().ok().zip(server));
            assert_eq!(warnings.len(), expected.len(), "{line}: {warnings:?}");
            for (warning, (port, remedy)) in warnings.iter().zip(expected) {
                assert!(warning.contains(port) && warning.contains(remedy), "{line}: {warning}");
            }
        }
    }
}
