//! The metrics of a group that runs one build at a time.

use std::time::Duration;

use super::label_value;
use crate::handle::BuildStatus;
use crate::metrics::Metrics;

/// Maximum number of characters of the label `reason`. The status has the whole text.
const REASON_CHARS_MAX: usize = 160;

impl Metrics {
    pub(super) fn write_builds(&mut self, builds: &BuildStatus) {
        let one = |labels: String| (labels, "1".to_owned());
        let members = builds.members.iter().map(|(id, build)| one(format!(",peer=\"{id}\",build=\"{build}\"")));
        self.gauges("raft_member_build", "1 for the build that a member has last connected with.", members);
        let in_charge = builds.in_charge.iter().map(|build| one(format!(",build=\"{build}\"")));
        self.gauges("raft_build_in_charge", "1 for the build that runs the commands.", in_charge);
        let help = "1 if the node runs no commands, and passes all requests on to the leader.";
        self.gauge("raft_standby", help, builds.is_standby.into());

        let reason = String::from_iter(builds.waits_for.iter().flat_map(|text| text.chars().take(REASON_CHARS_MAX)));
        let waits = (format!(",reason=\"{}\"", label_value(&reason)), u8::from(builds.waits_for.is_some()).to_string());
        self.gauges("raft_switch_waits", "1 while the switch to another build waits, with the reason.", [waits]);
        self.gauge("raft_switch_held", "1 if a member holds the switch.", builds.is_held.into());
        let help = "1 if no build is in charge, although the program asks for one build at a time.";
        self.gauge("raft_no_build_in_charge", help, builds.unprotected.is_some().into());
        let help = "1 at the leader if only one of three or more voters serves during a rollout.";
        self.gauge("raft_single_serving_voter", help, builds.single_serving_voter.is_some().into());

        let seconds = |time: Duration| [(String::new(), time.as_secs_f64().to_string())];
        let help = "About how long the node takes to store its state, as it has to when it stops.";
        let at_stop = if builds.is_on_disk { Duration::ZERO } else { builds.snapshot_time };
        self.gauges("raft_snapshot_seconds", help, seconds(at_stop));
        let help = "How long the node may take for that when it stops.";
        self.gauges("raft_stop_timeout_seconds", help, seconds(builds.stop_timeout));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(builds: &BuildStatus) -> Vec<String> {
        let mut metrics = Metrics::default();
        metrics.labels = "node=\"2\"".to_owned();
        metrics.write_builds(builds);
        metrics.to_string().lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }

    #[test]
    fn standby_reports_the_builds_and_the_reason() {
        let builds = BuildStatus {
            own: "0000000b".into(),
            in_charge: Some("0000000a".into()),
            is_standby: true,
            members: [(1.into(), "0000000a".into()), (2.into(), "0000000b".into())].into(),
            waits_for: Some("no \"fee\"".into()),
            single_serving_voter: Some(1.into()),
            snapshot_time: Duration::from_millis(250),
            stop_timeout: Duration::from_secs(9),
            ..BuildStatus::default()
        };
        let expected = [
            r#"raft_member_build{node="2",peer="1",build="0000000a"} 1"#,
            r#"raft_member_build{node="2",peer="2",build="0000000b"} 1"#,
            r#"raft_build_in_charge{node="2",build="0000000a"} 1"#,
            r#"raft_standby{node="2"} 1"#,
            r#"raft_switch_waits{node="2",reason="no \"fee\""} 1"#,
            r#"raft_switch_held{node="2"} 0"#,
            r#"raft_no_build_in_charge{node="2"} 0"#,
            r#"raft_single_serving_voter{node="2"} 1"#,
            r#"raft_snapshot_seconds{node="2"} 0.25"#,
            r#"raft_stop_timeout_seconds{node="2"} 9"#,
        ];
        assert_eq!(samples(&builds), expected);
        assert!(samples(&BuildStatus::default()).contains(&r#"raft_switch_waits{node="2",reason=""} 0"#.to_owned()));
    }
}
