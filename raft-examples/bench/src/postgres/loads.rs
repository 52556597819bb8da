//! The requests of the comparison, which are the same for the actor and for PostgreSQL.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::future::try_join_all;

use crate::http_client::HttpClient;
use crate::options::ReadKind;
use crate::target_system::Target;
use crate::write_counter::Payload;

/// The number of clients that book the first seats.
const FILLERS: u64 = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Load {
    /// Each request books another seat, at the leader
    Writes,
    /// Each request raises the same counter, at the leader
    HotRow,
    /// Linearizable reads of booked seats, at the leader
    LeaderReads,
    /// The same at a follower. Its web server for PostgreSQL asks the primary
    FollowerReads,
    /// 95 % reads and 5 % bookings, at all three nodes in turn
    Mix,
}

impl Load {
    pub(super) fn read_percent(self) -> u32 {
        match self {
            Self::Writes | Self::HotRow => 0,
            Self::LeaderReads | Self::FollowerReads => 100,
            Self::Mix => 95,
        }
    }

    /// Returns the positions of the nodes that get the requests. The leader has the first.
    pub(super) fn nodes(self) -> &'static [usize] {
        match self {
            Self::Writes | Self::HotRow | Self::LeaderReads => &[0],
            Self::FollowerReads => &[1],
            Self::Mix => &[0, 1, 2],
        }
    }
}

/// What the clients of one system have sent so far.
#[derive(Default)]
pub(super) struct Progress {
    /// The seats that reads choose from.
    filled: Cell<u64>,
    booked: Cell<u64>,
    requests: Cell<u64>,
}

/// The clients of one run. Clones share their connections.
#[derive(Clone)]
pub(super) struct Guests {
    nodes: Rc<[HttpClient]>,
    load: Load,
    progress: Rc<Progress>,
}

/// Scatters the seats without a repetition, because both numbers are prime.
fn seat(number: u64) -> u64 {
    number * 104_729_017 % 2_147_483_647
}

impl Guests {
    /// `addresses`: those of the three nodes, with the leader first.
    pub(super) fn new(addresses: &[String], load: Load, progress: &Rc<Progress>) -> Self {
        let nodes = load.nodes().iter().map(|at| HttpClient::new(&addresses[*at])).collect();
        Self { nodes, load, progress: Rc::clone(progress) }
    }

    /// Books the seats that reads choose from.
    pub(super) async fn fill(&self, seats: u64, guest: &Payload) -> Result<(), String> {
        let fill = async |_| {
            while self.progress.booked.get() < seats {
                self.write(guest.clone()).await?;
            }
            Ok::<_, String>(())
        };
        try_join_all((0..FILLERS).map(fill)).await?;
        self.progress.filled.set(seats);
        Ok(())
    }

    /// Returns the number of the next request, and its node.
    fn next_request(&self) -> (u64, &HttpClient) {
        let number = self.progress.requests.replace(self.progress.requests.get() + 1);
        (number, &self.nodes[number as usize % self.nodes.len()])
    }
}

impl Target for Guests {
    async fn write(&self, guest: Payload) -> Result<(), String> {
        let (_, node) = self.next_request();
        if self.load == Load::HotRow {
            return node.request("POST /visits", &[], &[200]).await;
        }
        let number = self.progress.booked.replace(self.progress.booked.get() + 1);
        node.request(&format!("POST /seats/{}", seat(number)), &guest.0, &[200]).await
    }

    async fn write_many(&self, guest: Payload, writes: usize) -> Result<(), String> {
        try_join_all((0..writes).map(|_| self.write(guest.clone()))).await.map(drop)
    }

    /// A seat that is not booked would be answered with 404, which counts as a failure.
    async fn read(&self, _: ReadKind) -> Result<(), String> {
        let (number, node) = self.next_request();
        node.request(&format!("GET /seats/{}", seat(number % self.progress.filled.get())), &[], &[200]).await
    }
}
