//! Notices that a client has closed its side of a connection. actix-http does not tell that to the body of an answer.

use std::rc::Rc;
use std::task::{Context, Poll};

use actix_web::HttpRequest;
use actix_web::dev::Extensions;
use actix_web::rt::net::TcpStream;
use socket2::SockRef;
use tokio::io::ReadBuf;

use crate::http_server::ConnectionInUse;

/// A second file descriptor for a socket that an application's `HttpServer` owns.
struct SecondSocket(Rc<TcpStream>);

/// Lets a [`ClientEnd`] see this connection of an application's `HttpServer`. That server could instead close each half-closed
/// connection, but it would then cancel the handlers of all routes.
pub(crate) fn observe(socket: &TcpStream, data: &mut Extensions) {
    match SockRef::from(socket).try_clone().and_then(|second| TcpStream::from_std(second.into())) {
        Ok(second) => _ = data.insert(SecondSocket(Rc::new(second))),
        Err(error) => crate::log::debug!(%error, "cannot observe the end of an HTTP connection"),
    }
}

/// The client's side of a connection.
pub(super) enum ClientEnd {
    OwnServer(ConnectionInUse),
    ForeignServer(Rc<TcpStream>),
}

impl ClientEnd {
    pub(super) fn of(http: &HttpRequest) -> Self {
        match http.conn_data() {
            Some(SecondSocket(socket)) => Self::ForeignServer(Rc::clone(socket)),
            None => Self::OwnServer(ConnectionInUse::of(http)),
        }
    }

    /// Is ready when the client sends no more. Call it from a body, because the server polls that after each of its reads.
    pub(super) fn poll_closed(&self, context: &mut Context<'_>) -> Poll<()> {
        let is_closed = match self {
            Self::OwnServer(connection) => connection.is_closed_by_client(),
            Self::ForeignServer(socket) => {
                matches!(socket.poll_peek(context, &mut ReadBuf::new(&mut [0])), Poll::Ready(Ok(0) | Err(_)))
            }
        };
        if is_closed { Poll::Ready(()) } else { Poll::Pending }
    }
}
