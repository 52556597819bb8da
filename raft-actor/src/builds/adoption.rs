//! What keeps a group from putting its first build in charge, and what the operator can do about that.
//!
//! Until the first switch, any build runs the commands. A group that has run commands has to keep serving, so its members only warn. A
//! new group has promised nothing yet, so it takes no command while its [`Founders`] are known to differ.
//!
//! Each member decides for itself, because its leader may have a program that does not ask for one build at a time. All members name
//! the same executable to keep, so the operator gets the same advice from each.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use raft_actor_core::NodeId;

use super::charge::{BuildId, Release, name_of};
use super::plan::{Group, Member};
use super::report::Report;

const SECTION: &str = "docs/operate/DEPLOYING.md#if-no-build-is-in-charge";
/// Maximum number of members for which a warning has advice.
const ADVISED_MAX: usize = 5;

/// Why a member keeps the first switch back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    Silent,
    OtherBuild,
    AllowsMixedBuilds,
    HoldsSwitch,
}

impl Obstacle {
    pub(super) fn of(member: &Member<'_>, release: &Release) -> Option<Self> {
        match member.report {
            None => Some(Self::Silent),
            Some(report) if !release.contains(report.build.executable) => Some(Self::OtherBuild),
            Some(report) if !report.is_wanted => Some(Self::AllowsMixedBuilds),
            Some(report) if report.holds_switch => Some(Self::HoldsSwitch),
            Some(_) => None,
        }
    }

    /// Returns what the member does, as the rest of a sentence.
    pub(super) fn cause(self) -> &'static str {
        match self {
            Self::Silent => "does not answer",
            Self::OtherBuild => "runs another build",
            Self::AllowsMixedBuilds => "allows mixed builds",
            Self::HoldsSwitch => "holds the switch, or limits the version of commands",
        }
    }

    fn advice(self, common: &CommonBuild) -> String {
        let executable = common.describe();
        match self {
            Self::Silent => format!("start it with {executable}, or remove it"),
            Self::OtherBuild => format!(
                "restart it with a copy of {executable}, which must have the same rules. If it refuses, give it the option \
                 allow_mixed_builds for that one start"
            ),
            Self::AllowsMixedBuilds | Self::HoldsSwitch => "restart it without that option".to_owned(),
        }
    }
}

impl Group<'_> {
    fn obstacles(&self, own: &Report) -> impl Iterator<Item = Obstacle> {
        let release = Release::of(&own.build, self.builds());
        self.members.iter().filter_map(move |member| Obstacle::of(member, &release))
    }

    /// Returns whether all members answer, run the build of this `own` report, and want it in charge.
    pub(crate) fn is_uniform(&self, own: &Report) -> bool {
        self.obstacles(own).next().is_none()
    }

    /// Returns whether that may be so once the missing reports have come.
    pub(crate) fn may_be_uniform(&self, own: &Report) -> bool {
        self.obstacles(own).all(|obstacle| obstacle == Obstacle::Silent)
    }
}

/// The build that most members run, and the first of these members.
struct CommonBuild {
    node: NodeId,
    release: Release,
}

impl CommonBuild {
    fn among(builds: &[(NodeId, &BuildId)]) -> Option<Self> {
        let all = || builds.iter().map(|(_, build)| *build);
        let candidates = builds.iter().map(|(node, build)| Self { node: *node, release: Release::of(build, all()) });
        candidates.max_by_key(|candidate| {
            let count = all().filter(|build| candidate.release.contains(build.executable)).count();
            (count, Reverse(candidate.node))
        })
    }

    fn describe(&self) -> String {
        format!("the executable of node {} (build {})", self.node, self.release.name())
    }
}

/// Returns the warning of a member whose group serves although no build is in charge. `waits_for`: the leader's reason, if it has one.
pub(crate) fn describe_missing_charge(group: &Group<'_>, waits_for: Option<&str>) -> String {
    let reports = group.reports().filter(|(_, report)| report.is_wanted);
    let builds = Vec::from_iter(reports.map(|(member, report)| (member.id, &report.build)));
    let mut steps = Vec::new();
    if let Some(common) = CommonBuild::among(&builds) {
        let obstacles =
            group.members.iter().filter_map(|member| Some((member, Obstacle::of(member, &common.release)?)));
        for (member, obstacle) in obstacles.take(ADVISED_MAX) {
            steps.push(format!("Node {} {}: {}", member.id, obstacle.cause(), obstacle.advice(&common)));
        }
    }
    if steps.is_empty() {
        steps.push(format!("The first switch waits: {}", waits_for.unwrap_or("it needs a leader that serves")));
    }
    format!(
        "no build is in charge, so a release with a changed rule could change results that clients have seen. {}; see {SECTION}",
        steps.join(". ")
    )
}

/// The last known build of each member of a new group.
///
/// A build stays known while its member is down. Otherwise the group would take its first command as soon as the operator stops the
/// odd founder, or that founder crashes, and the founder could then return with the same build.
#[derive(Debug, Default)]
pub(crate) struct Founders(BTreeMap<NodeId, Founder>);

#[derive(Debug)]
struct Founder {
    build: BuildId,
    /// Whether its program asks for one build at a time. That is assumed until it reports.
    is_wanted: bool,
}

impl Founders {
    /// `connected_with` returns the executable that a member has named when it last connected, which it does before it reports.
    pub(crate) fn learn(&mut self, group: &Group<'_>, connected_with: impl Fn(NodeId) -> Option<u64>) {
        self.0.retain(|id, _| group.members.iter().any(|member| member.id == *id));
        for member in &group.members {
            let known = self.0.get(&member.id).map(|founder| founder.build.executable);
            if let Some(report) = member.report {
                self.0.insert(member.id, Founder { build: report.build.clone(), is_wanted: report.is_wanted });
            } else if let Some(executable) = connected_with(member.id)
                && known != Some(executable)
            {
                let build = BuildId { executable, ..BuildId::default() };
                self.0.insert(member.id, Founder { build, is_wanted: true });
            }
        }
    }

    pub(crate) fn are_all_known(&self, group: &Group<'_>) -> bool {
        group.members.iter().all(|member| self.0.contains_key(&member.id))
    }

    /// Returns why the group must not take its first command, if its founders differ.
    ///
    /// A member that allows mixed builds does not count. It would take commands as the leader anyway, and a rolling upgrade that adds
    /// `one_build_at_a_time` to an unused cluster needs its first new node to become ready.
    pub(crate) fn refusal(&self) -> Option<String> {
        let founders = self.0.iter().filter(|(_, founder)| founder.is_wanted);
        let builds = Vec::from_iter(founders.map(|(id, founder)| (*id, &founder.build)));
        let common = CommonBuild::among(&builds)?;
        let others = builds.iter().filter(|(_, build)| !common.release.contains(build.executable));
        let others = Vec::from_iter(others.map(|(id, build)| format!("node {id} (now {})", name_of(build.executable))));
        if others.is_empty() {
            return None;
        }
        Some(format!(
            "this new cluster takes no command, because its founders run different builds. Restart {} with a copy of {}, and keep the \
             data. Each compilation may give another build, and executables for different architectures need the same release_name; see \
             {SECTION}",
            others.join(" and "),
            common.describe()
        ))
    }
}
