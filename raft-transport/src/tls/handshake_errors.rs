//! Why a connection could not be encrypted, or why one side does not accept the certificate of the other.

use std::io;

use raft_actor::transport::Refusal;
use tokio_rustls::rustls::{AlertDescription, CertificateError, Error};

use super::error_text::{NO_TLS, describe_error};
use crate::tcp::TcpCounterKind;

/// Why TLS prevented a connection. The text says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TlsProblem {
    /// The certificate of the other side has expired, or is not valid yet.
    #[error(
        "the certificate of the other side has expired or is not valid yet; give the other side a new one, or correct \
         the clocks"
    )]
    Expired,
    /// The certificate of the other side comes from an unknown CA.
    #[error(
        "the certificate of the other side was not issued by a CA in the CA file of this side; both sides need \
         the same secret, or certificates of one CA"
    )]
    ForeignCa,
    /// The certificate names another node or client.
    #[error("the certificate is for {names}, not for {claimed}; give each node its own certificate, for this cluster")]
    WrongName {
        /// The names in the certificate.
        names: String,
        /// The name that the certificate should contain.
        claimed: String,
    },
    /// The other side has no certificate, or one that is invalid here, for example because it was issued for another
    /// purpose.
    #[error("the other side has no certificate that may be used for this; give it one that names its node or client")]
    NoCertificate,
    /// The other side says that the certificate of this side has expired.
    #[error("the other side refuses the certificate of this side, which has expired or is not valid yet; renew it")]
    OwnExpired,
    /// The other side does not know the CA of this side.
    #[error(
        "the other side refuses the certificate of this side, because it does not know its CA; both sides need \
         the same secret, or certificates of one CA"
    )]
    OwnForeignCa,
    /// The other side refuses the certificate of this side for another reason.
    #[error("the other side refuses the certificate of this side; its log says why")]
    OwnRefused,
    /// The other side has closed the connection instead of answering in TLS.
    #[error("the other side closed the connection when TLS began: it does not use TLS, or has too many connections")]
    Unanswered,
    /// The other side sends something else than TLS 1.3, or the connection was disturbed.
    #[error("TLS failed: {reason}")]
    Failed {
        /// The error of the TLS library.
        reason: String,
    },
}

/// The holder of a certificate is not the node or client that it claims to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IdentityMismatch {
    /// The names in the certificate.
    pub(super) names: String,
    /// The name that the certificate should contain.
    pub(super) claimed: String,
}

impl From<IdentityMismatch> for TlsProblem {
    fn from(IdentityMismatch { names, claimed }: IdentityMismatch) -> Self {
        Self::WrongName { names, claimed }
    }
}

impl From<IdentityMismatch> for Refusal {
    fn from(IdentityMismatch { names, claimed }: IdentityMismatch) -> Self {
        Self::Certificate { names, claimed }
    }
}

impl TlsProblem {
    /// Returns the problem that an error of an encrypted connection stands for.
    pub(super) fn from_io_error(error: &io::Error) -> Self {
        Self::find_in_error(error).unwrap_or_else(|| match error.kind() {
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::ConnectionAborted
            | io::ErrorKind::BrokenPipe => Self::Unanswered,
            _ => Self::Failed { reason: error.to_string() },
        })
    }

    /// Returns the problem in an error, if it comes from the TLS library.
    pub(crate) fn find_in_error(error: &io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref::<Error>().map(Self::from_rustls)
    }

    /// The errors of the library are more detailed, and later versions add some.
    pub(super) fn from_rustls(error: &Error) -> Self {
        match error {
            Error::InvalidCertificate(error) => match error {
                CertificateError::Expired
                | CertificateError::ExpiredContext { .. }
                | CertificateError::NotValidYet
                | CertificateError::NotValidYetContext { .. } => Self::Expired,
                CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::ForeignCa,
                _ => Self::NoCertificate,
            },
            Error::NoCertificatesPresented => Self::NoCertificate,
            Error::AlertReceived(alert) => match alert {
                AlertDescription::CertificateExpired => Self::OwnExpired,
                // `DecryptError` means that our CA has the same name as one that the other side trusts, but another
                // key.
                AlertDescription::UnknownCA | AlertDescription::DecryptError => Self::OwnForeignCa,
                AlertDescription::BadCertificate
                | AlertDescription::UnsupportedCertificate
                | AlertDescription::CertificateRevoked
                | AlertDescription::CertificateUnknown
                | AlertDescription::CertificateRequired
                | AlertDescription::AccessDenied => Self::OwnRefused,
                _ => Self::Failed { reason: describe_error(error) },
            },
            _ => Self::Failed { reason: describe_error(error) },
        }
    }

    /// Returns the counter for this problem.
    pub(crate) fn count(&self) -> TcpCounterKind {
        match self {
            Self::Expired | Self::OwnExpired => TcpCounterKind::TlsExpired,
            Self::ForeignCa | Self::OwnForeignCa => TcpCounterKind::TlsForeignCa,
            Self::WrongName { .. } => TcpCounterKind::TlsWrongName,
            Self::NoCertificate | Self::OwnRefused | Self::Unanswered | Self::Failed { .. } => {
                TcpCounterKind::TlsFailed
            }
        }
    }

    /// Returns whether the other side has answered, but not in TLS. No node does that.
    pub(crate) fn is_other_protocol(&self) -> bool {
        matches!(self, Self::Failed { reason } if reason == NO_TLS)
    }

    /// Returns whether the other side only closed the connection, as nodes without TLS do.
    pub(crate) fn is_closed_by_peer(&self) -> bool {
        *self == Self::Unanswered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sides_report_same_tls_failure() {
        let told = |error: CertificateError| {
            let here =
                TlsProblem::from_io_error(&io::Error::new(io::ErrorKind::InvalidData, Error::from(error.clone())));
            (here, TlsProblem::from_rustls(&Error::AlertReceived(AlertDescription::from(error))))
        };
        assert_eq!(told(CertificateError::Expired), (TlsProblem::Expired, TlsProblem::OwnExpired));
        assert_eq!(told(CertificateError::UnknownIssuer), (TlsProblem::ForeignCa, TlsProblem::OwnForeignCa));
        assert_eq!(told(CertificateError::BadSignature), (TlsProblem::ForeignCa, TlsProblem::OwnForeignCa));
        assert_eq!(told(CertificateError::InvalidPurpose), (TlsProblem::NoCertificate, TlsProblem::OwnRefused));
        assert_eq!(TlsProblem::from_io_error(&io::ErrorKind::ConnectionReset.into()), TlsProblem::Unanswered);
    }
}
