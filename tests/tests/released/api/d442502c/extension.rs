//! Uses the public items that d442502c added to `raft_actor::extension`.

use std::fmt::{Debug, Display};
use std::time::SystemTime;

use raft_actor::extension::{
    ApplySpan, DateAndSeed, DeliveryHost, ErrorCode, Hooks, Nesting, Remedy, Rollback, accept_any_replay,
    gather_requests, hash_table_within, is_encoded_size_at_most,
};
use raft_actor::{HostBuilder, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::any;

fn functions_api<A1: Serialize, T: DeserializeOwned>() {
    let _: HostBuilder = accept_any_replay(any::<HostBuilder>());
    gather_requests();
    let _: Option<&'static str> = hash_table_within::<T>();
    let _: bool = is_encoded_size_at_most(any::<&A1>(), any::<usize>());
}

fn apply_span_api() {
    let _: &'static str = ApplySpan::TARGET;
    let _: Option<ApplySpan> = ApplySpan::current();
    implements!(ApplySpan: Clone + Copy + Debug + Display + Send + Sync);
}

fn date_and_seed_api() {
    let _: SystemTime = DateAndSeed::now(any::<&DateAndSeed>());
    implements!(DateAndSeed: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn delivery_host_api<This: DeliveryHost>() {
    let _: Option<&str> = <This as DeliveryHost>::actor_field(any::<&This>());
}

fn hooks_api<S: StateMachine>() {
    let _: Option<fn(&S::Command) -> u32> = any::<Hooks<S>>().needed_version;
}

fn nesting_api() {
    let _: Option<DateAndSeed> = Nesting::<'_>::date_and_seed(any::<&Nesting<'_>>());
    Nesting::<'_>::set_date_and_seed(any::<&mut Nesting<'_>>(), any::<Option<DateAndSeed>>());
    Nesting::<'_>::raise_date_to(any::<&mut Nesting<'_>>(), any::<SystemTime>());
    Nesting::<'_>::restart_rehearsal(any::<&mut Nesting<'_>>());
    Nesting::<'_>::refuse_told_messages(any::<&Nesting<'_>>());
    Nesting::<'_>::report_rollback(any::<&mut Nesting<'_>>(), any::<Option<Rollback>>());
    Nesting::<'_>::halt_until_snapshot(any::<&mut Nesting<'_>>(), any::<String>());
    let _: bool = Nesting::<'_>::may_await_snapshot(any::<&Nesting<'_>>());
    Nesting::<'_>::end_replay(any::<&mut Nesting<'_>>());
}

fn remedy_api() {
    let _: Remedy = Remedy::AcceptLoss;
    let _: Remedy = Remedy::SteerRollout;
    let _: Remedy = Remedy::SetDateBack;
}

fn rollback_api() {
    let _: Rollback = Rollback::TooEarly;
    let _: Rollback = Rollback::Panicked;
    implements!(Rollback: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn error_code_api() {
    const _: &str = ErrorCode::name(ErrorCode::NoLeader);
    let _: Option<ErrorCode> = ErrorCode::from_name(any::<&str>());
    implements!(ErrorCode: Clone + Copy + Debug + Eq + PartialEq + Send + Serialize + Sync);
}

const ERROR_CODES: &[ErrorCode] = &[
    ErrorCode::BackupSuperseded,
    ErrorCode::BadAct,
    ErrorCode::BadBackup,
    ErrorCode::BadBody,
    ErrorCode::BadJson,
    ErrorCode::BadLogLevel,
    ErrorCode::BadMembership,
    ErrorCode::BadParameter,
    ErrorCode::BadPrecondition,
    ErrorCode::BadRequest,
    ErrorCode::BadResponse,
    ErrorCode::BodyTooSlow,
    ErrorCode::CannotApply,
    ErrorCode::CannotFound,
    ErrorCode::CannotPlace,
    ErrorCode::CannotRestore,
    ErrorCode::CannotSalvage,
    ErrorCode::CannotSetAside,
    ErrorCode::CertificateUnknown,
    ErrorCode::ChangeInProgress,
    ErrorCode::ChaosNotAllowed,
    ErrorCode::CutOff,
    ErrorCode::Disk,
    ErrorCode::DiskFull,
    ErrorCode::ForeignPage,
    ErrorCode::GroupMissing,
    ErrorCode::HandlerPanicked,
    ErrorCode::KeyReused,
    ErrorCode::LogDamaged,
    ErrorCode::MajorityAtRisk,
    ErrorCode::MemberFailed,
    ErrorCode::NeedsForce,
    ErrorCode::NoDigest,
    ErrorCode::NoLeader,
    ErrorCode::NoSuchGroup,
    ErrorCode::NoSuchRoute,
    ErrorCode::NoVote,
    ErrorCode::NobodyElse,
    ErrorCode::NodeStopped,
    ErrorCode::NotDropped,
    ErrorCode::NotForShards,
    ErrorCode::NotFound,
    ErrorCode::NotLeading,
    ErrorCode::NotMember,
    ErrorCode::NotPurged,
    ErrorCode::NotRepaired,
    ErrorCode::NotVoter,
    ErrorCode::Outdated,
    ErrorCode::Overloaded,
    ErrorCode::QueryPanicked,
    ErrorCode::QueueFull,
    ErrorCode::Rebuilding,
    ErrorCode::RemoteError,
    ErrorCode::Removed,
    ErrorCode::RepairRefused,
    ErrorCode::Restoring,
    ErrorCode::ResultErased,
    ErrorCode::RoleMissing,
    ErrorCode::SessionExpired,
    ErrorCode::ShardsUnavailable,
    ErrorCode::ShuttingDown,
    ErrorCode::SnapshotFailed,
    ErrorCode::Superseded,
    ErrorCode::Timeout,
    ErrorCode::TokenMissing,
    ErrorCode::TokenUnknown,
    ErrorCode::TooFewHosts,
    ErrorCode::TooLarge,
    ErrorCode::TooManyJobs,
    ErrorCode::TooManyKeys,
    ErrorCode::Standby,
    ErrorCode::TransferInProgress,
    ErrorCode::UnknownToLeader,
    ErrorCode::UpgradePending,
    ErrorCode::WrongCluster,
    ErrorCode::WrongMethod,
];
