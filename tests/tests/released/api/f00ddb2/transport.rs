//! Uses the public items that f00ddb2 added to `raft_transport`.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::str::FromStr;

use raft_transport::client::{ClientBuilder, ClientOptions, ConnectError};
use raft_transport::descriptors::Supply;
use raft_transport::tcp::{AddressError, NodeAddress};
use raft_transport::{Count, RemoteClient, Tcp, TcpCounters, descriptors};

use super::{Machine, any, future, take};

fn count_api() {
    let _ = Count::TlsExpired;
    let _ = Count::TlsForeignCa;
    let _ = Count::TlsWrongName;
    let _ = Count::TlsMissing;
    let _ = Count::TlsUnexpected;
    let _ = Count::TlsFailed;
}

fn remote_client_api<A: Into<String>, B: IntoIterator<Item = A>>() {
    let _: ClientBuilder<Machine> = RemoteClient::<Machine>::builder::<A>(any::<A>(), any::<B>());
}

fn tcp_api<A: Into<String>, B: IntoIterator<Item = A>>() {
    let _: Tcp = Tcp::seeds::<A>(any::<Tcp>(), any::<B>());
}

fn tcp_counters_api() {
    let _: u64 = TcpCounters::unencrypted(any::<&TcpCounters>());
}

fn attempt_error_api() {}

fn client_builder_api() {
    let _: ClientBuilder<Machine> =
        ClientBuilder::<Machine>::options(any::<ClientBuilder<Machine>>(), any::<ClientOptions>());
    future::<Result<RemoteClient<Machine>, ConnectError>>(ClientBuilder::<Machine>::connect(any::<
        ClientBuilder<Machine>,
    >()));
    implements!(ClientBuilder<Machine>: Debug + Send + Sync);
}

fn supply_api() {
    let (Supply::Ample | Supply::Scarce | Supply::Exhausted) = any::<Supply>();
    implements!(Supply: Copy + Debug + Ord + Send + Sync);
}

fn functions_of_descriptors() {
    let _: std::io::Result<Option<u64>> = descriptors::raise_limit();
}

#[cfg(unix)]
fn descriptors_supply<A: std::os::fd::AsRawFd>() {
    let _: Supply = descriptors::supply(any::<&A>());
}

fn address_error_api() {
    if let AddressError::Url { text, .. } = any::<AddressError>() {
        take::<String>(text)
    }
    if let AddressError::NoHost { text, .. } = any::<AddressError>() {
        take::<String>(text)
    }
    if let AddressError::NoPort { text, .. } = any::<AddressError>() {
        take::<String>(text)
    }
    if let AddressError::NoBrackets { text, .. } = any::<AddressError>() {
        take::<String>(text)
    }
    if let AddressError::Port { port, .. } = any::<AddressError>() {
        take::<String>(port)
    }
    if let AddressError::Host { host, .. } = any::<AddressError>() {
        take::<String>(host)
    }
    implements!(AddressError: Clone + Eq + Error + Send + Sync);
}

fn node_address_api() {
    implements!(NodeAddress: Clone + Debug + Display + FromStr + Hash + Ord + Send + Sync);
}
