//! Certificates, created by the tests that use them.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use raft_transport::tls::{Tls, TlsError};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
};
use tempfile::TempDir;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;

pub(crate) const DAY: Duration = Duration::from_secs(24 * 3600);

/// A test CA, with a temporary directory for the certificates that it issues.
pub(crate) struct Ca {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
    directory: TempDir,
}

/// The settings of a certificate.
pub(crate) struct CertificateSpec<'a> {
    pub(crate) name: &'a str,
    /// How long the certificate is valid from now on, in days. It has expired if this is negative.
    pub(crate) days: i64,
}

fn ca_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

impl Ca {
    pub(crate) fn new() -> Self {
        Self::valid_for(3650)
    }

    pub(crate) fn valid_for(days: i64) -> Self {
        let params = with_validity_days(ca_params("the CA of a test"), days);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        let directory = TempDir::new().unwrap();
        fs::write(directory.path().join("ca.pem"), &pem).unwrap();
        Self { issuer: Issuer::new(params, key), pem, directory }
    }

    pub(crate) fn issue_for_node(&self, id: u64) -> Tls {
        self.issue(&CertificateSpec { name: &format!("raft:test/node/{id}"), days: 365 })
    }

    /// Issues a certificate, and loads it.
    pub(crate) fn issue(&self, wanted: &CertificateSpec<'_>) -> Tls {
        let file = wanted.name.replace([':', '/'], "-");
        self.write(&file, wanted, None);
        self.load(&file).unwrap()
    }

    /// Loads the certificate in these files.
    pub(crate) fn load(&self, file: &str) -> Result<Tls, TlsError> {
        let path = |name: String| self.directory.path().join(name);
        Tls::from_files(path("ca.pem".into()), path(format!("{file}.pem")), path(format!("{file}.key")))
    }

    /// Writes a certificate and its key to `FILE.pem` and `FILE.key`. If a number of days is given, an intermediate CA
    /// issues the certificate, and is valid for that time.
    pub(crate) fn write(&self, file: &str, wanted: &CertificateSpec<'_>, through: Option<i64>) {
        let key = KeyPair::generate().unwrap();
        let mut params = with_validity_days(CertificateParams::default(), wanted.days);
        let name = SanType::URI(wanted.name.try_into().unwrap());
        params.subject_alt_names = vec![name, SanType::IpAddress(Ipv4Addr::LOCALHOST.into())];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        let chain = match through {
            None => params.signed_by(&key, &self.issuer).unwrap().pem(),
            Some(days) => {
                let middle = with_validity_days(ca_params("between"), days);
                let middle_key = KeyPair::generate().unwrap();
                let middle_pem = middle.signed_by(&middle_key, &self.issuer).unwrap().pem();
                let leaf: Certificate = params.signed_by(&key, &Issuer::new(middle, middle_key)).unwrap();
                leaf.pem() + &middle_pem
            }
        };
        self.write_file(&format!("{file}.pem"), &chain);
        self.write_file(&format!("{file}.key"), &key.serialize_pem());
    }

    /// Like [`write`](Self::write), for a certificate with these names that `change` has changed.
    pub(crate) fn write_changed(&self, file: &str, names: &[&str], change: impl FnOnce(&mut CertificateParams)) {
        let key = KeyPair::generate().unwrap();
        let mut params = with_validity_days(CertificateParams::default(), 90);
        params.subject_alt_names = names.iter().map(|name| SanType::URI((*name).try_into().unwrap())).collect();
        change(&mut params);
        self.write_file(&format!("{file}.pem"), &params.signed_by(&key, &self.issuer).unwrap().pem());
        self.write_file(&format!("{file}.key"), &key.serialize_pem());
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write_file(&self, name: &str, text: &str) {
        fs::write(self.directory.path().join(name), text).unwrap();
    }

    pub(crate) fn read_file(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).unwrap()
    }

    /// Returns a root store that trusts only this CA.
    pub(crate) fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.pem.as_bytes()).unwrap()).unwrap();
        roots
    }
}

fn with_validity_days(mut params: CertificateParams, days: i64) -> CertificateParams {
    let begin = SystemTime::now() - 1000 * DAY;
    let end = begin + u32::try_from(1000 + days).unwrap() * DAY;
    params.not_before = begin.into();
    params.not_after = end.into();
    params
}
