//! HTTPS: the certificate that the HTTP port presents, and those that its clients show.

use std::any::Any;

use actix_web::dev::Extensions;
use actix_web::rt::net::TcpStream;

#[cfg(feature = "tls")]
pub(super) use present::{Config, config};

#[cfg(not(feature = "tls"))]
pub(super) type Config = std::convert::Infallible;

#[cfg(not(feature = "tls"))]
pub(super) fn config(
    options: &super::options::Node,
    _: &super::raft_transport_setup::TransportStatus,
) -> Result<Option<Config>, super::failure::Failure> {
    if options.https.files(&options.tls)?.is_some() { Err(super::failure::Failure::NoTls) } else { Ok(None) }
}

/// Returns the socket of a connection. If the client has shown a certificate, its names are added to `data`.
pub(super) fn socket<'a>(connection: &'a dyn Any, data: &mut Extensions) -> Option<&'a TcpStream> {
    #[cfg(feature = "tls")]
    if let Some(socket) = present::socket(connection, data) {
        return Some(socket);
    }
    let _ = data;
    connection.downcast_ref()
}

#[cfg(feature = "tls")]
mod present {
    use std::any::Any;
    use std::convert::Infallible;
    use std::fs;
    use std::path::PathBuf;
    use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
    use std::time::Duration;

    use actix_tls::accept::rustls_0_23::TlsStream;
    use actix_web::dev::Extensions;
    use actix_web::rt::net::TcpStream;
    use raft_transport::tls::names_of;
    use raft_transport::tls::rustls::crypto::{CryptoProvider, ring};
    use raft_transport::tls::rustls::pki_types::pem::PemObject;
    use raft_transport::tls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
    use raft_transport::tls::rustls::server::{ClientHello, ResolvesServerCert};
    use raft_transport::tls::rustls::sign::CertifiedKey;
    use raft_transport::tls::rustls::{ServerConfig, version};

    use crate::kv::failure::Failure;
    use crate::kv::http::access::CertificateNames;
    use crate::kv::options::{HttpsFiles, Node};
    use crate::kv::raft_transport_setup::TransportStatus;

    /// How often the files are read, to notice when they change.
    const CHECK_EVERY: Duration = Duration::from_secs(30);

    pub(in crate::kv) type Config = ServerConfig;

