//! How a node finds the other members of its cluster.

use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use raft_transport::tcp::{AddressError, NodeAddress};

/// How a node joins a cluster that runs.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct JoinOptions {
    /// Where the members listen for other nodes; this one may be among them. Keep it for the life of the node: with an
    /// empty --data-dir, the node waits for raftctl add, or for raftctl init if the cluster is new. With data, it just starts
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', num_args = 0.., value_parser = parse_node_address)]
    pub(crate) join: Option<Vec<String>>,
    /// Add nodes that wait with --join, without an operator: each becomes a voter when it has caught up. The leader's option
    /// counts, so give it to all members. Every node that --listen admits can then join
    #[arg(long)]
    pub(crate) auto: bool,
    /// Let a node that waits with --join take the place of a voter that has been gone for this time, for example 30m.
    /// Like --auto, give it to all members
    #[arg(long, value_name = "TIME", value_parser = replace_after)]
    pub(crate) replace_after: Option<Duration>,
}

/// Parses `--replace-after`. It has a minimum, because a restart must not cost a node its vote.
fn replace_after(text: &str) -> Result<Duration, String> {
    crate::input::parse_time_within(text, "10s", "365d")
}

/// Parses the address where a node listens for others.
fn parse_node_address(text: &str) -> Result<String, String> {
    let text = text.trim();
    let _: NodeAddress = text.parse().map_err(|error: AddressError| error.to_string())?;
    Ok(text.to_owned())
}

/// A member in the form `ID=HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The number of the node.
    pub id: u64,
    /// The address of the node.
    pub address: String,
}

impl FromStr for Peer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let text = text.trim();
        if text.is_empty() {
            return Err("an entry of the list is empty: there is a comma too many, or a space behind one. Write \
                        1=HOST:PORT,2=HOST:PORT, in quotes if there are spaces in it"
                .into());
        }
        let (id, address) = text.split_once('=').ok_or("expected ID=HOST:PORT, as in 2=127.0.0.1:7102")?;
        let id = id.trim();
        let address = address.trim();
        let id = match id.parse::<u64>() {
            Ok(id) if id >= 1 => id,
            Ok(_) | Err(_) => return Err(format!("{id:?} is not a node number; numbers begin at 1")),
        };
        if address.contains(',') {
            return Err(format!("{address:?} has a comma; a node has one address"));
        }
        Ok(Self { id, address: parse_node_address(address)? })
    }
}
