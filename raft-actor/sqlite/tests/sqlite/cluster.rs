//! Nodes that can each run another build, and helpers for SQL.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_actor::state_machine::{MachineStart, Preamble};
use raft_actor::transport::LocalNetwork;
use raft_actor::{ApplyContext, DesiredMembership, HostBuilder, OnDisk, RaftClient, RaftHandle, Records, StateMachine};
use raft_actor_sqlite::{Rows, SqlError, Sqlite, Statement, Value};
use raft_test_clusters::TcpCluster;
use raft_test_support::wait::wait_until;
use tempfile::TempDir;

pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// Opens the database of a node in a directory.
pub(crate) trait Build: Fn(&Path) -> io::Result<Sqlite> {}

impl<F: Fn(&Path) -> io::Result<Sqlite>> Build for F {}

pub(crate) fn with_schema(schema: &str) -> impl Build + Copy {
    move |directory: &Path| Sqlite::open(directory, schema)
}

pub(crate) struct Cluster {
    pub(crate) hosts: TcpCluster<RaftHandle<Sqlite>>,
    members: u64,
    allows_mixed_builds: bool,
    /// Changes the settings of each node that starts.
    pub(crate) adjust: fn(HostBuilder) -> HostBuilder,
}

impl Cluster {
    /// Returns a cluster whose nodes do not run yet.
    pub(crate) fn new(founders: u64) -> Self {
        let mut hosts = TcpCluster::new("test", founders);
        // The data of the releases has the addresses of a local network.
        hosts.local_network = Some(LocalNetwork::default());
        Self { hosts, members: founders, allows_mixed_builds: false, adjust: |host| host }
    }

    pub(crate) fn with_mixed_builds(founders: u64) -> Self {
        Self { allows_mixed_builds: true, ..Self::new(founders) }
    }

    pub(crate) async fn of_three(build: impl Build) -> Self {
        let mut cluster = Self::new(3);
        cluster.restart_all(build).await;
        cluster
    }

    pub(crate) fn state_dir(&self, id: u64) -> PathBuf {
        self.hosts.dir.path().join(format!("state-{id}"))
    }

    pub(crate) async fn restart(&mut self, id: u64, build: impl Build) {
        self.hosts.stop(id).await;
        let database = build(&self.state_dir(id)).expect("the database opens");
        let adjust = |host: HostBuilder| {
            let host = if self.allows_mixed_builds { host.allow_mixed_builds() } else { host };
            (self.adjust)(host.log_segment_bytes(1 << 20))
        };
        self.hosts.start(id, async |host| Ok(adjust(host).start(database).await?.with_timeout(PATIENCE))).await;
    }

    /// Restarts one member after another.
    pub(crate) async fn restart_all(&mut self, build: impl Build) {
        for id in 1..=self.members {
            self.restart(id, &build).await;
        }
    }

    /// Adds a voter with an empty directory.
    pub(crate) async fn join(&mut self, build: impl Build) -> u64 {
        self.members += 1;
        self.restart(self.members, build).await;
        let voters =
            DesiredMembership::of_voters(1..=self.members).address(self.members, self.hosts.address(self.members));
        self.node(1).change_membership(voters).await.expect("served");
        self.members
    }

    pub(crate) fn node(&self, id: u64) -> &RaftHandle<Sqlite> {
        self.hosts.host(id)
    }

    pub(crate) fn any(&self) -> &RaftHandle<Sqlite> {
        self.hosts.running.values().next().expect("a node runs")
    }

    pub(crate) async fn lead_with(&self, id: u64) {
        self.node(id).read(Statement::new("SELECT 1")).await.expect("served").expect("valid");
        // A leader refuses to hand over to a member that has just been slow, as any may be on a busy machine.
        wait_until(|| self.hosts.running.values().all(|node| node.status().slow.is_empty())).await;
        self.node(id).transfer_leadership(Some(id.into())).await.expect("served");
    }

    /// Runs the statements between the semicolons as one command.
    pub(crate) async fn run(&self, sql: &str) -> Result<Vec<Rows>, SqlError> {
        self.any().apply_once(command(sql)).await.expect("no member stops")
    }

