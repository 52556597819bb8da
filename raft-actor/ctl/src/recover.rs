//! `raftctl recover`: lets a node serve alone after a majority was lost for good, or after a fatal entry.

use std::path::{Path, PathBuf};

use clap::Args;
use raft_actor::LogIndex;
use raft_actor::recovery::{self, CutRefusal, FatalEntry, GroupRecovery, RecoveryError, RecoveryReport};
use raft_actor_server::data_dir::{PROGRAM_FILE, ProgramRecord, STATE_DIRECTORY};
use serde_json::json;

use super::file_owner::run_preserving_owner;
use super::inspect::ENDS_ABRUPTLY;
use super::new_cluster_commands::{NewClusterPlan, shell_quote};
use super::{Failure, Printer, tables, without_proof};

/// Options of `raftctl recover`.
#[derive(Debug, Args)]
#[command(after_help = "\
Example, after two of three nodes were lost for good:
  raftctl inspect --data-dir d1          # on each node that is left
  raftctl recover --data-dir d1          # says what would happen
  raftctl recover --data-dir d1 --yes

Example, after all members have stopped at entry 57:
  raftctl recover --data-dir d1 --fatal-entry             # says which evidence it needs
  raftctl recover --data-dir d2 --evidence-for 57 --yes   # on each other member
  raftctl recover --data-dir d1 --fatal-entry --evidence evidence-2 evidence-3 --yes

If they abort or hang there, add --without-proof 57 to the first and the last of these commands.")]
pub struct RecoverOptions {
    /// The data directory of the node, which must not run
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: PathBuf,
    /// Drop the entry at which this node has stopped, and all later ones. Refuses unless it is certain that no member has
    /// ever applied it
    #[arg(long)]
    fatal_entry: bool,
    /// The files that --evidence-for has written on the other members
    #[arg(long, value_name = "FILE", num_args = 1.., requires = "fatal_entry")]
    pub(super) evidence: Vec<PathBuf>,
    /// Drop this entry although nothing proves that no member has applied it, and list the entries that are lost. Still refuses if a
    /// member is known to have applied one
    #[arg(long, value_name = "INDEX", requires = "fatal_entry")]
    without_proof: Option<u64>,
    /// With --without-proof: the group of that entry, on a host with several
    #[arg(long, value_name = "N")]
    pub(super) group: Option<u64>,
    /// The members that give no evidence, because their disks are lost
    #[arg(long, value_name = "ID", num_args = 1.., requires = "without_proof")]
    pub(super) lost: Vec<u64>,
    /// Recover nothing, but write this member's evidence about a fatal entry into its data directory. The node does not
    /// start while that file is there
    #[arg(long, value_name = "INDEX", conflicts_with = "fatal_entry")]
    evidence_for: Option<u64>,
    /// Do it. Without this, the command only says what it would do, and what may be lost
    #[arg(long)]
    pub(super) yes: bool,
}

/// What the copy of a data directory has of the server's own files.
pub(super) const COPIED: &[&str] = &[STATE_DIRECTORY, PROGRAM_FILE];

pub(super) fn run(options: &RecoverOptions, out: Printer) -> Result<(), Failure> {
    let path = &options.data_dir;
    // A record that cannot be read may be that of a host of entities.
    let record = path.join(PROGRAM_FILE);
    if record.exists() {
        std::fs::read(&record).map_err(super::backup_file::file_error("read", &record))?;
    }
    if let Some(entry) = options.evidence_for {
        return write_evidence(options, LogIndex::new(entry), out);
    }
    if let Some(index) = options.without_proof {
        return without_proof::run(options, LogIndex::new(index), out);
    }
    match (ProgramRecord::read(path).has_entities, options.fatal_entry) {
        (true, true) => return Err(without_proof::offer(Failure::FatalEntryOfShard, options)),
        (true, false) => return Err(Failure::RecoveryOfShards),
        (false, _) => {}
    }
    let (copied, evidence) = (COPIED, &options.evidence);
    let explain = |error| explain_refusal(error, options);
    let (recovery, note) = match (options.yes, options.fatal_entry) {
        (true, false) => run_preserving_owner(path, || Ok(recovery::recover_copying(path, copied)?))?,
        (true, true) => {
            run_preserving_owner(path, || recovery::recover_past_fatal_entry(path, evidence, copied).map_err(explain))?
        }
        (false, false) => (recovery::plan(path)?, String::new()),
        (false, true) => (recovery::plan_past_fatal_entry(path, evidence).map_err(explain)?, String::new()),
    };
    let mut object = json!(recovery);
    object["done"] = options.yes.into();
    let text = || match (recovery.is_needed, options.yes) {
        (false, _) => format!(
            "Nothing to do: node {} is the only member of cluster {:?} already. Start it with its usual options. If this \
             directory is a copy from before other members were added, empty theirs first.",
            recovery.node_id, recovery.cluster
        ),
        (true, false) if options.fatal_entry => describe_cut(&recovery, options),
        (true, false) => describe_plan(&recovery, path),
        (true, true) => describe_result(&recovery, path, &note, &describe_fatal_entry(&recovery)),
    };
    out.print(text, [object])
}

