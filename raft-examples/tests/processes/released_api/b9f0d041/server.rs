//! Uses the public items that b9f0d041 added to `raft_actor_server`.

use std::fmt::{Debug, Display};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_actor::StateMachine;
use raft_actor::handle::Metrics;
use raft_actor_server::access::AccessListError;
use raft_actor_server::data_dir::{PENDING_RESTORE_FILE, PROGRAM_FILE, ProgramRecord, STATE_DIRECTORY};
use raft_actor_server::failure::Failure;
use raft_actor_server::http::answers::{AnswerBudget, Claim, Counted, PIECE_BYTES, Share, UNCOUNTED_BYTES};
use raft_actor_server::http::{operator_routes, retry_if_unavailable, wrong_method};
use raft_actor_server::input::{
    parse_time, parse_time_within, read_text_file, strip_byte_order_mark, with_path_parsers,
};
use raft_actor_server::options::commands_version;
use raft_actor_server::output::{LogLevelError, restrict_stdout};
use raft_actor_server::signals::{Request, Signals};
use raft_actor_server::{BoxError, RunningNode, Server};

use super::super::{any, future, take};

fn access_list_error_api() {
    implements!(AccessListError: Debug + Display + PartialEq);
}

fn constants_api() {
    let _: &str = PENDING_RESTORE_FILE;
    let _: &str = PROGRAM_FILE;
    let _: &str = STATE_DIRECTORY;
    let _: usize = PIECE_BYTES;
    let _: usize = UNCOUNTED_BYTES;
}

fn program_record_api() {
    let _: Option<String> = any::<ProgramRecord>().name;
    let _: bool = any::<ProgramRecord>().has_port;
    let _: bool = any::<ProgramRecord>().has_entities;
    let _: ProgramRecord = ProgramRecord { name: any(), has_port: any(), has_entities: any() };
    let _: ProgramRecord = ProgramRecord::parse(any::<&str>());
    let _: ProgramRecord = ProgramRecord::read(any::<&Path>());
    let _: std::io::Result<()> = ProgramRecord::write(any::<&ProgramRecord>(), any::<&Path>());
    implements!(ProgramRecord: Clone + Debug + Default + Eq + PartialEq + Send + Sync);
}

fn failure_api() {
    if let Failure::OtherProgram { path, owner, record, .. } = any::<Failure>() {
        take::<(PathBuf, String, PathBuf)>((path, owner, record))
    }
    if let Failure::Restore { path, reason, .. } = any::<Failure>() {
        take::<(PathBuf, String)>((path, reason))
    }
    if let Failure::Machine { id, source, .. } = any::<Failure>() {
        take::<(u64, BoxError)>((id, source))
    }
    if let Failure::Task { id, reason, .. } = any::<Failure>() {
        take::<(u64, String)>((id, reason))
    }
}

fn answer_budget_api() {
    let _: AnswerBudget = AnswerBudget::of(any::<&actix_web::HttpRequest>());
    let _: bool = AnswerBudget::has_room(any::<&AnswerBudget>(), any::<Share>(), any::<usize>());
    let _: Option<Claim> =
        AnswerBudget::try_claim(any::<&AnswerBudget>(), any::<Share>(), any::<usize>(), any::<Option<Claim>>());
    future::<Claim>(AnswerBudget::claim(any::<&AnswerBudget>(), any::<Share>(), any::<usize>()));
    future::<tokio::sync::OwnedSemaphorePermit>(AnswerBudget::watch_turn(any::<&AnswerBudget>()));
    let _: Counted = AnswerBudget::open_watch(any::<&AnswerBudget>());
    let _: u64 = AnswerBudget::waiting_bytes(any::<&AnswerBudget>());
    AnswerBudget::add_metrics(any::<&AnswerBudget>(), any::<&mut Metrics>());
    implements!(AnswerBudget: Clone + Default + Send + Sync);
}

fn claim_api() {
    implements!(Claim: Send + Sync);
}

fn counted_api() {
    implements!(Counted: Send + Sync);
}

fn share_api() {
    let _: Share = Share::Values;
    let _: Share = Share::Listings;
    let _: Share = Share::Watches;
    let _: Share = Share::Others;
    let (Share::Values { .. } | Share::Listings { .. } | Share::Watches { .. } | Share::Others { .. }) = any::<Share>();
    implements!(Share: Clone + Copy + Debug + Send + Sync);
}

fn retry_if_unavailable_api() {
    let _: actix_web::HttpResponse = retry_if_unavailable(any::<actix_web::HttpResponse>());
}

fn operator_routes_api<S: StateMachine>() {
    operator_routes::<S>(any::<&mut actix_web::web::ServiceConfig>());
}

fn wrong_method_api() {
    future::<actix_web::HttpResponse>(wrong_method(any::<&'static str>()));
}

fn with_path_parsers_api() {
    let _: clap::Command = with_path_parsers(any::<clap::Command>());
}

fn read_text_file_api() {
    let _: std::io::Result<String> = read_text_file(any::<&Path>());
}

fn strip_byte_order_mark_api() {
    let _: &[u8] = strip_byte_order_mark(any::<&[u8]>());
}

fn parse_time_api() {
    let _: Result<Duration, String> = parse_time(any::<&str>());
}

fn parse_time_within_api() {
    let _: Result<Duration, String> = parse_time_within(any::<&str>(), any::<&str>(), any::<&str>());
}

fn commands_version_api() {
    let _: clap::Arg = commands_version();
}

fn log_level_error_api() {
    implements!(LogLevelError: Debug + Display + PartialEq);
}

fn restrict_stdout_api() {
    let _: Option<File> = restrict_stdout();
}

fn server_api<S: 'static, O: clap::Args + Send + Sync + 'static, A1: Fn(&str, &str) -> bool + Send + Sync + 'static>() {
    let _: Server<S, O> = Server::<S, O>::retry_headers(any::<Server<S, O>>(), any::<A1>());
}

fn server_serve_http_api<S: 'static, O: clap::Args + Send + Sync + 'static>() {
    let _: Server<S, O> = any::<Server<S, O>>().serve_http(|_: RunningNode<S, O>| any::<axum::Router>());
}

fn signals_api() {
    let _: std::io::Result<Signals> = Signals::new();
    let _: Signals = Signals::stopping_with_terminal(any::<Signals>());
    future::<Request>(Signals::next(any::<&mut Signals>()));
    future::<()>(Signals::stop(any::<&mut Signals>()));
    implements!(Signals: Send + Sync);
}
