//! The errors of certificate files.

use std::io;
use std::path::PathBuf;

use super::CertificateName;

/// Why the files of a certificate cannot be used. The text says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read.
    #[error("cannot read {path}: {source}")]
    Unreadable {
        /// Path of the file that cannot be read.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A file does not contain what it should.
    #[error(
        "{path} has no {wanted} in PEM format, or a damaged one. PEM is text in which -----BEGIN and -----END have lines of \
         their own, so restore lost line breaks, and convert DER with openssl"
    )]
    Malformed {
        /// Path of the file whose content is missing or damaged.
        path: PathBuf,
        /// What the file should contain: "certificate" or "private key".
        wanted: &'static str,
    },
    /// The private key belongs to another certificate.
    #[error("the key in {key} does not belong to the certificate in {certificate}")]
    OtherKey {
        /// The file with the key.
        key: PathBuf,
        /// The file with the certificate.
        certificate: PathBuf,
    },
    /// The CA of this side's own certificate is not in the CA file.
    #[error("the certificate in {certificate} was not issued by a CA in {ca}: nodes would not trust each other")]
    OtherCa {
        /// The file with the certificate.
        certificate: PathBuf,
        /// The file with the CAs.
        ca: PathBuf,
    },
    /// A file was replaced by the certificate of another node or client.
    #[error("the new certificate in {certificate} lacks the name {name}, which its holder needs")]
    OtherName {
        /// The file with the certificate.
        certificate: PathBuf,
        /// The name that the certificate in use has, and the new one lacks.
        name: CertificateName,
    },
    /// The private key is encrypted, or of a type that is not supported.
    #[error("the key in {key} cannot be used: {reason}")]
    UnusableKey {
        /// The file with the key.
        key: PathBuf,
        /// The cause, and what to do.
        reason: String,
    },
    /// The file of a secret has no usable keys, or is not private.
    #[error("the secret in {path} cannot be used: {reason}")]
    #[non_exhaustive]
    UnusableSecret {
        /// The file with the secret.
        path: PathBuf,
        /// The cause, and what to do.
        reason: String,
    },
    /// A key or a certificate cannot be created.
    #[error("cannot create a certificate: {reason}")]
    #[non_exhaustive]
    NotIssued {
        /// The cause.
        reason: String,
    },
    /// Others would refuse the certificate.
    #[error("the certificate in {certificate} cannot be used: {reason}")]
    Unusable {
        /// The file with the certificate.
        certificate: PathBuf,
        /// The cause.
        reason: String,
    },
}
