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

fn compile_check_of_failure() {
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

fn compile_check_of_raft_ctl() {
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

fn compile_check_of_cert() {
    let _ = Cert { kind: any::<Kind>() };
    implements!(Cert: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_kind() {
    let _ = Kind::Ca(any::<Place>());
    let _ = Kind::Node { ids: any::<Vec<u64>>(), host: any::<Vec<String>>(), terms: any::<Terms>() };
    let _ = Kind::Client { name: any::<String>(), terms: any::<Terms>() };
    let (Kind::Ca { .. } | Kind::Node { .. } | Kind::Client { .. }) = any::<Kind>();
    implements!(Kind: Debug + Send + clap::Subcommand + Sync);
}

fn compile_check_of_place() {
    let _ = Place { dir: any::<PathBuf>() };
    implements!(Place: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_terms() {
    let _ =
        Terms { cluster: any::<String>(), days: any::<u32>(), place: any::<Place>(), out: any::<Option<PathBuf>>() };
    implements!(Terms: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_inspecting() {
    implements!(Inspecting: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_log_level() {
    let _ = LogLevel { level: any::<Option<String>>(), time: any::<Option<Duration>>() };
    implements!(LogLevel: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_backup() {
    let _ = Backup { file: any::<PathBuf>(), force: any::<bool>() };
    implements!(Backup: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_command() {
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

fn compile_check_of_recording() {
    let _ = Recording {
        file: any::<PathBuf>(),
        max_bytes: any::<u64>(),
        per_second: any::<Option<u32>>(),
        also: any::<Vec<String>>(),
    };
    implements!(Recording: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_restore() {
    let _ = Restore {
        file: any::<PathBuf>(),
        data_dir: any::<PathBuf>(),
        id: any::<u64>(),
        cluster: any::<Option<String>>(),
        address: any::<Option<String>>(),
    };
    implements!(Restore: clap::Args + Debug + Send + Sync);
}

fn compile_check_of_recovering() {
    implements!(Recovering: clap::Args + Debug + Send + Sync);
}

fn functions_of_ctl() {
    let _: Result<(), Failure> = ctl::run(any::<&RaftCtl>());
}

fn compile_check_of_token() {
    let _ = Token { role: any::<Role>(), name: any::<String>(), tokens: any::<PathBuf>() };
    implements!(Token: clap::Args + Debug + Send + Sync);
}
