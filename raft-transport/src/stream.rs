//! A connection, with or without TLS.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_util::either::Either;

use crate::tls::{Session, TlsReadHalf, TlsStream};

/// A TCP connection, with or without TLS. The `match` in each method costs nothing compared with the system call that
/// follows.
#[derive(Debug)]
pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(TlsStream),
}

impl Stream {
    /// Splits the connection into a half for the task that reads it, and one that any thread can write to.
    ///
    /// # Errors
    /// If the other side has sent data that TLS does not allow.
    pub(crate) fn into_split(self) -> io::Result<(ReadHalf, WriteHalf)> {
        match self {
            Self::Plain(stream) => {
                let (reader, half) = stream.into_split();
                Ok((Either::Left(reader), WriteHalf { half, session: None }))
            }
            Self::Tls(stream) => {
                let (reader, half, session) = stream.into_split()?;
                Ok((Either::Right(reader), WriteHalf { half, session: Some(session) }))
            }
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

/// The half of a connection that its task reads.
pub(crate) type ReadHalf = Either<OwnedReadHalf, TlsReadHalf>;

/// The half of a connection that any thread can write to. With a TLS session, everything that is written to `half` has
/// to be encrypted by the session first.
#[derive(Debug)]
pub(crate) struct WriteHalf {
    pub(crate) half: OwnedWriteHalf,
    pub(crate) session: Option<Session>,
}
