//! Uses the public items of `raft_transport::tls`.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::SystemTime;

use raft_actor::consensus::NodeId;
use raft_transport::client::{AttemptError, ClientBuilder};
use raft_transport::tls::{CertificateName, NameError, Tls, TlsError, TlsMode, TlsProblem};
use raft_transport::{Tcp, tls};

use super::{Machine, any};

fn compile_check_of_certificate_name<A: Into<String>, B: Into<NodeId>>() {
    let _: CertificateName = CertificateName::node(any::<A>(), any::<B>());
    let _: CertificateName = CertificateName::client(any::<A>(), any::<A>());
    let _: bool = CertificateName::is_node(any::<&CertificateName>(), any::<&str>(), any::<NodeId>());
    let _: bool = CertificateName::is_client(any::<&CertificateName>(), any::<&str>());
    implements!(CertificateName: Clone + Debug + Display + Eq + FromStr + Send + Sync);
}

fn compile_check_of_name_error() {
    let _ = NameError;
    implements!(NameError: Clone + Eq + Error + Send + Sync);
}

fn compile_check_of_tls<A: Into<PathBuf>>() {
    let _: raft_transport::tls::rustls::ServerConfig = Tls::server_config(any::<&Tls>());
    let _: Result<Tls, TlsError> = Tls::from_files(any::<A>(), any::<A>(), any::<A>());
    let _: Tls = Tls::mode(any::<Tls>(), any::<TlsMode>());
    let _: Result<bool, TlsError> = Tls::reload(any::<&Tls>());
    let _: SystemTime = Tls::expires_at(any::<&Tls>());
    let _: Vec<CertificateName> = Tls::names(any::<&Tls>());
    implements!(Tls: Clone + Debug + Send + Sync);
}

fn compile_check_of_tls_error() {
    let _ = TlsError::Unreadable { path: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = TlsError::Malformed { path: any::<PathBuf>(), wanted: any::<&'static str>() };
    let _ = TlsError::OtherKey { key: any::<PathBuf>(), certificate: any::<PathBuf>() };
    let _ = TlsError::OtherCa { certificate: any::<PathBuf>(), ca: any::<PathBuf>() };
    let _ = TlsError::OtherName { certificate: any::<PathBuf>(), name: any::<CertificateName>() };
    let _ = TlsError::Unusable { certificate: any::<PathBuf>(), reason: any::<String>() };
    implements!(TlsError: Error + Send + Sync);
}

fn compile_check_of_tls_mode() {
    let _ = TlsMode::Require;
    let _ = TlsMode::Prefer;
    implements!(TlsMode: Copy + Debug + Default + Eq + Hash + Send + Sync);
}

fn compile_check_of_tls_problem() {
    let _ = TlsProblem::Expired;
    let _ = TlsProblem::ForeignCa;
    let _ = TlsProblem::WrongName { names: any::<String>(), claimed: any::<String>() };
    let _ = TlsProblem::NoCertificate;
    let _ = TlsProblem::OwnExpired;
    let _ = TlsProblem::OwnForeignCa;
    let _ = TlsProblem::OwnRefused;
    let _ = TlsProblem::Unanswered;
    let _ = TlsProblem::Failed { reason: any::<String>() };
    implements!(TlsProblem: Clone + Eq + Error + Send + Sync);
}

fn functions_of_tls() {
    let _: Vec<CertificateName> = tls::names_of(any::<&raft_transport::tls::rustls::pki_types::CertificateDer<'_>>());
}

fn compile_check_of_tcp() {
    let _: Tcp = Tcp::tls(any::<Tcp>(), any::<Tls>());
}

fn compile_check_of_attempt_error() {
    let _ = AttemptError::Tls(any::<TlsProblem>());
    implements!(AttemptError: From<TlsProblem>);
}

fn compile_check_of_client_builder() {
    let _: ClientBuilder<Machine> = ClientBuilder::<Machine>::tls(any::<ClientBuilder<Machine>>(), any::<Tls>());
}
