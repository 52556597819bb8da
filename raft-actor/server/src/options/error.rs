//! Options that contradict each other.

use std::net::SocketAddr;

use super::address::public_address;

/// An error in the command line. The text says what to change.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OptionsError {
    /// A new cluster needs a list of its first members.
    #[error(
        "the other nodes are missing: give --join HOST:PORT,HOST:PORT with their addresses, or --join --peer \
         1=HOST:PORT,2=HOST:PORT. Then raftctl init founds a new cluster, and raftctl add adds this node to one that runs"
    )]
    NoPeers,
    /// `--init` needs the first members in `--peer`, and no `--join`.
    #[error(
        "--init founds a cluster of the nodes in --peer, so it needs that option with all of them, and no --join. To found a cluster of \
         nodes with --join, start them without --init, and run raftctl init"
    )]
    InitWithoutFounders,
    /// The node is not in its own list of members.
    #[error(
        "node {id} is not among the first members (--peer). If their cluster runs already, start this node with --join \
         HOST:PORT, the address of a member, and add it (raftctl add {id}={}). If the cluster is new, give all nodes the same list with {id}={} in it",
        crate::shell_words::quote(public_address(listen)),
        public_address(listen)
    )]
    NotAmongPeers {
        /// The id of this node, which is missing from `--peer`.
        id: u64,
        /// The address on which this node listens for other nodes.
        listen: SocketAddr,
    },
    /// The `--peer` options name the same node twice.
    #[error("node {id} is given twice in --peer; each node has one number and one address")]
    PeerTwice {
        /// The node id that is given twice.
        id: u64,
    },
    /// Two nodes have the same address.
    #[error("nodes {first} and {second} have the same address {address} in --peer; each node listens on its own")]
    AddressTwice {
        /// The id of the first node with the shared address.
        first: u64,
        /// The id of the second node with the shared address.
        second: u64,
        /// The address that `--peer` gives for both nodes.
        address: String,
    },
    /// With port 0, the operating system chooses a port that the other nodes do not know.
    #[error("--listen needs a port other than 0: the other nodes have to know it")]
    ListenPort,
    /// The same port cannot serve both the other nodes and HTTP.
    #[error("--listen and --http are both {address}: give HTTP a port of its own")]
    SamePort {
        /// The address that both `--listen` and `--http` give.
        address: SocketAddr,
    },
    /// Only some of `--tls-ca`, `--tls-cert` and `--tls-key` are given, but TLS needs all three.
    #[error(
        "--tls-ca, --tls-cert and --tls-key belong together, and {missing} is missing; raftctl cert creates the files"
    )]
    TlsFiles {
        /// The name of a TLS option that is missing.
        missing: &'static str,
    },
    /// `--tls-mode` asks for TLS, and the node has no certificate.
    #[error(
        "--tls-mode needs --tls-ca, --tls-cert and --tls-key, or --secret, and nothing would be encrypted without them; raftctl cert \
         creates the files"
    )]
    TlsModeWithoutFiles,
    /// The node has both a secret and files for TLS.
    #[error("--secret takes the place of --tls-ca, --tls-cert and --tls-key; give the node only one of the two")]
    SecretAndTlsFiles,
    /// The value of `--secret` is no path of a file. The message does not repeat it, because it may be a secret itself.
    #[error(
        "--secret names no file. It takes the path of a file that raftctl secret has written, and not the secret itself. If the \
         program uses this name for something else, rename that"
    )]
    NoSecretFile,
    /// A port is open to other machines.
    #[error(
        "{option} {address} is beyond loopback, and {reason}. If the cluster has a secret, name its file with --secret. \
         Otherwise create one, copy it to all nodes, and start each with it:\n  \
         raftctl secret > {program}.secret\n  {program} .. --secret {program}.secret\nIf the cluster already runs without TLS, \
         add --insecure until all nodes have the secret, as docs/operate/SECURITY.md says. On a network that you trust, --insecure \
         alone leaves the ports open"
    )]
    #[non_exhaustive]
    Unprotected {
        /// The address of the port.
        address: SocketAddr,
        /// The option that gives the address.
        option: &'static str,
        /// What the port lacks.
        reason: &'static str,
        /// The name of the program.
        program: String,
    },
    /// The name of the cluster is empty or too long.
    #[error("--cluster needs a name of 1 to 64 characters")]
    ClusterName,
    /// The leader would send heartbeats too rarely.
    #[error(
        "--heartbeat-ms {heartbeat_ms} has to be at most half of --election-timeout-ms {election_timeout_ms}, best a tenth of it"
    )]
    Heartbeat {
        /// Time between two heartbeats, in milliseconds.
        heartbeat_ms: u64,
        /// Minimum election timeout, in milliseconds.
        election_timeout_ms: u64,
    },
    /// HTTPS needs a certificate and its key.
    #[error(
        "HTTPS needs a certificate: give the node --secret, those for TLS (--tls-ca, --tls-cert and --tls-key), or others with \
         --https-cert and --https-key"
    )]
    HttpsFiles,
    /// The nodes' consecutive ports would go beyond 65535.
    #[error("{option} {base} leaves no room for {nodes} ports below 65536")]
    PortRange {
        /// The name of the option that gives the first port.
        option: &'static str,
        /// The first port of the range.
        base: u16,
        /// The number of ports that are needed.
        nodes: u16,
    },
    /// The range of the HTTP ports overlaps that of the Raft ports.
    #[error("the {nodes} ports from --http-base {http} and those from --raft-base {raft} overlap")]
    PortsOverlap {
        /// First HTTP port.
        http: u16,
        /// First Raft port.
        raft: u16,
        /// The number of ports in each range.
        nodes: u16,
    },
}
