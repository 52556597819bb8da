//! What only our own packages use: the entities, SQLite, the transport, the server, `raftctl` and the simulator. Each of them
//! depends on exactly this version, so all of it may change in any release.

mod options;
mod values;

pub use options::{
    accept_any_replay, compare_each_command, found_alone_unless_founded, mark_snapshot_every_as_default,
    name_replay_option, skip_time_with, watch_file,
};
pub use values::{
    check_written, decode_part, decode_without_loss, encode_in_handler, hash_table_within, is_encoded_size_at_most,
    nest, nested, skips_no_value,
};

pub use crate::busy_poll::gathering::gather_requests;
pub use crate::callers::ErrorCode;
pub use crate::client::delivery::{HostedJob, Workers};
pub use crate::collections::search::CollectionsWithin;
pub use crate::contained_panics::{contain_panic, contain_panic_in_future, is_panic_for_hook};
pub use crate::envelope::JobFailure;
pub use crate::host::extension::{ExtensionListener, HostExtension};
pub use crate::host::group_options::founded_by_majority;
pub use crate::host::operator_labels::ZONE_LABEL;
pub use crate::host::salvage::SalvagedState;
pub use crate::host_build::{HostBuild, OnlyForBuild};
pub use crate::local_cluster::{TestComparison, advance};
pub use crate::log_storage::directory::DataDirectory;
pub use crate::log_storage::identity::Identity;
pub use crate::log_storage::lost_files::ProgramFile;
pub use crate::named_queries::NamedQueries;
pub use crate::remedy::Remedy;
pub use crate::state_machine::apply_span::ApplySpan;
pub use crate::state_machine::date_and_random::DateAndSeed;
pub use crate::state_machine::digest::InnerDigest;
pub use crate::state_machine::guard::CommandComparison;
pub use crate::state_machine::key_table::{FirstUse, KeyLimits, KeyTable};
pub use crate::state_machine::nesting::{Nesting, Requests, RequestsMark};
pub use crate::state_machine::query_context::{date_of, with_date};
pub use crate::state_machine::rollback::Rollback;
pub use crate::state_machine::variants::is_unknown_variant;

/// Checks a backup while it arrives, tells its history, and restores one on a simulated disk.
pub mod backup {
    pub use crate::backup::end_check::BackupEndCheck;
    pub use crate::backup::lineage::BackupLineage;
    pub use crate::backup::restore::restore_on;
}

/// A host's time, which the simulator replaces.
pub mod clock {
    pub use crate::clock::*;
}

/// A host's files, which the simulator replaces.
pub mod disk {
    pub use crate::log_storage::disk::*;
}

/// The rules of all clients, without I/O.
pub mod engine {
    pub use crate::client::engine::*;
}

/// The rules that the exhaustive search visits outside of the core.
#[cfg(feature = "explore")]
pub mod explore {
    pub use crate::builds::explored as explored_builds;
    pub use crate::events::from_core_step::of_step;
    pub use crate::host::admission::explored::ExploredGate;
    pub use crate::verdict::explored as explored_verdicts;
}

/// The frames that carry messages and handshakes.
pub mod frame {
    pub use crate::envelope::codec::frame::*;
}

/// The secret of one user on one machine, and other tokens.
pub mod local_secret {
    pub use crate::local_secret::*;
}

/// The macros that log users' text on one line.
pub mod log {
    pub use crate::log::*;
}

/// Shows each step of a node's core to the simulator's checks.
pub mod observer {
    pub use crate::observer::*;
}

/// The commands of `raftctl` for the data of a stopped node.
pub mod recovery {
    pub use crate::recovery::directory_contents::{inspect, inspect_on};
    pub use crate::recovery::evidence::write_evidence;
    pub use crate::recovery::inspection::{
        InspectedGroup, InspectedIdentity, InspectedSegment, InspectedSnapshot, Inspection,
    };
    pub use crate::recovery::recover::{plan_past_fatal_entry, recover_on, recover_past_fatal_entry};
    pub use crate::recovery::unproven_entry::UnprovenEntry;
    pub use crate::recovery::without_proof::{DroppedEntries, drop_without_proof, plan_without_proof};
}

/// The bytes of the requests and answers of a client without a node.
pub mod remote {
    pub use crate::remote::wire::*;
}

/// A disk in memory that can crash.
pub mod sim_disk {
    pub use crate::log_storage::sim_disk::*;
}

/// The state machine that tests and doc-tests share.
pub mod test_counter {
    pub use crate::test_counter::*;
}

/// The one reader for text files.
pub mod text_files {
    pub use crate::text_files::*;
}

/// The parts of the operators' routes, from which the server builds its own.
#[cfg(feature = "actix-web")]
pub mod web {
    pub use crate::web::support::*;
}
