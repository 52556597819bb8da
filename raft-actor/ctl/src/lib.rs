//! `raftctl`: operates a cluster of `raft-kv` or of any other service, through the HTTP interface of any of its nodes.
//!
//! - [`options`] defines the command line.
//! - `node_client` sends requests to a node and interprets the answers.
//! - `log_level` changes what a node logs.
//! - `init` founds a cluster.
//! - `token` makes tokens, and `credentials` sends them.
//! - `members` computes the next membership from the present one.
//! - `groups` lists the groups of a host, and compares the states of their members.
//! - `can_stop` asks whether a node can be stopped.
//! - `purge` erases deleted data, and `repair` gives all members the state of one.
//! - [`cert`] creates certificates for TLS.
//! - `backup` and `restore` save the state of a cluster to a file, and begin a new cluster with it. `backup_series`
//!   keeps the newest of several.
//! - `shards` and `entity_backup` do all this for a whole cluster of entities, `shard_table` shows its state, and `messages`
//!   what the entities send each other.
//! - `record_events` saves the events of all nodes to a file.
//! - `inspect` and `recover` work on the data directory of a stopped node.
//! - `tables` and `watch_events` print results for people. With `--json`, the program prints the node's answers, one
//!   object per line.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

use std::io::{self, ErrorKind, Write};
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use raft_actor_server::options::Peer;
use serde_json::{Value, json};

mod backup;
mod backup_file;
mod backup_series;
mod can_stop;
mod can_stop_by_status;
pub mod cert;
mod command_line;
mod credentials;
mod entities;
mod entity_backup;
mod errors;
mod file_owner;
mod groups;
mod init;
pub mod inspect;
mod jobs;
pub mod log_level;
mod members;
mod messages;
mod new_cluster_commands;
mod node_client;
pub mod options;
mod progress;
mod purge;
mod record_events;
pub mod recover;
mod repair;
mod restore;
mod shard_table;
mod shards;
mod tables;
pub mod token;
mod unfinished_file;
mod watch_events;
mod without_proof;

use command_line::CommandExtras;
pub use command_line::CommandLine;
use credentials::Credentials;
pub use errors::Failure;
use members::JoiningMember;
use node_client::NodeClient;
use options::Command;
pub use options::RaftCtl;

/// How long to wait before asking for the status again.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait until the leader has heard from a member. A node needs less to notice that a member hangs.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the command of the command line.
///
/// # Errors
/// The reason why the command failed, and what to do about it.
pub fn run(options: &RaftCtl) -> Result<(), Failure> {
    run_with(options, &CommandExtras::default())
}

