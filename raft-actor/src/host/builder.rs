//! Collects everything that a host needs before it starts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use raft_actor_core::{LeaseReadSettings, LogIndex, NodeId};

use super::bootstrap::{Bootstrap, BootstrapOptions, Founders};
use super::member_options::{MemberOptions, member_option_setters};
use super::operator_labels::{self, Labels};
use super::{Placement, StartError};
use crate::clock::Clock;
use crate::log_storage::directory::DiskOrigin;
use crate::log_storage::disk::{Disk, HostDisk};
use crate::log_storage::{Identity, LogStorage, WalOptions};
use crate::observer::Observer;
use crate::transport::{ProgramInfo, Transport};

/// Where a host keeps its log.
pub(super) enum LogLocation {
    Memory,
    Directory(PathBuf),
    Custom(Box<dyn LogStorage>),
}

/// Builds a host. [`start`](HostBuilder::start) starts it with one group, [`start_host`](HostBuilder::start_host) with
/// none.
///
/// You must give it four things: the node's id ([`node`](Self::node)), the network ([`transport`](Self::transport)), the other nodes
/// ([`peers`](Self::peers) or [`join`](Self::join)), and the storage ([`data_dir`](Self::data_dir), [`in_memory`](Self::in_memory) or
/// [`log_storage`](Self::log_storage)). In a service, `Server` sets these four, and `Server::host` changes the others. If two settings
/// contradict each other, the host refuses to start and names them. A new cluster begins only with [`found`](Self::found).
///
/// Options of groups, from [`settings`](HostBuilder::settings) to [`session_lifetime`](HostBuilder::session_lifetime),
/// apply to the group of `start`. For the groups of `start_host` they are defaults; see
/// [`GroupOptions`](super::GroupOptions).
///
/// # What your program adds
/// This is the low-level API, and the front page of the crate `raft-transport` starts a cluster of three machines with it. Without the
/// crate `raft-actor-server`, your own code bootstraps the cluster, protects the ports, and adds these parts:
///
/// | for | do this |
/// |---|---|
/// | TLS between the nodes | Turn on the feature `tls` of `raft-transport`, and use `Tcp::bind(..)?.tls(Tls::from_secret(path)?)`. An address beyond loopback needs that |
/// | settings from a file | Deserialize `Settings`, `QueueLimits`, `TcpOptions` and `ClientOptions` with serde |
/// | a log | Call `tracing_subscriber::fmt::init()`. Otherwise the library prints nothing, not even why a node has stopped, unless tracing's feature `log` passes its lines to a logger of yours |
/// | `raftctl` and the operator's routes | Turn on the feature `actix-web`, and add `.app_data(raft.clone()).configure(admin_routes::<S>)`. They serve this user on this machine, unless an `AdminAccess` admits others. You can also [add the status page](crate::manual::internals::lab) |
/// | metrics and status in another framework | Serve `Metrics::of(&raft.admin()).to_string()` and `raft.admin().status_report()` |
/// | a shutdown | Wait for a signal or for `raft.stopped()`. Call `raft.shutdown()`, and only then stop your HTTP server |
/// | many connections | Raise the limit of open files, because the log needs file descriptors too |
///
/// The node runs on threads of its own, so writes and reads work in any async runtime. `RemoteClient` and `deliver_to` need tokio. A
/// worker that is an actix actor needs an actix `System`, as under `#[actix::main]`.
#[must_use]
pub struct HostBuilder {
    pub(super) node: Option<NodeId>,
    pub(super) cluster: String,
    pub(super) log: Option<LogLocation>,
    pub(super) log_segment_bytes: u64,
    pub(super) repair_log: bool,
    pub(super) transport: Option<Box<dyn Transport>>,
    pub(super) peers: BTreeMap<NodeId, String>,
    /// A peer that was listed with two addresses.
    listed_twice: Option<NodeId>,
    pub(super) join: bool,
    pub(crate) bootstrap: Bootstrap,
    pub(super) labels: Labels,
    pub(super) program: ProgramInfo,
    pub(super) program_name: Option<Arc<str>>,
    pub(crate) member: MemberOptions,
    pub(super) placement: Placement,
    seed: Option<u64>,
    pub(super) clock: Option<Clock>,
    pub(super) skipped_time: Option<crate::clock::SkippedTime>,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) observer: Option<Arc<dyn Observer>>,
    pub(super) index_after_recovery: Option<LogIndex>,
    pub(super) executable: Option<u64>,
    /// An address in the code of the state machine with which the host starts.
    pub(super) machine_code: Option<usize>,
    /// Whether the program was built with `panic = "abort"`.
    pub(super) panics_abort: bool,
}

