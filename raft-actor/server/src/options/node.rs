//! The options of the command `node`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use raft_transport::tcp::NodeAddress;

use super::access::AccessOptions;
use super::address::parse_listen_address;
use super::builds::BuildOptions;
use super::config_source::ConfigSourceOptions;
use super::error::OptionsError;
use super::host::HostOptions;
use super::https::Https;
use super::joining::{JoinOptions, Peer};
use super::label::Label;
use super::timing::SNAPSHOT_EVERY;
use super::timing::Timing;
use super::tls::Tls;
use crate::browsers::{CorsOptions, HttpPeer};

/// Options of the command `node`.
#[derive(Debug, Clone, Args)]
pub(crate) struct Node {
    /// Number of this node in the cluster; never give it to another node
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) id: u64,
    /// Name of the cluster, the same on all nodes
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: String,
    /// Directory for the data of this node
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
    /// Address on which this node listens for the other nodes
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_listen_address)]
    pub(crate) listen: SocketAddr,
    /// Address on which this node listens for HTTP
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_listen_address)]
    pub(crate) http: SocketAddr,
    /// Where nodes are reached, this one included, as 1=HOST:PORT,2=HOST:PORT or with one --peer for each. With an empty
    /// --data-dir, the node waits for raftctl add or raftctl init, unless it has --init
    #[arg(long = "peer", value_name = "ID=HOST:PORT", value_delimiter = ',', num_args = 1..)]
    pub(crate) peers: Vec<Peer>,
    /// Found a new cluster of the nodes in --peer. Give it to each of them, with the same list, at the first start only: a node refuses
    /// it once its cluster is founded
    #[arg(id = "raft-init", long = "init")]
    pub(crate) init: bool,
    /// How a node joins a cluster that runs.
    #[command(flatten)]
    pub(crate) joining: JoinOptions,
    /// A label that raftctl members and GET /raft/status show for this node, such as zone=b; up to eight, with commas or with
    /// one --label for each
    #[arg(long = "label", value_name = "NAME=VALUE", value_delimiter = ',', num_args = 1..)]
    pub(crate) labels: Vec<Label>,
    /// How soon this node starts an election, compared with the others: each step below 3 makes it wait one election
    /// timeout longer
    #[arg(long, default_value_t = 3, value_name = "0..3", value_parser = clap::value_parser!(u8).range(0..=3))]
    pub(crate) election_priority: u8,
    /// The election timeout and other times of the Raft protocol.
    #[command(flatten)]
    pub(crate) timing: Timing,
    /// Take a snapshot after this many entries and delete the log before it; 0: only on request. Without this option, a
    /// node also waits until the log is four times as large as the last snapshot, and never for more than 1 GiB of log
    #[arg(long, default_value_t = SNAPSHOT_EVERY, value_name = "ENTRIES")]
    pub(crate) snapshot_every: u64,
    /// Where the page at / and raftctl record reach the nodes, if that is not their --http, for example behind a proxy: as
    /// 1=http://HOST:PORT,2=http://HOST:PORT or with one --http-peer for each
    #[arg(long = "http-peer", value_name = "ID=URL", value_delimiter = ',', num_args = 1..)]
    pub(crate) http_peers: Vec<HttpPeer>,
    /// Let people stop, pause and cut off this node on its page, for demonstrations and tests
    #[arg(long)]
    pub(crate) allow_chaos: bool,
    /// TLS between the nodes.
    #[command(flatten)]
    pub(crate) tls: Tls,
    /// The certificate for HTTPS.
    #[command(flatten)]
    pub(crate) https: Https,
    /// Who may use the HTTP interface.
    #[command(flatten)]
    pub(crate) access: AccessOptions,
    /// Which other pages may read the nodes.
    #[command(flatten)]
    pub(crate) readers: CorsOptions,
    /// Where the other options come from.
    #[command(flatten)]
    pub(crate) source: ConfigSourceOptions,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// The options of a rollout.
    #[command(flatten)]
    pub(crate) builds: BuildOptions,
    /// The options that tune or repair the node.
    #[command(flatten)]
    pub(crate) host: HostOptions,
    /// The value of `--http`, which may have a host name.
    #[arg(skip)]
    pub(crate) http_as_typed: Option<String>,
    /// The value of `--app`, if the program has that option.
    #[arg(skip)]
    pub(crate) app: Option<SocketAddr>,
}

impl Node {
    /// Returns each address of `--join` and `--peer` once, except the one that `--peer` gives for this node, which may work only for others.
    pub(crate) fn addresses_of_others(&self) -> Vec<String> {
        let all = self.joining.join.iter().flatten().chain(self.peers.iter().map(|peer| &peer.address));
        let own = self.peers.iter().find(|peer| peer.id == self.id);
        let mut seen = BTreeSet::from_iter(own.map(|own| own.address.parse::<NodeAddress>().ok()));
        all.filter(|address| seen.insert(address.parse().ok())).cloned().collect()
    }

    /// Checks the combinations of options that their types cannot express.
    ///
    /// # Errors
    /// The error says what to change.
    pub(crate) fn check(&self) -> Result<(), OptionsError> {
        self.timing.check()?;
        self.tls.files()?;
        self.https.files(&self.tls)?;
        if self.cluster.trim().is_empty() || self.cluster.chars().count() > 64 {
            return Err(OptionsError::ClusterName);
        }
        if self.listen.port() == 0 {
            return Err(OptionsError::ListenPort);
        }
        if self.listen == self.http {
            return Err(OptionsError::SamePort { address: self.http });
        }
        let mut by_id = BTreeMap::new();
        let mut by_address = BTreeMap::new();
        for Peer { id, address } in &self.peers {
            if by_id.insert(*id, address).is_some() {
                return Err(OptionsError::PeerTwice { id: *id });
            }
            let place = address.parse::<NodeAddress>().expect("the parser of `Peer` accepts only valid addresses");
            if let Some(first) = by_address.insert(place, *id) {
                return Err(OptionsError::AddressTwice { first, second: *id, address: address.clone() });
            }
        }
        // Nodes with `--join` may list only themselves in `--peer`, so each would found a cluster of its own.
        if self.init && (self.joining.join.is_some() || self.peers.is_empty()) {
            return Err(OptionsError::InitWithoutFounders);
        }
        match (self.joining.join.is_some(), self.peers.is_empty(), by_id.contains_key(&self.id)) {
            (true, _, _) | (false, false, true) => Ok(()),
            (false, true, _) => Err(OptionsError::NoPeers),
            (false, false, false) => Err(OptionsError::NotAmongPeers { id: self.id, listen: self.listen }),
        }
    }
}
