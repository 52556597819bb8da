//! Uses the public items that 5cf14c36 added to `raft_examples`.

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use raft_actor_bench::bare_http::HttpBench;
use raft_actor_entities::AdminError;
use raft_examples::ctl::Failure;
use raft_examples::kv::http::InvalidRequest;
use raft_examples::kv::store::{Answer, Command, Condition, HistoryLimits, Operation, Query};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::super::{any, take};

fn http_bench_api() {
    implements!(HttpBench: Debug + Parser + Send + Sync);
}

fn failure_api() {
    let _: Failure = Failure::KeepWithoutDirectory;
    let _: Failure = Failure::EmptyBackup { path: any::<PathBuf>() };
    let _: Failure = Failure::NotInBackup { id: any::<u64>(), members: any::<String>() };
    let _: Failure = Failure::RecoveryOfShards;
    let _: Failure = Failure::EntityBackup(any::<Box<AdminError>>());
    let _: Failure = Failure::WrongOptions(any::<&'static str>());
}

fn invalid_request_api() {
    if let InvalidRequest::BadTransaction { detail, .. } = any::<InvalidRequest>() {
        take::<String>(detail)
    }
    if let InvalidRequest::TransactionTooLarge { detail, .. } = any::<InvalidRequest>() {
        take::<String>(detail)
    }
    let _: InvalidRequest = InvalidRequest::TooManyAnswers { maybe_applied: any::<bool>() };
}

fn answer_api() {
    let _: Answer = Answer::HistoryLimits(any::<HistoryLimits>());
    if let Answer::Ending { value, ends_at, .. } = any::<Answer>() {
        take::<(Arc<str>, Duration)>((value, ends_at))
    }
}

fn command_api() {
    let _: Command = Command::LimitHistory(any::<HistoryLimits>());
    let _: Command = Command::Transaction { conditions: any::<Vec<Condition>>(), operations: any::<Vec<Operation>>() };
}

fn condition_api() {
    let _: Arc<str> = any::<Condition>().key;
    let _: Option<Arc<str>> = any::<Condition>().equals;
    let _: Condition = Condition::equals(any::<&str>(), any::<Option<&str>>());
    implements!(Condition: Clone + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn history_limits_api() {
    let _: u64 = any::<HistoryLimits>().changes;
    let _: u64 = any::<HistoryLimits>().bytes;
    let _: Option<Duration> = any::<HistoryLimits>().age;
    implements!(HistoryLimits: Clone + Copy + Debug + DeserializeOwned + Eq + PartialEq + Send + Serialize + Sync);
}

fn operation_api() {
    let _: Operation =
        Operation::Put { key: any::<Arc<str>>(), value: any::<Arc<str>>(), ttl_ms: any::<Option<u64>>() };
    let _: Operation = Operation::Delete { key: any::<Arc<str>>() };
    let _: Operation = Operation::DeletePrefix { prefix: any::<Arc<str>>() };
}

fn query_api() {
    let _: Query = Query::HistoryLimits;
    let _: Query = Query::GetWithEnd { key: any::<String>() };
}
