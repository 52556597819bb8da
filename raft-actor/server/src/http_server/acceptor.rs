//! Makes a connection of a new socket, with the handshake of TLS if there is one.

use std::future::ready;

use actix_service::{boxed, fn_service};
use actix_web::rt::net::TcpStream;

use super::connection::{Connection, StalledReaders};
use super::idle::IdleConnections;
use crate::https;

type Acceptor = boxed::BoxServiceFactory<(), TcpStream, Connection, (), ()>;

pub(super) fn acceptor(https: Option<https::Config>, stalled: StalledReaders, idle: IdleConnections) -> Acceptor {
    match https {
        None => {
            boxed::factory(fn_service(move |socket: TcpStream| ready(Ok(Connection::new(socket, &stalled, &idle)))))
        }
        #[cfg(feature = "tls")]
        Some(https) => with_tls(https, stalled, idle),
        #[cfg(not(feature = "tls"))]
        Some(https) => match https.tls {},
    }
}

#[cfg(feature = "tls")]
fn with_tls(https: https::Config, stalled: StalledReaders, idle: IdleConnections) -> Acceptor {
    use std::rc::Rc;

    use actix_service::{Service, ServiceFactory, ServiceFactoryExt, fn_factory};
    use tokio::sync::Semaphore;

    /// Maximum number of concurrent handshakes on a thread, as in actix-tls.
    const HANDSHAKES_MAX: usize = 256;

    let https::Config { mut tls, is_optional } = https;
    tls.alpn_protocols = vec![b"http/1.1".to_vec()];
    let handshake = actix_tls::accept::rustls_0_23::Acceptor::new(tls);
    let handshake = ServiceFactoryExt::<TcpStream>::map_err(handshake, drop);
    if !is_optional {
        return boxed::factory(handshake.map(move |stream| Connection::new(stream, &stalled, &idle)));
    }
    // The limit of actix-tls on concurrent handshakes would hold up the plain connections too. So a semaphore takes its place.
    boxed::factory(fn_factory(move || {
        let created = ServiceFactory::<TcpStream>::new_service(&handshake, ());
        let stalled = stalled.clone();
        let idle = idle.clone();
        async move {
            let shared = Rc::new((created.await?, Semaphore::new(HANDSHAKES_MAX), stalled, idle));
            Ok::<_, ()>(fn_service(move |socket: TcpStream| {
                let shared = Rc::clone(&shared);
                async move {
                    let (handshake, handshakes, stalled, idle) = &*shared;
                    if begins_with_tls(&socket).await {
                        let _permit = handshakes.acquire().await.map_err(drop)?;
                        Ok::<_, ()>(Connection::new(handshake.call(socket).await?, stalled, idle))
                    } else {
                        Ok(Connection::new(socket, stalled, idle))
                    }
                }
            }))
        }
    }))
}

/// Returns whether the client begins a handshake of TLS. It does that at once, so a silent client counts as a plain one.
#[cfg(feature = "tls")]
async fn begins_with_tls(socket: &TcpStream) -> bool {
    /// The type of the first record (RFC 8446, 5.1). No request of HTTP begins with this byte.
    const HANDSHAKE: u8 = 22;
    const FIRST_BYTE_WITHIN: std::time::Duration = std::time::Duration::from_secs(3);

    let mut first = [0];
    // After an error, the first read fails as well.
    let _ = tokio::time::timeout(FIRST_BYTE_WITHIN, socket.peek(&mut first)).await;
    first == [HANDSHAKE]
}
