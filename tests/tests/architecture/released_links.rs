//! Released programs and alert rules print links to the manual. They cannot be changed any more, so their targets must stay.

use crate::assert_none;
use crate::documents::has_anchor;
use crate::source::workspace;

/// The links in messages, below `docs`.
const LINKS: [&str; 30] = [
    "guide/COMPATIBILITY.md",
    "guide/DATABASES.md#adding-or-changing-a-function",
    "guide/DATABASES.md#import-and-export",
    "guide/SEVERAL_ACTORS.md",
    "guide/STATE_MACHINES.md#finding-members-that-diverge",
    "guide/STATE_MACHINES.md#large-states",
    "guide/STATE_MACHINES.md#snapshots",
    "guide/STATE_MACHINES.md#supervision",
    "guide/STATE_MACHINES.md#what-the-library-catches",
    "operate/DEPLOYING.md",
    "operate/OPERATING.md#a-full-disk",
    "operate/RECOVERY.md#a-diverged-member",
    "operate/RECOVERY.md#a-handler-that-aborts-or-hangs-in-a-supervised-program",
    "operate/RECOVERY.md#a-lost-field",
    "operate/RECOVERY.md#a-replay-that-differs",
    "operate/RECOVERY.md#a-wrong-date",
    "operate/RECOVERY.md#an-entry-that-aborts-or-hangs",
    "operate/RECOVERY.md#which-state-is-right",
    "operate/SECURITY.md#replacing-certificates",
    "operate/SHARDS.md#a-handler-that-panics",
    "operate/SHARDS.md#a-lost-majority",
    "operate/SHARDS.md#a-shard-that-has-diverged",
    "operate/SHARDS.md#a-shard-that-has-lost-messages",
    "operate/SLOW.md",
    "operate/UPGRADING.md",
    "reference/EVENTS.md",
    "reference/SQLITE.md#another-version-of-sqlite",
    "internals/BENCHMARKS.md",
    "internals/LAB.md",
    "deploy/README.md",
];

/// The anchors that alert rules name on the page of metrics.
const ALERTS: &str = "no-leader node-down member-missing wrong-cluster state-diverged groups-unavailable \
    messages-wait messages-set-aside jobs-wait old-job mirror-stalled keys-fill-up another-cluster \
    node-removed follower-far-behind state-machine-behind disk-does-not-answer slow-disk slow-link \
    slow-state-machine disks-full disk-full disk-filling-up log-damaged cannot-apply handler-panics \
    no-snapshots certificate-expires frequent-elections log-lines-lost shards-unavailable \
    host-missing old-message restore-unfinished shards-under-replicated too-few-zones old-move \
    link-cut date-ahead rollout-unfinished slow-snapshot standby-leads";

fn resolves(link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    std::fs::read_to_string(workspace().join("docs").join(path)).is_ok_and(|page| has_anchor(&page, anchor))
}

#[test]
fn links_of_released_programs_resolve() {
    let alerts = ALERTS.split_whitespace().map(|anchor| ["reference/METRICS.md", anchor].join("#"));
    let links = LINKS.into_iter().map(str::to_owned).chain(alerts);
    assert_none(links.filter(|link| !resolves(link)).collect(), "released programs print these links");
}
