//! The options for [one build at a time](crate::builds), and what a member's start makes of them.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use raft_actor_core::LogIndex;

use super::any_machine::MachineTraits;
use super::builder::LogLocation;
use super::member_options::MemberConfig;
use super::start_group::GroupLifetime;
use super::{HostBuilder, StartError};
use crate::builds::{BuildId, Charge, StandbyProgress, TrialRules};
use crate::node::BuildSetup;
use crate::state_machine::guard::LossRules;
use crate::state_machine::schema::{OwnSchema, PAGE};

/// Less than the default timeout of a call.
const SWITCH_PAUSE_MAX: Duration = Duration::from_secs(4);
/// Less than the ten seconds after which Docker kills a container.
const STOP_TIMEOUT: Duration = Duration::from_secs(9);
const MIXED_BUILDS_VARIABLE: &str = "RAFT_ALLOW_MIXED_BUILDS";

#[derive(Debug, Clone, Default)]
pub(crate) struct BuildOptions {
    pub(crate) is_asked_for: bool,
    pub(crate) allows_mixed_builds: bool,
    release_name: Option<Arc<str>>,
    holds_switch: bool,
    /// Whether the group lives and ends in this process, so that it never meets another build.
    pub(crate) ends_with_process: bool,
    /// Whether only the library's code applies the commands. Its [revisions](crate::revision) keep different builds in agreement.
    runs_only_library: bool,
    is_on_disk: bool,
    /// Whether this is a directory whose shards ask for one build at a time. They get their revision only from it.
    pub(super) is_wanted_by_followers: bool,
    is_one_of_several: bool,
    /// Whether the log may outlast the process, although its snapshots cannot.
    has_custom_log: bool,
    pub(super) only_hands_over: bool,
    switch_pause_max: Option<Duration>,
    stop_timeout: Option<Duration>,
    /// See [`name_replay_option`](crate::internal::name_replay_option).
    pub(crate) replay_option: Option<&'static str>,
    /// Whether `snapshot_every` comes from the user, and is not the default of a command line. `None` if it was not set.
    pub(crate) is_snapshot_interval_chosen: Option<bool>,
}

impl HostBuilder {
    /// Lets only one build run the commands, so that you can change any rule without a [version](crate::StateMachine::version).
    /// **That is the default for every group that runs your code.** This call also asks for it for SQLite without functions.
    /// See [DEPLOYING](crate::manual::operate::deploying).
    ///
    /// A node with another executable passes its requests on to the leader. When most voters have it, writes pause while the state
    /// moves to it as a snapshot. A new cluster takes no command while its founders run different builds.
    ///
    /// A node with a small state takes a snapshot about five seconds after the last command, so that another build can follow a crash.
    /// [`snapshot_every`](Self::snapshot_every) turns that off.
    ///
    /// # Special cases
    /// A *standby* is a node whose executable is not the build in charge.
    ///
    /// - The leader answers the local reads, waiting reads and feeds of a standby, so these need a leader. Waiting reads and feeds
    ///   at a standby poll the leader, every 50 ms or less often. After the switch, local reads need a leader until the node has caught up.
    /// - If a query that a standby has passed on panics, the caller gets a timeout, and not `QueryPanicked`.
    /// - If a standby cannot decode an answer of the leader, or the answer fits into no message, the caller gets
    ///   [`UnreadableResponse`](crate::WriteError::UnreadableResponse) or [`UnreadableAnswer`](crate::ReadError::UnreadableAnswer).
    /// - The workers of a standby claim no job, and only the leader fires timers. So a corrected handler first runs after the
    ///   switch.
    /// - If a command or a query has a field that the build in charge does not know, the call is refused, unless the value is
    ///   its default, and is `None`, empty, zero or `false`. From a remote client, such a value passes even if it is not the default.
    /// - A standby loads a snapshot as a trial. That trial [can miss a lost field](crate::Snapshot#how-a-lost-field-is-detected),
    ///   for example with a handwritten `load`.
    pub fn one_build_at_a_time(mut self) -> Self {
        self.member.builds.is_asked_for = true;
        self
    }

    /// Lets members with different builds run commands, so that a release moves no state. **You must then give each changed rule a
    /// [version](crate::StateMachine::version).** It overrides [`one_build_at_a_time`](Self::one_build_at_a_time). If a build is in
    /// charge, the option takes effect when all members run that build with it.
    ///
    /// Adding this call gives another executable. So the environment variable `RAFT_ALLOW_MIXED_BUILDS=true` has the same effect, for
    /// the build in charge of a program without a command line.
    pub fn allow_mixed_builds(mut self) -> Self {
        self.member.builds.allows_mixed_builds = true;
        self
    }

    /// Lets the executables with this name count as one build if they are for different architectures. Use the id of the commit.
    /// Two executables for one architecture are always two builds.
    pub fn release_name(mut self, name: &str) -> Self {
        self.member.builds.release_name = Some(name.into());
        self
    }

    /// Keeps the group with the build in charge for as long as this member has the option, for example while it is a canary.
    pub fn hold_switch(mut self) -> Self {
        self.member.builds.holds_switch = true;
        self
    }

