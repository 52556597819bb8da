//! The door between the generic builder and the rest of the server. An `async fn` is compiled in the crate that polls it, so these
//! functions return boxed futures.

use std::io::{Write, stderr, stdout};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, LocalBoxFuture};

use crate::application::Application;
use crate::config::ValidatedConfig;
use crate::failure::Failure;
use crate::options::Command;
use crate::options::name_clashes::note_of_prefixes;
use crate::output::{LineSender, log_to_stderr};
use crate::{dev, node};

/// How long the program waits for `spawn_blocking` after the node has stopped. A worker's call may never return.
const BLOCKING_TASKS_WAIT: Duration = Duration::from_millis(500);

pub(crate) fn block_on(program: LocalBoxFuture<'_, ExitCode>) -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => Arc::new(runtime),
        Err(error) => {
            let _ = writeln!(stderr(), "cannot start the runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let program = async {
        // The program's tasks, and the routes on its own port, run on this thread.
        raft_actor::internal::gather_requests();
        program.await
    };
    let code = actix_rt::System::with_tokio_rt(|| runtime.clone()).block_on(program);
    if let Some(runtime) = Arc::into_inner(runtime) {
        runtime.shutdown_timeout(BLOCKING_TASKS_WAIT);
    }
    code
}

/// Runs or checks the command, and prints its failure.
pub(crate) fn run_program(
    config: ValidatedConfig,
    mut application: Application,
    log_target: &str,
) -> BoxFuture<'_, ExitCode> {
    Box::pin(async move {
        let name = application.program.name;
        application.renamed_options.clone_from(&config.renamed);
        let note = note_of_prefixes(&config.renamed).map(|note| format!("\n{note}")).unwrap_or_default();
        if config.is_check() {
            let _warnings = log_to_stderr("warn");
            // Ignore a failure to write: the reader has exited, as with `| head -1`.
            let (_, code) = match check(&config, &application) {
                Ok(()) => (writeln!(stdout(), "{}", config.overview()), ExitCode::SUCCESS),
                Err(failure) => {
                    let message = failure.printable(failure.to_string());
                    (writeln!(stderr(), "{name}: {message}{note}"), ExitCode::from(failure.exit_code()))
                }
            };
            return code;
        }
        let log = log_to_stderr(&default_filter(matches!(config.command, Command::Dev(_)), log_target));
        let (data_dir, fresh_start) = match &config.command {
            Command::Node(options) => (options.data_dir.clone(), None),
            Command::Dev(options) => {
                (options.data_dir.clone(), Some(dev::fresh_start::advice(&application, &options.data_dir)))
            }
        };
        match run(config, application, Some(log.lines())).await {
            Ok(()) => ExitCode::SUCCESS,
            Err(failure) => {
                let message = match fresh_start {
                    Some(advice) => failure.last_message_of_dev(&advice),
                    None => failure.last_message_of_node(&data_dir),
                };
                log.lines().push_line(format_args!("{name}: {}{note}", failure.printable(message)));
                ExitCode::from(failure.exit_code())
            }
        }
    })
}

/// Returns what is logged without `RUST_LOG`. Both commands log the lines of the program, and those of actix-web's `Logger` if it
/// uses that. `dev` prints the important events itself, so the library logs only warnings. `node` also logs its role, which members
/// it waits for, and what administrators do.
pub(crate) fn default_filter(is_dev: bool, log_target: &str) -> String {
    let library = if is_dev { "" } else { ",raft_actor=info,raft_transport::tls=info" };
    format!("warn{library},{log_target}=info,actix_web::middleware::logger=info")
}

/// Runs the command until the process is asked to stop.
pub(crate) fn run(
    config: ValidatedConfig,
    mut application: Application,
    log: Option<LineSender>,
) -> BoxFuture<'static, Result<(), Failure>> {
    Box::pin(async move {
        // Only now, so that a program can set a logger of its own at any time before.
        if let Some(filter) = log.as_ref().and_then(LineSender::filter) {
            filter.cover_log_crate();
        }
        if let Some(note) = note_of_prefixes(&config.renamed) {
            crate::log::info!("{note}");
        }
        application.renamed_options = config.renamed;
        match config.command {
            Command::Node(options) => {
                node::run(Arc::new(application.restricted_by(options.builds)), options, log).await
            }
            Command::Dev(options) => dev::run(Arc::new(application), options, log).await,
        }
    })
}

pub(crate) fn check(config: &ValidatedConfig, application: &Application) -> Result<(), Failure> {
    match &config.command {
        Command::Dev(options) => dev::check(application, options),
        Command::Node(options) => node::check(application, options),
    }
}
