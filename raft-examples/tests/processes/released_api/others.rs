//! Uses the public items of `raft_examples::{accounts, output, rebuild}`.

use std::convert::Infallible;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use raft_actor::{OnDisk, Snapshot, StateMachine};
use raft_examples::accounts::{Accounts, Deposit};
use raft_examples::output;
use raft_examples::output::{Lines, LogFilter, LogLevel, LogLevelError, Output};
use raft_examples::rebuild::Rebuild;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{any, future};

fn compile_check_of_accounts<A: AsRef<Path>>() {
    let _: std::io::Result<Accounts> = Accounts::open(any::<A>());
    let _: Arc<AtomicU64> = Accounts::applied(any::<&Accounts>());
    implements!(Accounts: OnDisk + Send + Snapshot + StateMachine + Sync);
}

fn compile_check_of_deposit() {
    let _ = Deposit { account: any::<String>(), amount: any::<u64>() };
    implements!(Deposit: Clone + Debug + DeserializeOwned + Send + Serialize + Sync);
}

fn compile_check_of_lines<A: Display>() {
    Lines::say(any::<&Lines>(), any::<A>());
    let _: Option<LogFilter> = Lines::filter(any::<&Lines>());
    let _: u64 = Lines::dropped(any::<&Lines>());
    implements!(Lines: Clone + Debug + Send + Sync + Write);
}

fn compile_check_of_log_filter() {
    let _: Result<LogLevel, LogLevelError> =
        LogFilter::set(any::<&LogFilter>(), any::<&str>(), any::<Option<Duration>>());
    let _: LogLevel = LogFilter::present(any::<&LogFilter>());
    future::<Infallible>(LogFilter::keep_times(any::<&LogFilter>()));
    implements!(LogFilter: Clone + Debug + Send + Sync);
}

fn compile_check_of_log_level() {
    let _ = LogLevel { level: any::<String>(), usual: any::<String>(), left: any::<Option<Duration>>() };
    implements!(LogLevel: Clone + Debug + Eq + Send + Sync);
}

fn compile_check_of_log_level_error() {
    implements!(LogLevelError: Clone + Eq + Error + Send + Sync);
}

fn compile_check_of_output() {
    let _: Output = Output::stdout();
    let _: Lines = Output::lines(any::<&Output>());
    implements!(Output: Debug + Send + Sync);
}

fn functions_of_output() {
    let _: Output = output::log_to_stderr(any::<&str>());
}

fn compile_check_of_rebuild() {
    let _: Rebuild<'_> = Rebuild {
        programs: any::<&[&str]>(),
        features: any::<&str>(),
        profile: any::<Option<&str>>(),
        purpose: any::<&str>(),
    };
    let _: ExitCode = Rebuild::<'_>::with_tls(any::<&str>());
    let _: ExitCode = Rebuild::<'_>::run(any::<Rebuild<'_>>());
    implements!(Rebuild<'_>: Copy + Debug + Send + Sync);
}
