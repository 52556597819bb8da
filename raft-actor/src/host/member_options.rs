//! The options that the three builders have in common.
//!
//! [`HostBuilder`](super::HostBuilder) takes them for the host's only group, and as defaults for several groups.
//! [`GroupOptions`](super::GroupOptions) takes them for one of several groups, and
//! [`LocalClusterBuilder`](crate::LocalClusterBuilder) for every node of a cluster.

use std::sync::{Arc, Weak};
use std::time::Duration;

use raft_actor_core::{AutopilotRules, Configuration, LeaseReadSettings, Settings};

use super::StartError;
use super::any_machine::MachineTraits;
use crate::client::engine::DEFAULT_LIFETIME;
use crate::handle::QueueLimits;
use crate::revision;
use crate::state_machine::KeyLimits;
use crate::state_machine::guard::{CommandComparison, is_for_development};
use crate::state_machine::supervision::PanicOutput;
use crate::state_machine::waiters::DEFAULT_WAITERS_MAX;

/// How many bytes of its newest log entries a group keeps in memory, if it is the only one of its host.
const ONLY_GROUP_CACHE_BYTES: u64 = 16 << 20;

/// How many bytes of its newest log entries each of several groups keeps in memory.
const GROUP_CACHE_BYTES: u64 = 1 << 20;

/// Size that a message needs in addition to its largest command or batch of entries.
const MESSAGE_OVERHEAD_BYTES: u64 = 1 << 20;

/// Default size from which members take turns with their snapshots. A smaller one takes less time than a heartbeat.
const STAGGERED_BYTES_MIN: u64 = 4 << 20;

/// When a member takes snapshots by default: after this many entries if they are this many times as large as the last
/// snapshot (dissertation 5.1.3), and after this many bytes at the latest.
const DEFAULT_SNAPSHOTS: (u64, u32, u64) = (100_000, 4, 1 << 30);

const STOP_GRACE: Duration = Duration::from_secs(5);

/// Options of this host's member of a group. An option that was not set has a default that depends on the builder.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemberOptions {
    pub(crate) settings: Option<Settings>,
    pub(crate) election_priority: Option<u8>,
    pub(crate) snapshot_entries: Option<u64>,
    pub(crate) snapshot_bytes: Option<u64>,
    pub(crate) snapshot_expansion: Option<u32>,
    pub(crate) staggers_snapshots_from_bytes: Option<u64>,
    pub(crate) spreads_leaders: Option<bool>,
    pub(crate) check_state_every: Option<Duration>,
    pub(crate) builds: super::build_options::BuildOptions,
    pub(crate) is_supervised: bool,
    pub(crate) passes_panics_to_hook: bool,
    pub(crate) accepts_replay_of: Option<Arc<str>>,
    pub(crate) accepts_any_replay: bool,
    pub(crate) failing_handlers: Option<Arc<str>>,
    pub(crate) dates: crate::node::DateSetup,
    pub(crate) command_comparison: Option<Arc<CommandComparison>>,
    pub(crate) log_tail_entries: Option<u64>,
    pub(crate) quiesce_after: Option<Duration>,
    /// Maximum drift of clocks for lease reads, in percent. `Some(None)`: the group has no lease reads.
    pub(crate) lease_drift_percent_max: Option<Option<u8>>,
    pub(crate) log_cache_bytes: Option<u64>,
    pub(crate) queue_limits: QueueLimits,
    pub(crate) commands_version_max: Option<u32>,
    pub(crate) follows_versions: bool,
    /// See [`HostExtension::with_directory`](super::HostExtension::with_directory).
    pub(crate) version_holders: Option<Weak<()>>,
    pub(crate) waiters_max: Option<u32>,
    pub(crate) session_lifetime: Option<Duration>,
    pub(crate) key_lifetime: Option<Duration>,
    pub(crate) key_bytes_max: Option<u64>,
    pub(crate) stop_grace: Option<Duration>,
    pub(crate) pauses_jobs: bool,
    pub(crate) adds_nodes: Option<bool>,
    /// How long a voter must be gone before the leader replaces it. `Some(None)`: no voter is replaced.
    pub(crate) replaces_after: Option<Option<Duration>>,
}

