//! Options of the operating system's sockets.

use std::io;
use std::net::{Shutdown, TcpListener};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

/// Number of unanswered probes after which the kernel closes a silent connection.
const KEEPALIVE_PROBES: u32 = 3;

/// The shortest time in which these probes find a dead connection, because the kernel counts in seconds. With fewer probes, a lossy
/// link would lose idle connections.
pub(super) const DEAD_AFTER_MIN: Duration = Duration::from_secs(KEEPALIVE_PROBES as u64 + 1);

/// Maximum time between two probes that Linux accepts.
const KEEPALIVE_INTERVAL_MAX: Duration = Duration::from_secs(32_767);
/// Maximum deadline for unacknowledged bytes that Linux accepts. It counts milliseconds in 31 bits.
#[cfg(target_os = "linux")]
const USER_TIMEOUT_MAX: Duration = Duration::from_millis(0x7fff_ffff);

/// Frees the port of a listener. Closing the listener is not enough, because the port stays in use as long as a copy of
/// the descriptor exists. Each program that this process starts has such a copy for a moment, between fork and exec.
pub(crate) fn stop_listening(listener: SockRef<'_>) {
    if let Err(error) = listener.shutdown(Shutdown::Both) {
        crate::log::debug!(%error, "the port may stay in use for a moment");
    }
}

/// A listener whose connections are not accepted yet. Dropping it frees the port at once.
#[derive(Debug)]
pub(crate) struct BoundListener(Option<TcpListener>);

impl BoundListener {
    pub(crate) fn new(listener: TcpListener) -> Self {
        Self(Some(listener))
    }

    /// Returns the listener. From now on, the caller has to free the port.
    pub(crate) fn take(mut self) -> TcpListener {
        self.0.take().expect("`take` consumes this value")
    }
}

impl Drop for BoundListener {
    fn drop(&mut self) {
        self.0.iter().for_each(|listener| stop_listening(listener.into()));
    }
}

/// Makes `stream` send without delay, and detect within about `stall_timeout` that the other end is gone.
pub(crate) fn configure_stream(stream: &TcpStream, stall_timeout: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    // A peer that has lost power sends nothing more. On an idle connection, only a probe detects that. The kernel
    // counts in seconds.
    let interval = (stall_timeout / (KEEPALIVE_PROBES + 1)).clamp(Duration::from_secs(1), KEEPALIVE_INTERVAL_MAX);
    let keepalive = TcpKeepalive::new().with_time(interval).with_interval(interval).with_retries(KEEPALIVE_PROBES);
    socket.set_tcp_keepalive(&keepalive)?;
    // On a busy connection, the send buffer would accept heartbeats for minutes, unless unacknowledged bytes have a
    // deadline.
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(stall_timeout.min(USER_TIMEOUT_MAX)))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A program that is being started has a copy of the listener.
    #[test]
    fn port_is_free_despite_forked_child() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        // This copy of the listener simulates the descriptor that a child process holds between fork and exec.
        let _copy = listener.try_clone().unwrap();
        drop(BoundListener::new(listener));
        TcpListener::bind(address).unwrap();
    }
}
