//! Puts the nodes of a measured cluster at a distance from each other, by relays that delay all bytes.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

const READ_BYTES: usize = 64 << 10;
/// Maximum number of reads that are on their way in one direction of a connection.
const READS_MAX: usize = 4096;

/// A port that passes its connections on to a node, on a thread of its own. Dropping this ends them.
pub(super) struct Relay {
    pub(super) address: String,
    _running: oneshot::Sender<()>,
}

impl Relay {
    pub(super) fn start(target: String, round_trip: Duration) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?.to_string();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (running, ended) = oneshot::channel();
        std::thread::spawn(move || {
            runtime.spawn(accept(listener, target, round_trip / 2));
            runtime.block_on(ended)
        });
        Ok(Self { address, _running: running })
    }
}

async fn accept(listener: std::net::TcpListener, target: String, one_way: Duration) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    loop {
        let (near, _) = listener.accept().await?;
        // The node may not listen yet, and its peer tries again.
        let Ok(far) = TcpStream::connect(&target).await else { continue };
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let (from_near, to_near) = near.into_split();
        let (from_far, to_far) = far.into_split();
        for (from, to) in [(from_near, to_far), (from_far, to_near)] {
            let (sender, on_the_way) = mpsc::channel(READS_MAX);
            tokio::spawn(read(from, sender, one_way));
            tokio::spawn(write(on_the_way, to));
        }
    }
}

async fn read(mut from: OwnedReadHalf, on_the_way: mpsc::Sender<(Instant, Bytes)>, one_way: Duration) {
    let mut buffer = BytesMut::new();
    loop {
        buffer.reserve(READ_BYTES);
        let Ok(1..) = from.read_buf(&mut buffer).await else { return };
        if on_the_way.send((Instant::now() + one_way, buffer.split().freeze())).await.is_err() {
            return;
        }
    }
}

async fn write(mut on_the_way: mpsc::Receiver<(Instant, Bytes)>, mut to: OwnedWriteHalf) -> io::Result<()> {
    while let Some((due, bytes)) = on_the_way.recv().await {
        sleep_until(due).await;
        to.write_all(&bytes).await?;
    }
    Ok(())
}