impl Default for HostBuilder {
    fn default() -> Self {
        Self {
            node: None,
            cluster: "raft".to_owned(),
            log: None,
            log_segment_bytes: WalOptions::default().segment_bytes,
            repair_log: WalOptions::default().repair,
            transport: None,
            peers: BTreeMap::new(),
            listed_twice: None,
            join: false,
            bootstrap: Bootstrap::Never,
            labels: Labels::new(),
            program: ProgramInfo { version: env!("CARGO_PKG_VERSION").to_owned(), http_url: None },
            program_name: None,
            member: MemberOptions::default(),
            placement: Placement::default(),
            seed: None,
            clock: None,
            skipped_time: None,
            disk: Arc::new(HostDisk::default()),
            observer: None,
            index_after_recovery: None,
            executable: None,
            machine_code: None,
            panics_abort: cfg!(panic = "abort"),
        }
    }
}

impl HostBuilder {
    pub(crate) fn skip_time_with(mut self, skipped: &crate::clock::SkippedTime) -> Self {
        self.skipped_time = Some(skipped.clone());
        self
    }

    /// Lets a recovered group continue above this index, instead of one that follows from the clock. The checks of the
    /// simulator need memory for each index.
    #[doc(hidden)]
    pub fn index_after_recovery(mut self, index: Option<LogIndex>) -> Self {
        self.index_after_recovery = index;
        self
    }

    /// Gives the host this number in place of the hash of its executable, so that a simulation can have several builds.
    #[doc(hidden)]
    pub fn executable(mut self, number: u64) -> Self {
        self.executable = Some(number);
        self
    }

    /// Lets the host warn as in a build with `panic = "abort"`. Cargo builds no test with that setting.
    #[doc(hidden)]
    pub fn assume_panics_abort(mut self) -> Self {
        self.panics_abort = true;
        self
    }

    /// Sets the id of this server. Never give the same id to another server of the cluster.
    pub fn node(mut self, id: impl Into<NodeId>) -> Self {
        self.node = Some(id.into());
        self
    }

    /// Sets the name of the cluster, with 1 to 255 bytes. Default: `raft`. Always set it, because the name keeps the hosts of
    /// other clusters out.
    pub fn cluster(mut self, name: impl Into<String>) -> Self {
        self.cluster = name.into();
        self
    }

    /// Keeps the log in this directory, and creates the directory if needed. Nothing that was acknowledged is lost,
    /// even after `kill -9`.
    pub fn data_dir(mut self, path: impl Into<PathBuf>) -> Self {
        self.log = Some(LogLocation::Directory(path.into()));
        self
    }

    /// Keeps the log in memory. After a restart, the other hosts treat this one as if its disk had been wiped.
    pub fn in_memory(mut self) -> Self {
        self.log = Some(LogLocation::Memory);
        self
    }

    /// Keeps the log in a storage of your own. Test that storage with [`contract::check`](crate::log_storage::contract::check).
    ///
    /// In production, use [`data_dir`](Self::data_dir), because only it saves the id by which the other members recognize a
    /// node's disk. With a storage of your own, they take each restart for a lost disk, and you must remove the node and add it
    /// again. Snapshots stay in memory, so the host also needs [`allow_mixed_builds`](Self::allow_mixed_builds).
    pub fn log_storage(mut self, storage: impl LogStorage) -> Self {
        self.log = Some(LogLocation::Custom(Box::new(storage)));
        self
    }

    /// Sets the size of the files of a log in a [directory](HostBuilder::data_dir), in bytes. Default: 64 MiB. Values outside of
    /// 16 KiB ..= 1 GiB are changed to the nearest limit. The disk always holds at least two of these files at full size. So
    /// lower it on small disks.
    pub fn log_segment_bytes(mut self, bytes: u64) -> Self {
        self.log_segment_bytes = bytes;
        self
    }

