//! `raftctl restore`: begins a new cluster with a backup.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use clap::Args;
use raft_actor::LogIndex;
use raft_actor::backup::{self, BackupError, BackupFile, BackupInfo, NewCluster, RestoreReport};
use raft_actor::internal::ErrorCode;
use raft_actor_entities::BackupSummary;
use raft_actor_server::http::bodies::RestoreAnswer;
use raft_actor_server::internal::ProgramRecord;
use raft_transport::tcp::{AddressError, NodeAddress};
use serde_json::json;

use super::backup_file::CheckedBackup;
use super::command_line::CommandLine;
use super::entity_backup::{EntityBackup, MIRROR_WARNING, describe};
use super::errors::{Failure, file_error};
use super::file_owner::run_preserving_owner;
use super::new_cluster_commands::{COPY_ADVICE, COPY_OPTION, NewClusterPlan, guess_http_address};
use super::node_client::NodeClient;
use super::printer::{Printer, warn};
use super::progress::ProgressLine;
use super::user_text::printable;
use super::{backup_file, tables};

const EXAMPLE: &str = "\
Example, on the machine of node 1, after all nodes of the old cluster were stopped:
  raftctl restore shop-monday.backup --data-dir /var/lib/shop-new
Restore on one node only: each restore begins a cluster of its own. The command prints how to start the node, and how the
others join it with empty directories. Indexes and terms continue above all that the old cluster has used.

A backup of entities can also go into a new cluster that runs already, with any number of hosts:
  raftctl --node http://127.0.0.1:8101 init
  raftctl --node http://127.0.0.1:8101 restore bank-monday.backup";

const INDEXES_USED_AGAIN: &str = "\
The indexes of later writes are used again, so the cluster cannot refuse a watch that resumes from one of them.
Let every client that watches list the keys again.";

/// Options of `raftctl restore`.
#[derive(Debug, Clone, Args)]
#[command(after_help = EXAMPLE)]
pub(crate) struct RestoreOptions {
    /// The file that raftctl backup has made; - reads it from standard input
    pub(crate) file: PathBuf,
    /// Directory for the data of the new cluster's first node; empty or absent. Only a backup of entities can do without
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Number of this node
    #[arg(long, requires = "data_dir", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) id: u64,
    /// Name of the new cluster. By default, it keeps its name. Under another name it is a copy, and the printed commands pause its jobs
    #[arg(long, requires = "data_dir", value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Address where the node will listen for other nodes (--listen). By default, the one that it had when the backup was
    /// made
    #[arg(long, requires = "data_dir", value_name = "HOST:PORT", value_parser = parse_address)]
    pub(crate) address: Option<String>,
    /// Continue with the index after the backup's last entry. Those of later writes are then used again. By default, the
    /// clock chooses an index above all earlier ones
    #[arg(long, requires = "data_dir", conflicts_with = "above")]
    keep_indexes: bool,
    /// Continue above this index at least, also if the clock is wrong
    #[arg(long, requires = "data_dir", value_name = "INDEX")]
    above: Option<u64>,
}

fn parse_address(text: &str) -> Result<String, String> {
    let _: NodeAddress = text.trim().parse().map_err(|error: AddressError| error.to_string())?;
    Ok(text.trim().to_owned())
}

/// What a restore has put into a data directory.
enum Restored {
    Group(Box<(BackupInfo, RestoreReport)>),
    Entities(BackupSummary),
}

pub(super) fn restore(out: Printer, options: &RestoreOptions, data_dir: &Path) -> Result<(), Failure> {
    let (restored, note) =
        run_preserving_owner(data_dir, || match backup_file::open(&options.file, Some(data_dir), out)? {
            CheckedBackup::Group(backup) => Ok(Restored::Group(Box::new(restore_group(*backup, options, data_dir)?))),
            CheckedBackup::Entities(_) if options.keep_indexes || options.above.is_some() => {
                Err(Failure::WrongOptions(
                    "the clock chooses the indexes of restored entities; leave out --keep-indexes and --above",
                ))
            }
            CheckedBackup::Entities(backup) => backup.leave_in(data_dir).map(Restored::Entities),
        })?;
    match restored {
        Restored::Group(group) => report(out, options, data_dir, *group, note),
        Restored::Entities(summary) => print_next_steps(out, options, data_dir, &summary, &note),
    }
}

