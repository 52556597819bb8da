//! The dates of certificates.
//!
//! The library has no function that returns them. But it checks them first, and its errors name them.

use std::time::{Duration, SystemTime};

use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::{CertificateError, Error};

/// A time after every date in a certificate: the end of the year 9999.
const END_OF_TIME: UnixTime = UnixTime::since_unix_epoch(Duration::from_secs(253_402_300_800));
/// Maximum number of certificates between a holder and its CA, both included, that the library accepts.
const CHAIN_MAX: usize = 8;

/// Verifies a chain at the time within its dates that is nearest to `at`, and returns that time. So a wrong date hides no
/// other fault.
pub(super) fn verify_near(mut at: UnixTime, verify: impl Fn(UnixTime) -> Result<(), Error>) -> Result<UnixTime, Error> {
    // Each error names a date of one certificate in the chain. Another one may have a narrower range.
    for _ in 0..CHAIN_MAX {
        at = match verify(at) {
            Ok(()) => return Ok(at),
            Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => not_after,
            Err(Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. })) => not_before,
            Err(error) => return Err(error),
        };
    }
    Err(Error::General("the certificates of the chain are never valid at the same time".to_owned()))
}

/// The time in which others accept a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Validity {
    pub(super) begins_at: SystemTime,
    pub(super) expires_at: SystemTime,
}

impl Validity {
    /// Returns when `verify` accepts a chain, or why it never does.
    pub(super) fn of_chain(verify: impl Fn(UnixTime) -> Result<(), Error>) -> Result<Self, Error> {
        let near =
            |at| Ok::<_, Error>(SystemTime::UNIX_EPOCH + Duration::from_secs(verify_near(at, &verify)?.as_secs()));
        Ok(Self { begins_at: near(UnixTime::since_unix_epoch(Duration::ZERO))?, expires_at: near(END_OF_TIME)? })
    }

    /// Returns the dates of certificates whose issuer is unknown. Those that cannot be parsed do not count.
    pub(super) fn of_certificates(certificates: &[CertificateDer<'_>]) -> Result<Self, Error> {
        Self::of_chain(|at| {
            certificates.iter().try_for_each(|certificate| match verify_alone(certificate, at) {
                Err(webpki::Error::CertExpired { time, not_after }) => {
                    Err(CertificateError::ExpiredContext { time, not_after }.into())
                }
                Err(webpki::Error::CertNotValidYet { time, not_before }) => {
                    Err(CertificateError::NotValidYetContext { time, not_before }.into())
                }
                Ok(()) | Err(_) => Ok(()),
            })
        })
    }

    /// Fails if others would refuse the certificate now.
    pub(super) fn check_now(self) -> Result<(), Error> {
        match SystemTime::now() {
            now if now < self.begins_at => Err(CertificateError::NotValidYet.into()),
            now if now > self.expires_at => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        }
    }
}

/// Verifies the certificate of a server without any CA. The best result is that its issuer is unknown.
pub(super) fn verify_alone(certificate: &CertificateDer<'_>, at: UnixTime) -> Result<(), webpki::Error> {
    let parsed = webpki::EndEntityCert::try_from(certificate)?;
    parsed.verify_for_usage(&[], &[], &[], at, webpki::KeyUsage::server_auth(), None, None).map(drop)
}
