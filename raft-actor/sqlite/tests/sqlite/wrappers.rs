//! A state machine that contains `Sqlite` sees the same, however its commands are batched.

use std::io;

use futures_util::future::join_all;
use raft_actor::prelude::*;
use raft_actor::transport::LocalNetwork;
use raft_actor::{OnDisk, Snapshot};
use raft_actor_sqlite::{SqlError, Sqlite, Statement};
use raft_test_support::wait::wait_until;

use crate::cluster::{PATIENCE, assert_refused, command};

struct Counter(Sqlite);

impl StateMachine for Counter {
    /// Whether to apply two lists of statements.
    type Command = bool;
    type Response = Result<(), SqlError>;
    type Query = ();
    type Answer = i64;

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, applies_twice: bool) -> Self::Response {
        if applies_twice {
            self.0.apply(ctx, command("SELECT 1"))?;
        }
        let update = Statement::new("UPDATE counter SET n = ?").bind(self.query(()) + 1);
        self.0.apply(ctx, vec![update]).map(drop)
    }

    fn query(&self, (): ()) -> i64 {
        self.0.query(Statement::new("SELECT n FROM counter")).and_then(|rows| rows.parse()).expect("valid")[0]
    }

    fn on_disk(&mut self) -> Option<&mut dyn OnDisk> {
        self.0.on_disk()
    }

    fn digest(&self) -> Option<raft_actor::Digest> {
        self.0.digest()
    }
}

impl Snapshot for Counter {
    type Frozen = <Sqlite as Snapshot>::Frozen;

    fn freeze(&self) -> Self::Frozen {
        self.0.freeze()
    }

    fn save(frozen: Self::Frozen, out: &mut dyn io::Write) -> io::Result<()> {
        Sqlite::save(frozen, out)
    }

    fn load(&mut self, input: &mut dyn io::Read) -> io::Result<()> {
        self.0.load(input)
    }
}

#[actix_rt::test]
async fn read_in_apply_sees_all_earlier_commands() {
    let place = tempfile::tempdir().expect("a directory");
    let db = Sqlite::open(place.path().join("state"), "CREATE TABLE counter AS SELECT 0 AS n").expect("opens");
    let host = RaftHost::builder().node(1).data_dir(place.path().join("node")).peers([(1, "local:1")]).found_if_empty();
    let host = host.transport(LocalNetwork::default().transport(1)).log_segment_bytes(1 << 20);
    let raft = host.start(Counter(db)).await.expect("starts").with_timeout(PATIENCE);
    let mut results = join_all((0..=100).map(|number| raft.write(number == 50))).await;
    assert_refused(results.remove(50).expect("served"), "use Sqlite::with_function");
    assert!(results.iter().all(|result| matches!(result, Ok(Ok(())))));
    assert_eq!(raft.read(()).await.expect("served"), 100);
    let has_build_in_charge = || raft.status().builds.as_ref().is_some_and(|builds| builds.in_charge.is_some());
    // The wrapper passes on all questions to a database without functions, but runs its own code.
    wait_until(has_build_in_charge).await;
    raft.shutdown().await;
}
