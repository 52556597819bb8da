//! Refuses the options that would leave a port open to other machines.

use std::fmt::Display;
use std::net::SocketAddr;

use crate::options::{Node, OptionsError, TlsMode};
use crate::program::PortServer;

pub(crate) fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

/// Fails if `--listen` or `--http` lies beyond loopback without protection, unless the operator has asked for that.
///
/// The Raft port needs mutual TLS. The routes for operators always need a credential, so HTTP only needs the encryption that
/// keeps the credential and the data from the network. `--app` has only the application's routes, which are public.
pub(crate) fn check(options: &Node, program: &str) -> Result<(), OptionsError> {
    if options.access.is_insecure {
        return Ok(());
    }
    let tls = &options.tls;
    let refuse = |address, option, reason| {
        Err(OptionsError::Unprotected { address, option, reason, program: program.to_owned() })
    };
    if !is_loopback(options.listen) {
        if !tls.is_on() {
            return refuse(options.listen, "--listen", "anyone who reaches it could read and change all data");
        }
        if tls.tls_mode == TlsMode::Prefer {
            return refuse(options.listen, "--listen", "--tls-mode prefer lets anyone in without a certificate");
        }
    }
    if !is_loopback(options.http) && tls.secret.is_none() && !options.https.is_on() {
        return refuse(options.http, "--http", "without --https the network could read its credentials and backups");
    }
    Ok(())
}

/// Logs what the options leave to the operator or to the program. `app` is the application's port, if there is one.
pub(crate) fn warn(options: &Node, app: Option<(SocketAddr, PortServer)>) {
    if options.access.is_insecure && !(is_loopback(options.listen) && is_loopback(options.http)) {
        crate::log::warn!("this node runs with --insecure, so its ports are safe only on a network that you trust");
    }
    let has_plain_tokens = options.access.tokens.is_some() && !options.https.is_on();
    if has_plain_tokens {
        warn_of_plain_tokens(options.http, "--http");
    }
    match app {
        Some((app, PortServer::Node)) if has_plain_tokens => warn_of_plain_tokens(app, "--app"),
        Some((app, PortServer::Program)) => crate::log::warn!("{}", of_program_port(format_args!("{app} (--app)"))),
        Some((_, PortServer::Node)) | None => {}
    }
}

/// The application's clients choose their own way, such as a load balancer that ends TLS.
pub(crate) fn warn_of_plain_tokens(address: SocketAddr, option: &str) {
    if !is_loopback(address) {
        crate::log::warn!(
            "{address} ({option}) is not encrypted for the application's routes, so the network can read their data and \
             tokens; --https encrypts it"
        );
    }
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
    fn each_port_beyond_loopback_needs_its_protection() {
        const TLS: &str = "--tls-ca a --tls-cert b --tls-key c";
        const OWN: &str = "127.0.0.1";
        const ALL: &str = "0.0.0.0";
        for (listen, http, more, refused) in [
            (OWN, "[::1]", "", None),
            (OWN, OWN, "--secret s --tls-mode prefer", None),
            (ALL, ALL, "--secret s", None),
            (ALL, ALL, "--insecure", None),
            (ALL, ALL, &format!("{TLS} --https --tokens t"), None),
            (ALL, OWN, TLS, None),
            (OWN, ALL, "--https-cert a --https-key b", None),
            (ALL, OWN, "", Some("--listen")),
            (ALL, ALL, "--tokens t --https-cert a --https-key b", Some("--listen")),
            (ALL, ALL, "--secret s --tls-mode prefer", Some("--tls-mode prefer")),
            (ALL, ALL, &format!("{TLS} --https --tokens t --tls-mode prefer"), Some("--tls-mode prefer")),
            (OWN, ALL, "", Some("--http")),
            (ALL, ALL, &format!("{TLS} --tokens t"), Some("--https")),
        ] {
            let line =
                format!("kv node --id 1 --cluster c --data-dir d --join --listen {listen}:1 --http {http}:2 {more}");
            let Some(Command::Node(options)) = CommandLine::parse_from(line.split_whitespace()).command else {
                panic!("it says node");
            };
            match (check(&options, "kv").map_err(|error| error.to_string()), refused) {
                (Ok(()), None) => {}
                (Err(message), Some(cause)) => {
                    let parts = [cause, "raftctl secret > kv.secret", "--secret kv.secret", "--insecure"];
                    assert!(parts.iter().all(|part| message.contains(part)), "{line}: {message}");
                }
                (outcome, _) => panic!("{line}: {outcome:?}"),
            }
        }
    }
}
