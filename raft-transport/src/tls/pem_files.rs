//! Reads certificates and keys from PEM files, as editors and shells save them.

use std::path::Path;
use std::sync::Arc;

use raft_actor::internal::text_files::read_bytes;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;

use super::TlsError;
use super::error_text::{KEY_TYPES, describe_webpki_error};

const BEGIN: &str = "-----BEGIN";
/// The byte that a no-break space has in UTF-8, UTF-16 and Latin-1.
const NO_BREAK_SPACE: u8 = 0xa0;

/// The content of a PEM file.
#[derive(Clone, PartialEq, Eq)]
pub struct PemFile {
    path: Arc<Path>,
    text: String,
}

impl PemFile {
    /// Reads a file.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(path: &Path) -> Result<Self, TlsError> {
        let bytes = read_bytes(path).map_err(|source| TlsError::Unreadable { path: path.to_owned(), source })?;
        Ok(Self::from_bytes(path, &bytes))
    }

    /// The parser skips a section in silence unless its first line begins with the dashes. So this removes what may stand before them: a
    /// byte order mark, indentation, and the end of a file that had no last line break. PEM is ASCII, so dropping all other bytes also reads
    /// UTF-16. A decoder would not do, because `cat` joins files of different encodings, and all sections behind the first would be lost.
    pub(super) fn from_bytes(path: &Path, bytes: &[u8]) -> Self {
        let spaced = bytes.iter().map(|byte| if *byte == NO_BREAK_SPACE { b' ' } else { *byte });
        let ascii: String = spaced.filter(|byte| (1..128).contains(byte)).map(char::from).collect();
        let mut parts = Vec::from_iter(ascii.split(BEGIN).map(str::to_owned));
        parts.iter_mut().filter(|before| before.trim_end().ends_with("-----")).for_each(|before| before.push('\n'));
        let ascii = parts.join(BEGIN);
        let lines = ascii.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty());
        Self { path: path.into(), text: lines.flat_map(|line| [line, "\n"]).collect() }
    }

    /// Returns the content in the plain form that every PEM parser accepts.
    pub fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the certificates in the file, at least one.
    ///
    /// # Errors
    /// If there is none, or a damaged one.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(self.text.as_bytes()).collect();
        found.ok().filter(|found| !found.is_empty()).ok_or_else(|| self.malformed("certificate"))
    }

    /// Returns the certificates in this file together with the private key in `key`.
    ///
    /// # Errors
    /// If one of them is missing or of an unsupported kind, or the key is not that of the first certificate.
    pub fn with_key(&self, key: &Self) -> Result<CertifiedKey, TlsError> {
        let chain = self.certificates()?;
        let signer = crypto_provider().key_provider.load_private_key(key.private_key()?);
        let signer = signer.map_err(|_| key.unusable_key(format!("its type is not supported; use {KEY_TYPES}")))?;
        let fits = |certificate: &CertificateDer<'static>| {
            CertifiedKey::new(vec![certificate.clone()], Arc::clone(&signer)).keys_match().is_ok()
        };
        if fits(&chain[0]) {
            return Ok(CertifiedKey::new(chain, signer));
        }
        if chain.iter().any(fits) {
            return Err(self.unusable(
                "the chain is in the wrong order; put the certificate of the key first, and then each one's issuer",
            ));
        }
        Err(match webpki::EndEntityCert::try_from(&chain[0]) {
            Ok(_) => TlsError::OtherKey { key: key.path.to_path_buf(), certificate: self.path.to_path_buf() },
            Err(error) => self.unusable(describe_webpki_error(&error)),
        })
    }

    fn private_key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        if self.text.contains("BEGIN ENCRYPTED PRIVATE KEY") || self.text.contains("Proc-Type: 4,ENCRYPTED") {
            let advice = "it is encrypted with a passphrase; save it without one: openssl pkey -in FILE -out NEW.key";
            return Err(self.unusable_key(advice.to_owned()));
        }
        PrivateKeyDer::from_pem_slice(self.text.as_bytes()).map_err(|_| self.malformed("private key"))
    }

    pub(super) fn malformed(&self, wanted: &'static str) -> TlsError {
        TlsError::Malformed { path: self.path.to_path_buf(), wanted }
    }

    pub(super) fn unusable(&self, reason: impl Into<String>) -> TlsError {
        TlsError::Unusable { certificate: self.path.to_path_buf(), reason: reason.into() }
    }

    fn unusable_key(&self, reason: String) -> TlsError {
        TlsError::UnusableKey { key: self.path.to_path_buf(), reason }
    }
}

/// Shows only the path, because the content may be a private key.
impl std::fmt::Debug for PemFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("PemFile").field(&self.path).finish()
    }
}

/// Returns the algorithms to use.
#[allow(deprecated, reason = "only for its lack of post-quantum algorithms; the alternative takes minutes to build")]
pub(super) fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECTION: &str = "-----BEGIN CERTIFICATE-----\nAQID\n-----END CERTIFICATE-----\n";

    fn certificates_in(bytes: &[u8]) -> usize {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, bytes).expect("a file");
        PemFile::read(file.path()).and_then(|read| read.certificates()).map_or(0, |found| found.len())
    }

    #[test]
    fn no_certificate_is_skipped_however_the_file_was_saved() {
        let two = SECTION.repeat(2);
        for text in [
            format!("\u{feff}{SECTION}\u{feff}{SECTION}"),
            format!("{}{SECTION}", SECTION.trim_end()),
            format!("{} \u{a0}{SECTION}", SECTION.trim_end()),
            two.replace('\n', "\r\n"),
            two.replace('\n', "\r"),
            format!("{SECTION}\u{a0}{}", SECTION.replace(' ', "\u{a0}")),
            two.replace('\n', "\n    "),
        ] {
            assert_eq!(certificates_in(text.as_bytes()), 2, "{text:?}");
        }
        let withdrawn = SECTION.lines().map(|line| format!("# {line}\n")).collect::<String>() + SECTION;
        assert_eq!(certificates_in(withdrawn.as_bytes()), 1);
        let utf16: Vec<u8> = format!("\u{feff}{two}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(certificates_in(&utf16), 2);
        assert_eq!(certificates_in(&[b"M\xfcller\n", SECTION.as_bytes(), &utf16].concat()), 3);
        assert_eq!(certificates_in(&[&utf16, SECTION.as_bytes()].concat()), 3);
        assert_eq!(certificates_in(&[&utf16[..], b"\n", &utf16].concat()), 4);
    }

    #[test]
    fn plain_form_of_any_bytes_has_the_same_certificates() {
        for bytes in crate::fuzz::mutations(&[SECTION.as_bytes()]) {
            let plain = PemFile::from_bytes(Path::new("f"), &bytes);
            assert_eq!(
                PemFile::from_bytes(Path::new("f"), plain.text.as_bytes()).certificates().ok(),
                plain.certificates().ok()
            );
            assert!(plain.with_key(&plain).is_err());
        }
    }
}
