//! The secret of a cluster, which is the key of its certificate authority (CA).
//!
//! The name of a CA follows from its key. So each holder of the secret builds the same CA in memory, and issues itself a
//! certificate with a fresh key. All the rest is ordinary mutual TLS.

use std::path::Path;
use std::time::{Duration, SystemTime};

use raft_actor::internal::local_secret::is_open_to_all;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType,
};

use super::{CertificateName, PemFile, TlsError};

/// Maximum number of keys in a secret. A rotation needs two.
const KEYS_MAX: usize = 8;
/// The last line of a key.
const KEY_END: &str = "-----END PRIVATE KEY-----\n";
/// How long ago a new certificate with a lifetime became valid, for machines whose clocks are behind.
const CLOCKS_BEHIND: Duration = Duration::from_secs(3600);

/// The secret of a cluster, as `raftctl secret` prints it. Its holder can be any node, and can issue certificates.
///
/// A node or a client only needs [`Tls::from_secret`](super::Tls::from_secret). While a secret is
/// [rotated](raft_actor::manual::operate::security), its file has several keys. The first one signs, and all are trusted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Secret {
    file: PemFile,
}

/// A new certificate and its private key, both in PEM format.
#[doc(hidden)]
#[derive(Clone)]
#[non_exhaustive]
pub struct IssuedCertificate {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

impl Secret {
    /// The host name `raft.internal`, which the certificate of every node with a secret has. An HTTPS client that asks for it needs no list of
    /// the nodes' names.
    pub const NODE_HOST: &str = crate::NODE_HOST;

    /// Returns the text of a new secret, which is one P-256 key.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn generate() -> Result<String, TlsError> {
        Ok(new_key()?.serialize_pem())
    }

    /// Reads a secret.
    ///
    /// # Errors
    /// If the file cannot be read, has anything but keys, or is open to all users of the machine. A group may read it.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, TlsError> {
        let secret = Self { file: PemFile::read(path.as_ref())? };
        secret.keys()?;
        let path = secret.path();
        if is_open_to_all(path).map_err(|source| TlsError::Unreadable { path: path.to_owned(), source })? {
            let path = path.display();
            return Err(secret.unusable(format!("all users of this machine can get at it; run chmod o-rw {path}")));
        }
        Ok(secret)
    }

    /// Returns the certificates of the CAs, one for each key, in PEM format. Without a `lifetime`, they never expire.
    ///
    /// # Errors
    /// If the system has no random numbers.
    #[doc(hidden)]
    pub fn ca_certificates(&self, lifetime: Option<Duration>) -> Result<String, TlsError> {
        let certificate = |key: &KeyPair| Ok(with_lifetime(ca_params(key), lifetime).self_signed(key)?.pem());
        self.keys()?.iter().map(certificate).collect::<Result<_, _>>().map_err(not_issued)
    }

    /// Issues a certificate with a fresh key. With `hosts`, which are names or IP addresses, its holder may also be a server.
    /// Without a `lifetime`, it never expires.
    ///
    /// # Errors
    /// If a host is not ASCII, or the system has no random numbers.
    #[doc(hidden)]
    pub fn issue(
        &self,
        name: &CertificateName,
        hosts: &[String],
        lifetime: Option<Duration>,
    ) -> Result<IssuedCertificate, TlsError> {
        self.issue_for_names(std::slice::from_ref(name), hosts, lifetime)
    }

    pub(super) fn issue_for_names(
        &self,
        names: &[CertificateName],
        hosts: &[String],
        lifetime: Option<Duration>,
    ) -> Result<IssuedCertificate, TlsError> {
        let mut params = CertificateParams::new(hosts).map_err(not_issued)?;
        params.distinguished_name = distinguished_name(&names.first().map(ToString::to_string).unwrap_or_default());
        for name in names {
            params.subject_alt_names.push(SanType::URI(name.to_string().try_into().map_err(not_issued)?));
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        if !hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        params.use_authority_key_identifier_extension = true;

        let signer = self.keys()?.remove(0);
        let issuer = Issuer::new(ca_params(&signer), signer);
        let key = new_key()?;
        let certificate = with_lifetime(params, lifetime).signed_by(&key, &issuer).map_err(not_issued)?;
        Ok(IssuedCertificate { certificate: certificate.pem(), key: key.serialize_pem() })
    }

    /// Fails unless this secret has a key of the one in use. Each step of a rotation keeps one. Without that, the holder would
    /// seem healthy until its open connections end.
    pub(super) fn check_follows(&self, in_use: &Self) -> Result<(), TlsError> {
        let known = in_use.keys()?;
        if self.keys()?.iter().any(|key| known.iter().any(|other| other.public_key_raw() == key.public_key_raw())) {
            return Ok(());
        }
        Err(self.unusable(
            "it has no key of the secret in use; copy the cluster's secret back before the next start".to_owned(),
        ))
    }

    pub(super) fn path(&self) -> &Path {
        self.file.path()
    }

    /// Returns all keys, at least one. A key that is cut off is an error, because its holders would be locked out in silence.
    fn keys(&self) -> Result<Vec<KeyPair>, TlsError> {
        let lines = self.file.text().split_inclusive('\n').filter(|line| !line.starts_with('#'));
        let text: String = lines.collect();
        let parse = |section: &str| {
            let is_one_key =
                section.starts_with("-----BEGIN PRIVATE KEY") && section.matches("-----BEGIN").count() == 1;
            if is_one_key { KeyPair::from_pem(section).ok() } else { None }
        };
        let keys: Option<Vec<_>> = text.split_inclusive(KEY_END).take(KEYS_MAX + 1).map(parse).collect();
        match keys {
            Some(keys) if keys.len() > KEYS_MAX => {
                Err(self.unusable(format!("it has more than {KEYS_MAX} keys; remove those of earlier rotations")))
            }
            Some(keys) if !keys.is_empty() => Ok(keys),
            Some(_) | None => Err(self.unusable(
                "it is empty or damaged, or has something else than keys of raftctl secret; copy the cluster's secret again"
                    .to_owned(),
            )),
        }
    }

    fn unusable(&self, reason: String) -> TlsError {
        TlsError::UnusableSecret { path: self.path().to_owned(), reason }
    }
}

