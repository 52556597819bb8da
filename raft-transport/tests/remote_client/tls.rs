//! Clients with certificates.

use std::time::Duration;

use raft_actor::internal::test_counter::Counter;
use raft_transport::RemoteClient;
use raft_transport::client::{AttemptError, ClientBuilder, ClientOptions};
use raft_transport::tls::{TlsMode, TlsProblem};

use super::certificates::{Ca, CertificateSpec};
use super::sum_hosts::{cluster_of, counter};

/// A client with a certificate meets nodes without TLS while a cluster in use changes to TLS.
#[tokio::test]
async fn client_uses_plaintext_only_if_configured() {
    let hosts = cluster_of(3).found(counter).await;
    let certificate = Ca::new().issue(&CertificateSpec { name: "raft:sum/client/billing", days: 1 });
    let client = || -> ClientBuilder<Counter> { RemoteClient::builder("sum", hosts.addresses()) };
    let prefers = client().tls(certificate.clone().mode(TlsMode::Prefer)).connect().await.unwrap();
    assert_eq!(prefers.write(1).await.unwrap(), 1);
    let options = ClientOptions { timeout: Duration::from_millis(500), ..ClientOptions::default() };
    let refused = client().options(options).tls(certificate).connect().await.unwrap_err();
    let reasons = refused.attempts().iter().map(|(_, error)| error);
    assert!(reasons.clone().all(|error| matches!(error, AttemptError::Tls(TlsProblem::Unanswered))), "{refused}");
    assert!(reasons.count() > 0, "{refused}");
    hosts.shut_down().await;
}
