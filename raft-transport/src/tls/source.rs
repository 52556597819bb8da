//! Where the certificate of a node or client comes from: from three files, or from the cluster's secret.

use std::path::{Path, PathBuf};

use super::certificate_files::{CertificateUse, LoadedTls, TlsFiles};
use super::{CertificateName, PemFile, Secret, TlsError};

#[derive(Debug)]
pub(super) enum TlsSource {
    Files(TlsFiles),
    Secret(PathBuf),
}

impl TlsSource {
    pub(super) fn load(&self) -> Result<LoadedTls, TlsError> {
        match self {
            Self::Files(files) => files.load(),
            Self::Secret(path) => issue(Secret::from_file(path)?, &[]),
        }
    }

    /// Returns `None` if the files are still the same.
    pub(super) fn reload_if_changed(
        &self,
        before: &LoadedTls,
        uses: &[CertificateUse],
    ) -> Result<Option<LoadedTls>, TlsError> {
        let secret = match self {
            Self::Files(files) => return files.reload_if_changed(before, uses),
            Self::Secret(path) => Secret::from_file(path)?,
        };
        if before.secret.as_ref() == Some(&secret) {
            return Ok(None);
        }
        before.secret.iter().try_for_each(|before| secret.check_follows(before))?;
        let loaded = issue(secret, uses)?;
        loaded.log_change_of_cas(before)?;
        Ok(Some(loaded))
    }

    /// Returns the file that has the certificate, or from which it is issued.
    pub(super) fn certificate_path(&self) -> &Path {
        match self {
            Self::Files(files) => &files.certificate,
            Self::Secret(path) => path,
        }
    }

    pub(super) fn ca_path(&self) -> &Path {
        match self {
            Self::Files(files) => &files.ca,
            Self::Secret(path) => path,
        }
    }
}

/// Issues the certificate that the holder of a secret needs for these uses. Until it is used for a node, it is that of a client.
pub(super) fn issue(secret: Secret, uses: &[CertificateUse]) -> Result<LoadedTls, TlsError> {
    let mut names = Vec::new();
    let mut hosts = Vec::from([Secret::NODE_HOST, "localhost", "127.0.0.1", "::1"].map(str::to_owned));
    for used in uses {
        match used {
            CertificateUse::Node { cluster, node } => names.push(CertificateName::node(cluster, *node)),
            CertificateUse::Host(host) => hosts.push(host.to_str().into_owned()),
            CertificateUse::Client { .. } | CertificateUse::Server => {}
        }
    }
    if names.is_empty() {
        names.push(CertificateName::client_of_any_cluster("secret"));
    }
    let issued = secret.issue_for_names(&names, &hosts, None)?;
    let texts = [secret.ca_certificates(None)?, issued.certificate, issued.key];
    let mut loaded = LoadedTls::new(texts.map(|text| PemFile::from_bytes(secret.path(), text.as_bytes())))?;
    loaded.secret = Some(secret);
    Ok(loaded)
}
