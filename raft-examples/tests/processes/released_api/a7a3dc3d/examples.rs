//! Uses the public items that a7a3dc3d added to `raft_examples`.

use std::convert::Infallible;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::path::PathBuf;
use std::sync::Arc;

use actix::Message;
use raft_actor::StateMachine;
use raft_actor::collections::FeedPage;
use raft_actor::consensus::LogIndex;
use raft_actor::messages::HandlesQuery;
use raft_examples::bench;
use raft_examples::bench::large_state::StateBench;
use raft_examples::bench::options::RaftBench;
use raft_examples::bench::waiters_and_timers::ActorsBench;
use raft_examples::bench::{BenchError, large_state, waiters_and_timers};
use raft_examples::ctl::{CommandLine, Failure, RaftCtl};
use raft_examples::kv::access::{AccessError, ReloadableAccessList};
use raft_examples::kv::config::{ConfigError, ValidatedConfig};
use raft_examples::kv::http::InvalidRequest;
use raft_examples::kv::options::{AccessOptions, OptionsError};
use raft_examples::kv::store::{Answer, Change, Command, Item, Listing, Query, Store, Watch};
use raft_examples::kv::{http, store};
use raft_examples::output::{LineSender, LogFilter, LogLevel};
use raft_transport::tls::TlsError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, local_future};

fn state_bench_api() {
    let _: Vec<u32> = any::<StateBench>().keys;
    let _: u32 = any::<StateBench>().payload;
    let _: Option<PathBuf> = any::<StateBench>().data_dir;
    let _: bool = any::<StateBench>().json;
    implements!(StateBench: Clone + Debug + Send + Sync);
}

fn actors_bench_api() {
    let _: Vec<u64> = any::<ActorsBench>().clients;
    let _: u64 = any::<ActorsBench>().waiters;
    let _: u64 = any::<ActorsBench>().timers;
    let _: u64 = any::<ActorsBench>().run_ms;
    let _: u64 = any::<ActorsBench>().repeat;
    let _: bool = any::<ActorsBench>().json;
    implements!(ActorsBench: Clone + Debug + Send + Sync);
}

fn command_line_api() {
    let _: RaftCtl = any::<CommandLine>().options;
    let _: CommandLine = CommandLine::parse();
    let _: Result<(), Failure> = CommandLine::run(any::<&CommandLine>());
    implements!(CommandLine: Debug + Send + Sync);
}

fn failure_api() {
    let _ = Failure::Tls { url: any::<String>(), reason: any::<String>() };
    let _ = Failure::Unencrypted { url: any::<String>() };
    let _ = Failure::TlsFile(any::<TlsError>());
    let _: u8 = Failure::exit_code(any::<&Failure>());
}

fn reloadable_access_list_api() {
    local_future::<Infallible>(ReloadableAccessList::reload_on_change(any::<Arc<ReloadableAccessList>>()));
}

fn validated_config_api() {
    let _: Result<ValidatedConfig, ConfigError> = ValidatedConfig::from_args_and_env();
}

fn kv_failure_api() {
    let _: u8 = raft_examples::kv::failure::Failure::exit_code(any::<&raft_examples::kv::failure::Failure>());
}

fn invalid_request_api() {
    let _ = InvalidRequest::UnknownHost { host: any::<String>() };
    let _ = InvalidRequest::BadPrecondition { header: any::<String>() };
    let _ = InvalidRequest::KeyExists;
    let _ = InvalidRequest::TooManyBodies;
    let _ = InvalidRequest::CannotFound { detail: any::<String>() };
    implements!(InvalidRequest: actix_web::ResponseError);
}

fn access_options_api() {
    let _: Result<Option<Arc<ReloadableAccessList>>, AccessError> =
        AccessOptions::load_access_list(any::<&AccessOptions>());
}

fn options_error_api() {
    let _ = OptionsError::TlsModeWithoutFiles;
}

fn answer_api() {
    let _ = Answer::Value(any::<Option<Arc<str>>>());
    let _ = Answer::Listing(any::<Listing>());
    let _ = Answer::Changes(any::<FeedPage<Change>>());
    let _ = Answer::Now(any::<LogIndex>(), any::<bool>());
    implements!(Answer: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn change_api() {
    let _: Arc<str> = any::<Change>().key;
    let _: Option<Arc<str>> = any::<Change>().value;
    let _: bool = any::<Change>().expired;
    implements!(Change: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn command_api() {
    let _ = Command::Put { key: any::<Arc<str>>(), value: any::<Arc<str>>(), ttl_ms: any::<Option<u64>>() };
    let _ = Command::Delete { key: any::<Arc<str>>() };
    let _ = Command::CompareAndSwap {
        key: any::<Arc<str>>(),
        expect: any::<Option<Arc<str>>>(),
        value: any::<Arc<str>>(),
        ttl_ms: any::<Option<u64>>(),
    };
    let _ = Command::Expire;
    implements!(Command: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn item_api() {
    let _: Arc<str> = any::<Item>().key;
    let _: Arc<str> = any::<Item>().value;
    implements!(Item: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn listing_api() {
    let _: LogIndex = any::<Listing>().index;
    let _: Vec<Item> = any::<Listing>().items;
    let _: bool = any::<Listing>().more;
    implements!(Listing: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn query_api() {
    let _ = Query::Get { key: any::<String>() };
    let _ = Query::List { prefix: any::<String>(), after: any::<Option<String>>(), limit: any::<usize>() };
    let _ = Query::Watch(any::<Watch>());
    let _ = Query::Now;
    implements!(Query: Clone + Debug + DeserializeOwned + Eq + Send + Serialize + Sync);
}

fn store_api() {
    implements!(Store: Clone + Debug + Default + DeserializeOwned + Eq + Send + Serialize + Sync);
    implements!(Store: HandlesQuery<Watch> + StateMachine<Command = Command, Query = Query, Answer = Answer>);
}

fn watch_api() {
    let _ = Watch { prefix: any::<String>(), after: any::<LogIndex>() };
    implements!(Watch: Clone + Debug + DeserializeOwned + Eq + Message + Send + Serialize + Sync);
}

fn line_sender_api<A: Display>() {
    LineSender::push_line(any::<&LineSender>(), any::<A>());
}

fn log_filter_api() {
    let _: LogLevel = LogFilter::current_level(any::<&LogFilter>());
    local_future::<Infallible>(LogFilter::expire_temporary_levels(any::<&LogFilter>()));
}

fn functions_of_large_state() {
    local_future::<Result<(), Box<dyn Error>>>(large_state::run(any::<StateBench>()));
}

fn functions_of_bench() {
    local_future::<Result<(), BenchError>>(bench::run_with_group_threads(any::<RaftBench>(), any::<usize>()));
}

fn functions_of_waiters_and_timers() {
    local_future::<Result<(), Box<dyn Error>>>(waiters_and_timers::run(any::<ActorsBench>()));
}

fn functions_of_http() {
    http::store_routes(any::<&mut actix_web::web::ServiceConfig>());
}

fn functions_of_store() {
    let _: u32 = store::VERSION;
}
