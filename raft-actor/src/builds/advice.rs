//! What the operator is told if no stored state has all commands, or if the state is too large for a pause. This file also has the values
//! that messages name for `accept_replay`.
//!
//! An operator replaces the value of that option. So each message names the whole value: its own name first, and then those that are set.

use std::time::Duration;

use raft_actor_core::{LogIndex, NodeId};

use super::plan::{Group, Member, Plan};
use super::report::{Duty, Report, StandbyReport};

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

/// Returns whether this value of `accept_replay` lets a state that has `reached` an entry run the commands of the build with this `name`.
///
/// `NAME@ENTRY` accepts only the commands after that entry. No standby can copy the database that has come furthest. Without the entry,
/// another one would run more commands as soon as the operator stops that node to give it the option.
pub(crate) fn is_replay_accepted(value: Option<&str>, name: &str, reached: LogIndex) -> bool {
    value.unwrap_or_default().split(',').any(|accepted| match accepted.split_once('@') {
        Some((build, entry)) => build == name && entry.parse().is_ok_and(|entry: u64| entry <= reached.get()),
        None => accepted == name,
    })
}

fn runs_build_in_charge(group: &Group<'_>, id: NodeId) -> bool {
    matches!(group.report_of(id), Some(report) if !group.charge.excludes(report.build.executable))
}

/// Names the ways on if entries follow the `newest` stored state. `standbys`: those that could run their commands.
pub(super) fn advise_on_replay(group: &Group<'_>, newest: LogIndex, standbys: &[&StandbyReport]) -> Plan {
    let name = group.charge.name();
    let is_on_disk = standbys.iter().any(|standby| standby.is_on_disk);
    let replay = if is_on_disk { format!("{name}@{newest}") } else { name.clone() };
    let value = whole_value(&replay, standbys.iter().filter_map(|standby| standby.accept_value.as_deref()));
    let loss = match standbys.iter().find_map(|standby| standby.dropped.as_ref()) {
        Some(fields) => format!(
            " The new build also lacks {fields}, and the option below deletes the stored values for good. If a field was only moved or \
             renamed, keep its stored name first."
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
        let advice = format!(
            "build {name} is in charge, but has halted on node {} before it has stored a state, and would halt there again. The log of \
             that node has the cause; see {PAGE}#after-a-crash-of-all-nodes.{loss} Start a corrected build on all nodes, with",
            halted.id
        );
        return Plan::AskForReplay { advice, value };
    }
    let has_last_state = |(_, standby): &(_, &StandbyReport)| standby.reached.next() == group.charge.since;
    let mut other_builds = group.standbys().filter(|(id, _)| !runs_build_in_charge(group, *id));
    if let Some((id, standby)) = other_builds.find(has_last_state)
        && standby.is_on_disk
        && newest < group.charge.since
    {
        return Plan::Wait(format!(
            "build {name} is in charge, but has no state. Start it on node {id}, whose database has all commands of the earlier build"
        ));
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
    let has_handed_over = |(_, report): &(_, &Report)| report.duty == Duty::HandsOver { has_stored_all: true };
    if let Some((giver, _)) = group.reports().find(has_handed_over) {
        let advice = format!(
            "{first_step}build {name} has handed its state over on node {}, but has failed at a later command; see \
             {PAGE}#a-bad-build-in-charge.{loss} Let the new build run the commands after entry {newest}, which may change results that \
             clients have seen: start it on the other nodes with",
            giver.id
        );
        return Plan::AskForReplay { advice, value };
    }
    if group.standbys().all(|(id, _)| runs_build_in_charge(group, id)) && newest < group.charge.since {
        let safe_way = if is_on_disk {
            "Start the earlier build on one node that has its data, and replace it when it is a standby. Or let"
        } else {
            "Restore a backup, or let"
        };
        let advice = format!(
            "{first_step}build {name} is in charge, but no node that answers has the last state of the earlier build; see \
             {PAGE}#after-a-crash-of-all-nodes.{loss} {safe_way} build {name} run the commands after entry {newest}, which may change \
             results that clients have seen: start it on all nodes with"
        );
        return Plan::AskForReplay { advice, value };
    }
    let advice = format!(
        "{first_step}no member with the build in charge, {name}, serves, and only that executable knows the results of the commands after \
         its last stored state at entry {newest}. Start it again on one node that has its data, with the option only_hand_over if it has \
         panicked or aborted, and stop it with Ctrl-C or SIGTERM when it is ready; see {PAGE}#after-a-crash-of-all-nodes.{loss} Or let the new \
         build run these commands again, which may change results that clients have seen: start it on all nodes with"
    );
    Plan::AskForReplay { advice, value }
}

/// Names the three ways on for a state that takes this long to move. `pause_max`: the present limit of a pause.
///
/// The advised limit is generous, because a pause ends when the state has moved, and a large database can take twice its estimate.
pub(super) fn advise_on_large_state(takes: Duration, pause_max: Duration) -> String {
    format!(
        "moving the state takes about {takes:.1?}, so the switch would pause writes for too long: it has to fit into three quarters of \
         the limit. There are three ways to release. Raise the new build's option switch_pause_max from {pause_max:?} to {}s, and give \
         your calls such a timeout. Or stop all nodes with SIGTERM, and then start the new build on all of them. Or restart the build in \
         charge with the option allow_mixed_builds, and give each changed rule a version; see {PAGE}#a-large-state",
        (takes.as_secs() + 1) * 4
    )
}