/// Runs `raftctl recover --evidence-for`.
fn write_evidence(options: &RecoverOptions, entry: LogIndex, out: Printer) -> Result<(), Failure> {
    let path = &options.data_dir;
    if !options.yes {
        recovery::inspect(path)?;
        let text = format!(
            "This would write the member's evidence about entry {entry} into its data directory. The node must be stopped, \
             and does not start while that file is there. Nothing was changed yet.\n\n\
             To go on: raftctl recover --data-dir {} --evidence-for {entry} --yes",
            quote_path(path)
        );
        return out.print(|| text, [json!({ "file": null, "done": false })]);
    }
    let (file, _) = run_preserving_owner(path, || Ok(recovery::write_evidence(path, entry)?))?;
    let text = format!(
        "Copy {} to the member that you recover, and leave the original here: it keeps this node from starting.\n\
         To give up the recovery, delete the file and its copies.",
        file.display()
    );
    out.print(|| text, [json!({ "file": file.to_string_lossy(), "done": true })])
}

pub(super) fn quote_path(path: &Path) -> String {
    shell_quote(&path.to_string_lossy())
}

/// Returns the command that drops the fatal entry, with the files that were given and with `more`.
pub(super) fn cut_command(options: &RecoverOptions, more: impl IntoIterator<Item = String>) -> String {
    let list = |name: &str, values: Vec<String>| {
        if values.is_empty() { String::new() } else { format!(" --{name} {}", values.join(" ")) }
    };
    let numbers = |name, values: &[u64]| list(name, values.iter().map(u64::to_string).collect());
    format!(
        "raftctl recover --data-dir {} --fatal-entry{}{}{}{}",
        quote_path(&options.data_dir),
        numbers("without-proof", options.without_proof.as_slice()),
        numbers("group", options.group.as_slice()),
        numbers("lost", &options.lost),
        list("evidence", options.evidence.iter().map(|file| quote_path(file)).chain(more).collect()),
    )
}

/// Adds the next commands to an error.
pub(super) fn explain_refusal(error: RecoveryError, options: &RecoverOptions) -> Failure {
    use CutRefusal::{EvidenceMissing, MayHaveApplied, MembersUnknown, NotStopped, OtherDirectory, SeveralGroups};
    let if_lost = match options.without_proof {
        Some(_) => "If the disk of a member is lost, name that member with --lost ID.",
        None => {
            "If the disk of a member is lost, nothing proves what it has applied. Use --without-proof INDEX --lost ID then."
        }
    };
    match &error {
        RecoveryError::Cut(EvidenceMissing { index, nodes, .. }) => Failure::EvidenceMissing {
            steps: format!(
                "{error}. Nothing was changed.\n\
                 1. Stop each of these nodes with SIGTERM if it still runs, and run this on its machine:\n     \
                 raftctl recover --data-dir ITS_DIRECTORY --evidence-for {index} --yes\n\
                 2. Copy the files that this writes to here, and run:\n     {}\n{if_lost}",
                cut_command(options, nodes.iter().map(|node| format!("evidence-{node}")))
            ),
        },
        RecoveryError::Cut(OtherDirectory { .. }) => Failure::ProofMissing { steps: format!("{error}. {if_lost}") },
        RecoveryError::Cut(NotStopped { .. } | MayHaveApplied { .. } | MembersUnknown { .. } | SeveralGroups)
            if options.without_proof.is_none() =>
        {
            without_proof::offer(error.into(), options)
        }
        _ => error.into(),
    }
}

/// Returns a description of what `raftctl recover --fatal-entry` would do.
fn describe_cut(recovery: &RecoveryReport, options: &RecoverOptions) -> String {
    format!(
        "Node {} can become the only member of cluster {:?}, with all acknowledged writes. Nothing was changed yet.\n{}\
         The other members then join again with empty directories.\n\nTo go on: {} --yes",
        recovery.node_id,
        recovery.cluster,
        describe_fatal_entry(recovery),
        cut_command(options, []),
    )
}

/// Returns the lines that say what becomes of the entry at which the node has stopped.
fn describe_fatal_entry(recovery: &RecoveryReport) -> String {
    let Some(FatalEntry { index, reason, dropped, .. }) = &recovery.fatal_entry else { return String::new() };
    let outcome = match dropped {
        Some((first, last)) => format!(
            "The recovery drops the entries {first} to {last}, which no member has applied. If a client or a timer sends \
             the fatal command again, the cluster stops again."
        ),
        None => "This recovery keeps that entry, so the node starts only if it can apply it. With --fatal-entry, a \
                 recovery drops it."
            .to_owned(),
    };
    format!("The node has stopped at entry {index}: {reason}\n{outcome}\n")
}