    /// Sets how long writes may pause for the switch to this node's build. The node stays unready if its trial takes more than three
    /// quarters of that. Default: 4 s.
    pub fn switch_pause_max(mut self, pause: Duration) -> Self {
        self.member.builds.switch_pause_max = Some(pause);
        self
    }

    /// Lets this node only give its state to the next build. It takes no commands and fires no timers, and stops applying before
    /// an entry at which its last run has failed. That is the way out of a build in charge that aborts or hangs. You have to
    /// leave out your own routes and tasks.
    pub fn only_hand_over(mut self) -> Self {
        self.member.builds.only_hands_over = true;
        self.pause_jobs()
    }

    /// Sets how long a shutdown may take to store the state for the next build, while one build is in charge. Default: 9 s, or four times
    /// as long as [a snapshot takes](crate::handle::BuildStatus::snapshot_time) if that is more. In a service, use `--stop-timeout`.
    pub fn stop_timeout(mut self, timeout: Duration) -> Self {
        self.member.builds.stop_timeout = Some(timeout);
        self
    }

    /// Adds what the environment variable for mixed builds says, and where the log is.
    pub(super) fn complete_build_options(&mut self) -> Result<(), StartError> {
        self.member.builds.has_custom_log = matches!(self.log, Some(LogLocation::Custom(_)));
        self.member.builds.read_variable(std::env::var_os(MIXED_BUILDS_VARIABLE))
    }
}

impl BuildOptions {
    /// Returns whether the member asks for one build at a time.
    pub(super) fn is_wanted(&self) -> bool {
        self.may_change_rules() && !self.allows_mixed_builds
    }

    /// Returns whether the next executable may have other rules for the same data.
    pub(super) fn may_change_rules(&self) -> bool {
        self.is_asked_for || (!self.ends_with_process && !self.runs_only_library)
    }

    fn read_variable(&mut self, value: Option<OsString>) -> Result<(), StartError> {
        match value.unwrap_or_default().to_string_lossy().trim() {
            "true" | "1" => self.allows_mixed_builds = true,
            "false" | "0" | "" => {}
            other => {
                let what = format!("the variable {MIXED_BUILDS_VARIABLE} is {other:?}; set it to true or false");
                return Err(StartError::Settings { what });
            }
        }
        Ok(())
    }

    pub(super) fn build_id(&self, executable: u64, schema: u32) -> BuildId {
        let architecture = format!("{}-{}", std::env::consts::ARCH, std::env::consts::OS);
        BuildId { executable, architecture, release: self.release_name.as_deref().map(str::to_owned), schema }
    }

    /// Returns the options of one of several groups, on a `host` with these options.
    pub(super) fn on_host(&self, host: &Self) -> Self {
        let is_snapshot_interval_chosen = self.is_snapshot_interval_chosen.or(host.is_snapshot_interval_chosen);
        Self { is_snapshot_interval_chosen, ..host.clone() }
    }

    /// Fails if the member asks for one build at a time, and the host has no hash of its executable.
    fn check_executable(&self, hash: Option<u64>) -> Result<(), StartError> {
        if hash.is_some() || !self.is_wanted() {
            return Ok(());
        }
        let what = "the node has to read its executable to tell builds apart, which it cannot. Correct the mode of that file, so that \
                    the node's user may read it (chmod a+r), and start again. The warning in the log has the error";
        Err(StartError::Settings { what: what.to_owned() })
    }

    /// Fails if the state declares a schema that this program cannot keep.
    pub(super) fn check_schema(&self, schema: OwnSchema) -> Result<(), StartError> {
        let needs = if schema.number == 0 {
            return Ok(());
        } else if !schema.is_saved_by_serde {
            "serde to save it, and this one has a handwritten Snapshot. Remove the schema, and convert old data in `load`"
        } else if self.is_on_disk {
            "to be in memory, and this one is on disk. Remove the schema, and change the database with commands"
        } else if self.runs_only_library {
            "one build at a time, which this kind of state does not have"
        } else {
            return Ok(());
        };
        Err(StartError::Settings { what: format!("a state with a schema needs {needs}; see {PAGE}") })
    }
}

impl MemberConfig {
    /// Decides whether the member asks for one build at a time, and fails if it does but its state cannot pass to another build.
    pub(super) fn settle_builds(
        &mut self,
        traits: &MachineTraits,
        lifetime: GroupLifetime,
        executable: Option<u64>,
    ) -> Result<(), StartError> {
        self.builds.is_on_disk = !traits.is_in_memory;
        self.builds.is_one_of_several = lifetime == GroupLifetime::OfItsOwn;
        self.builds.is_wanted_by_followers = self.is_directory() && self.builds.is_wanted();
        self.builds.runs_only_library = traits.runs_only_library || self.is_directory();
        if self.is_directory() {
            self.builds.is_asked_for = false;
            self.builds.only_hands_over = false;
        }
        self.builds.check_executable(executable)?;
        if !self.builds.is_wanted() {
            return Ok(());
        }
        let (cause, way) = if self.builds.has_custom_log && !self.builds.is_asked_for {
            (
                "is on a host with log_storage, which keeps the snapshots for the next build only in memory",
                "Use data_dir",
            )
        } else if self.follows_versions {
            // The library saves a shard.
            return Ok(());
        } else if traits.forgets_records {
            ("has durable_through without on_disk, so it cannot store which build is in charge", "Implement OnDisk")
        } else if !self.relies_on_snapshots(traits) {
            (
                "has a handwritten Snapshot, and the program never asks for a snapshot",
                "If save and load keep the whole state, call one_build_at_a_time()",
            )
        } else {
            return Ok(());
        };
        let what = format!(
            "a release with a changed rule could split the state {}, because that {cause}. {way}. Or call allow_mixed_builds(), and \
             give each changed rule a version; see docs/operate/DEPLOYING.md#programs-that-are-refused",
            traits.type_name
        );
        Err(StartError::Settings { what })
    }