/// How this host's member of a group runs: [`MemberOptions`] with all defaults applied.
#[derive(Debug, Clone)]
pub(super) struct MemberConfig {
    /// The first configuration, if this member founds the group once all its voters agree.
    pub(super) founds: Option<Configuration>,
    /// The founders that the application has named, if any.
    pub(super) founders: Vec<raft_actor_core::NodeId>,
    pub(super) settings: Settings,
    /// The settings for lease reads that the group gets if this host founds it. `None`: no lease reads.
    pub(super) lease_reads: Option<LeaseReadSettings>,
    /// How many bytes of the newest log entries are kept in memory, in addition to entries that are not durable yet.
    pub(super) log_cache_bytes: u64,
    /// Before the number of new entries triggers a snapshot, they must be this many times as large as the last
    /// snapshot.
    pub(super) snapshot_expansion: u32,
    /// The expansion of the default snapshots. `None` if an option says when to take snapshots.
    pub(super) default_expansion: Option<u32>,
    pub(super) staggers_snapshots_from_bytes: u64,
    pub(super) spreads_leaders: bool,
    pub(super) check_state_every: Option<Duration>,
    pub(super) builds: super::build_options::BuildOptions,
    pub(super) is_supervised: bool,
    pub(super) passes_panics_to_hook: bool,
    pub(super) accepts_replay_of: Option<Arc<str>>,
    pub(super) accepts_any_replay: bool,
    pub(super) failing_handlers: Option<Arc<str>>,
    pub(super) dates: crate::node::DateSetup,
    pub(super) command_comparison: Option<Arc<CommandComparison>>,
    pub(super) queue_limits: QueueLimits,
    pub(super) commands_version_max: u32,
    pub(super) follows_versions: bool,
    pub(super) version_holders: Option<Weak<()>>,
    pub(super) waiters_max: u32,
    pub(super) session_lifetime: Duration,
    pub(super) key_limits: KeyLimits,
    pub(super) stop_grace: Duration,
    pub(super) pauses_jobs: bool,
    /// The membership changes that the leader may make without an operator.
    pub(super) upkeep: AutopilotRules,
}

impl MemberOptions {
    /// Returns how the only group of a host runs. By default it never becomes quiescent, because that would save
    /// nothing: the host would have to send signs of life as often as the group's leader sends heartbeats.
    pub(super) fn for_only_group(&self) -> MemberConfig {
        let settings = self.effective_settings(Settings::default);
        let quiesce_after = Duration::from_millis(settings.rest_after_ms);
        self.with_defaults(settings, quiesce_after, ONLY_GROUP_CACHE_BYTES)
    }

    /// Returns how one of several groups runs. `host` are the options that the host's builder was given. Queue limits
    /// and the lifetime of sessions are not taken from it.
    pub(super) fn for_one_of_many(&self, host: &Self) -> MemberConfig {
        let settings = self.effective_settings(|| host.effective_settings(Settings::default));
        let quiesce_after = 2 * settings.election_timeout_min();
        let options = Self {
            quiesce_after: self.quiesce_after.or(host.quiesce_after),
            lease_drift_percent_max: self.lease_drift_percent_max.or(host.lease_drift_percent_max),
            log_cache_bytes: self.log_cache_bytes.or(host.log_cache_bytes),
            snapshot_expansion: self.snapshot_expansion.or(host.snapshot_expansion),
            staggers_snapshots_from_bytes: self.staggers_snapshots_from_bytes.or(host.staggers_snapshots_from_bytes),
            spreads_leaders: self.spreads_leaders.or(host.spreads_leaders),
            check_state_every: self.check_state_every.or(host.check_state_every),
            builds: self.builds.on_host(&host.builds),
            is_supervised: self.is_supervised || host.is_supervised,
            passes_panics_to_hook: self.passes_panics_to_hook || host.passes_panics_to_hook,
            accepts_replay_of: self.accepts_replay_of.clone().or_else(|| host.accepts_replay_of.clone()),
            accepts_any_replay: host.accepts_any_replay,
            dates: host.dates,
            failing_handlers: self.failing_handlers.clone().or_else(|| host.failing_handlers.clone()),
            command_comparison: host.command_comparison.clone(),
            snapshot_entries: self.snapshot_entries.or(host.snapshot_entries),
            commands_version_max: self.commands_version_max.or(host.commands_version_max),
            version_holders: if self.follows_versions { host.version_holders.clone() } else { None },
            waiters_max: self.waiters_max.or(host.waiters_max),
            key_lifetime: self.key_lifetime.or(host.key_lifetime),
            key_bytes_max: self.key_bytes_max.or(host.key_bytes_max),
            stop_grace: self.stop_grace.or(host.stop_grace),
            pauses_jobs: self.pauses_jobs || host.pauses_jobs,
            adds_nodes: self.adds_nodes.or(host.adds_nodes),
            replaces_after: self.replaces_after.or(host.replaces_after),
            ..self.clone()
        };
        options.with_defaults(settings, quiesce_after, GROUP_CACHE_BYTES)
    }