    /// Sets whether the other voters of this host's groups repair its log if that is damaged in the middle. This is the
    /// default. The host then has no vote until the repair is complete.
    ///
    /// With `false`, the host refuses to start on such a log. It always refuses if no other voter can repair the log.
    pub fn repair_log(mut self, repair: bool) -> Self {
        self.repair_log = repair;
        self
    }

    /// Sets how this host reaches the others. For a network of your own, implement [`Transport`].
    pub fn transport(mut self, transport: impl Transport) -> Self {
        self.transport = Some(Box::new(transport));
        self
    }

    /// Sets the addresses of the cluster's hosts, including this one. With an empty directory, the host waits until it is added, unless
    /// you call [`found`](Self::found).
    pub fn peers<I, N, A>(mut self, peers: I) -> Self
    where
        I: IntoIterator<Item = (N, A)>,
        N: Into<NodeId>,
        A: Into<String>,
    {
        self.peers = BTreeMap::new();
        self.listed_twice = None;
        for (id, address) in peers {
            let id = id.into();
            let address = address.into();
            if self.peers.insert(id, address).is_some_and(|other| other != self.peers[&id]) {
                self.listed_twice = Some(id);
            }
        }
        self
    }

    /// Says that the [peers](HostBuilder::peers), if any are set, are only addresses at which to look for the cluster, and not its
    /// first members. With an empty directory, this host waits until it is added. With [`found`](Self::found), it founds alone.
    pub fn join(mut self) -> Self {
        self.join = true;
        self
    }

    /// Founds (bootstraps) a new cluster. Call it at the first start only, for example if your program has a flag for that.
    ///
    /// | together with | the first members are |
    /// |---|---|
    /// | [`peers`](Self::peers) | the peers. Call it on each of them, with the same list. The cluster begins when all have met |
    /// | [`join`](Self::join), or no peers | this host alone. Call it on one host, and then [add](crate::RaftAdmin::change_membership) the others |
    ///
    /// Once the data directory knows that its cluster is founded, the start fails with [`StartError::AlreadyFounded`]. So the call cannot
    /// stay in the program, where it would found a second cluster on a lost or unmounted disk. A founding that was cut short goes on
    /// at the next start, with or without this call.
    pub fn found(mut self) -> Self {
        self.bootstrap = Bootstrap::Now;
        self
    }

    /// Founds a cluster with the peers whenever the directory is empty, unless the host [joins](Self::join). A lost disk can then
    /// found a second cluster, so this is only for development and tests.
    #[doc(hidden)]
    pub fn found_if_empty(mut self) -> Self {
        self.bootstrap = Bootstrap::IfEmpty;
        self
    }