    pub(crate) async fn must(&self, sql: &str) -> Vec<Rows> {
        self.run(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Returns the rows of a query as text, and checks that all running members have the same.
    pub(crate) async fn select(&self, sql: &str) -> String {
        let mut answers = Vec::new();
        for node in self.hosts.running.values() {
            let answer = node.read(Statement::new(sql)).await.expect("served");
            answers.push(text(&answer.unwrap_or_else(|error| panic!("{sql}: {error}"))));
        }
        assert!(answers.iter().all(|answer| *answer == answers[0]), "{sql}: {answers:?}");
        answers.remove(0)
    }

    pub(crate) async fn assert_agreement(&self) {
        // A member that has just started takes no digest at an entry that its log had before.
        self.select("SELECT 1").await;
        let check = self.any().admin().check_state().await.expect("served");
        assert!(check.agree && check.digests.len() as u64 == self.members, "{check:?}");
    }
}

/// Splits at "; ", so a trigger has to be written without that space.
pub(crate) fn command(sql: &str) -> Vec<Statement> {
    sql.split("; ").map(Statement::new).collect()
}

/// Writes `|` between columns, and `, ` between rows.
pub(crate) fn text(rows: &Rows) -> String {
    let cell = |value: &Value| match value {
        Value::Integer(number) => number.to_string(),
        Value::Real(number) => format!("{number:?}"),
        Value::Text(text) => text.clone(),
        other => format!("{other:?}"),
    };
    Vec::from_iter(rows.rows.iter().map(|row| Vec::from_iter(row.iter().map(cell)).join("|"))).join(", ")
}

/// Applies one command to a new database, without a cluster. Returns the last statement's rows. The date is 2027-01-01 00:00:01.234.
pub(crate) fn apply_alone(schema: &str, sql: &str) -> Result<String, SqlError> {
    let place = TempDir::new().expect("a directory");
    let mut db = Sqlite::open(place.path(), schema).expect("opens").with_steps_max(0);
    let mut ctx = ApplyContext::for_test(1, Duration::from_millis(1_234));
    let result = db.apply(&mut ctx, command(sql));
    assert!(ctx.nesting.take_failure().is_none(), "{sql} stops the node: {result:?}");
    result.map(|results| text(&results[results.len() - 1]))
}

#[track_caller]
pub(crate) fn assert_refused<T: std::fmt::Debug>(result: Result<T, impl ToString>, words: &str) {
    let message = result.map_err(|error| error.to_string()).expect_err(words);
    assert!(message.contains(words), "{message}");
}

pub(crate) fn count_to(last: impl std::fmt::Display) -> String {
    format!("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {last})")
}

/// A database without a cluster, whose commands have a revision of the test's choice.
pub(crate) struct Alone {
    pub(crate) db: Sqlite,
    pub(crate) place: TempDir,
    pub(crate) revision: u32,
    index: u64,
}

impl Alone {
    pub(crate) fn new(revision: u32, build: impl Build) -> Self {
        let place = TempDir::new().expect("a directory");
        let mut alone = Self { db: build(place.path()).expect("opens"), place, revision, index: 0 };
        MachineStart::run(&mut alone.db);
        alone.lead();
        alone
    }

    pub(crate) fn reopen(self, build: impl Build) -> Self {
        drop(self.db);
        Self { db: build(self.place.path()).expect("opens"), ..self }
    }

    /// Applies the preamble of a leader with this build. Returns the number of applied migrations.
    pub(crate) fn lead(&mut self) -> u32 {
        self.index += 1;
        let note = self.db.preamble_note().expect("it has one");
        let mut preamble = Preamble::for_test(self.index, Duration::from_secs(1_800_000_000), self.db.version(), &note);
        preamble.revision = self.revision;
        let outcome = self.db.apply_preamble(&preamble).expect("no member stops");
        self.commit();
        outcome.version
    }

    pub(crate) fn commit(&mut self) {
        self.db.commit(&Records::for_test(self.index)).expect("commits");
    }

    pub(crate) fn apply(&mut self, statements: Vec<Statement>) -> Result<Vec<Rows>, SqlError> {
        let result = self.apply_in_batch(statements);
        self.commit();
        result
    }

    pub(crate) fn apply_in_batch(&mut self, statements: Vec<Statement>) -> Result<Vec<Rows>, SqlError> {
        self.index += 1;
        let mut ctx = ApplyContext::for_test(self.index, Duration::ZERO).with_revision(self.revision);
        let result = self.db.apply(&mut ctx, statements);
        assert!(ctx.nesting.take_failure().is_none(), "the node stops: {result:?}");
        self.db.commit_or_defer(&Records::for_test(self.index)).expect("commits");
        result
    }

    pub(crate) fn select(&self, sql: &str) -> String {
        text(&self.db.query(Statement::new(sql)).expect(sql))
    }
}