    pub(super) fn election_timeout(&self) -> Duration {
        self.effective_settings(Settings::default).election_timeout_min()
    }

    /// Returns the settings, with the options applied that take precedence over them.
    fn effective_settings(&self, default: impl FnOnce() -> Settings) -> Settings {
        let mut settings = self.settings.clone().unwrap_or_else(default);
        settings.election_priority = self.election_priority.unwrap_or(settings.election_priority);
        settings.snapshot_entries = self.snapshot_entries.unwrap_or(settings.snapshot_entries);
        settings.snapshot_bytes = self.snapshot_bytes.unwrap_or(settings.snapshot_bytes);
        settings.log_tail_entries = self.log_tail_entries.unwrap_or(settings.log_tail_entries);
        settings
    }

    /// Adds the defaults that depend on whether the host has one group or several.
    fn with_defaults(&self, mut settings: Settings, quiesce_after: Duration, log_cache_bytes: u64) -> MemberConfig {
        let quiesce_after = self.quiesce_after.unwrap_or(quiesce_after);
        settings.rest_after_ms = u64::try_from(quiesce_after.as_millis()).unwrap_or(u64::MAX);
        let lacks_snapshots =
            self.snapshot_entries.is_none() && (settings.snapshot_entries, settings.snapshot_bytes) == (0, 0);
        let election_timeout_ms_min = settings.election_timeout_ms_min;
        let lease_reads = |drift_percent_max| LeaseReadSettings { election_timeout_ms_min, drift_percent_max };
        MemberConfig {
            founds: None,
            founders: Vec::new(),
            settings,
            lease_reads: self.lease_drift_percent_max.flatten().map(lease_reads),
            log_cache_bytes: self.log_cache_bytes.unwrap_or(log_cache_bytes),
            snapshot_expansion: self.snapshot_expansion.unwrap_or(0),
            default_expansion: lacks_snapshots.then_some(self.snapshot_expansion.unwrap_or(DEFAULT_SNAPSHOTS.1)),
            staggers_snapshots_from_bytes: self.staggers_snapshots_from_bytes.unwrap_or(STAGGERED_BYTES_MIN),
            spreads_leaders: self.spreads_leaders.unwrap_or(false),
            check_state_every: self.check_state_every,
            builds: self.builds.clone(),
            is_supervised: self.is_supervised,
            passes_panics_to_hook: self.passes_panics_to_hook,
            accepts_replay_of: self.accepts_replay_of.clone(),
            accepts_any_replay: self.accepts_any_replay || is_for_development(self.accepts_replay_of.as_deref()),
            dates: self.dates,
            failing_handlers: self.failing_handlers.clone(),
            command_comparison: self.command_comparison.clone(),
            queue_limits: self.queue_limits,
            commands_version_max: self.commands_version_max.unwrap_or(u32::MAX),
            follows_versions: self.follows_versions,
            version_holders: self.version_holders.clone(),
            waiters_max: self.waiters_max.unwrap_or(DEFAULT_WAITERS_MAX),
            session_lifetime: self.session_lifetime.unwrap_or(DEFAULT_LIFETIME),
            key_limits: KeyLimits {
                lifetime: self.key_lifetime.unwrap_or(KeyLimits::default().lifetime),
                bytes_max: self.key_bytes_max.unwrap_or(KeyLimits::default().bytes_max),
            },
            stop_grace: self.stop_grace.unwrap_or(STOP_GRACE),
            pauses_jobs: self.pauses_jobs,
            upkeep: AutopilotRules {
                adds_servers: self.adds_nodes.unwrap_or(false),
                replaces_after: self.replaces_after.flatten(),
            },
        }
    }
}

