//! `raftctl recover`: lets a node serve alone after a majority was lost for good, or after a fatal entry.

use std::path::{Path, PathBuf};

use clap::Args;
use raft_actor::LogIndex;
use raft_actor::internal::recovery::{
    DroppedEntries, UnprovenEntry, drop_without_proof, inspect, plan_past_fatal_entry, plan_without_proof,
    recover_past_fatal_entry,
};
use raft_actor::recovery;
use raft_actor::recovery::{CutRefusal, FatalEntry, GroupRecovery, RecoveryError, RecoveryReport};
use raft_actor_server::internal::{PROGRAM_FILE, ProgramRecord, STATE_DIRECTORY};
use serde_json::json;

use super::command_line::CommandLine;
use super::errors::{Failure, failure_in_lines};
use super::file_owner::run_preserving_owner;
use super::inspect::ENDS_ABRUPTLY;
use super::new_cluster_commands::NewClusterPlan;
use super::printer::Printer;
use super::tables;
use super::user_text::printable;

/// Options of `raftctl recover`.
#[derive(Debug, Clone, Args)]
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
pub(crate) struct RecoverOptions {
    /// The data directory of the node, which must not run
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Drop the entry at which this node has stopped, and all later ones. Refuses unless it is certain that no member has
    /// ever applied it
    #[arg(long)]
    fatal_entry: bool,
    /// The files that --evidence-for has written on the other members
    #[arg(long, value_name = "FILE", num_args = 1.., requires = "fatal_entry")]
    evidence: Vec<PathBuf>,
    /// Drop this entry although nothing proves that no member has applied it, and list the entries that are lost. Still refuses if a
    /// member is known to have applied one
    #[arg(long, value_name = "INDEX", requires = "fatal_entry")]
    without_proof: Option<u64>,
    /// With --without-proof: the group of that entry, on a host with several
    #[arg(long, value_name = "N")]
    group: Option<u64>,
    /// The members that give no evidence, because their disks are lost
    #[arg(long, value_name = "ID", num_args = 1.., requires = "without_proof")]
    lost: Vec<u64>,
    /// Recover nothing, but write this member's evidence about a fatal entry into its data directory. The node does not
    /// start while that file is there
    #[arg(long, value_name = "INDEX", conflicts_with = "fatal_entry")]
    evidence_for: Option<u64>,
    /// Do it. Without this, the command only says what it would do, and what may be lost
    #[arg(long)]
    yes: bool,
}

/// What the copy of a data directory has of the server's own files.
const COPIED: &[&str] = &[STATE_DIRECTORY, PROGRAM_FILE];

pub(super) fn run(options: &RecoverOptions, out: Printer) -> Result<(), Failure> {
    let path = &options.data_dir;
    // A record that cannot be read may be that of a host of entities.
    let record = path.join(PROGRAM_FILE);
    if record.exists() {
        std::fs::read(&record).map_err(super::errors::file_error("read", &record))?;
    }
    if let Some(entry) = options.evidence_for {
        return write_evidence(options, LogIndex::new(entry), out);
    }
    if let Some(index) = options.without_proof {
        return run_without_proof(options, LogIndex::new(index), out);
    }
    match (ProgramRecord::read(path).has_entities, options.fatal_entry) {
        (true, true) => return Err(offer_without_proof(Failure::FatalEntryOfShard, options)),
        (true, false) => return Err(Failure::RecoveryOfShards),
        (false, _) => {}
    }
    let copied = COPIED;
    let evidence = &options.evidence;
    let explain = |error| explain_refusal(error, options);
    let (recovery, note) = match (options.yes, options.fatal_entry) {
        (true, false) => run_preserving_owner(path, || Ok(recovery::recover_copying(path, copied)?))?,
        (true, true) => {
            run_preserving_owner(path, || recover_past_fatal_entry(path, evidence, copied).map_err(explain))?
        }
        (false, false) => (recovery::plan(path)?, String::new()),
        (false, true) => (plan_past_fatal_entry(path, evidence).map_err(explain)?, String::new()),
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
        inspect(path)?;
        let text = format!(
            "This would write the member's evidence about entry {entry} into its data directory. The node must be stopped, \
             and does not start while that file is there. Nothing was changed yet.\n\n\
             To go on: {} --yes",
            recover_command(path).option("--evidence-for", entry)
        );
        return out.print(|| text, [json!({ "file": null, "done": false })]);
    }
    let (file, _) = run_preserving_owner(path, || Ok(raft_actor::internal::recovery::write_evidence(path, entry)?))?;
    let text = format!(
        "Copy {} to the member that you recover, and leave the original here: it keeps this node from starting.\n\
         To give up the recovery, delete the file and its copies.",
        printable(file.display())
    );
    out.print(|| text, [json!({ "file": file.to_string_lossy(), "done": true })])
}

fn recover_command(data_dir: &Path) -> CommandLine {
    CommandLine::raftctl("recover").path("--data-dir", data_dir)
}

