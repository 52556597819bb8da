//! `raftctl restore`: begins a new cluster with a backup.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::Args;
use raft_actor::LogIndex;
use raft_actor::backup::{self, BackupError, BackupInfo, NewCluster, RestoreReport};
use raft_transport::tcp::{AddressError, NodeAddress};
use serde_json::json;

use super::file_owner::run_preserving_owner;
use super::new_cluster_commands::{NewClusterPlan, shell_quote};
use super::{Failure, Printer, backup_file, tables};

const EXAMPLE: &str = "\
Example, on the machine of node 1, after all nodes of the old cluster were stopped:
  raftctl restore shop-monday.backup --data-dir /var/lib/shop-new
Restore on one node only: each restore begins a cluster of its own. The command prints how to start the node, and how the
others join it with empty directories. Indexes and terms continue above all that the old cluster has used.";

const INDEXES_USED_AGAIN: &str = "\
The indexes of later writes are used again, so the cluster cannot refuse a watch that resumes from one of them.
Let every client that watches list the keys again.";

/// Options of `raftctl restore`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub struct RestoreOptions {
    /// The file that raftctl backup has made; - reads it from standard input
    pub file: PathBuf,
    /// Directory for the data of the new cluster's first node; empty or absent
    #[arg(long, value_name = "DIR")]
    pub data_dir: PathBuf,
    /// Number of this node
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub id: u64,
    /// Name of the new cluster. By default, it keeps its name
    #[arg(long, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Address where the node will listen for other nodes (--listen). By default, the one that it had when the backup was
    /// made
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    pub address: Option<String>,
}

/// The options of `raftctl restore` that choose the indexes of the new cluster.
#[derive(Debug, Default, Args)]
pub(super) struct StartIndexOptions {
    /// Continue with the index after the backup's last entry. Those of later writes are then used again. By default, the
    /// clock chooses an index above all earlier ones
    #[arg(long, conflicts_with = "above")]
    keep_indexes: bool,
    /// Continue above this index at least, also if the clock is wrong
    #[arg(long, value_name = "INDEX")]
    above: Option<u64>,
}

fn parse_address(text: &str) -> Result<String, String> {
    let _: NodeAddress = text.trim().parse().map_err(|error: AddressError| error.to_string())?;
    Ok(text.trim().to_owned())
}

pub(super) fn restore(out: Printer, options: &RestoreOptions, indexes: &StartIndexOptions) -> Result<(), Failure> {
    let mut cluster = NewCluster::of(options.id);
    if let Some(above) = indexes.above {
        cluster = cluster.above(LogIndex::new(above));
    }
    if let Some(name) = &options.cluster {
        cluster = cluster.name(name);
    }
    if let Some(address) = &options.address {
        cluster = cluster.address(address);
    }
    let ((info, restored), note) = run_preserving_owner(&options.data_dir, || {
        let backup = backup_file::open(&options.file, &options.data_dir, out)?;
        let cluster = if indexes.keep_indexes { cluster.keep_indexes() } else { cluster.at(SystemTime::now()) };
        let info = backup.info().clone();
        match backup::restore(&[backup], &options.data_dir, &cluster) {
            Err(BackupError::NoAddress { node }) if !info.configuration.addresses.is_empty() => {
                let members = info.configuration.addresses.keys().copied().collect();
                Err(Failure::NotInBackup { id: node.get(), members: tables::format_id_set(&members) })
            }
            restored => Ok((info, restored?)),
        }
    })?;
    let note = if info.may_be_old { format!("{}\n{note}", super::backup::MAY_BE_OLD) } else { note };
    let note = if indexes.keep_indexes { format!("{INDEXES_USED_AGAIN}\n{note}") } else { note };
    let others: Vec<(u64, &str)> = missing_members(&info, &restored);
    let object = json!({ "data_dir": options.data_dir, "cluster": restored.cluster, "node_id": restored.node,
        "address": restored.address, "index": info.position.index, "continues_above": restored.continues_above,
        "may_be_old": info.may_be_old,
        "others": others.iter().map(|(id, address)| json!({ "id": id, "address": address })).collect::<Vec<_>>() });
    out.print(|| next_steps(options, &info, &restored, &others, &note), [object])
}

/// Returns the members of the old cluster that the new one does not have yet.
fn missing_members<'a>(info: &'a BackupInfo, restored: &RestoreReport) -> Vec<(u64, &'a str)> {
    let others = info.configuration.addresses.iter().filter(|(id, _)| **id != restored.node);
    others.map(|(id, address)| (id.get(), address.as_str())).collect()
}

/// Returns what was done, and the commands that come next.
fn next_steps(
    options: &RestoreOptions,
    info: &BackupInfo,
    restored: &RestoreReport,
    others: &[(u64, &str)],
    note: &str,
) -> String {
    let RestoreReport { cluster, node, address, continues_above, .. } = restored;
    let (index, data_dir) = (info.position.index, &options.data_dir.to_string_lossy());
    let beginning =
        NewClusterPlan { program: info.program.as_deref(), cluster, node: node.get(), address, data_dir, others };
    format!(
        "{} has the state of cluster {:?} after entry {index}, as a new cluster with node {node} alone.\n\
         Its indexes continue above {continues_above}.\n\
         Restore on one node only: a second restore would begin a second cluster.\n{note}{}",
        shell_quote(data_dir),
        info.cluster,
        beginning.commands()
    )
}
