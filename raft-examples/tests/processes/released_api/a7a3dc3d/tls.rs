//! Uses the public items that a7a3dc3d added to `raft_transport::tls`.

use std::convert::Infallible;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use raft_actor::consensus::NodeId;
use raft_transport::tls;
use raft_transport::tls::{PemFile, ServerCertificate, Tls, TlsError};

use super::{any, local_future};

fn pem_file_api() {
    let _: Result<PemFile, TlsError> = PemFile::read(any::<&Path>());
    let _: &str = PemFile::text(any::<&PemFile>());
    let _: Result<Vec<tls::rustls::pki_types::CertificateDer<'static>>, TlsError> =
        PemFile::certificates(any::<&PemFile>());
    let _: Result<tls::rustls::sign::CertifiedKey, TlsError> = PemFile::with_key(any::<&PemFile>(), any::<&PemFile>());
    implements!(PemFile: Clone + Debug + Eq + Send + Sync);
}

fn server_certificate_api<A: Into<PathBuf>>() {
    let _: Result<ServerCertificate, TlsError> = ServerCertificate::from_files(any::<A>(), any::<A>());
    let _: ServerCertificate = ServerCertificate::keep_host(any::<ServerCertificate>(), any::<&str>());
    let _: tls::rustls::ServerConfig = ServerCertificate::server_config(any::<&ServerCertificate>());
    let _: Result<bool, TlsError> = ServerCertificate::reload(any::<&ServerCertificate>());
    local_future::<Infallible>(ServerCertificate::reload_periodically(any::<ServerCertificate>()));
    let _: SystemTime = ServerCertificate::expires_at(any::<&ServerCertificate>());
    implements!(ServerCertificate: Clone + Debug + Send + Sync + tls::rustls::server::ResolvesServerCert);
}

fn tls_api() {
    Tls::keep_host(any::<&Tls>(), any::<&str>());
    let _: SystemTime = Tls::ca_expires_at(any::<&Tls>());
    let _: Result<(), TlsError> = Tls::use_for_node(any::<&Tls>(), any::<&str>(), any::<NodeId>());
}

fn tls_error_api() {
    let _ = TlsError::UnusableKey { key: any::<PathBuf>(), reason: any::<String>() };
}

fn functions_of_tls() {
    let _: String = tls::describe_error(any::<&tls::rustls::Error>());
}