/// Returns the command that drops the fatal entry, with the files that were given and with `more`.
fn cut_command(options: &RecoverOptions, more: impl IntoIterator<Item = PathBuf>) -> CommandLine {
    recover_command(&options.data_dir)
        .fixed("--fatal-entry")
        .optional("--without-proof", options.without_proof)
        .optional("--group", options.group)
        .numbers("--lost", &options.lost)
        .paths("--evidence", options.evidence.iter().cloned().chain(more))
}

/// Adds the next commands to an error.
fn explain_refusal(error: RecoveryError, options: &RecoverOptions) -> Failure {
    use CutRefusal::{EvidenceMissing, MayHaveApplied, MembersUnknown, NotStopped, OtherDirectory, SeveralGroups};
    let if_lost = match options.without_proof {
        Some(_) => "If the disk of a member is lost, name that member with --lost ID.",
        None => {
            "If the disk of a member is lost, nothing proves what it has applied. Use --without-proof INDEX --lost ID then."
        }
    };
    match &error {
        RecoveryError::Cut(EvidenceMissing { index, nodes, .. }) => failure_in_lines([
            format!("{error}. Nothing was changed."),
            "1. Stop each of these nodes with SIGTERM if it still runs, and run this on its machine:".to_owned(),
            format!("     {} --yes", recover_command(Path::new("ITS_DIRECTORY")).option("--evidence-for", index)),
            "2. Copy the files that this writes to here, and run:".to_owned(),
            format!("     {}", cut_command(options, nodes.iter().map(|node| format!("evidence-{node}").into()))),
            if_lost.to_owned(),
        ]),
        RecoveryError::Cut(OtherDirectory { .. }) => failure_in_lines([format!("{error}. {if_lost}")]),
        RecoveryError::Cut(NotStopped { .. } | MayHaveApplied { .. } | MembersUnknown { .. } | SeveralGroups)
            if options.without_proof.is_none() =>
        {
            offer_without_proof(error.into(), options)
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
    format!("The node has stopped at entry {index}: {}\n{outcome}\n", printable(reason))
}

/// Returns a description of what `raftctl recover` would do.
fn describe_plan(recovery: &RecoveryReport, path: &Path) -> String {
    let RecoveryReport { node_id, cluster, groups, .. } = recovery;
    let command = recover_command(path);
    let mut text =
        format!("Node {node_id} can become the only member of cluster {cluster:?}. Nothing was changed yet.\n\n");
    groups.iter().for_each(|group| text.push_str(&describe_group_data(recovery, group)));
    text.push_str(&describe_fatal_entry(recovery));
    text.push_str(&describe_damage(recovery));
    text.push_str(&format!(
        "
Writes that were acknowledged are lost if this node did not have them. Writes that were in progress may have happened.

Do this only if a majority of the voters is lost for good. If they can be started again, start them instead.
If other nodes are left, run `raftctl inspect DIR` on each of them first. Recover only one: the one whose last entry has the
highest term, and among those the highest index. Stop all others.

To go on: {command} --yes"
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
            "Entries {first} to {last} are lost, because entry {first} cannot be read or may not follow the one \
             before.\n"
        ));
    }
    if group.may_have_lost_more {
        text.push_str(
            "Further entries may be lost: it is unknown what a part of the log held. The last entries that are kept \
             may be writes that had failed, in place of acknowledged ones.\n",
        );
    }
    text
}

/// Returns the lines that name the damaged places.
fn describe_damage(recovery: &RecoveryReport) -> String {
    let places = recovery.damage.iter().take(PLACES_MAX);
    let places = places.map(|place| {
        printable(format!("Damaged: {}, byte {}: {}", place.file.display(), place.byte, place.what)) + "\n"
    });
    let more = recovery.damage.len().checked_sub(PLACES_MAX).filter(|more| *more > 0);
    let more = more.map(|more| format!("{more} more places are damaged; --json lists them.\n"));
    places.chain(more).chain(recovery.ends_abruptly.then(|| format!("{ENDS_ABRUPTLY}\n"))).collect()
}

/// Maximum number of damaged places that are listed as text.
const PLACES_MAX: usize = 10;

/// Returns a description of the completed recovery, and the operator's next steps.
fn describe_result(recovery: &RecoveryReport, path: &Path, note: &str, fatal_entry: &str) -> String {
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
        text.push_str(&format!("The data directory as it was before: {}\n", printable(copy.display())));
    }
    let addresses = groups.first().map(|group| &group.addresses);
    let own = addresses.and_then(|addresses| addresses.get(node_id)).map_or("HOST:PORT", String::as_str);
    let others = addresses.into_iter().flatten().filter(|(id, _)| *id != node_id);
    let others: Vec<(u64, &str)> = others.map(|(id, address)| (id.get(), address.as_str())).collect();
    let program = &raft_actor_server::internal::read_text_file(&path.join(PROGRAM_FILE)).unwrap_or_default();
    let beginning = NewClusterPlan {
        program,
        cluster,
        node: node_id.get(),
        address: own,
        data_dir: path,
        others: &others,
        is_copy: false,
    };
    text + &beginning.commands()
}