    /// Returns whether the program relies on snapshots even with mixed builds. Otherwise its `save` may be a stub.
    pub(super) fn relies_on_snapshots(&self, traits: &MachineTraits) -> bool {
        let has_interval = self.settings.snapshot_entries > 0 || self.settings.snapshot_bytes > 0;
        let is_saved_by_library = traits.is_saved_by_serde || self.version_holders.is_some();
        let saves_whole_state = if traits.is_in_memory { is_saved_by_library } else { !traits.forgets_records };
        saves_whole_state || self.is_supervised || self.builds.is_asked_for || has_interval
    }
}

/// What the start of a member has found on its disk.
pub(super) struct FoundBuild {
    /// The schema of this build's state.
    pub(super) schema: u32,
    pub(super) charge: Charge,
    /// `None` unless another build is in charge of the loaded state.
    pub(super) standby: Option<StandbyProgress>,
    /// The entry at which the last run has failed.
    pub(super) failed_at: Option<LogIndex>,
    /// See [`BuildSetup::settled_at`].
    pub(super) settled_at: LogIndex,
}

/// Returns whether the user has said after how many entries to take a snapshot, by the option or in the settings.
fn has_chosen_snapshot_interval(config: &MemberConfig) -> bool {
    let is_in_settings = config.settings.snapshot_entries > 0 && config.default_expansion.is_none();
    config.builds.is_snapshot_interval_chosen.unwrap_or(is_in_settings)
}

pub(super) fn build_setup(config: &MemberConfig, executable: u64, losses: &LossRules, found: FoundBuild) -> BuildSetup {
    let options = &config.builds;
    let stops_before_failure = options.only_hands_over && found.standby.is_none();
    BuildSetup {
        own: options.build_id(executable, found.schema),
        is_wanted: options.is_wanted(),
        holds_switch: options.holds_switch,
        limits_version: config.commands_version_max != u32::MAX,
        only_hands_over: options.only_hands_over,
        fatal_entry: if stops_before_failure { found.failed_at } else { None },
        trial: TrialRules {
            pause_max: options.switch_pause_max.unwrap_or(SWITCH_PAUSE_MAX),
            name_to_accept_loss: if losses.accepts_loss() { None } else { Some(losses.value_to_accept_loss()) },
        },
        accepts_replay_of: config.accepts_replay_of.clone(),
        accepts_any_replay: config.accepts_any_replay,
        replay_option: options.replay_option,
        stop_timeout: options.stop_timeout.unwrap_or(STOP_TIMEOUT),
        is_stop_timeout_default: options.stop_timeout.is_none(),
        takes_quiet_snapshots: options.is_wanted() && (options.is_on_disk || !has_chosen_snapshot_interval(config)),
        is_on_disk: options.is_on_disk,
        is_one_of_several: options.is_one_of_several,
        charge: found.charge,
        settled_at: found.settled_at,
        standby: found.standby,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_allows_mixed_builds_or_is_refused() {
        let is_wanted = |value: &str| {
            let mut options = BuildOptions::default();
            options.read_variable(Some(value.into())).map(|()| options.is_wanted()).ok()
        };
        assert_eq!(
            ["true", "1", "false", "", "yes"].map(is_wanted),
            [Some(false), Some(false), Some(true), Some(true), None]
        );
    }

    #[test]
    fn state_on_disk_declares_no_schema() {
        let schema = OwnSchema { number: 1, is_saved_by_serde: true };
        assert!(BuildOptions::default().check_schema(schema).is_ok());
        let refusal = BuildOptions { is_on_disk: true, ..BuildOptions::default() }.check_schema(schema);
        assert!(refusal.expect_err("a migration replaces the state").to_string().contains("this one is on disk"));
    }

    #[test]
    fn unreadable_executable_is_refused_with_advice_on_its_mode() {
        let asked = BuildOptions::default();
        let advice = asked.check_executable(None).expect_err("builds cannot be told apart").to_string();
        assert!(advice.contains("Correct the mode") && !advice.contains("Remove"), "{advice}");
        assert!(asked.check_executable(Some(1)).is_ok());
        assert!(BuildOptions { allows_mixed_builds: true, ..asked }.check_executable(None).is_ok());
    }
}
