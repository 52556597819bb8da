//! Manages file descriptors. All parts of a process share one limit, and a node needs some descriptors whatever its
//! clients do.
//!
//! A server in the same process as a node checks the [`DescriptorAvailability`] after accepting each connection:
//!
//! ```
//! use std::net::{TcpListener, TcpStream};
//!
//! use raft_transport::descriptors::{self, DescriptorAvailability};
//!
//! # fn main() -> std::io::Result<()> {
//! descriptors::raise_limit()?;
//! let listener = TcpListener::bind("127.0.0.1:0")?;
//! let _client = TcpStream::connect(listener.local_addr()?)?;
//! let (connection, _) = listener.accept()?;
//! match descriptors::supply(&connection) {
//!     DescriptorAvailability::Ample => {}                 // serve it
//!     DescriptorAvailability::Scarce => {}                // answer that the server is overloaded, and close it
//!     DescriptorAvailability::Exhausted => return Ok(()), // close it at once
//! }
//! # Ok(())
//! # }
//! ```

#[cfg(unix)]
mod unix;
#[cfg(not(unix))]
mod unlimited;

#[cfg(unix)]
pub use unix::{raise_limit, supply};
#[cfg(not(unix))]
pub use unlimited::{raise_limit, supply};

/// How many file descriptors a process has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DescriptorAvailability {
    /// More file descriptors are left than the number that is reserved for the node.
    Ample,
    /// Clients have begun to use the file descriptors that are reserved for the node. Answer that the server is
    /// overloaded, and close the connection.
    Scarce,
    /// Half of the file descriptors that are reserved for the node are in use. Close the connection at once.
    Exhausted,
}
