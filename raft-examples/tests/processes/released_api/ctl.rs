//! Uses the public items of `raft_examples::ctl`.

use std::error::Error;
use std::fmt::Debug;
use std::path::PathBuf;
use std::time::Duration;

use raft_actor::backup::BackupError;
use raft_actor::recovery::RecoveryError;
use raft_examples::ctl;
use raft_examples::ctl::cert::{Cert, Kind, Place, Terms};
use raft_examples::ctl::inspect::Inspecting;
use raft_examples::ctl::log_level::LogLevel;
use raft_examples::ctl::options::{Backup, Command, Recording, Restore};
use raft_examples::ctl::recover::Recovering;
use raft_examples::ctl::token::Token;
use raft_examples::ctl::{Failure, RaftCtl};
use raft_examples::kv::access::Role;
use raft_examples::kv::options::Peer;
use raft_transport::tls::TlsError;

use super::any;

fn failure_api() {
    let _ = Failure::BadNode { url: any::<String>() };
    let _ = Failure::Unreachable { url: any::<String>(), source: any::<Box<ureq::Error>>() };
    let _ = Failure::NoNode { url: any::<String>(), status: any::<u16>(), text: any::<String>() };
    let _ = Failure::Refused { error: any::<String>(), detail: any::<String>() };
    let _ = Failure::KnowsNobody(any::<String>());
    let _ = Failure::NoMember { id: any::<u64>() };
    let _ = Failure::AddressInUse { id: any::<u64>(), other: any::<u64>(), address: any::<String>() };
    let _ = Failure::MemberIsSilent { id: any::<u64>() };
    let _ = Failure::NotAddedYet { id: any::<u64>(), detail: any::<String>() };
    let _ = Failure::LastVoter { id: any::<u64>() };
    let _ = Failure::StreamEnded { url: any::<String>() };
    let _ = Failure::Recording { path: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = Failure::NoCa { path: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = Failure::CertificateFile { path: any::<PathBuf>(), source: any::<std::io::Error>() };
    let _ = Failure::Certificate(any::<TlsError>());
    let _ = Failure::Unissued(any::<String>());
    let _ = Failure::NoTls;
    let _ = Failure::Backup(any::<BackupError>());
    let _ = Failure::BackupBroke { url: any::<String>(), source: any::<std::io::Error>() };
    let _ = Failure::BadToken { place: any::<String>(), reason: any::<String>() };
    let _ = Failure::BadPem { path: any::<PathBuf>(), wanted: any::<&'static str>() };
    let _ = Failure::TokenNotAdded { path: any::<PathBuf>(), reason: any::<String>() };
    let _ = Failure::Recovery(any::<RecoveryError>());
    let _ = Failure::Output(any::<std::io::Error>());
    implements!(Failure: From<BackupError> + Error + From<RecoveryError> + Send + Sync);
}

fn raft_ctl_api() {
    let _ = RaftCtl {
        node: any::<String>(),
        json: any::<bool>(),
        timeout: any::<Duration>(),
        token_file: any::<Option<PathBuf>>(),
        ca: any::<Option<PathBuf>>(),
        cert: any::<Option<PathBuf>>(),
        key: any::<Option<PathBuf>>(),
        command: any::<Command>(),
    };
    let _: bool = RaftCtl::needs_tls(any::<&RaftCtl>());
    implements!(RaftCtl: clap::Args + Debug + clap::Parser + Send + Sync);
}

fn cert_api() {
    let _ = Cert { kind: any::<Kind>() };
    implements!(Cert: clap::Args + Debug + Send + Sync);
}

fn kind_api() {
    let _ = Kind::Ca(any::<Place>());
    let _ = Kind::Node { ids: any::<Vec<u64>>(), host: any::<Vec<String>>(), terms: any::<Terms>() };
    let _ = Kind::Client { name: any::<String>(), terms: any::<Terms>() };
    let (Kind::Ca { .. } | Kind::Node { .. } | Kind::Client { .. }) = any::<Kind>();
    implements!(Kind: Debug + Send + clap::Subcommand + Sync);
}

fn place_api() {
    let _ = Place { dir: any::<PathBuf>() };
    implements!(Place: clap::Args + Debug + Send + Sync);
}

fn terms_api() {
    let _ =
        Terms { cluster: any::<String>(), days: any::<u32>(), place: any::<Place>(), out: any::<Option<PathBuf>>() };
    implements!(Terms: clap::Args + Debug + Send + Sync);
}

fn inspecting_api() {
    implements!(Inspecting: clap::Args + Debug + Send + Sync);
}

fn log_level_api() {
    let _ = LogLevel { level: any::<Option<String>>(), time: any::<Option<Duration>>() };
    implements!(LogLevel: clap::Args + Debug + Send + Sync);
}

fn backup_api() {
    let _ = Backup { file: any::<PathBuf>(), force: any::<bool>() };
    implements!(Backup: clap::Args + Debug + Send + Sync);
}

fn command_api() {
    let _ = Command::Status;
    let _ = Command::Members;
    let _ = Command::Add { peer: any::<Peer>(), learner: any::<bool>() };
    let _ = Command::Remove { id: any::<u64>() };
    let _ = Command::Transfer { id: any::<u64>() };
    let _ = Command::Snapshot;
    let _ = Command::Watch { only: any::<Vec<String>>() };
    let _ = Command::Record(any::<Recording>());
    let _ = Command::Cert(any::<Cert>());
    let _ = Command::Backup(any::<Backup>());
    let _ = Command::Restore(any::<Restore>());
    let _ = Command::LogLevel(any::<LogLevel>());
    let _ = Command::Token(any::<Token>());
    let _ = Command::Inspect(any::<Inspecting>());
    let _ = Command::Recover(any::<Recovering>());
    let (Command::Status
    | Command::Members
    | Command::Add { .. }
    | Command::Remove { .. }
    | Command::Transfer { .. }
    | Command::Snapshot
    | Command::Watch { .. }
    | Command::Record { .. }
    | Command::Cert { .. }
    | Command::Backup { .. }
    | Command::Restore { .. }
    | Command::LogLevel { .. }
    | Command::Token { .. }
    | Command::Inspect { .. }
    | Command::Recover { .. }) = any::<Command>();
    implements!(Command: Debug + Send + clap::Subcommand + Sync);
}

fn recording_api() {
    let _ = Recording {
        file: any::<PathBuf>(),
        max_bytes: any::<u64>(),
        per_second: any::<Option<u32>>(),
        also: any::<Vec<String>>(),
    };
    implements!(Recording: clap::Args + Debug + Send + Sync);
}

fn restore_api() {
    let _ = Restore {
        file: any::<PathBuf>(),
        data_dir: any::<PathBuf>(),
        id: any::<u64>(),
        cluster: any::<Option<String>>(),
        address: any::<Option<String>>(),
    };
    implements!(Restore: clap::Args + Debug + Send + Sync);
}

fn recovering_api() {
    implements!(Recovering: clap::Args + Debug + Send + Sync);
}

fn functions_of_ctl() {
    let _: Result<(), Failure> = ctl::run(any::<&RaftCtl>());
}

fn token_api() {
    let _ = Token { role: any::<Role>(), name: any::<String>(), tokens: any::<PathBuf>() };
    implements!(Token: clap::Args + Debug + Send + Sync);
}
