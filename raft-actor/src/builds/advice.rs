//! What a leader tells the operator if no stored state has all commands, and the values that messages name for `accept_replay`.
//!
//! An operator replaces the value of that option. So each message names the whole value: its own name first, and then those that are set.

use raft_actor_core::{LogIndex, NodeId};

use super::plan::{Group, Member};
use super::report::{Duty, StandbyReport};

const PAGE: &str = "docs/operate/DEPLOYING.md";

/// Returns the value of `accept_replay` that has this `name`, and all names of the `other` values.
pub(crate) fn whole_value<'a>(name: &'a str, others: impl IntoIterator<Item = &'a str>) -> String {
    let mut names = vec![name];
    for other in others.into_iter().flat_map(|value| value.split(',')) {
        if !other.is_empty() && !names.contains(&other) {
            names.push(other);
        }
    }
    names.join(",")
}

fn runs_build_in_charge(group: &Group<'_>, id: NodeId) -> bool {
    matches!(group.report_of(id), Some(report) if !group.charge.excludes(report.build.executable))
}

/// Names the ways on if entries follow the `newest` stored state. `standbys`: those that could run their commands.
pub(super) fn advise_on_replay(group: &Group<'_>, newest: LogIndex, standbys: &[&StandbyReport]) -> String {
    let name = group.charge.name();
    let value = whole_value(&name, standbys.iter().filter_map(|standby| standby.accept_value.as_deref()));
    let loss = match standbys.iter().find_map(|standby| standby.dropped.as_ref()) {
        Some(fields) => format!(
            ". The new build also lacks {fields}, and that value deletes the stored values for good. If a field was only moved or \
             renamed, keep its stored name first"
        ),
        None => String::new(),
    };
    // Only a replay puts a build in charge that has no stored state. Its next start would run the same commands again.
    let has_halted = |member: &&Member<'_>| match member.report {
        Some(report) => report.duty == Duty::Unable && !group.charge.excludes(report.build.executable),
        None => false,
    };
    if newest < group.charge.since
        && let Some(halted) = group.members.iter().find(has_halted)
    {
        return format!(
            "build {name} is in charge, but has halted on node {} before it has stored a state, and would halt there again. The log of \
             that node has the cause. Start a corrected build on all nodes, with the option accept_replay set to {value}; see \
             {PAGE}#after-a-crash-of-all-nodes{loss}",
            halted.id
        );
    }
    let has_last_state = |(_, standby): &(_, &StandbyReport)| standby.reached.next() == group.charge.since;
    let mut other_builds = group.standbys().filter(|(id, _)| !runs_build_in_charge(group, *id));
    if let Some((id, standby)) = other_builds.find(has_last_state)
        && standby.is_on_disk
        && newest < group.charge.since
    {
        return format!(
            "build {name} is in charge, but has no state. Start it on node {id}, whose database has all commands of the earlier build"
        );
    }
    let first_step = match group.members.iter().find(|member| member.report.is_none()) {
        Some(absent) => {
            format!(
                "node {} does not answer, and may have a later state, so start it first. If it is lost: ",
                absent.id
            )
        }
        None => String::new(),
    };
    if group.standbys().all(|(id, _)| runs_build_in_charge(group, id)) && newest < group.charge.since {
        let safe_way = if standbys.iter().any(|standby| standby.is_on_disk) {
            "Start the earlier build on one node that has its data, and replace it when it is a standby. Or let"
        } else {
            "Restore a backup, or let"
        };
        return format!(
            "{first_step}build {name} is in charge, but no node that answers has the last state of the earlier build. {safe_way} build \
             {name} run the commands after entry {newest}, which may change results that clients have seen: start the members with the \
             option accept_replay set to {value}; see {PAGE}#after-a-crash-of-all-nodes{loss}"
        );
    }
    format!(
        "{first_step}no member with the build in charge, {name}, serves, and entries follow its last stored state at entry {newest}. Only \
         that build knows their results. Start it again on one node that has its data, and replace it by a graceful stop when it is ready. Or let the new build run \
         their commands, which may change results that clients have seen: start the members with the option accept_replay set \
         to {value}; see {PAGE}#after-a-crash-of-all-nodes{loss}"
    )
}
