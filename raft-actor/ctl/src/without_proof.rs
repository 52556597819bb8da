//! `raftctl recover --fatal-entry --without-proof`: drops an entry at which the members abort or hang.

use std::fmt::Write;

use raft_actor::LogIndex;
use raft_actor::recovery::{self, CutRefusal, DroppedEntries, RecoveryError, UnprovenEntry};
use serde_json::json;

use super::file_owner::run_preserving_owner;
use super::recover::{COPIED, RecoverOptions, cut_command, describe_result, explain_refusal, quote_path};
use super::{Failure, Printer, tables};

pub(super) fn run(options: &RecoverOptions, index: LogIndex, out: Printer) -> Result<(), Failure> {
    let (path, evidence, mut entry) = (&options.data_dir, &options.evidence, UnprovenEntry::new(index));
    (entry.group, entry.lost) = (options.group.map(Into::into), options.lost.iter().copied().map(Into::into).collect());
    let explain = |error| match error {
        RecoveryError::Cut(CutRefusal::GroupUnknown { ref groups, .. }) if !groups.is_empty() => {
            Failure::ProofMissing { steps: format!("{error}, and name it with --group. Nothing was changed") }
        }
        error => explain_refusal(error, options),
    };
    let (done, note) = if options.yes {
        run_preserving_owner(path, || recovery::drop_without_proof(path, &entry, evidence, COPIED).map_err(explain))?
    } else {
        (recovery::plan_without_proof(path, &entry, evidence).map_err(explain)?, String::new())
    };
    let mut object =
        done.recovery.as_ref().map_or_else(|| json!({ "other_members": done.other_members }), |it| json!(it));
    let dropped = Vec::from_iter(done.dropped.iter().flat_map(|(first, last)| first.get()..=last.get()));
    (object["group"], object["dropped"], object["done"]) = (json!(done.group), json!(dropped), json!(options.yes));
    let text = || {
        let loss = describe_loss(&done, options);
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
fn describe_loss(done: &DroppedEntries, options: &RecoverOptions) -> String {
    let Some((first, last)) = done.dropped else { return String::new() };
    let (are, log) = (if options.yes { "is" } else { "would be" }, format!("PROGRAM log --from {first} --data-dir"));
    let (dir, group) = (quote_path(&options.data_dir), done.group);
    let what = if first == last { format!("entry {first}") } else { format!("each of the entries {first} to {last}") };
    let (what, rest) = match done.recovery.as_ref().map(|recovery| &recovery.copy) {
        Some(copy) => {
            let dir = copy.as_deref().map_or(dir, quote_path);
            (what, format!("`{log} {dir}` prints the commands. The other members join again with empty directories."))
        }
        None if options.yes => (format!("{what} of group {group}"), "All other groups stay as they are.".to_owned()),
        None => (
            format!("{what} of group {group}"),
            format!(
                "`{log} {dir} --group {group}` prints the commands. No copy is kept. All other groups stay as they are."
            ),
        ),
    };
    format!(
        "Without a proof, {what} {are} LOST. No member is known to have applied it, but one may have acknowledged it.\n{rest}\n\
         If a client, a timer or a message brings the fatal command again, the members stop again.\n"
    )
}

/// Adds the option `--without-proof` to a refusal that only the proof is missing for.
pub(super) fn offer(refusal: Failure, options: &RecoverOptions) -> Failure {
    let groups = recovery::inspect(&options.data_dir).map(|found| found.groups).unwrap_or_default();
    let mut steps = format!("{refusal}.\n");
    let mut has_named = false;
    for (group, index) in groups.iter().filter_map(|found| Some((found.group, found.unfinished_entry?))) {
        let (of_group, option) = match groups.len() {
            1 => Default::default(),
            _ => (format!(" of group {group}"), format!(" --group {group}")),
        };
        let command = cut_command(options, []);
        _ = write!(
            steps,
            "This node has not finished entry {index}{of_group}. To see what is lost without the proof:\n  "
        );
        _ = writeln!(steps, "{command} --without-proof {index}{option}");
        has_named = true;
    }
    if !has_named {
        if matches!(refusal, Failure::FatalEntryOfShard) {
            return refusal;
        }
        steps.push_str("With --without-proof INDEX, this command needs no proof, and lists what is lost. To learn the index, start the \
            members again, until one logs that its last run has not finished an entry");
    }
    Failure::ProofMissing { steps: steps.trim_end().to_owned() }
}
