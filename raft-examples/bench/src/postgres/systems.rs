//! Starts the compared systems, and measures one run of one of them.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;

use super::database::Database;
use super::loads::{Guests, Load, Progress};
use super::{Outcome, PostgresBench, actor};
use crate::cluster::SLOW_TIMING;
use crate::comparison::etcd;
use crate::heartbeat_gaps::HeartbeatGaps;
use crate::load;
use crate::options::RaftBench;
use crate::process_cluster::ProcessCluster;
use crate::resource_usage::{MemoryUsage, ResourceMeter};
use crate::result_row::{MeasuredSystem, Row};
use crate::write_counter::Payload;

/// How long a system may finish the work that a run has left behind, before the next run.
const PAUSE: Duration = Duration::from_millis(200);

/// A system with one of its settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum System {
    Actor,
    Postgres { has_standbys: bool, commit_delay_us: u32 },
    Etcd { connections: usize },
}

impl System {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Actor => "actor",
            Self::Postgres { has_standbys: true, .. } => "postgres",
            Self::Postgres { has_standbys: false, .. } => "postgres without a standby",
            Self::Etcd { .. } => "etcd",
        }
    }

    pub(super) fn setting(self) -> Option<String> {
        match self {
            Self::Actor => None,
            Self::Postgres { commit_delay_us, .. } => Some(format!("commit_delay = {commit_delay_us}")),
            Self::Etcd { connections } => Some(format!("connections = {connections}")),
        }
    }
}

/// The systems that keep running, and keep their rows, from one run to the next. etcd starts anew for each run.
pub(super) struct Systems {
    actor: (ProcessCluster, Rc<Progress>),
    /// Without standbys, and with them. Empty if only the actor is measured.
    databases: Vec<(Database, Rc<Progress>)>,
}

impl Systems {
    pub(super) async fn start(bench: &PostgresBench, options: &RaftBench) -> Outcome<Self> {
        let guest = Payload(Bytes::from(vec![b'a'; options.payload()]));
        let fill = async |addresses: Vec<String>| -> Outcome<Rc<Progress>> {
            let progress = Rc::default();
            Guests::new(&addresses, Load::Writes, &progress).fill(bench.seats, &guest).await?;
            Ok(progress)
        };
        let mut databases = Vec::new();
        for has_standbys in if bench.round_trip_ms.is_none() { &[false, true][..] } else { &[] } {
            let database = Database::start(&bench.programs()?, *has_standbys, options).await?;
            let progress = fill(database.http_addresses()).await?;
            database.sql("VACUUM ANALYZE")?;
            database.sql("CHECKPOINT")?;
            databases.push((database, progress));
        }
        let program = std::env::current_exe()?;
        let round_trip = bench.round_trip_ms.map(|ms| Duration::from_millis(ms.into()));
        let own_options = vec![actor::OPTION.to_owned()];
        let cluster = ProcessCluster::start_apart(program, own_options, round_trip, options, SLOW_TIMING).await?;
        let progress = fill(leader_first(&cluster).await?).await?;
        Ok(Self { actor: (cluster, progress), databases })
    }

    pub(super) async fn measure(
        &self,
        system: System,
        load: Load,
        clients: usize,
        options: &RaftBench,
    ) -> Outcome<Row> {
        let options = &RaftBench { reads: vec![load.read_percent()], ..options.clone() };
        let run = async |addresses: Vec<String>, progress| -> Outcome<Row> {
            let memory = MemoryUsage::watch();
            let guests = [Guests::new(&addresses, load, progress)];
            let result = load::run(&guests, options, clients, &ResourceMeter::default()).await?;
            Ok(Row::new(options, MeasuredSystem::raft_actor(options), clients, &result, memory.read_peak(), None))
        };
        let row = match system {
            System::Actor => {
                let (cluster, progress) = &self.actor;
                let before = cluster.leader_contacts();
                let row = run(leader_first(cluster).await?, progress).await?;
                let after = cluster.leader_contacts();
                row.with_heartbeats(HeartbeatGaps::between(&before, &after, SLOW_TIMING.election_timeout_ms))
            }
            System::Postgres { has_standbys, commit_delay_us } => {
                let (database, progress) = &self.databases[usize::from(has_standbys)];
                database.set_commit_delay(commit_delay_us)?;
                run(database.http_addresses(), progress).await?
            }
            System::Etcd { connections } => etcd::measure_at(options, clients, connections, load.nodes()).await?,
        };
        if row.errors > 0 || row.heartbeats.is_some_and(|gaps| gaps.elections > 0) {
            return Err(format!(
                "{} has failed requests or lost its leader; measure on an idle machine",
                system.name()
            )
            .into());
        }
        tokio::time::sleep(PAUSE).await;
        Ok(row)
    }
}

async fn leader_first(cluster: &ProcessCluster) -> Outcome<Vec<String>> {
    let mut addresses = Vec::from_iter(cluster.http_addresses().map(str::to_owned));
    addresses.swap(0, cluster.leader().await? as usize - 1);
    Ok(addresses)
}
