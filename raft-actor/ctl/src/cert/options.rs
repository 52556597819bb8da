//! The command line of `raftctl cert`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use raft_transport::Role;

const EXAMPLE: &str = "\
Example, for Prometheus and a cluster with a secret:
  raftctl cert client prometheus --cluster demo --role read --secret demo.secret
Example, for three nodes and a service with a CA in place of a secret:
  raftctl cert ca
  raftctl cert node 1 2 3 --cluster demo
  raftctl cert client billing --cluster demo --role write
Each command names the new files. docs/operate/SECURITY.md says how to replace them.";

/// Options of `raftctl cert`.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLE)]
pub(crate) struct CertOptions {
    /// What to create.
    #[command(subcommand)]
    pub(crate) kind: Kind,
}

/// The kinds of certificates.
#[derive(Debug, Clone, Subcommand)]
pub(crate) enum Kind {
    /// Creates a CA, which issues the certificates of the nodes and clients. With --secret, only writes the ca.pem of that secret
    Ca(CaDirectory),
    /// Creates a certificate for each of these nodes
    Node {
        /// Numbers of the nodes (--id of each node)
        #[arg(
            required = true,
            value_name = "ID",
            value_delimiter = ',',
            value_parser = clap::value_parser!(u64).range(1..)
        )]
        ids: Vec<u64>,
        /// Name or IP address under which programs reach these nodes over HTTPS, besides localhost; with commas for
        /// several
        #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_host)]
        host: Vec<String>,
        /// The cluster that the certificate is for, and how long it is valid.
        #[command(flatten)]
        terms: IssueOptions,
    },
    /// Creates a certificate for a client, such as a service, Prometheus or a backup job
    Client {
        /// Name of the service: letters, digits, - and _
        #[arg(value_parser = parse_client_name)]
        name: String,
        /// What the holder may do, on both ports: read, backup, write or administer. It is required with --secret. Without it,
        /// the holder may do everything on the Raft port and nothing on HTTP, unless the nodes' --tokens give the certificate a role
        #[arg(long, value_name = "ROLE")]
        role: Option<Role>,
        /// The cluster that the certificate is for, and how long it is valid.
        #[command(flatten)]
        terms: IssueOptions,
    },
}

/// The directory of the CA's files.
#[derive(Debug, Clone, Args)]
pub(crate) struct CaDirectory {
    /// Directory of the CA, with ca.pem and ca.key. With --secret, it gets ca.pem and the new files
    #[arg(long, default_value = "certs", value_name = "DIR")]
    pub(crate) dir: PathBuf,
}

/// The cluster that a new certificate is for, how long it is valid, and where its files go.
#[derive(Debug, Clone, Args)]
pub(crate) struct IssueOptions {
    /// Name of the cluster (--cluster of each node)
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// Number of days for which the certificate is valid
    #[arg(long, default_value_t = 365, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub(crate) days: u32,
    /// Where the CA is.
    #[command(flatten)]
    pub(crate) place: CaDirectory,
    /// Directory for the new files, if it is not that of the CA. Existing files are never overwritten
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
}

/// Parses a host name or an IP address.
fn parse_host(text: &str) -> Result<String, String> {
    let host = text.trim().trim_matches(['[', ']']);
    if is_host(host) {
        Ok(host.to_owned())
    } else {
        Err("expected a name or an IP address alone, without https:// and without a port, as in db-1.example".into())
    }
}

/// A certificate has no name with a dot at its end, and a wildcard only before a domain name.
#[cfg(feature = "tls")]
fn is_host(host: &str) -> bool {
    use raft_transport::tls::rustls::pki_types::{DnsName, ServerName};

    let is_valid = match host.strip_prefix("*.") {
        Some(domain) => DnsName::try_from(domain).is_ok(),
        None => ServerName::try_from(host).is_ok(),
    };
    is_valid && !host.ends_with('.')
}

/// Without TLS, the command fails anyway, and says why.
#[cfg(not(feature = "tls"))]
fn is_host(_: &str) -> bool {
    true
}

/// Parses the name of a client, which becomes the name of a file.
fn parse_client_name(text: &str) -> Result<String, String> {
    let is_simple = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    if !text.is_empty() && text.len() <= 64 && text.chars().all(is_simple) {
        Ok(text.to_owned())
    } else {
        Err("expected up to 64 letters, digits, - and _".into())
    }
}

#[cfg(all(test, feature = "tls"))]
mod tests {
    use super::*;

    #[test]
    fn host_is_a_name_or_an_address_that_a_client_can_ask_for() {
        for host in ["db-1.Example", "db_1", "*.example.com", "10.0.0.1", "fd00::1"] {
            assert_eq!(parse_host(host).as_deref(), Ok(host));
        }
        assert_eq!(parse_host(" [::1] ").as_deref(), Ok("::1"));
        for host in ["", "https://db", "db:8101", "db.", "a..b", "a.*.b", "*.10.0.0.1", "10.0.0.256", "bücher.example"]
        {
            assert!(parse_host(host).is_err(), "{host}");
        }
    }
}