fn program_of(info: &BackupInfo) -> ProgramRecord {
    ProgramRecord::parse(info.program.as_deref().unwrap_or_default())
}

fn restore_group(
    backup: BackupFile,
    options: &RestoreOptions,
    data_dir: &Path,
) -> Result<(BackupInfo, RestoreReport), Failure> {
    let mut cluster = NewCluster::of(options.id);
    if let Some(above) = options.above {
        cluster = cluster.above(LogIndex::new(above));
    }
    if let Some(name) = &options.cluster {
        cluster = cluster.name(name);
    }
    if let Some(address) = &options.address {
        cluster = cluster.address(address);
    }
    let cluster = if options.keep_indexes { cluster.keep_indexes() } else { cluster.at(SystemTime::now()) };
    let info = backup.info().clone();
    let restored = match backup::restore(&[backup], data_dir, &cluster) {
        Err(BackupError::NoAddress { node }) if !info.configuration.addresses.is_empty() => {
            let members = tables::format_id_set(info.configuration.addresses.keys());
            return Err(Failure::NotInBackup { id: node.get(), members });
        }
        restored => restored?,
    };
    program_of(&info).write(data_dir).map_err(file_error("name the program in", data_dir))?;
    Ok((info, restored))
}

fn report(
    out: Printer,
    options: &RestoreOptions,
    data_dir: &Path,
    (info, restored): (BackupInfo, RestoreReport),
    note: String,
) -> Result<(), Failure> {
    let note = if info.may_be_old { format!("{}\n{note}", super::backup::MAY_BE_OLD) } else { note };
    let note = if options.keep_indexes { format!("{INDEXES_USED_AGAIN}\n{note}") } else { note };
    let others: Vec<(u64, &str)> = missing_members(&info, &restored);
    let object = json!({ "data_dir": data_dir, "cluster": restored.cluster, "node_id": restored.node,
        "address": restored.address, "index": info.position.index, "continues_above": restored.continues_above,
        "may_be_old": info.may_be_old,
        "others": others.iter().map(|(id, address)| json!({ "id": id, "address": address })).collect::<Vec<_>>() });
    out.print(|| next_steps(data_dir, &info, &restored, &others, &note), [object])
}

/// Returns the members of the old cluster that the new one does not have yet.
fn missing_members<'a>(info: &'a BackupInfo, restored: &RestoreReport) -> Vec<(u64, &'a str)> {
    let others = info.configuration.addresses.iter().filter(|(id, _)| **id != restored.node);
    others.map(|(id, address)| (id.get(), address.as_str())).collect()
}

/// Returns what was done, and the commands that come next.
fn next_steps(
    data_dir: &Path,
    info: &BackupInfo,
    restored: &RestoreReport,
    others: &[(u64, &str)],
    note: &str,
) -> String {
    let RestoreReport { cluster, node, address, continues_above, .. } = restored;
    let index = info.position.index;
    let program = info.program.as_deref().unwrap_or_default();
    let is_copy = *cluster != info.cluster;
    let beginning = NewClusterPlan { program, cluster, node: node.get(), address, data_dir, others, is_copy };
    let warning = if is_copy { warn_of_old_address(info, address) } else { String::new() };
    format!(
        "{} has the state of cluster {:?} after entry {index}, as a new cluster with node {node} alone.\n\
         Its indexes continue above {continues_above}.\n\
         Restore on one node only: a second restore would begin a second cluster.\n{note}{warning}{}",
        printable(data_dir.display()),
        info.cluster,
        beginning.commands()
    )
}

