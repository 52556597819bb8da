//! `raftctl cert`: creates certificates for TLS. It asks no node.

use super::errors::Failure;
use super::printer::Printer;

#[cfg(feature = "tls")]
mod issue;
mod options;

pub use options::{CaDirectory, CertOptions, IssueOptions, Kind};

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

#[doc(hidden)]
#[deprecated(note = "use `IssueOptions`")]
pub type Terms = IssueOptions;

#[doc(hidden)]
#[deprecated(note = "use `CaDirectory`")]
pub type Place = CaDirectory;

#[doc(hidden)]
#[deprecated(note = "use `CertOptions`")]
pub type Cert = CertOptions;
