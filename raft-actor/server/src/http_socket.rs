//! Prepares each accepted HTTP connection, for the server of this crate and for that of an application.

use std::time::Duration;

use actix_web::rt::net::TcpStream;
use socket2::{SockRef, TcpKeepalive};

/// After this silence, the kernel asks whether the client's machine is still there. It gives up after three questions.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(15);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_PROBES: u32 = 3;

/// Call this on the thread that serves the connection.
pub(crate) fn prepare(socket: &TcpStream) {
    raft_actor::internal::gather_requests();
    set_options(&SockRef::from(socket));
}

/// Sets the options of a connection. On Linux, a listener passes them on to its connections.
pub(crate) fn set_options(socket: &SockRef<'_>) {
    let keepalive =
        TcpKeepalive::new().with_time(KEEPALIVE_AFTER).with_interval(KEEPALIVE_INTERVAL).with_retries(KEEPALIVE_PROBES);
    // With Nagle's algorithm, an event of a stream would wait for a round trip to the client.
    if let Err(error) = socket.set_tcp_nodelay(true).and_then(|()| socket.set_tcp_keepalive(&keepalive)) {
        crate::log::debug!(%error, "cannot set the options of an HTTP connection");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_web::test]
    async fn connection_sends_at_once_and_notices_a_vanished_client() -> std::io::Result<()> {
        let listener = actix_web::rt::net::TcpListener::bind("127.0.0.1:0").await?;
        let _client = TcpStream::connect(listener.local_addr()?).await?;
        let (socket, _) = listener.accept().await?;
        prepare(&socket);
        assert!(socket.nodelay()? && SockRef::from(&socket).keepalive()?);
        Ok(())
    }
}