    /// Gives this host a label, such as `zone` with the value `b`. The other hosts can read it with
    /// [`RaftAdmin::labels`](crate::RaftAdmin::labels). Only `zone` has an effect, on entities. The start refuses that name in
    /// another case, such as `Zone`.
    ///
    /// A host has at most eight labels. A name has at most 32 letters, digits, dots, dashes and underscores, and a value at
    /// most 96 bytes.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(name.into(), value.into());
        self
    }

    /// Sets the version of this program, which other hosts read with [`RaftAdmin::programs`](crate::RaftAdmin::programs).
    /// Default: that of this library. A text of more than 96 bytes is not sent.
    pub fn program_version(mut self, version: impl Into<String>) -> Self {
        self.program.version = version.into();
        self
    }

    /// Sets the name of this program. Backups [contain it](crate::backup::BackupInfo::program), so that `raftctl restore` can say
    /// what to start.
    pub fn program_name(mut self, name: &str) -> Self {
        self.program_name = Some(name.into());
        self
    }

    /// Tells other hosts where this program serves HTTP, in the same way as its [version](Self::program_version).
    pub fn http_url(mut self, url: impl Into<String>) -> Self {
        self.program.http_url = Some(url.into());
        self
    }

    /// Sets the threads that run the host's nodes, log and state machines. By default, the host starts its own.
    pub fn placement(mut self, placement: Placement) -> Self {
        self.placement = placement;
        self
    }

    /// Sets the disk that contains the [directory](HostBuilder::data_dir). Default: the machine's file system.
    #[doc(hidden)]
    pub fn disk(mut self, disk: Arc<dyn Disk>) -> Self {
        self.disk = disk;
        self
    }

    /// Sets the clock of the host. Default: the machine's clock.
    #[doc(hidden)]
    pub fn clock(mut self, clock: Clock) -> Self {
        self.clock = Some(clock);
        self
    }

    /// Sets an observer of every step of the protocol. Default: none.
    #[doc(hidden)]
    pub fn observer(mut self, observer: Arc<dyn Observer>) -> Self {
        self.observer = Some(observer);
        self
    }

    /// Sets the seed of election timeouts and of request ids, and of the id of a new data directory. Default: a random
    /// number from the operating system.
    ///
    /// Use another seed for each start. Otherwise this host could take a late reply to a request of its previous run
    /// for a reply to a new one.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    member_option_setters!();

    /// Sets all options of groups at once.
    pub(crate) fn member(mut self, member: MemberOptions) -> Self {
        self.member = member;
        self
    }

    fn bootstrap_options(&self) -> BootstrapOptions {
        let is_among_peers = self.node.is_some_and(|node| self.peers.contains_key(&node));
        BootstrapOptions {
            bootstrap: self.bootstrap,
            joins: self.join,
            has_peers: !self.peers.is_empty(),
            is_among_peers,
        }
    }

    /// Returns the first members of the cluster. Empty if this host is none of them. `stored` is `None` for an empty directory.
    pub(super) fn founders(&self, stored: Option<(&Identity, &DiskOrigin)>) -> BTreeMap<NodeId, String> {
        match self.bootstrap_options().founders(stored) {
            Founders::Unknown => BTreeMap::new(),
            Founders::Peers => self.peers.clone(),
            Founders::ThisHost => {
                let node = self.node.expect("validated before");
                let listens_on = || self.transport.as_ref().expect("validated before").address();
                [(node, self.peers.get(&node).cloned().unwrap_or_else(listens_on))].into()
            }
        }
    }

    /// Returns the settings for lease reads with which the cluster is founded. `None` if it has no lease reads.
    pub(super) fn founding_lease_settings(&self) -> Option<LeaseReadSettings> {
        self.member.for_only_group().lease_reads
    }

    /// Returns the seed. Draws one first if none was set.
    #[expect(clippy::disallowed_methods, reason = "hosts without a given seed must all differ")]
    pub(super) fn draw_seed(&mut self) -> u64 {
        *self.seed.get_or_insert_with(rand::random)
    }

    /// Refuses to start with missing or contradictory options.
    pub(super) fn validate(&self) -> Result<(), StartError> {
        let wrong = |what: &str| Err(StartError::Settings { what: what.to_owned() });
        let Some(node) = self.node else {
            return wrong("no node id was given; say .node(1)");
        };
        if self.log.is_none() {
            return wrong("no place for the log was given; say .data_dir(path), or .in_memory()");
        }
        let Some(transport) = &self.transport else {
            return wrong("no transport was given; say .transport(Tcp::bind(address)?), or that of a LocalNetwork");
        };
        if self.cluster.is_empty() || self.cluster.len() > 255 {
            return wrong("the cluster's name must have between 1 and 255 bytes");
        }
        if let Some(peer) = self.listed_twice {
            return wrong(&format!("node {peer} stands twice in the list of peers, with different addresses"));
        }
        if let Err(what) = operator_labels::check_own(&self.labels) {
            return wrong(&what);
        }
        if let Err(what) = transport.check_peers(node, &self.peers) {
            return wrong(&what);
        }
        let member = self.member.for_only_group();
        member.check(transport.message_bytes_max())?;
        member.check_lease_reads()?;
        if self.bootstrap_options().founders(None) == Founders::Peers && !self.peers.contains_key(&node) {
            return Err(StartError::NotAPeer { node, peers: self.peers.keys().map(|peer| peer.get()).collect() });
        }
        Ok(())
    }
}