impl MemberConfig {
    /// Adds what the type of the state machine asks for, and the default snapshots.
    pub(super) fn adapt_to(&mut self, traits: &MachineTraits) -> Result<(), StartError> {
        let declared = &traits.declaration;
        self.is_supervised |= declared.is_supervised;
        if self.relies_on_snapshots(traits)
            && let Some(expansion) = self.default_expansion
        {
            (self.settings.snapshot_entries, _, self.settings.snapshot_bytes) = DEFAULT_SNAPSHOTS;
            self.snapshot_expansion = expansion;
        }
        let Some(what) = declared.mistake.clone() else { return Ok(()) };
        Err(StartError::Settings { what })
    }

    /// Returns whether this is an extension's own group, whose versions the others follow.
    pub(super) fn is_directory(&self) -> bool {
        self.version_holders.is_some() && !self.follows_versions
    }

    pub(super) fn panic_output(&self) -> PanicOutput {
        match (self.is_supervised, self.passes_panics_to_hook) {
            (false, _) => PanicOutput::Hook,
            (true, false) => PanicOutput::Log,
            (true, true) => PanicOutput::LogAndHook,
        }
    }

    /// Returns the revision that these options need.
    pub(super) fn needed_revision(&self, is_supervised: bool) -> u32 {
        let has_key_lifetime = self.key_limits.lifetime != KeyLimits::default().lifetime;
        let needs = [
            (is_supervised, revision::SUPERVISION),
            (has_key_lifetime, revision::KEY_SETTINGS),
            (self.builds.is_wanted_by_followers, revision::ONE_BUILD_BY_DEFAULT),
            (self.dates.are_needed, revision::DATE_AND_RANDOM),
        ];
        needs.into_iter().filter(|(is_needed, _)| *is_needed).map(|(_, revision)| revision).max().unwrap_or(0)
    }

    /// Refuses settings that contradict each other, and messages that are larger than the transport can carry.
    pub(super) fn check(&self, message_bytes_max: u64) -> Result<(), StartError> {
        let Self { settings, queue_limits, .. } = self;
        let wrong = |what: &str| Err(StartError::Settings { what: what.to_owned() });
        if settings.election_timeout_ms_min == 0 || settings.heartbeat_ms == 0 {
            return wrong("election timeout and heartbeat must be at least 1 ms");
        }
        if (1..settings.election_timeout_ms_min).contains(&settings.election_timeout_ms_max) {
            return wrong(
                "the largest election timeout must be at least the smallest; or 0, which is twice the smallest",
            );
        }
        if settings.heartbeat_ms.saturating_mul(2) > settings.election_timeout_ms_min {
            return wrong("the election timeout must be at least twice the heartbeat, better ten times");
        }
        if settings.inflight_appends_max == 0 {
            return wrong(
                "at least one AppendEntries must be allowed on its way; set inflight_appends_max to 1 or more",
            );
        }
        if !(1..=49 * 86_400).contains(&self.key_limits.lifetime.as_secs()) || self.key_limits.bytes_max == 0 {
            return wrong("key_lifetime must be from one second to 49 days, and key_bytes_max at least 1");
        }
        let largest = settings.append_batch_bytes_max.max(queue_limits.effective_command_bytes_max());
        if largest.saturating_add(MESSAGE_OVERHEAD_BYTES) > message_bytes_max {
            // The transport would drop such a message, and the leader would send it again for ever.
            return wrong(
                "the transport's messages are too small; lower append_batch_bytes_max and command_bytes_max well below \
                 what it takes as one message, or raise that",
            );
        }
        Ok(())
    }

    /// Refuses to found a group with settings for lease reads that are out of range.
    pub(super) fn check_lease_reads(&self) -> Result<(), StartError> {
        if self.lease_reads.is_some_and(|lease_reads| !lease_reads.is_sound()) {
            let what = "lease reads need a drift of at most 49 percent, and an election timeout of at most ten minutes";
            return Err(StartError::Settings { what: what.to_owned() });
        }
        Ok(())
    }
}

