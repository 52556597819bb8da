//! Replaces the module `tls` in builds without that feature. These types are uninhabited, so the compiler removes the
//! code for them.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use raft_actor::NodeId;
use raft_actor::transport::Refusal;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;

use crate::Role;
use crate::tcp::TcpCounterKind;

#[derive(Debug, Clone)]
pub(crate) enum Tls {}

#[derive(Debug)]
pub(crate) enum TlsStream {}

pub(crate) type TlsReadHalf = TlsStream;

#[derive(Debug)]
pub(crate) enum Session {}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TlsProblem {}

#[derive(Debug)]
pub(crate) enum IdentityMismatch {}

impl Tls {
    pub(crate) fn expires_at(&self) -> std::time::SystemTime {
        match *self {}
    }

    pub(crate) fn ca_expires_at(&self) -> std::time::SystemTime {
        match *self {}
    }

    pub(crate) fn is_required(&self) -> bool {
        match *self {}
    }

    pub(crate) fn use_for_node(&self, _: &str, _: NodeId) -> Result<(), TlsProblem> {
        match *self {}
    }

    pub(crate) fn use_for_client(&self, _: &str) {
        match *self {}
    }

    pub(crate) async fn accept(&self, _: TcpStream) -> Result<TlsStream, TlsProblem> {
        match *self {}
    }

    pub(crate) async fn connect(&self, _: TcpStream) -> Result<TlsStream, TlsProblem> {
        match *self {}
    }

    pub(crate) async fn reload_certificates_forever(self) -> Infallible {
        match self {}
    }
}

impl TlsStream {
    pub(crate) fn check_is_node(&self, _: NodeId, _: &str) -> Result<(), IdentityMismatch> {
        match *self {}
    }

    pub(crate) fn check_is_client(&self, _: &str) -> Result<(), IdentityMismatch> {
        match *self {}
    }

    pub(crate) fn role(&self, _: &str) -> Option<Role> {
        match *self {}
    }

    pub(crate) fn names(&self) -> Vec<String> {
        match *self {}
    }

    pub(crate) fn into_split(self) -> io::Result<(TlsReadHalf, OwnedWriteHalf, Session)> {
        match self {}
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match *self {}
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
        match *self {}
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match *self {}
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match *self {}
    }
}

impl Session {
    pub(crate) fn encrypt(&self, _: &[u8], _: &mut Vec<u8>) -> io::Result<()> {
        match *self {}
    }
}

impl TlsProblem {
    pub(crate) fn find_in_error(_: &io::Error) -> Option<Self> {
        None
    }

    pub(crate) fn count(&self) -> TcpCounterKind {
        match *self {}
    }

    pub(crate) fn is_other_protocol(&self) -> bool {
        match *self {}
    }

    pub(crate) fn is_closed_by_peer(&self) -> bool {
        match *self {}
    }
}

impl From<IdentityMismatch> for TlsProblem {
    fn from(holder: IdentityMismatch) -> Self {
        match holder {}
    }
}

impl From<IdentityMismatch> for Refusal {
    fn from(holder: IdentityMismatch) -> Self {
        match holder {}
    }
}
