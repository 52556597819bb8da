//! `raftctl secret` and `raftctl cert`: create secrets and certificates for TLS. They ask no node.

use std::path::Path;

use super::errors::Failure;
use super::printer::Printer;

#[cfg(feature = "tls")]
mod issue;
mod options;

pub(crate) use options::CertOptions;

#[cfg(feature = "tls")]
pub(super) fn create(cert: &CertOptions, secret: Option<&Path>, out: Printer) -> Result<(), Failure> {
    let created = issue::create(&cert.kind, secret)?;
    let text = || created.iter().map(super::user_text::printable).collect::<Vec<_>>().join("\n");
    out.print(text, created.iter().map(issue::IssuedCert::json))
}

#[cfg(feature = "tls")]
pub(super) fn print_secret(out: Printer) -> Result<(), Failure> {
    let secret = raft_transport::tls::Secret::generate().map_err(Failure::TlsFile)?;
    raft_actor_server::internal::restrict_stdout();
    out.print(|| secret.trim_end().to_owned(), [serde_json::json!({ "secret": secret })])
}

#[cfg(not(feature = "tls"))]
pub(super) fn create(_: &CertOptions, _: Option<&Path>, _: Printer) -> Result<(), Failure> {
    Err(Failure::NoTls)
}

#[cfg(not(feature = "tls"))]
pub(super) fn print_secret(_: Printer) -> Result<(), Failure> {
    Err(Failure::NoTls)
}