/// Defines the setters of [`MemberOptions`] for a builder that keeps these in its field `member`.
macro_rules! member_option_setters {
    () => {
        /// Sets the times and limits of the protocol.
        pub fn settings(mut self, settings: $crate::Settings) -> Self {
            self.member.settings = Some(settings);
            self.member.election_priority = None;
            self
        }

        /// Sets how soon this host campaigns, compared with others: from 0 to
        /// [`ELECTION_PRIORITY_MAX`](crate::ELECTION_PRIORITY_MAX), the default. This is one of the
        /// [`settings`](Self::settings), so call it after them.
        ///
        /// Each step below the maximum lengthens this host's own election timeouts by a minimum election timeout. A leader
        /// that chooses its successor prefers higher priorities too. If no member with a higher priority can lead, this host does.
        pub fn election_priority(mut self, priority: u8) -> Self {
            self.member.election_priority = Some(priority);
            self
        }

        /// Takes a snapshot whenever this many entries were applied since the last one, and then compacts the log before it. With
        /// 0, their number does not matter. Takes precedence over the [`settings`](Self::settings), and replaces the
        /// [default](crate::Snapshot#when-a-member-takes-a-snapshot). If both this and `snapshot_every_bytes` are 0, the log grows until the disk is short of
        /// space. Any value turns off the snapshots of a quiet node with [one build at a time](crate::HostBuilder::one_build_at_a_time).
        pub fn snapshot_every(mut self, entries: u64) -> Self {
            self.member.builds.is_snapshot_interval_chosen = Some(true);
            self.member.snapshot_entries = Some(entries);
            self
        }

        /// Takes a snapshot whenever entries with a total size of this many bytes were applied since the last one. With
        /// 0, their size does not matter. Takes precedence over the [`settings`](Self::settings). Any other value replaces the
        /// [default](crate::Snapshot#when-a-member-takes-a-snapshot).
        ///
        /// A good value is a few times the size of the state. Writing a snapshot then costs little compared with the
        /// entries that were written since the last one.
        pub fn snapshot_every_bytes(mut self, bytes: u64) -> Self {
            self.member.snapshot_bytes = Some(bytes);
            self
        }

        /// Makes snapshots rarer as the state grows: [`snapshot_every`](Self::snapshot_every) also waits until the entries
        /// since the last snapshot are `factor` times as large as that snapshot. With 0, it does not wait. That is the
        /// default if you set one of the other two options, and otherwise the default is 4.
        /// [`snapshot_every_bytes`](Self::snapshot_every_bytes) never waits, so it limits the size of the log.
        ///
        /// With a `factor` of 4, snapshots are a fifth of what the node writes, and the disk needs six times the size
        /// of the state (dissertation 5.1.3).
        pub fn snapshot_expansion(mut self, factor: u32) -> Self {
            self.member.snapshot_expansion = Some(factor);
            self
        }

        /// Lets the members take turns with automatic snapshots of at least this many bytes, so that a majority is free
        /// for requests. A member waits for its turn only until its log has doubled, and at most five minutes.
        /// Default: 4 MiB.
        pub fn stagger_snapshots_from(mut self, bytes: u64) -> Self {
            self.member.staggers_snapshots_from_bytes = Some(bytes);
            self
        }

        /// Sets whether the leaders of many groups spread evenly over their hosts. Set the same value on all members.
        /// Default: false.
        ///
        /// The id of a group selects one of its voters with the highest [priority](Self::election_priority). Any other leader hands over
        /// to that voter after a few election timeouts, if it is up to date. This also undoes a transfer of yours.
        pub fn spread_leaders(mut self, spreads: bool) -> Self {
            self.member.spreads_leaders = Some(spreads);
            self
        }

        /// Makes the program *supervised*: a handler that panics fails its own call, and changes nothing.
        ///
        /// The leader first runs each command on a clone of the state. So a handler must change nothing outside the state, and clones
        /// must share no mutable data. SQLite rolls back instead. See [STATE_MACHINES](crate::manual::guide::state_machines#supervision).
        pub fn supervised(mut self) -> Self {
            self.member.is_supervised = true;
            self
        }

        /// Passes the first panic of a [supervised](Self::supervised) handler at each place to the program's panic hook, for example to
        /// report it to an error tracker. By default, only the log gets such panics. Behind the `Server` of `raft-actor-server`, the
        /// hook then also gets the other panics that a node survives, such as those of queries and workers.
        ///
        /// Install the hook before the node starts. Calls wait while it runs. **A hook that exits ends the leader**, and then each next
        /// leader at which the call is retried.
        pub fn pass_panics_to_hook(mut self) -> Self {
            self.member.passes_panics_to_hook = true;
            self
        }

        /// Lets the member go on if its replay of the log gives another state than the build with this name had. **The results of past
        /// commands then change.** The member's refusal has the name, so the option accepts no later change of another build.
        ///
        /// The refusal of a [lost field](crate::manual::operate::recovery#a-lost-field) has another name, which accepts only that loss. To
        /// accept both, put a comma between the names.
        pub fn accept_replay(mut self, build: &str) -> Self {
            self.member.accepts_replay_of = Some(build.into());
            self
        }

        /// Lets a [supervised](Self::supervised) leader treat a handler as if it panicked, without running it. That is the way out if it
        /// aborts or hangs. The next start of such a leader logs the id. Separate several ids by commas.
        pub fn fail_handler(mut self, ids: &str) -> Self {
            self.member.failing_handlers = Some(ids.into());
            self
        }

        /// Sets how often a leader lets the members compare the [digests](crate::StateMachine::digest) of their states. Zero means
        /// only [on request](crate::RaftAdmin::check_state). A replay is checked up to the last comparison before a crash.
        ///
        /// By default they compare a second after a write, or every five minutes without a data directory. An idle group that has
        /// agreed is not checked again. A large state is checked less often, so that its digests take about a hundredth of one
        /// processor at most.
        ///
        /// If digests keep taking more than 2 ms, the delay after a write is 500 times as long as a digest takes. The delay stops
        /// growing at five minutes, but is never shorter than 100 times the duration of a digest. A host begins at most five such
        /// checks a second, and only one at a time among its groups with more than 1 MiB.
        pub fn check_state_every(mut self, interval: std::time::Duration) -> Self {
            self.member.check_state_every = Some(interval);
            self
        }

        /// Keeps this many entries in the log that a snapshot already covers, so that followers that lag a little do not need the
        /// snapshot. Takes precedence over the [`settings`](Self::settings). Default: 1000.
        pub fn log_tail(mut self, entries: u64) -> Self {
            self.member.log_tail_entries = Some(entries);
            self
        }

        /// Sets after how long without activity a group becomes quiescent. All members must also be up to date. Its leader
        /// then sends a heartbeat only every 30 seconds, as long as the hosts of its members tell each other that they are
        /// alive. Zero: never. Set the same time on all members.
        ///
        /// Default: two minimum election timeouts for each of several groups on a host. A host's only group is never
        /// quiescent by default, because the pulses between the hosts cost as much as the heartbeats of one group.
        pub fn quiesce_after(mut self, time: std::time::Duration) -> Self {
            self.member.quiesce_after = Some(time);
            self
        }

        /// Founds the group with lease reads ([`RaftHandle::read_lease`](crate::RaftHandle::read_lease)), or without
        /// them if this is `None`. All founders must set the same value here, and the same minimum election timeout in
        /// their [`settings`](Self::settings). Both are stored in the log when the group is founded. After that, the
        /// options of its members do not change them.
        ///
        /// `drift_percent_max` is the maximum error of any host's clock over a minimum election timeout, in percent of
        /// that timeout. If a clock deviates more, a read may return old data. The maximum is
        /// [`LEASE_DRIFT_PERCENT_MAX`](crate::LEASE_DRIFT_PERCENT_MAX). Use 10, because chrony changes the speed of
        /// clocks by up to 8.3 % by default; [`read_lease`](crate::RaftHandle::read_lease) says when less is
        /// safe. No value covers clocks that stop while a machine is suspended.
        pub fn lease_reads(mut self, drift_percent_max: impl Into<Option<u8>>) -> Self {
            self.member.lease_drift_percent_max = Some(drift_percent_max.into());
            self
        }

        /// Sets how many bytes of its newest entries a group may keep in memory, in addition to entries that are not
        /// durable yet. The state machine and peers that lag a little get these entries without reading the log.
        /// A member drops an entry earlier if it has applied it, and need not send it to any peer.
        ///
        /// Default: 16 MiB for a host's only group, 1 MiB for each of several groups. Raise it if followers often lag and the
        /// disk is busy reading.
        pub fn log_cache_bytes(mut self, bytes: u64) -> Self {
            self.member.log_cache_bytes = Some(bytes);
            self
        }

        /// Limits how many requests of clients may be in progress at a time, and their size.
        pub fn queue_limits(mut self, limits: $crate::QueueLimits) -> Self {
            self.member.queue_limits = limits;
            self
        }

        /// Keeps the group from using a later [version of commands](crate::StateMachine::version) than this one, even if
        /// all members understand it. So an upgrade can be undone until you remove this option. A version that the group
        /// already uses stays in use. Any limit below `u32::MAX` also keeps the group at its present *revision* of this
        /// library's own rules, so that an upgrade of the library can be undone. Default: no limit.
        pub fn commands_version_max(mut self, version: u32) -> Self {
            self.member.commands_version_max = Some(version);
            self
        }

        /// Limits how many [waiting reads](crate::RaftClient::wait_for) a member has at a time, those of remote clients
        /// included. A waiter counts once for each KiB of its query. Default: 65 536.
        pub fn waiters_max(mut self, waiters: u32) -> Self {
            self.member.waiters_max = Some(waiters);
            self
        }

        /// Sets whether nodes that wait to be added become members without an operator, as long as this node leads. Set
        /// the same value on all members. Default: false.
        ///
        /// Every node that can reach a member's address and knows the name of the cluster then gets all data and a
        /// vote. So use this only where the network or the transport keeps others out.
        ///
        /// A waiting node first receives the log, and becomes a voter when it has caught up. From the eighth voter on,
        /// it stays a learner. If the disk of a member was replaced, the member is removed and added again.
        pub fn add_nodes(mut self, allowed: bool) -> Self {
            self.member.adds_nodes = Some(allowed);
            self
        }

        /// Sets for how long a voter must be gone before a node that waits to be added takes its place without an
        /// operator, as long as this node leads. Set the same value on all members. Default: `None`, which is never.
        ///
        /// One voter is replaced at a time, and none while a majority is gone. The time begins again when another node
        /// is elected. As with [`add_nodes`](Self::add_nodes), keep others out.
        pub fn replace_after(mut self, time: impl Into<Option<std::time::Duration>>) -> Self {
            self.member.replaces_after = Some(time.into());
            self
        }

        /// Sets how long a [`Session`](crate::Session) is remembered after its last command. Default: an hour. Maximum:
        /// 49 days.
        ///
        /// This is log time: it passes while the group has a leader, as measured by that leader's clock. The leader's value
        /// applies to all members. A new session lives longer if its client relies on that. Keep the lifetime longer than clients
        /// wait before they retry a command.
        pub fn session_lifetime(mut self, lifetime: std::time::Duration) -> Self {
            self.member.session_lifetime = Some(lifetime);
            self
        }

        /// Sets for how much log time a new [idempotency key](crate::RaftHandle::once) is remembered, from a second to 49 days. The
        /// leader's value applies to all members. Stored keys keep their lifetimes. The key of a group lives for at least twice
        /// the timeout of its call. Default: a day.
        pub fn key_lifetime(mut self, lifetime: std::time::Duration) -> Self {
            self.member.key_lifetime = Some(lifetime);
            self
        }

        /// Sets the memory for the idempotency keys of each group or shard. Large responses are erased first. If the rest fills the
        /// leader's value, all members refuse new keys. Default: 256 MiB.
        pub fn key_bytes_max(mut self, bytes: u64) -> Self {
            self.member.key_bytes_max = Some(bytes);
            self
        }

        /// Sets how long a shutdown waits for the attempts of this node's [workers](crate::RaftClient::deliver_to). The
        /// leadership moves first. Attempts that take longer are cancelled, and other workers get their jobs at once. The calls
        /// that wait at [`addr`](crate::RaftHandle::addr) get the same time. Default: 5 s. In a service, use `--stop-timeout`.
        pub fn stop_grace(mut self, grace: std::time::Duration) -> Self {
            self.member.stop_grace = Some(grace);
            self
        }

        /// Keeps this node's workers from claiming anything, for example when you try a backup.
        pub fn pause_jobs(mut self) -> Self {
            self.member.pauses_jobs = true;
            self
        }
    };
}
pub(crate) use member_option_setters;

#[cfg(test)]
mod tests;
