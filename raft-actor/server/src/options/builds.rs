//! The options that steer a rollout, if the program runs [one build at a time](crate::Server::one_build_at_a_time).

use std::time::Duration;

use clap::{Arg, ArgAction};
use raft_actor::HostBuilder;

use crate::input::{parse_time, parse_time_within};

const HOLD_SWITCH: &str = "hold-switch";
const SWITCH_PAUSE_MAX: &str = "switch-pause-max";
const ALLOW_MIXED_BUILDS: &str = "allow-mixed-builds";
const HAND_OVER: &str = "hand-over";

/// Returns the options. Only `node` has them, because all nodes of `dev` run one executable.
pub(super) fn options() -> [Arg; 4] {
    let switch = |name, help: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue).help(help);
    let help = "How long writes may pause while the state moves to this node's build";
    let pause = Arg::new(SWITCH_PAUSE_MAX).long(SWITCH_PAUSE_MAX).value_name("TIME").help(help).default_value("4s");
    [
        switch(HOLD_SWITCH, "Keep the cluster with the build in charge, for example while this node is a canary"),
        pause.value_parser(|text: &str| parse_time_within(text, "1ms", "1h")),
        switch(ALLOW_MIXED_BUILDS, "Turn one build at a time off, as soon as all members have this option"),
        switch(HAND_OVER, "Run no route, task or timer, and only give this node's state to the next build"),
    ]
}

/// The values of these options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BuildOptions {
    pub(crate) holds_switch: bool,
    pub(crate) switch_pause_max: Option<Duration>,
    pub(crate) allows_mixed_builds: bool,
    pub(crate) only_hands_over: bool,
}

impl BuildOptions {
    /// `typed` returns the value of an option, unless the application has one with the same name.
    pub(crate) fn read<'a>(typed: impl Fn(&str) -> Option<&'a str>) -> Result<Self, String> {
        let is_set = |name| typed(name) == Some("true");
        Ok(Self {
            holds_switch: is_set(HOLD_SWITCH),
            switch_pause_max: typed(SWITCH_PAUSE_MAX).map(parse_time).transpose()?,
            allows_mixed_builds: is_set(ALLOW_MIXED_BUILDS),
            only_hands_over: is_set(HAND_OVER),
        })
    }

    pub(crate) fn apply_to(self, host: HostBuilder) -> HostBuilder {
        let host = self.switch_pause_max.into_iter().fold(host, HostBuilder::switch_pause_max);
        let host = if self.holds_switch { host.hold_switch() } else { host };
        let host = if self.allows_mixed_builds { host.allow_mixed_builds() } else { host };
        if self.only_hands_over { host.only_hand_over() } else { host }
    }
}
