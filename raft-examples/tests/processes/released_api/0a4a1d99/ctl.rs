//! Uses the public items that 0a4a1d99 added to `raft_actor_ctl`.

use raft_actor_ctl::Failure;
use raft_actor_ctl::cert::{CaDirectory, CertOptions, IssueOptions, Kind};
use raft_actor_ctl::inspect::InspectOptions;
use raft_actor_ctl::log_level::LogLevelOptions;
use raft_actor_ctl::options::{BackupOptions, Command, RecordOptions, RestoreOptions};
use raft_actor_ctl::recover::RecoverOptions;
use raft_actor_ctl::token::TokenOptions;

use super::super::{any, take};

fn failure_api() {
    if let Failure::ProofMissing { steps, .. } = any::<Failure>() {
        take::<String>(steps)
    }
}

fn ca_directory_api() {
    implements!(CaDirectory: Clone);
}

fn cert_options_api() {
    implements!(CertOptions: Clone);
}

fn issue_options_api() {
    implements!(IssueOptions: Clone);
}

fn kind_api() {
    implements!(Kind: Clone);
}

fn inspect_options_api() {
    implements!(InspectOptions: Clone);
}

fn log_level_options_api() {
    implements!(LogLevelOptions: Clone);
}

fn backup_options_api() {
    implements!(BackupOptions: Clone);
}

fn command_api() {
    implements!(Command: Clone);
}

fn record_options_api() {
    implements!(RecordOptions: Clone);
}

fn restore_options_api() {
    implements!(RestoreOptions: Clone);
}

fn recover_options_api() {
    implements!(RecoverOptions: Clone);
}

fn token_options_api() {
    implements!(TokenOptions: Clone);
}
