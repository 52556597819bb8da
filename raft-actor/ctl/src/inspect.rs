//! `raftctl inspect`: shows what the data directory of a stopped node holds, or a backup.

use std::path::{Path, PathBuf};

use clap::Args;
use raft_actor::backup::BackupInfo;
use raft_actor::internal::recovery::{InspectedGroup, InspectedIdentity, InspectedSegment, Inspection, inspect};
use serde_json::json;

use super::backup_file::CheckedBackup;
use super::errors::Failure;
use super::printer::{Printer, is_stdio_name};
use super::progress::format_size;
use super::user_text::printable;
use super::{backup_file, entity_backup, tables};

/// Options of `raftctl inspect`.
#[derive(Debug, Clone, Args)]
#[command(
    after_help = "Example:\n  raftctl inspect --data-dir d1\n  raftctl inspect monday.backup\nIt changes nothing, and needs no running cluster."
)]
pub(crate) struct InspectOptions {
    /// The data directory, or a backup to check; - reads a backup from standard input
    #[arg(value_name = "PATH", required_unless_present = "data_dir", conflicts_with = "data_dir")]
    dir: Option<PathBuf>,
    /// The data directory, as the node has it
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

pub(super) fn run(options: &InspectOptions, out: Printer) -> Result<(), Failure> {
    let path = options.data_dir.as_deref().or(options.dir.as_deref()).unwrap_or(Path::new("."));
    let is_file = is_stdio_name(path) || path.metadata().is_ok_and(|found| !found.is_dir());
    if is_file {
        return match backup_file::open(path, None, out)? {
            CheckedBackup::Group(backup) => describe_backup(path, backup.info(), out),
            CheckedBackup::Entities(backup) => {
                let (text, object) = entity_backup::describe(path, &backup.summary);
                let report = entity_backup::describe_salvage(&backup.summary);
                out.print(|| format!("{text}.{report}\n\nNothing is damaged."), [object])
            }
        };
    }
    let found = inspect(path)?;
    let printed = out.print(|| format_inspection(&found), [json!(found)]);
    if found.in_use {
        Err(super::errors::incomplete("nothing was checked, because a process uses the directory"))
    } else {
        printed
    }
}

/// Describes a backup that was checked.
fn describe_backup(path: &Path, info: &BackupInfo, out: Printer) -> Result<(), Failure> {
    let BackupInfo { cluster, group, position, configuration, written_by, size_bytes, may_be_old, .. } = info;
    let text = || {
        format!(
            "{} has the state of group {group} of cluster {cluster:?} after entry {} of term {} ({}).\n\
             The voters were {}. It was written by {}.{}\n\nNothing is damaged.",
            entity_backup::name_of_backup(path),
            position.index,
            position.term,
            format_size(*size_bytes),
            tables::format_id_set(&configuration.voters),
            printable(written_by),
            if *may_be_old { format!("\n{}", super::backup::MAY_BE_OLD) } else { String::new() },
        )
    };
    let object = json!({ "file": path, "cluster": cluster, "group": group, "index": position.index,
        "term": position.term, "bytes": size_bytes, "voters": configuration.voters, "learners": configuration.learners,
        "addresses": configuration.addresses, "written_by": written_by, "may_be_old": may_be_old });
    out.print(text, [object])
}

/// The explanation for a log that ends in the middle of its work.
pub(super) const ENDS_ABRUPTLY: &str = "The log ends abruptly, as after a crash under load. If the node was idle or was \
    stopped in order, the last entries of its log may be lost.";

/// Formats the contents of an inspected data directory as text for people.
fn format_inspection(found: &Inspection) -> String {
    let path = found.path.display();
    let owner = match &found.identity {
        Some(InspectedIdentity { node_id, cluster, directory_id, incarnation, .. }) => format!(
            "{path} belongs to node {node_id} of cluster {cluster} (incarnation {:016x}, directory {directory_id})",
            incarnation.0
        ),
        None => format!("{path} belongs to no node that can be read"),
    };
    let owner = printable(owner);
    if found.in_use {
        return format!("{owner}\nA process uses it. Ask that node with `raftctl status`, or stop it first.");
    }
    let mut parts = vec![owner, format_groups(&found.groups), format_segments(found)];
    let has_lost = |group: &InspectedGroup| group.awaits_repair || group.may_have_lost_more || !group.lost.is_empty();
    let is_intact = found.damage.is_empty() && !found.groups.iter().any(has_lost);
    parts.push(if is_intact { "Nothing is damaged.".to_owned() } else { format_damage(found) });
    parts.extend(found.ends_abruptly.then(|| ENDS_ABRUPTLY.to_owned()));
    let unfinished = found.groups.iter().filter_map(|found| Some((found.group, found.unfinished_entry?)));
    parts.extend(
        unfinished.map(|(group, index)| format!("The last run has not finished entry {index} of group {group}.")),
    );
    parts.retain(|part| !part.is_empty());
    parts.join("\n\n")
}

fn format_groups(groups: &[InspectedGroup]) -> String {
    let mut table =
        tables::new_table(["GROUP", "TERM", "VOTE", "VOTERS", "LEARNERS", "LAST ENTRY", "IN LOG", "SNAPSHOT"]);
    for group in groups {
        if group.is_destroyed {
            table.add_row([group.group.to_string(), "destroyed".to_owned()]);
            continue;
        }
        let mut voters = tables::format_id_set(&group.voters);
        if !group.voters_outgoing.is_empty() {
            voters.push_str(&format!(" (changing from {})", tables::format_id_set(&group.voters_outgoing)));
        }
        let snapshot = group.snapshots.iter().find(|snapshot| snapshot.is_intact);
        table.add_row([
            group.group.to_string(),
            group.term.to_string(),
            group.vote.map_or("-".to_owned(), |vote| vote.to_string()),
            voters,
            tables::format_id_set(&group.learners),
            format!("{} of term {}", group.last_log_index, group.last_log_term),
            format!("from {}", group.first_log_index),
            snapshot.map_or("-".to_owned(), |snapshot| format!("through {}", snapshot.last_index)),
        ]);
    }
    if table.is_empty() { String::new() } else { table.trim_fmt() }
}

fn format_segments(found: &Inspection) -> String {
    let mut table = tables::new_table(["FILE", "BYTES", "USED", "ENTRIES"]);
    for InspectedSegment { file, bytes, used_bytes, entries, .. } in &found.segments {
        let name = file.strip_prefix(&found.path).unwrap_or(file).display().to_string();
        let mut ranges: Vec<String> = entries
            .iter()
            .map(|(group, (first, last))| match found.groups.len() {
                1 => format!("{first} to {last}"),
                _ => format!("{first} to {last} of group {group}"),
            })
            .collect();
        if ranges.len() > RANGES_MAX {
            let more = ranges.split_off(RANGES_MAX).len();
            ranges.push(format!("and of {more} more groups"));
        }
        let entries = if ranges.is_empty() { "none".to_owned() } else { ranges.join(", ") };
        table.add_row([name, bytes.to_string(), used_bytes.to_string(), entries]);
    }
    if table.is_empty() { String::new() } else { table.trim_fmt() }
}

/// Maximum number of groups whose entries are listed for one file. `--json` has all of them.
const RANGES_MAX: usize = 4;

fn format_damage(found: &Inspection) -> String {
    let places =
        found.damage.iter().map(|place| format!("{}, byte {}: {}", place.file.display(), place.byte, place.what));
    let lost = found.groups.iter().flat_map(|group| group.lost.iter().map(move |range| (group.group, *range)));
    let lost = lost.map(|(group, (first, last))| match (found.groups.len(), first == last) {
        (1, true) => format!("entry {first} is lost"),
        (1, false) => format!("entries {first} to {last} are lost"),
        _ => format!("entries {first} to {last} of group {group} are lost"),
    });
    let unknown = found.groups.iter().filter(|group| group.may_have_lost_more).map(|group| {
        let of_group = if found.groups.len() == 1 { String::new() } else { format!(" of group {}", group.group) };
        let last = group.last_log_index;
        format!("entries{of_group} that followed entry {last}, or had replaced the last ones up to it, may be lost")
    });
    let is_cut = found.groups.iter().any(|group| group.awaits_repair);
    let cut = is_cut.then(|| "the log has lost something earlier, and its repair is not complete".to_owned());
    let lines: Vec<String> = places.chain(cut).chain(lost).chain(unknown).map(printable).collect();
    format!(
        "DAMAGED\n{}\nIf a majority of the other members runs, start this node: it says whether they can repair it.",
        lines.join("\n")
    )
}
