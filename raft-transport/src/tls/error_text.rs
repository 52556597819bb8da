//! Says in words what an error of the TLS library means. The library's own texts are often the names of its variants.

use tokio_rustls::rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// The keys and signatures that the library supports.
pub(super) const KEY_TYPES: &str =
    "ECDSA P-256 or P-384 with SHA-256 or SHA-384, Ed25519, or RSA with 2048 to 4096 bits";

pub(super) const NO_TLS: &str = "the other side does not speak TLS";
const MALFORMED: &str = "the certificate is malformed";

/// Returns the cause of an error of the TLS library, as a part of a sentence.
pub fn describe_error(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => return describe_certificate_error(error),
        Error::NoCertificatesPresented => "the other side has shown no certificate",
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => NO_TLS,
        Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError) => {
            "the other side does not know the CA of this side's certificate"
        }
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the other side says that this side's certificate has expired or is not valid yet"
        }
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the other side requires a certificate, and this side has shown none"
        }
        Error::AlertReceived(AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure)
        | Error::PeerIncompatible(_) => "the two sides have no version of TLS or no algorithm in common",
        Error::AlertReceived(alert) => {
            return format!("the other side has refused with TLS alert {}", u8::from(*alert));
        }
        Error::DecryptError => "the data was changed on its way",
        Error::General(text) => text,
        _ => "the other side does not follow the TLS protocol",
    }
    .to_owned()
}

fn describe_certificate_error(error: &CertificateError) -> String {
    match error {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "the certificate has expired",
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the certificate is not valid yet by the clock of this machine"
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "the certificate was not issued by a trusted CA"
        }
        CertificateError::NotValidForNameContext { expected, .. } => {
            return format!("the certificate does not name {}", expected.to_str());
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "the extended key usage of the certificate does not allow this: a server needs serverAuth, a client \
             clientAuth, and a node both"
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            return format!("the CA has signed the certificate with an unsupported algorithm; use {KEY_TYPES}");
        }
        CertificateError::Other(other) => other.0.downcast_ref().map_or(MALFORMED, describe_webpki_error),
        _ => MALFORMED,
    }
    .to_owned()
}

pub(super) fn describe_webpki_error(error: &webpki::Error) -> &'static str {
    match error {
        webpki::Error::CaUsedAsEndEntity => {
            "the certificate is that of a CA (CA:TRUE); create one with basicConstraints=CA:FALSE"
        }
        webpki::Error::UnsupportedCertVersion => {
            "the certificate has version 1, which has no place for names; create one with a subjectAltName"
        }
        webpki::Error::EndEntityUsedAsCa => "an issuer in the chain is no CA (CA:FALSE)",
        webpki::Error::PathLenConstraintViolated => "the chain is longer than its CA allows",
        webpki::Error::NameConstraintViolation => "the name constraints of the CA do not allow the certificate's names",
        webpki::Error::UnsupportedCriticalExtension => "the certificate has a critical extension that is not supported",
        _ => MALFORMED,
    }
}
