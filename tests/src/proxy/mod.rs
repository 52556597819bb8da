//! A TCP proxy that causes faults on request. There is one [`Link`] for each direction between two nodes.
//!
//! ```text
//! node 1 --connects to--> link(1,2) --connects to--> node 2
//! ```
//! The sockets, the kernel and the code at both ends are real. Only the data between them is manipulated. The
//! [`LinkFaults`] of a link determines what happens to its connections. The test can change it at any time:
//!
//! | fault | how |
//! |---|---|
//! | black hole | [`FlowMode::Swallow`] in both directions: connections open, but no data arrives |
//! | half-open connection | [`FlowMode::Swallow`] in one direction; [`Link::abandon`] |
//! | a firewall that loses its state | [`Link::forget`] |
//! | temporary interruption | [`FlowMode::Hold`]: no data arrives until the link works again, then all of it |
//! | slow reader | [`FlowMode::Trickle`] |
//! | high latency | [`FlowMode::Delay`] |
//! | connection refused | [`LinkFaults::refuse`] |
//! | RST | [`Link::reset`]; in the middle of a frame with [`LinkFaults::cut`] |
//!
//! TCP never delivers data after a gap. So a connection that has lost bytes is reset as soon as its link works again,
//! and the end of a connection is only forwarded if its data is. A fault counts when it has affected a connection
//! ([`LinkCounts`]), not when it is requested.

mod connection;
mod frame_boundaries;
mod link;
mod link_counters;
mod mesh;

use std::io;
use std::net::SocketAddr;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

pub use link::Link;
pub use link_counters::LinkCounts;
pub use mesh::ProxyMesh;

/// What happens to the bytes of one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FlowMode {
    /// The bytes are forwarded.
    #[default]
    Pass,
    /// The bytes are read and dropped. The sender does not notice that.
    Swallow,
    /// The bytes are not read. When the kernel's buffers are full, the sender can write no more.
    Hold,
    /// The bytes are forwarded slowly, a few at a time.
    Trickle {
        /// Number of bytes that are forwarded at a time.
        bytes: usize,
        /// The pause after each portion of bytes.
        pause: Duration,
    },
    /// The bytes are forwarded in order after this delay.
    Delay(Duration),
}

impl FlowMode {
    /// Returns whether any data arrives.
    fn passes(self) -> bool {
        match self {
            Self::Pass | Self::Trickle { .. } | Self::Delay(_) => true,
            Self::Swallow | Self::Hold => false,
        }
    }
}

/// What a link does to its connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LinkFaults {
    /// What happens to data from the node that opens a connection to the node that accepts it.
    pub there: FlowMode,
    /// What happens to data in the opposite direction, from the accepting node.
    pub back: FlowMode,
    /// Whether the kernel refuses new connections. Open ones continue.
    pub refuse: bool,
    /// Breaks connections in the middle of a frame.
    pub cut: Option<CutPoint>,
}

impl LinkFaults {
    /// Returns a link behaviour that treats the data of both directions in the same way.
    pub fn both(flow: FlowMode) -> Self {
        Self { there: flow, back: flow, ..Self::default() }
    }

    /// Returns a behaviour that drops all data in both directions without notice.
    pub fn black_hole() -> Self {
        Self::both(FlowMode::Swallow)
    }

    /// Returns a behaviour that resets every connection after this number of complete frames and further bytes.
    pub fn cut(frames: u64, bytes: u64) -> Self {
        Self { cut: Some(CutPoint { frames, bytes }), ..Self::default() }
    }
}

/// The position in a stream at which the proxy resets the connection. It counts the data from the connecting node since
/// the test requested the reset, or since the connection was opened if that was later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CutPoint {
    /// Number of complete frames before the reset. Each frame begins with its length as a big-endian `u32`.
    pub frames: u64,
    /// Number of bytes of the next frame before the reset: at least one, and at most all except the last.
    pub bytes: u64,
}

/// The thread that runs the proxies for any number of links. The links end when this value is dropped.
#[derive(Debug)]
pub struct ProxyRuntime {
    runtime: Handle,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl ProxyRuntime {
    /// Starts the thread.
    ///
    /// # Errors
    /// If the operating system refuses a thread or a file descriptor.
    pub fn start() -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::Builder::new().name("proxies".to_owned()).spawn(move || {
            // The wait ends with an error when the sender is dropped. That ends the thread as well.
            let _ = runtime.block_on(stopped);
        })?;
        Ok(Self { runtime: handle, stop: Some(stop), thread: Some(thread) })
    }

    /// Opens a link to `target` on its own port. It has no faults at first.
    ///
    /// # Errors
    /// If there is no free port.
    pub fn link(&self, target: SocketAddr) -> io::Result<Link> {
        Link::open(&self.runtime, target)
    }
}

impl Drop for ProxyRuntime {
    fn drop(&mut self) {
        self.stop.take();
        if let Some(thread) = self.thread.take() {
            // If the proxy thread has panicked, its message has already been printed.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests;
