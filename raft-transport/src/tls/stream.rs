//! An encrypted connection.
//!
//! `tokio-rustls` performs the handshakes and serves connections that a single task uses. The connection of a client is
//! read by a task, while any thread may write to it. Both then share the [`Session`], and the socket is split as without
//! TLS.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use raft_actor::NodeId;
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_rustls::rustls::Connection;

use super::certificate_files::names_in;
use super::certificate_names::CertificateName;
use super::handshake_errors::{IdentityMismatch, TlsProblem};
use crate::Role;

/// Size of the buffer for one read from the socket. The library alone would read 4 KiB at a time.
const READ_BUFFER_BYTES: usize = 16 << 10;

/// Maximum number of names in a message, so that a certificate with many fits into a refusal.
const NAMES_SHOWN_MAX: usize = 3;

/// Wraps a socket in a read buffer for the TLS library.
pub(super) fn buffered(stream: TcpStream) -> BufReader<TcpStream> {
    BufReader::with_capacity(READ_BUFFER_BYTES, stream)
}

/// An encrypted connection, and the names in the certificate of the other side.
#[derive(Debug)]
pub(crate) struct TlsStream {
    stream: Box<tokio_rustls::TlsStream<BufReader<TcpStream>>>,
    names: Vec<CertificateName>,
}

impl TlsStream {
    pub(super) fn new(stream: tokio_rustls::TlsStream<BufReader<TcpStream>>) -> Result<Self, TlsProblem> {
        let (_, session) = stream.get_ref();
        let certificate = session.peer_certificates().and_then(<[_]>::first).ok_or(TlsProblem::NoCertificate)?;
        let names = names_in(certificate).map_err(|error| TlsProblem::from_rustls(&error))?;
        Ok(Self { stream: Box::new(stream), names })
    }

    /// Checks that the other side's certificate is that of a node.
    pub(crate) fn check_is_node(&self, node: NodeId, cluster: &str) -> Result<(), IdentityMismatch> {
        check_is_node(&self.names, node, cluster)
    }

    /// Checks that the other side's certificate is that of a client of the cluster, or of a node.
    pub(crate) fn check_is_client(&self, cluster: &str) -> Result<(), IdentityMismatch> {
        if self.names.iter().any(|name| name.is_client(cluster)) {
            return Ok(());
        }
        Err(IdentityMismatch { names: format_names(&self.names), claimed: format!("a client of cluster {cluster:?}") })
    }

    /// Returns the role that the other side's certificate names.
    pub(crate) fn role(&self, cluster: &str) -> Option<Role> {
        CertificateName::role_among(&self.names, cluster)
    }

    /// Returns the names in the other side's certificate.
    pub(crate) fn names(&self) -> Vec<String> {
        self.names.iter().map(ToString::to_string).collect()
    }

    /// Splits the connection into a half for the task that reads it, and one that any thread can write to after it has
    /// encrypted the data in the session.
    pub(crate) fn into_split(self) -> io::Result<(TlsReadHalf, OwnedWriteHalf, Session)> {
        let (buffered, mut session) = match *self.stream {
            tokio_rustls::TlsStream::Client(stream) => {
                let (buffered, session) = stream.into_inner();
                (buffered, Connection::from(session))
            }
            tokio_rustls::TlsStream::Server(stream) => {
                let (buffered, session) = stream.into_inner();
                (buffered, Connection::from(session))
            }
        };
        let mut early = buffered.buffer();
        while !early.is_empty() {
            session.read_tls(&mut early)?;
            session.process_new_packets().map_err(io::Error::other)?;
        }
        let (reader, half) = buffered.into_inner().into_split();
        let session = Session(Arc::new(Mutex::new(session)));
        let reader = BufReader::with_capacity(READ_BUFFER_BYTES, reader);
        Ok((TlsReadHalf { reader, session: session.clone() }, half, session))
    }
}

/// Checks that one of the names is that of this node.
pub(super) fn check_is_node(names: &[CertificateName], node: NodeId, cluster: &str) -> Result<(), IdentityMismatch> {
    if names.iter().any(|name| name.is_node(cluster, node)) {
        return Ok(());
    }
    Err(IdentityMismatch { names: format_names(names), claimed: CertificateName::node(cluster, node).to_string() })
}

fn format_names(names: &[CertificateName]) -> String {
    let told: Vec<String> = names.iter().take(NAMES_SHOWN_MAX).map(ToString::to_string).collect();
    match (told.is_empty(), names.len() > NAMES_SHOWN_MAX) {
        (true, _) => "no node or client".to_owned(),
        (false, true) => format!("{} and others", told.join(", ")),
        (false, false) => told.join(", "),
    }
}

/// Treats the end of the TCP connection like an end that TLS has announced. An attacker gains nothing by cutting off a
/// connection, because messages have lengths of their own.
fn treat_eof_as_close(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
        result => result,
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_read(cx, buffer).map(treat_eof_as_close)
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(cx)
    }
}

/// The keys of a connection that one task reads and any thread writes.
#[derive(Debug, Clone)]
pub(crate) struct Session(Arc<Mutex<Connection>>);

impl Session {
    /// Encrypts data, and appends the result to `wire`. The results must be written to the socket in this order.
    pub(crate) fn encrypt(&self, mut data: &[u8], wire: &mut Vec<u8>) -> io::Result<()> {
        let mut session = self.lock();
        while !data.is_empty() {
            // The TLS session accepts only a part of the data at a time. It accepts more after its encrypted output was
            // taken.
            let taken = io::Write::write(&mut session.writer(), data)?;
            data = &data[taken..];
            while session.wants_write() {
                session.write_tls(wire)?;
            }
            if taken == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Connection> {
        // No code of the user runs under this lock. If the library has panicked, the connection ends with an error.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The reading half of a TLS connection. It decrypts the data from the socket.
#[derive(Debug)]
pub(crate) struct TlsReadHalf {
    reader: BufReader<OwnedReadHalf>,
    session: Session,
}

impl AsyncRead for TlsReadHalf {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { reader, session } = self.get_mut();
        let mut session = session.lock();
        loop {
            match session.reader().into_first_chunk() {
                Ok(data) => {
                    let taken = data.len().min(buffer.remaining());
                    buffer.put_slice(&data[..taken]);
                    io::BufRead::consume(&mut session.reader(), taken);
                    return Poll::Ready(Ok(()));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(treat_eof_as_close(Err(error))),
            }
            // At the end of the stream this is empty, which tells the session that it has ended.
            let mut encrypted = ready!(Pin::new(&mut *reader).poll_fill_buf(cx))?;
            let taken = session.read_tls(&mut encrypted)?;
            Pin::new(&mut *reader).consume(taken);
            session.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        }
    }
}