/// Returns a description of what `raftctl recover` would do.
fn describe_plan(recovery: &RecoveryReport, path: &Path) -> String {
    let RecoveryReport { node_id, cluster, groups, .. } = recovery;
    let path = shell_quote(&path.to_string_lossy());
    let mut text =
        format!("Node {node_id} can become the only member of cluster {cluster:?}. Nothing was changed yet.\n\n");
    groups.iter().for_each(|group| text.push_str(&describe_group_data(recovery, group)));
    text.push_str(&describe_fatal_entry(recovery));
    text.push_str(&describe_damage(recovery));
    text.push_str(&format!(
        "
Writes that were acknowledged are lost if this node did not have them. Writes that were in progress may have happened.

Do this only if a majority of the voters is lost for good. If they can be started again, start them instead.
If other nodes are left, run `raftctl inspect` on each of them first. Recover only one: the one whose last entry has the
highest term, and among those the highest index. Stop all others.

To go on: raftctl recover --data-dir {path} --yes"
    ));
    text
}

/// Returns a description of the data that this node has for one Raft group.
fn describe_group_data(recovery: &RecoveryReport, group: &GroupRecovery) -> String {
    let of_group = if recovery.groups.len() == 1 { String::new() } else { format!("Group {}: ", group.group) };
    let voters = tables::format_id_set(&group.voters);
    let GroupRecovery { last_log_index, last_log_term, .. } = group;
    let mut text = format!(
        "{of_group}The last entry that it has is {last_log_index} of term {last_log_term}. The voters were {voters}.\n"
    );
    if group.learners.contains(&recovery.node_id) {
        text.push_str("It was a learner, so it may lack more than a voter. Prefer a voter if one is left.\n");
    } else if !group.voters.contains(&recovery.node_id) {
        text.push_str("It was no member any more, so it may lack much. Prefer a member if one is left.\n");
    }
    text + &describe_losses(group)
}

/// Returns the lines that name the entries of a group which the node had and which are not kept.
fn describe_losses(group: &GroupRecovery) -> String {
    let mut text = String::new();
    if let Some((first, last)) = group.lost {
        text.push_str(&format!(
            "Entries {first} to {last} are lost, because entry {first} cannot be read or may not follow the one before.\n"
        ));
    }
    if group.may_have_lost_more {
        text.push_str(
            "Further entries may be lost: it is unknown what a part of the log held. The last entries that are kept may be \
             writes that had failed, in place of acknowledged ones.\n",
        );
    }
    text
}

/// Returns the lines that name the damaged places.
fn describe_damage(recovery: &RecoveryReport) -> String {
    let places = recovery.damage.iter().take(PLACES_MAX);
    let places =
        places.map(|place| format!("Damaged: {}, byte {}: {}\n", place.file.display(), place.byte, place.what));
    let more = recovery.damage.len().checked_sub(PLACES_MAX).filter(|more| *more > 0);
    let more = more.map(|more| format!("{more} more places are damaged; --json lists them.\n"));
    places.chain(more).chain(recovery.ends_abruptly.then(|| format!("{ENDS_ABRUPTLY}\n"))).collect()
}

/// Maximum number of damaged places that are listed as text.
const PLACES_MAX: usize = 10;

/// Returns a description of the completed recovery, and the operator's next steps.
pub(super) fn describe_result(recovery: &RecoveryReport, path: &Path, note: &str, fatal_entry: &str) -> String {
    let RecoveryReport { node_id, cluster, groups, copy, .. } = recovery;
    let mut text = format!("Node {node_id} is the only member of cluster {cluster:?} now.\n");
    for group in groups {
        let of_group = if groups.len() == 1 { String::new() } else { format!(" of group {}", group.group) };
        text.push_str(&format!("It has the log{of_group} through entry {}.\n", group.last_log_index));
        text.push_str(&describe_losses(group));
    }
    text.push_str(fatal_entry);
    text.push_str(&describe_damage(recovery));
    text.push_str(
        "Its indexes will continue above all that the cluster has used. Recover no other node of this cluster.\n",
    );
    text.push_str(note);
    if let Some(copy) = copy {
        text.push_str(&format!("The data directory as it was before: {}\n", copy.display()));
    }
    let addresses = groups.first().map(|group| &group.addresses);
    let own = addresses.and_then(|addresses| addresses.get(node_id)).map_or("HOST:PORT", String::as_str);
    let others = addresses.into_iter().flatten().filter(|(id, _)| *id != node_id);
    let others: Vec<(u64, &str)> = others.map(|(id, address)| (id.get(), address.as_str())).collect();
    let data_dir = &path.to_string_lossy();
    let program = &raft_actor_server::input::read_text_file(&path.join(PROGRAM_FILE)).unwrap_or_default();
    let beginning = NewClusterPlan { program, cluster, node: node_id.get(), address: own, data_dir, others: &others };
    text + &beginning.commands()
}

#[doc(hidden)]
#[deprecated(note = "use `RecoverOptions`")]
pub type Recovering = RecoverOptions;