/// Returns a line of warning if a node of the old cluster had this address.
fn warn_of_old_address(info: &BackupInfo, address: &str) -> String {
    let Some((node, _)) = info.configuration.addresses.iter().find(|(_, old)| old.as_str() == address) else {
        return String::new();
    };
    let address = printable(address);
    format!(
        "Warning: {address} is the address of node {node} in the old cluster. If that cluster still runs, the copy could take that node's \
         ports and its clients. Restore again into another directory, with a free address such as --address 127.0.0.1:7199.\n"
    )
}

/// Says how a cluster begins with a backup that was [left in a directory](EntityBackup::leave_in).
fn print_next_steps(
    out: Printer,
    options: &RestoreOptions,
    data_dir: &Path,
    summary: &BackupSummary,
    note: &str,
) -> Result<(), Failure> {
    let (contents, mut object) = describe(data_dir, summary);
    object["file"] = json!(options.file);
    object["data_dir"] = json!(data_dir);
    let cluster = options.cluster.as_ref().unwrap_or(&summary.cluster);
    let address = options.address.as_deref().unwrap_or("HOST:PORT");
    let http = guess_http_address(address);
    let is_copy = options.cluster.as_ref().is_some_and(|name| *name != summary.cluster);
    let pause = if is_copy { COPY_OPTION } else { "" };
    let start = CommandLine::program("PROGRAM").fixed("node").option("--id", options.id).option("--cluster", cluster);
    let start = start.path("--data-dir", data_dir).option("--listen", address).option("--http", &http);
    let join = CommandLine::default().fixed("--join").fixed(pause);
    let add = CommandLine::add_through(&format!("http://{http}"), "ID", "HOST:PORT");
    let last_advice = if is_copy {
        format!("{COPY_ADVICE}\nA backup of entities names no hosts, so choose addresses that no old host uses.")
    } else {
        "Do not start hosts with their old directories: they would continue the old cluster.".to_owned()
    };
    let text = format!(
        "{contents}.\n{note}{MIRROR_WARNING}\n\
         Start one host on it, with your program and your other options. It founds a new cluster, and restores all shards:\n  \
         {start} {join}\n\
         Start each other host with {join} and an empty directory, and add it. Do not run raftctl init:\n  \
         {add}\n\
         For an embedded node, leave out the word node, and add its scope to the URL.\n\
         If one host cannot hold all entities, found an empty cluster instead, and restore without --data-dir.\n\
         {last_advice}"
    );
    if out.json {
        warn(MIRROR_WARNING);
    }
    out.print(|| text, [object])
}

/// Restores a backup into a new cluster that runs. A damaged file is refused before the cluster gets any of it.
pub(super) fn upload(node: &NodeClient, out: Printer, path: &Path) -> Result<(), Failure> {
    let timeout = node.time_left();
    let CheckedBackup::Entities(EntityBackup { file, summary }) = backup_file::open(path, None, out)? else {
        return Err(Failure::WrongOptions(
            "this is a backup of one group, which is restored into a directory; add --data-dir DIR",
        ));
    };
    // Reading the file may have taken long.
    let node = node.at(node.url(), timeout)?;
    // Send nothing at first. A node that refuses a token closes the connection, and its answer would get lost in a long upload.
    match node.post_empty::<RestoreAnswer>("/raft/restore") {
        Err(failure) if failure.code() == Some(ErrorCode::BadBackup) => {}
        Err(failure) if failure.code() == Some(ErrorCode::NoSuchRoute) => {
            return Err(Failure::WrongOptions("this is a backup of entities, and that node runs none; correct --node"));
        }
        answer => drop(answer?),
    }
    if out.json {
        warn(MIRROR_WARNING);
    } else {
        out.print(|| MIRROR_WARNING.to_owned(), [])?;
    }
    let progress = ProgressLine::new("restored", summary.size_bytes, !out.json);
    let answer = node.upload::<RestoreAnswer>("/raft/restore", &mut progress.reading(file))?;
    drop(progress);
    let BackupSummary { cluster, shards, entities, .. } = summary;
    out.print(
        || format!("{entities} entities of cluster {cluster:?} are restored, and all {shards} shards serve"),
        [answer.json()],
    )
}
