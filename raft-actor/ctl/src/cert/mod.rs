//! `raftctl cert`: creates certificates for TLS. It asks no node.

use super::errors::Failure;
use super::printer::Printer;

#[cfg(feature = "tls")]
mod issue;
mod options;

pub(crate) use options::CertOptions;

#[cfg(feature = "tls")]
pub(super) fn create(cert: &CertOptions, out: Printer) -> Result<(), Failure> {
    let created = issue::create(&cert.kind)?;
    let text = || created.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
    out.print(text, created.iter().map(issue::IssuedCert::json))
}

#[cfg(not(feature = "tls"))]
pub(super) fn create(_: &CertOptions, _: Printer) -> Result<(), Failure> {
    Err(Failure::NoTls)
}
