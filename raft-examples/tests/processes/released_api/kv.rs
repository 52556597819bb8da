//! Uses the public items of `raft_examples::kv`.

use std::convert::Infallible;
use std::error::Error;
use std::ffi::OsString;
use std::fmt::{Debug, Display};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use raft_actor::{StartError, StateMachine, StopReason};
use raft_examples::kv::access::{AccessError, AccessList, AccessListError, Guard, Holder, Role};
use raft_examples::kv::browsers::{HttpPeer, Readers};
use raft_examples::kv::config::{ConfigError, Origin, Setting, Start};
use raft_examples::kv::failure::Failure;
use raft_examples::kv::http::Problem;
use raft_examples::kv::options::{
    Access, Dev, Https, HttpsFiles, Joining, Label, Node, OptionsError, Peer, RaftKv, Source, Timing, Tls, TlsMode,
};
use raft_examples::kv::state_machine::{Kv, Outcome, Query};
use raft_examples::kv::{dev, http, node};
use raft_examples::output::Lines;
use raft_transport::tls::TlsError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, future};

fn compile_check_of_access_error() {
    let _ = AccessError::Unreadable { path: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = AccessError::Invalid { path: any::<PathBuf>(), source: any::<AccessListError>() };
    let _ = AccessError::Empty { path: any::<PathBuf>() };
    implements!(AccessError: Error + Send + Sync);
}

fn compile_check_of_access_list() {
    let _: String = AccessList::line(any::<Role>(), any::<&str>(), any::<&str>());
    let _: bool = AccessList::is_empty(any::<&AccessList>());
    let _: Option<&Holder> = AccessList::holder_of_token(any::<&AccessList>(), any::<&str>());
    let _: Option<&Holder> = AccessList::holder_of_certificate(any::<&AccessList>(), any::<&[String]>());
    implements!(AccessList: Clone + Debug + FromStr + Send + Sync);
}

fn compile_check_of_access_list_error() {
    let _ = AccessListError { line: any::<usize>(), reason: any::<String>() };
    implements!(AccessListError: Clone + Eq + Error + Send + Sync);
}

fn compile_check_of_guard() {
    let _: Result<Guard, AccessError> = Guard::open(any::<&Path>());
    let _: Arc<AccessList> = Guard::list(any::<&Guard>());
    future::<Infallible>(Guard::keep_current(any::<Arc<Guard>>()));
    implements!(Guard: Debug + Send + Sync);
}

fn compile_check_of_holder() {
    let _ = Holder { name: any::<String>(), role: any::<Role>() };
    implements!(Holder: Clone + Debug + Eq + Send + Sync);
}

fn compile_check_of_role() {
    let (Role::Read | Role::Write | Role::Administer) = any::<Role>();
    implements!(Role: Copy + Debug + Display + FromStr + Ord + Send + Sync);
}

fn compile_check_of_http_peer() {
    let _ = HttpPeer { id: any::<u64>(), url: any::<String>() };
    implements!(HttpPeer: Clone + Debug + Eq + FromStr + Send + Sync);
}

fn compile_check_of_readers() {
    let _ = Readers { allowed_origins: any::<Vec<String>>() };
    implements!(Readers: clap::Args + Clone + Debug + Default + Send + Sync);
}

fn compile_check_of_config_error() {
    let _ = ConfigError::Usage { error: any::<Box<clap::Error>>(), origins: any::<String>() };
    let _ = ConfigError::Options { error: any::<OptionsError>(), origins: any::<String>() };
    let _ = ConfigError::Value { origin: any::<Origin>(), reason: any::<String>() };
    let _ = ConfigError::MistypedVariable { variable: any::<String>(), option: any::<String>() };
    let _ = ConfigError::File { path: any::<PathBuf>(), named_by: any::<Origin>(), source: any::<std::io::Error>() };
    let _: u8 = ConfigError::print(any::<&ConfigError>());
    implements!(ConfigError: Error + Send + Sync);
}

fn compile_check_of_origin() {
    let _ = Origin::Default;
    let _ = Origin::File { path: any::<PathBuf>(), line: any::<usize>() };
    let _ = Origin::Variable(any::<String>());
    let _ = Origin::CommandLine;
    implements!(Origin: Clone + Debug + Display + Eq + Send + Sync);
}

fn compile_check_of_setting() {
    let _ = Setting { name: any::<String>(), values: any::<Vec<String>>(), origin: any::<Origin>() };
    implements!(Setting: Clone + Debug + Eq + Send + Sync);
}

fn compile_check_of_start<A: IntoIterator<Item = OsString>, B: IntoIterator<Item = (OsString, OsString)>>() {
    let _ = Start {
        command: any::<raft_examples::kv::options::Command>(),
        settings: any::<Vec<Setting>>(),
        unknown_variables: any::<Vec<String>>(),
    };
    let _: String = Start::overview(any::<&Start>());
    let _: Result<Start, ConfigError> = Start::of_process();
    let _: Result<Start, ConfigError> = Start::read(any::<A>(), any::<B>());
    future::<Result<(), Failure>>(Start::run(any::<Start>(), any::<Option<Lines>>()));
    let _: Result<(), Failure> = Start::check_files(any::<&Start>());
    let _: bool = Start::is_check(any::<&Start>());
    implements!(Start: Debug + Send + Sync);
}

fn functions_of_dev() {
    future::<Result<(), Failure>>(dev::run(any::<Dev>()));
    future::<Result<(), Failure>>(dev::run_with_log(any::<Dev>(), any::<Option<Lines>>()));
}

fn compile_check_of_failure() {
    let _ = Failure::Options(any::<OptionsError>());
    let _ = Failure::Access(any::<AccessError>());
    let _ =
        Failure::Port { address: any::<SocketAddr>(), option: any::<&'static str>(), source: any::<std::io::Error>() };
    let _ = Failure::Certificate(any::<TlsError>());
    let _ = Failure::HttpsCertificate { certificate: any::<PathBuf>(), key: any::<PathBuf>(), reason: any::<String>() };
    let _ = Failure::NoTls;
    let _ = Failure::OtherSize { path: any::<PathBuf>(), found: any::<u16>(), asked: any::<u16>() };
    let _ = Failure::Directory { path: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = Failure::Start { id: any::<u64>(), source: any::<StartError>() };
    let _ = Failure::Stopped { id: any::<u64>(), reason: any::<StopReason>() };
    let _ = Failure::System(any::<std::io::Error>());
    implements!(Failure: From<AccessError> + From<std::io::Error> + Error + From<OptionsError> + Send + Sync);
}

fn functions_of_http() {
    let _: usize = http::KEY_BYTES_MAX;
    let _: usize = http::VALUE_BYTES_MAX;
    http::routes(any::<&mut actix_web::web::ServiceConfig>());
}

fn compile_check_of_problem() {
    let _ = Problem::BadKey;
    let _ = Problem::KeyTooLong { bytes: any::<usize>() };
    let _ = Problem::BadValue;
    let _ = Problem::ValueTooLong;
    let _ = Problem::BadParameter { detail: any::<String>() };
    let _ = Problem::BadJson { detail: any::<String>() };
    let _ = Problem::BadTransfer { detail: any::<String>() };
    let _ = Problem::BadMembership { detail: any::<String>() };
    let _ = Problem::ChaosNotAllowed;
    let _ = Problem::ForeignPage;
    let _ = Problem::BadAct { detail: any::<String>() };
    let _ = Problem::BadLogLevel { detail: any::<String>() };
    let _ = Problem::NoToken;
    let _ = Problem::UnknownToken;
    let _ = Problem::UnknownCertificate { names: any::<String>() };
    let _ = Problem::RoleTooLow { name: any::<String>(), has: any::<Role>(), needed: any::<Role>() };
    let _ = Problem::BadBody { detail: any::<String>() };
    let _ = Problem::BodyTooSlow { timeout_ms: any::<u64>() };
    let _ = Problem::BadSession { detail: any::<&'static str>() };
    let _ = Problem::NoSuchKey;
    let _ = Problem::NoSuchRoute { path: any::<String>() };
    let _ = Problem::WrongMethod { allowed: any::<&'static str>() };
    let _: &'static str = Problem::code(any::<&Problem>());
    implements!(Problem: Eq + Error + Send + Sync);
}

fn functions_of_node() {
    let _: Box<dyn Send> = Box::new((node::run(any()), dev::run(any())));
    future::<Result<(), Failure>>(node::run(any::<Node>()));
    future::<Result<(), Failure>>(node::run_with_log(any::<Node>(), any::<Option<Lines>>()));
}

fn compile_check_of_access() {
    let _ = Access { tokens: any::<Option<PathBuf>>() };
    let _: Result<Option<Arc<Guard>>, AccessError> = Access::guard(any::<&Access>());
    implements!(Access: clap::Args + Clone + Debug + Default + Send + Sync);
}

fn compile_check_of_command() {
    let _ = raft_examples::kv::options::Command::Dev(any::<Dev>());
    let _ = raft_examples::kv::options::Command::Node(any::<Node>());
    let (raft_examples::kv::options::Command::Dev { .. } | raft_examples::kv::options::Command::Node { .. }) =
        any::<raft_examples::kv::options::Command>();
    implements!(raft_examples::kv::options::Command: Debug + Send + clap::Subcommand + Sync);
}

fn compile_check_of_dev() {
    let _ = Dev {
        nodes: any::<u16>(),
        data_dir: any::<PathBuf>(),
        http_base: any::<u16>(),
        raft_base: any::<u16>(),
        timing: any::<Timing>(),
        snapshot_every: any::<u64>(),
        access: any::<Access>(),
        readers: any::<Readers>(),
        source: any::<Source>(),
        json: any::<bool>(),
    };
    let _: Result<(), OptionsError> = Dev::check(any::<&Dev>());
    let _: Vec<(u64, SocketAddr, SocketAddr)> = Dev::members(any::<&Dev>());
    implements!(Dev: clap::Args + Clone + Debug + Send + Sync);
}

fn compile_check_of_https() {
    let _ = Https { https: any::<bool>(), https_cert: any::<Option<PathBuf>>(), https_key: any::<Option<PathBuf>>() };
    let _: Result<Option<HttpsFiles<'_>>, OptionsError> = Https::files(any::<&Https>(), any::<&Tls>());
    implements!(Https: clap::Args + Clone + Debug + Default + Send + Sync);
}

fn compile_check_of_https_files() {
    let _: HttpsFiles<'_> = HttpsFiles::OfNode;
    let _: HttpsFiles<'_> = HttpsFiles::Own(any::<[&PathBuf; 2]>());
    let (HttpsFiles::OfNode | HttpsFiles::Own { .. }) = any::<HttpsFiles<'_>>();
    implements!(HttpsFiles<'_>: Copy + Debug + Eq + Send + Sync);
}

fn compile_check_of_joining() {
    let _ =
        Joining { join: any::<Option<Vec<String>>>(), auto: any::<bool>(), replace_after: any::<Option<Duration>>() };
    implements!(Joining: clap::Args + Clone + Debug + Default + Send + Sync);
}

fn compile_check_of_label() {
    let _ = Label { name: any::<String>(), value: any::<String>() };
    implements!(Label: Clone + Debug + Eq + FromStr + Send + Sync);
}

fn compile_check_of_node() {
    let _ = Node {
        id: any::<u64>(),
        cluster: any::<String>(),
        data_dir: any::<PathBuf>(),
        listen: any::<SocketAddr>(),
        http: any::<SocketAddr>(),
        peers: any::<Vec<Peer>>(),
        joining: any::<Joining>(),
        labels: any::<Vec<Label>>(),
        election_priority: any::<u8>(),
        timing: any::<Timing>(),
        snapshot_every: any::<u64>(),
        http_peers: any::<Vec<HttpPeer>>(),
        allow_chaos: any::<bool>(),
        tls: any::<Tls>(),
        https: any::<Https>(),
        access: any::<Access>(),
        readers: any::<Readers>(),
        source: any::<Source>(),
        json: any::<bool>(),
    };
    let _: Result<(), OptionsError> = Node::check(any::<&Node>());
    implements!(Node: clap::Args + Clone + Debug + Send + Sync);
}

fn compile_check_of_options_error() {
    let _ = OptionsError::NoPeers;
    let _ = OptionsError::NotAmongPeers { id: any::<u64>(), listen: any::<SocketAddr>() };
    let _ = OptionsError::PeerTwice { id: any::<u64>() };
    let _ = OptionsError::AddressTwice { first: any::<u64>(), second: any::<u64>(), address: any::<String>() };
    let _ = OptionsError::ListenPort;
    let _ = OptionsError::SamePort { address: any::<SocketAddr>() };
    let _ = OptionsError::TlsFiles { missing: any::<&'static str>() };
    let _ = OptionsError::ClusterName;
    let _ = OptionsError::Heartbeat { heartbeat_ms: any::<u64>(), election_timeout_ms: any::<u64>() };
    let _ = OptionsError::HttpsFiles;
    let _ = OptionsError::PortRange { option: any::<&'static str>(), base: any::<u16>(), nodes: any::<u16>() };
    let _ = OptionsError::PortsOverlap { http: any::<u16>(), raft: any::<u16>(), nodes: any::<u16>() };
    implements!(OptionsError: Eq + Error + Send + Sync);
}

fn compile_check_of_peer() {
    let _ = Peer { id: any::<u64>(), address: any::<String>() };
    implements!(Peer: Clone + Debug + Eq + FromStr + Send + Sync);
}

fn compile_check_of_raft_kv() {
    let _ = RaftKv { command: any::<Option<raft_examples::kv::options::Command>>(), dev: any::<Dev>() };
    implements!(RaftKv: clap::Args + Debug + clap::Parser + Send + Sync);
}

fn compile_check_of_source() {
    let _ = Source { config: any::<Option<PathBuf>>(), check: any::<bool>() };
    implements!(Source: clap::Args + Clone + Debug + Default + Send + Sync);
}

fn compile_check_of_timing() {
    let _ = Timing {
        election_timeout_ms: any::<u64>(),
        heartbeat_ms: any::<u64>(),
        lease_reads: any::<Option<u8>>(),
        session_ttl: any::<Duration>(),
    };
    implements!(Timing: clap::Args + Copy + Debug + Send + Sync);
}

fn compile_check_of_tls() {
    let _ = Tls {
        tls_ca: any::<Option<PathBuf>>(),
        tls_cert: any::<Option<PathBuf>>(),
        tls_key: any::<Option<PathBuf>>(),
        tls_mode: any::<TlsMode>(),
    };
    let _: Result<Option<[&PathBuf; 3]>, OptionsError> = Tls::files(any::<&Tls>());
    implements!(Tls: clap::Args + Clone + Debug + Default + Send + Sync);
}

fn compile_check_of_tls_mode() {
    let (TlsMode::Require | TlsMode::Prefer) = any::<TlsMode>();
    implements!(TlsMode: Copy + Debug + Default + Eq + Send + Sync + clap::ValueEnum);
}

fn compile_check_of_state_machine_command() {
    let _ = raft_examples::kv::state_machine::Command::Put { key: any::<String>(), value: any::<String>() };
    let _ = raft_examples::kv::state_machine::Command::Delete { key: any::<String>() };
    let _ = raft_examples::kv::state_machine::Command::CompareAndSwap {
        key: any::<String>(),
        expect: any::<Option<String>>(),
        value: any::<String>(),
    };
    let (raft_examples::kv::state_machine::Command::Put { .. }
    | raft_examples::kv::state_machine::Command::Delete { .. }
    | raft_examples::kv::state_machine::Command::CompareAndSwap { .. }) =
        any::<raft_examples::kv::state_machine::Command>();
    implements!(raft_examples::kv::state_machine::Command: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn compile_check_of_kv() {
    implements!(Kv: Clone + Debug + Default + DeserializeOwned + Eq + Send + Serialize + StateMachine + Sync);
}

fn compile_check_of_outcome() {
    let _ = Outcome::Done { index: any::<u64>(), previous: any::<Option<Arc<str>>>() };
    let _ = Outcome::Mismatch { current: any::<Option<Arc<str>>>() };
    let (Outcome::Done { .. } | Outcome::Mismatch { .. }) = any::<Outcome>();
    implements!(Outcome: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn compile_check_of_query() {
    let _ = Query::Get { key: any::<String>() };
    let Query::Get { .. } = any::<Query>();
    implements!(Query: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}
