//! The options that steer a rollout, if the program runs [one build at a time](crate::Server::one_build_at_a_time).

use std::time::Duration;

use clap::Args;
use raft_actor::HostBuilder;

use crate::input::parse_time_within;

/// The options of a rollout. Only `node` has them, because all nodes of `dev` run one executable.
#[derive(Debug, Clone, Copy, Args)]
#[group(skip)]
pub(crate) struct BuildOptions {
    /// Keep the cluster with the build in charge, for example while this node is a canary
    #[arg(id = "raft-hold-switch", long = "hold-switch")]
    pub(crate) holds_switch: bool,
    /// How long writes may pause while the state moves to this node's build
    #[arg(id = "raft-switch-pause-max", long = "switch-pause-max", value_name = "TIME", default_value = "4s")]
    #[arg(value_parser = |text: &str| parse_time_within(text, "1ms", "1h"))]
    pub(crate) switch_pause_max: Duration,
    /// Turn one build at a time off, as soon as all members have this option
    #[arg(id = "raft-allow-mixed-builds", long = "allow-mixed-builds")]
    pub(crate) allows_mixed_builds: bool,
    /// Run no route, task or timer, and only give this node's state to the next build
    #[arg(id = "raft-hand-over", long = "hand-over")]
    pub(crate) only_hands_over: bool,
}

impl BuildOptions {
    pub(crate) fn apply_to(self, host: HostBuilder) -> HostBuilder {
        let host = host.switch_pause_max(self.switch_pause_max);
        let host = if self.holds_switch { host.hold_switch() } else { host };
        let host = if self.allows_mixed_builds { host.allow_mixed_builds() } else { host };
        if self.only_hands_over { host.only_hand_over() } else { host }
    }
}