/// Shows nothing, because of the key.
impl std::fmt::Debug for IssuedCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IssuedCertificate").finish_non_exhaustive()
    }
}

/// Returns the settings of the CA with this key.
fn ca_params(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    let id = hex::encode(&params.key_identifier(key)[..4]);
    params.distinguished_name = distinguished_name(&format!("raft-actor CA {id}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn distinguished_name(name: &str) -> DistinguishedName {
    let mut named = DistinguishedName::new();
    named.push(DnType::CommonName, name);
    named
}

/// Without a lifetime, the library's dates stay, which are the years 1975 and 4096. So no wrong clock keeps a node out.
fn with_lifetime(mut params: CertificateParams, lifetime: Option<Duration>) -> CertificateParams {
    if let Some(lifetime) = lifetime {
        let now = SystemTime::now();
        params.not_before = (now - CLOCKS_BEHIND).into();
        params.not_after = (now + lifetime).into();
    }
    params
}

/// Creates a key. Nodes sign and verify with this curve several times faster than with the default one of the library.
fn new_key() -> Result<KeyPair, TlsError> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(not_issued)
}

fn not_issued(error: rcgen::Error) -> TlsError {
    TlsError::NotIssued { reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_keys(text: &str) -> Option<usize> {
        Secret { file: PemFile::from_bytes(Path::new("f"), text.as_bytes()) }.keys().ok().map(|keys| keys.len())
    }

    #[test]
    fn no_key_is_skipped_however_the_file_was_saved() {
        let [old, new] = [(); 2].map(|()| Secret::generate().expect("a key"));
        for text in [
            format!("{old}{new}"),
            format!("\u{feff}{}{new}", old.trim_end()),
            format!("# since May\n{old}\n\n{new}").replace('\n', "\r\n"),
        ] {
            assert_eq!(count_keys(&text), Some(2));
        }
        for text in [String::new(), "hunter2".into(), format!("{old}{}", &new[..99]), format!("{}\n{new}", &old[..99])]
        {
            assert_eq!(count_keys(&text), None);
        }
        assert_eq!(count_keys(&old.repeat(KEYS_MAX + 1)), None);
    }

    #[test]
    fn running_holder_takes_only_a_secret_that_keeps_a_key() {
        let [old, new] = [(); 2].map(|()| Secret::generate().expect("a key"));
        let secret = |text: &str| Secret { file: PemFile::from_bytes(Path::new("f"), text.as_bytes()) };
        let both = secret(&format!("{new}{old}"));
        assert!(both.check_follows(&secret(&old)).is_ok() && secret(&new).check_follows(&both).is_ok());
        assert!(secret(&new).check_follows(&secret(&old)).is_err());
    }

    #[cfg(unix)]
    #[test]
    fn secret_that_all_users_can_read_is_refused() {
        use std::os::unix::fs::PermissionsExt;

        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, Secret::generate().expect("a key")).expect("a file");
        let read_with = |mode| {
            std::fs::set_permissions(&file, PermissionsExt::from_mode(mode)).expect("our file");
            Secret::from_file(&file).map(drop).map_err(|error| error.to_string())
        };
        assert_eq!([read_with(0o600), read_with(0o440)], [Ok(()), Ok(())]);
        assert!(read_with(0o644).is_err_and(|message| message.contains("chmod o-rw")));
    }
}