fn run_with(options: &RaftCtl, extras: &CommandExtras) -> Result<(), Failure> {
    match run_command(options, extras) {
        // The reader has exited, as in `raftctl status | head -1`. The command itself has succeeded.
        Err(Failure::Output(error)) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

fn run_command(options: &RaftCtl, extras: &CommandExtras) -> Result<(), Failure> {
    let out = Printer { json: options.json };
    match &options.command {
        Command::Token(options) => token::create(out, options),
        Command::Cert(cert) => cert::create(cert, out),
        Command::Restore(options) => restore::restore(out, options, &extras.indexes),
        Command::Inspect(inspecting) => inspect::run(inspecting, out),
        Command::Recover(recovering) => recover::run(recovering, out),
        _ => ask_node(options, extras, out),
    }
}

/// Runs a command that needs a node.
fn ask_node(
    options: &RaftCtl,
    CommandExtras {
        backup,
        majority,
        added_command,
        group,
        upload,
        messages,
        jobs,
        entities,
        locate,
        moving,
        repair,
        ..
    }: &CommandExtras,
    out: Printer,
) -> Result<(), Failure> {
    let node = NodeClient::new(&options.node, options.timeout, Credentials::from_options(options)?)?.for_group(*group);
    if let Some(run) = added_command {
        return run(&node, out);
    }
    if let Some(options) = messages {
        return messages::run(&node, out, options);
    }
    if let Some(options) = jobs {
        return jobs::run(&node, out, options);
    }
    if let Some(options) = entities {
        return entities::list(&node, out, options);
    }
    if let Some(key) = locate {
        return shards::locate(&node, out, key);
    }
    if let Some(options) = moving {
        return shards::move_shard(&node, out, options);
    }
    if let Some(options) = repair {
        return repair::run(&node, out, options);
    }
    if let Some(file) = upload {
        return entity_backup::upload(&node, out, file);
    }
    if let Some(id) = majority.can_stop {
        return can_stop::can_stop(&node, out, id);
    }
    match &options.command {
        Command::Status => {
            let status = node.status()?;
            out.print(|| tables::format_status(&status), [status.clone()])
        }
        Command::Members => {
            let (status, is_latest) = node.latest_status_if_any()?;
            let (members, waiting) = (members::members_in_status(&status), members::joining_nodes(&status));
            let text =
                || tables::format_members(&status, &members, is_latest) + &tables::format_joining(&waiting, node.url());
            let objects = members.iter().map(|member| member.json(is_latest));
            out.print(text, objects.chain(waiting.iter().map(JoiningMember::json)))
        }
        Command::Add { peer, learner } if shards::exist(&node)? => {
            shards::add_host(&node, out, peer, *learner, majority.is_forced)
        }
        Command::Remove { id } if shards::exist(&node)? => shards::remove_host(&node, out, *id, majority.is_forced),
        Command::Add { peer, learner } => add_member(&node, out, peer, *learner, majority.is_forced),
        Command::Remove { id } => {
            let (_, answer) =
                change_membership(&node, majority.is_forced, |status| members::remove_request(status, *id))?;
            out.print(|| format_membership(&answer), [answer.clone()])
        }
        Command::Transfer { id } => {
            let answer = node.post("/raft/transfer", &json!({ "to": id }))?;
            let what =
                answer["shard"].as_u64().map_or(format!("(term {})", answer["term"]), |shard| format!("shard {shard}"));
            out.print(|| format!("node {} leads {what}", answer["leader_id"]), [answer.clone()])
        }
        Command::Snapshot => {
            let answer = node.post("/raft/snapshot", &Value::Null)?;
            let text = match answer["groups"].as_u64() {
                Some(groups @ 2..) => format!("there is a snapshot of each of the {groups} groups of this host"),
                Some(_) | None => format!("there is a snapshot of everything through entry {}", answer["index"]),
            };
            out.print(|| text, [answer])
        }
        Command::Watch { only } => watch_events::watch(&node, out, only),
        Command::LogLevel(options) => log_level::log_level(&node, out, options),
        Command::Record(recording) => record_events::record(node, out, recording),
        Command::Backup(options) => backup::backup(&node, out, options, backup),
        Command::Token(_) | Command::Cert(_) | Command::Restore(_) | Command::Inspect(_) | Command::Recover(_) => {
            unreachable!("they need no node")
        }
    }
}

/// Adds a node. If the node already is a member, reports that, because people try to add a node again if it does not
/// work. If the disk of a member was replaced, removes the member first: its number belongs to the old disk.
fn add_member(node: &NodeClient, out: Printer, peer: &Peer, learner: bool, is_forced: bool) -> Result<(), Failure> {
    let add = || match change_membership(node, is_forced, |status| members::add_request(status, peer, learner)) {
        Err(Failure::Refused { error, detail }) if error == "timeout" => {
            Err(Failure::NotAddedYet { id: peer.id, detail })
        }
        outcome => outcome,
    };
    let replace =
        || change_membership(node, is_forced, |status| members::remove_request(status, peer.id)).and_then(|_| add());
    let contact = probe_member(&leader_or(node)?, peer.id)?;
    let (before, mut answer) = if contact == ProbeResult::OtherDisk { replace() } else { add() }?;
    let is_new = !members::has_member(&before, peer, learner);
    if !is_new && contact == ProbeResult::Nothing {
        return Err(Failure::MemberIsSilent { id: peer.id });
    }
    let unchecked = || {
        errors::incomplete(format!(
            "node {} is a member, but only the leader knows whether it answers. Ask that one with --node",
            peer.id
        ))
    };
    if !is_new && contact == ProbeResult::Unknown {
        return Err(unchecked());
    }
    // A promotion shows that the disk votes. A new address of a voter does not.
    if is_new && !learner && members::has_voter(&before, peer.id) {
        match probe_member(&leader_or(node)?, peer.id)? {
            ProbeResult::Member => {}
            ProbeResult::OtherDisk => (_, answer) = replace()?,
            ProbeResult::Nothing => return Err(Failure::MovedMemberIsSilent { id: peer.id }),
            ProbeResult::Unknown => return Err(unchecked()),
        }
    }
    answer["changed"] = is_new.into();
    let sentence = || {
        if is_new {
            return format_membership(&answer);
        }
        let Peer { id, address } = peer;
        let role = if learner { "learner" } else { "voter" };
        format!(
            "nothing was changed: node {id} is a {role} at {address} already. If it does not work, its log says why"
        )
    };
    out.print(sentence, [answer.clone()])
}

/// Returns a client for the leader of the node's group, or for that node if the leader cannot be reached from here.
fn leader_or(node: &NodeClient) -> Result<NodeClient, Failure> {
    let mut status = node.status()?;
    let leader = shards::client_of(node, &[status["leader_id"].take()]);
    Ok(leader.map_or_else(|_| node.clone(), |leader| leader.for_group(status["group"].as_u64())))
}

/// Which node, if any, answers under the id of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProbeResult {
    /// The member itself answers, as far as the queried node knows. Also used if there is no such member.
    Member,
    /// A node with the same id but another disk answers, and waits to be added. The member is gone.
    OtherDisk,
    /// No node answers the leader under this id.
    Nothing,
    /// The queried node is a follower, so it does not know.
    Unknown,
}

/// Finds out which node answers under the member id `id`. If none does, waits a moment for one. Only the leader knows
/// whether a member answers.
fn probe_member(node: &NodeClient, id: u64) -> Result<ProbeResult, Failure> {
    let begun = Instant::now();
    let timeout = CONTACT_TIMEOUT.min(node.time_left());
    loop {
        let status = node.status()?;
        if members::has_other_disk(&status, id) {
            return Ok(ProbeResult::OtherDisk);
        }
        let is_over = begun.elapsed() >= timeout;
        let is_other_voter = members::has_voter(&status, id) && status["leader_id"] != id && status["node_id"] != id;
        match members::is_in_contact(&status, id, begun.elapsed()) {
            Some(true) => return Ok(ProbeResult::Member),
            Some(false) if is_over => return Ok(ProbeResult::Nothing),
            None if is_over && members::uncounted_reason(&status, id).is_some() => return Ok(ProbeResult::Nothing),
            // Any node hears of a new disk, but that takes a moment.
            None if is_over || !is_other_voter => {
                let is_other = status["addresses"][id.to_string()].is_string()
                    && status["leader_id"] != id
                    && status["node_id"] != id;
                // A group is quiescent only while the hosts of its members show that they are alive.
                let is_known = !is_other || status["role"] == "leader" || status["rests"] == true;
                return Ok(if is_known { ProbeResult::Member } else { ProbeResult::Unknown });
            }
            Some(false) | None => thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Applies a change to the present membership. If another change is in progress or was made meanwhile, waits and tries
/// again. Returns the status before the change, and the answer.
fn change_membership(
    node: &NodeClient,
    is_forced: bool,
    next: impl Fn(&Value) -> Result<Value, Failure>,
) -> Result<(Value, Value), Failure> {
    let is_anothers = |failure: &Failure| match failure {
        Failure::Refused { error, .. } => error == "outdated" || error == "change_in_progress",
        _ => false,
    };
    loop {
        let before = node.latest_status()?;
        let mut body = next(&before)?;
        if is_forced {
            body["force"] = true.into();
        }
        match node.post("/raft/membership", &body) {
            // Try again only if there is enough time to wait and to ask for the status again.
            Err(failure) if is_anothers(&failure) && node.time_left() > 2 * POLL_INTERVAL => {
                thread::sleep(POLL_INTERVAL);
            }
            answer => return Ok((before, answer?)),
        }
    }
}

fn format_membership(answer: &Value) -> String {
    let list = |field: &str| tables::format_ids(&answer[field]).unwrap_or_else(|| "none".to_owned());
    format!("voters {}, learners {} (committed as entry {})", list("voters"), list("learners"), answer["index"])
}

/// Prints results as text for people, or as one JSON object per line.
#[derive(Debug, Clone, Copy)]
struct Printer {
    json: bool,
}

impl Printer {
    fn print(self, text: impl FnOnce() -> String, objects: impl IntoIterator<Item = Value>) -> Result<(), Failure> {
        let mut out = io::stdout().lock();
        let lines = || {
            if self.json {
                objects.into_iter().try_for_each(|object| writeln!(out, "{object}"))?;
            } else {
                writeln!(out, "{}", text())?;
            }
            out.flush()
        };
        lines().map_err(Failure::Output)
    }
}

/// The version of the program, and its commit if that is known: `0.1.2 (4f2a9c1e)`.
const VERSION: &str = env!("VERSION_AND_COMMIT");

/// Runs the program `raftctl`.
pub fn main() -> ExitCode {
    let command_line = CommandLine::parse();
    #[cfg(not(feature = "tls"))]
    if command_line.options.needs_tls() {
        let _ =
            writeln!(std::io::stderr(), "raftctl: this program was built without TLS; install it with --features tls");
        return ExitCode::FAILURE;
    }
    match command_line.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // Ignore a failure to write, because the exit code still reports the error. `eprintln!` would panic.
            let _ = writeln!(std::io::stderr(), "raftctl: {failure}");
            ExitCode::from(failure.exit_code())
        }
    }
}