    /// Returns the settings for HTTPS, or `None` if the node serves plain HTTP. Run this in the runtime of the server.
    pub(in crate::kv) fn config(options: &Node, network: &TransportStatus) -> Result<Option<Config>, Failure> {
        match options.https.files(&options.tls)? {
            None => Ok(None),
            // The transport reloads the node's TLS files when they change, so HTTPS need not watch them.
            Some(HttpsFiles::OfNode) => Ok(network.certificate(&options.tls)?.map(|tls| tls.server_config())),
            Some(HttpsFiles::Own([certificate, key])) => {
                let own = Arc::new(HttpsCertificate::open([certificate.clone(), key.clone()])?);
                actix_web::rt::spawn(Arc::clone(&own).reload_periodically());
                let config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()));
                let config = config.with_protocol_versions(&[&version::TLS13]).expect("the library has TLS 1.3");
                Ok(Some(config.with_no_client_auth().with_cert_resolver(own)))
            }
        }
    }

    pub(super) fn socket<'a>(connection: &'a dyn Any, data: &mut Extensions) -> Option<&'a TcpStream> {
        let (socket, session) = connection.downcast_ref::<TlsStream<TcpStream>>()?.get_ref();
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        let names: Vec<String> =
            certificate.map(names_of).unwrap_or_default().iter().map(ToString::to_string).collect();
        if !names.is_empty() {
            data.insert(CertificateNames(names));
        }
        Some(socket)
    }

    /// Returns the cryptographic algorithms for HTTPS.
    #[allow(
        deprecated,
        reason = "only for its lack of post-quantum algorithms; the alternative takes minutes to build"
    )]
    fn crypto_provider() -> CryptoProvider {
        ring::default_provider()
    }

    /// A certificate that only HTTPS uses.
    #[derive(Debug)]
    struct HttpsCertificate {
        /// The files of the certificate and of its key.
        paths: [PathBuf; 2],
        present: Mutex<CurrentCertificate>,
    }

    #[derive(Debug)]
    struct CurrentCertificate {
        /// The certificate file and the key file as they were last read, even if they could not be used.
        files: [Vec<u8>; 2],
        certified: Arc<CertifiedKey>,
    }

    impl HttpsCertificate {
        fn open(paths: [PathBuf; 2]) -> Result<Self, Failure> {
            let failed = |reason: String| {
                let [certificate, key] = paths.clone();
                Failure::HttpsCertificate { certificate, key, reason }
            };
            let read = |path: &PathBuf| fs::read(path).map_err(|error| failed(format!("{}: {error}", path.display())));
            let files = [read(&paths[0])?, read(&paths[1])?];
            let certified = load_certified_key(&files).map_err(failed)?;
            Ok(Self { present: Mutex::new(CurrentCertificate { files, certified }), paths })
        }

        async fn reload_periodically(self: Arc<Self>) -> Infallible {
            loop {
                tokio::time::sleep(CHECK_EVERY).await;
                let own = Arc::clone(&self);
                // Reading can take long, for example from a network drive. If the thread panics, the old certificate
                // remains.
                let _ = tokio::task::spawn_blocking(move || own.reload()).await;
            }
        }

        fn reload(&self) {
            let files = self.paths.each_ref().map(|path| fs::read(path).unwrap_or_default());
            let mut present = self.lock_current();
            if files == present.files {
                return;
            }
            let path = self.paths[0].display();
            match load_certified_key(&files) {
                Ok(certified) => {
                    present.certified = certified;
                    tracing::info!("HTTPS uses the new certificate in {path}");
                }
                Err(reason) => {
                    tracing::warn!("HTTPS does not use the new certificate in {path}, and keeps the old one: {reason}");
                }
            }
            present.files = files;
        }

        fn lock_current(&self) -> MutexGuard<'_, CurrentCertificate> {
            self.present.lock().unwrap_or_else(PoisonError::into_inner)
        }
    }

    impl ResolvesServerCert for HttpsCertificate {
        fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
            Some(Arc::clone(&self.lock_current().certified))
        }
    }

    /// Reads a certificate and its key.
    fn load_certified_key([certificate, key]: &[Vec<u8>; 2]) -> Result<Arc<CertifiedKey>, String> {
        let chain: Result<Vec<CertificateDer<'_>>, _> = CertificateDer::pem_slice_iter(certificate).collect();
        let chain = chain.ok().filter(|chain| !chain.is_empty()).ok_or("there is no certificate in PEM format")?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_| "there is no private key in PEM format")?;
        CertifiedKey::from_der(chain, key, &crypto_provider()).map(Arc::new).map_err(|error| error.to_string())
    }

    #[cfg(all(test, feature = "bench"))]
    mod tests {
        use clap::Parser;

        use super::*;
        use crate::ctl::options::Command;
        use crate::ctl::{RaftCtl, cert};

        #[test]
        fn certificate_reloads_if_its_key_matches() {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let create = |args: &str| {
                let line = format!("raftctl cert {args} --dir {}", dir.path().display());
                let Command::Cert(cert) = RaftCtl::parse_from(line.split(' ')).command else { panic!("it says cert") };
                cert::create_files(&cert.kind).expect("a temporary directory");
            };
            create("ca");
            create("node 1 2 --cluster demo");
            let [certificate, key] = ["node-1.pem", "node-1.key"].map(|name| dir.path().join(name));
            let own = HttpsCertificate::open([certificate.clone(), key.clone()]).expect("a certificate");
            let before = Arc::clone(&own.lock_current().certified);
            let replace = |name: &str, path: &PathBuf| fs::copy(dir.path().join(name), path).expect("both exist");
            replace("node-2.pem", &certificate);
            own.reload();
            assert!(Arc::ptr_eq(&own.lock_current().certified, &before), "the key is still the old one");
            replace("node-2.key", &key);
            own.reload();
            assert!(!Arc::ptr_eq(&own.lock_current().certified, &before));
            assert!(HttpsCertificate::open([key, certificate]).is_err());
        }
    }
}