/// Drops an entry at which the members abort or hang.
fn run_without_proof(options: &RecoverOptions, index: LogIndex, out: Printer) -> Result<(), Failure> {
    let path = &options.data_dir;
    let evidence = &options.evidence;
    let mut entry = UnprovenEntry::new(index);
    entry.group = options.group.map(Into::into);
    entry.lost = options.lost.iter().copied().map(Into::into).collect();
    let explain = |error| match error {
        RecoveryError::Cut(CutRefusal::GroupUnknown { ref groups, .. }) if !groups.is_empty() => {
            failure_in_lines([format!("{error}, and name it with --group. Nothing was changed")])
        }
        error => explain_refusal(error, options),
    };
    let (done, note) = if options.yes {
        run_preserving_owner(path, || drop_without_proof(path, &entry, evidence, COPIED).map_err(explain))?
    } else {
        (plan_without_proof(path, &entry, evidence).map_err(explain)?, String::new())
    };
    let mut object =
        done.recovery.as_ref().map_or_else(|| json!({ "other_members": done.other_members }), |it| json!(it));
    let dropped = Vec::from_iter(done.dropped.iter().flat_map(|(first, last)| first.get()..=last.get()));
    object["group"] = json!(done.group);
    object["dropped"] = json!(dropped);
    object["done"] = json!(options.yes);
    let text = || {
        let loss = describe_dropped(&done, options);
        match (&done.recovery, options.yes) {
            (Some(recovery), _) if !recovery.is_needed => "Nothing to do: the entry is dropped already.".to_owned(),
            (_, false) => format!("{loss}Nothing was changed yet.\n\nTo go on: {} --yes", cut_command(options, [])),
            (Some(recovery), true) => loss + &describe_result(recovery, path, &note, ""),
            (None, true) if done.other_members.is_empty() => format!("{loss}{note}Start the host as before."),
            (None, true) => format!(
                "{loss}{note}Run the same command on each of the nodes {}, unless you have. This node's evidence for that is in the \
                 file used-evidence-* of its directory. Then start all hosts as before.",
                tables::format_id_set(&done.other_members)
            ),
        }
    };
    out.print(text, [object])
}

/// Returns the lines that list the lost entries.
fn describe_dropped(done: &DroppedEntries, options: &RecoverOptions) -> String {
    let Some((first, last)) = done.dropped else { return String::new() };
    let are = if options.yes { "is" } else { "would be" };
    let log = |dir: &Path| CommandLine::program("PROGRAM").fixed("log").option("--from", first).path("--data-dir", dir);
    let group = done.group;
    let what = if first == last { format!("entry {first}") } else { format!("each of the entries {first} to {last}") };
    let (what, rest) = match done.recovery.as_ref().map(|recovery| &recovery.copy) {
        Some(copy) => {
            let log = log(copy.as_deref().unwrap_or(&options.data_dir));
            (what, format!("`{log}` prints the commands. The other members join again with empty directories."))
        }
        None if options.yes => (format!("{what} of group {group}"), "All other groups stay as they are.".to_owned()),
        None => (
            format!("{what} of group {group}"),
            format!(
                "`{}` prints the commands. No copy is kept. All other groups stay as they are.",
                log(&options.data_dir).option("--group", group)
            ),
        ),
    };
    format!(
        "Without a proof, {what} {are} LOST. No member is known to have applied it, but one may have acknowledged it.\n{rest}\n\
         If a client, a timer or a message brings the fatal command again, the members stop again.\n"
    )
}

/// Adds the option `--without-proof` to a refusal that only the proof is missing for.
fn offer_without_proof(refusal: Failure, options: &RecoverOptions) -> Failure {
    let groups = inspect(&options.data_dir).map(|found| found.groups).unwrap_or_default();
    let mut steps = Vec::new();
    for (group, index) in groups.iter().filter_map(|found| Some((found.group, found.unfinished_entry?))) {
        let group = (groups.len() > 1).then_some(group);
        let of_group = group.map(|group| format!(" of group {group}")).unwrap_or_default();
        steps.push(format!(
            "This node has not finished entry {index}{of_group}. To see what is lost without the proof:"
        ));
        let command = cut_command(options, []).option("--without-proof", index).optional("--group", group);
        steps.push(format!("  {command}"));
    }
    if steps.is_empty() {
        if matches!(refusal, Failure::FatalEntryOfShard) {
            return refusal;
        }
        steps.push(
            "With --without-proof INDEX, this command needs no proof, and lists what is lost. To learn the index, \
             start the members again, until one logs that its last run has not finished an entry"
                .to_owned(),
        );
    }
    failure_in_lines([format!("{refusal}.")].into_iter().chain(steps))
}
