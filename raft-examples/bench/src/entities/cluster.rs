//! The measured cluster of entities, with all its hosts in this process.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{join_all, try_join_all};
use futures_util::{StreamExt, TryStreamExt, stream};
use raft_actor::{HostBuilder, RaftAdmin, RaftClient, Role};
use raft_actor_entities::{EntityAdmin, EntityHost, EntityOptions, ShardPlacement};

use super::accounts::{Account, AccountKey, AccountSequence, Bank, BankClient, Deposit, Work};
use super::shop::{Add, Cart};
use super::{EntitiesBench, Outcome};
use crate::cluster::SLOW_TIMING;
use crate::heartbeat_gaps::{HeartbeatGaps, LeaderContact};
use crate::host_setup::HostSetup;
use crate::load;
use crate::options::{RaftBench, ThreadLayout};
use crate::resource_usage::{MemoryUsage, ResourceMeter, cpu_seconds};
use crate::result_row::{MeasuredSystem, Row};
use crate::write_counter::Payload;

/// Number of calls in progress while the entities are created.
pub(super) const CREATING_CALLS: u64 = 4_096;
/// How long to wait for shards, leaders and messages to arrive.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct EntityCluster {
    hosts: Vec<EntityHost<Bank>>,
    options: EntityOptions,
    accounts: AccountSequence,
    call_timeout: Duration,
    setup: HostSetup,
}

impl EntityCluster {
    /// Starts the hosts, and waits until each shard has its planned leader.
    pub(super) async fn start(
        bench: &EntitiesBench,
        options: &RaftBench,
        adjust: fn(HostBuilder) -> HostBuilder,
    ) -> Outcome<Self> {
        let (setup, founders) = HostSetup::new(options, options.settings(SLOW_TIMING), 1)?;
        let mut cluster = Self {
            hosts: Vec::new(),
            options: EntityOptions::new(bench.shards),
            accounts: AccountSequence::new(bench.entities, bench.shards),
            call_timeout: Duration::from_millis(bench.timeout_ms),
            setup,
        };
        for builder in founders {
            cluster.hosts.push(EntityHost::start(adjust(builder), cluster.options.clone()).await?);
        }
        cluster.wait_until_placed().await?;
        Ok(cluster)
    }

    pub(super) fn admin(&self) -> EntityAdmin {
        self.hosts[0].admin().with_timeout(STEP_TIMEOUT)
    }

    /// Returns the members of all groups on all hosts.
    pub(super) fn members(&self) -> Vec<RaftAdmin> {
        let members = self.hosts.iter().flat_map(|host| host.admin().host().admins());
        members.map(|member| member.with_timeout(STEP_TIMEOUT)).collect()
    }

    /// Waits until each shard has its planned leader, and no members besides its planned ones.
    async fn wait_until_placed(&self) -> Outcome<()> {
        self.admin().wait_until_balanced().await?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        while Instant::now() < deadline {
            let members = self.members();
            let is_placed = |shard: &ShardPlacement| {
                let mut own = members.iter().filter(|member| member.group() == shard.group).map(RaftAdmin::status);
                own.clone().count() == shard.members.len()
                    && own.any(|status| status.role == Role::Leader && status.node_id == shard.planned_leader)
            };
            if self.admin().shards().iter().all(is_placed) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Err("the shards have not got their planned members and leaders; try again on an idle machine".into())
    }

    /// Adds a host, and waits until it has its share. Returns the number of its shards.
    pub(super) async fn add_host(&mut self) -> Outcome<usize> {
        let id = self.hosts.len() as u64 + 1;
        let (address, builder) = self.setup.joining_host(id)?;
        self.hosts.push(EntityHost::start(builder, self.options.clone()).await?);
        self.admin().add_host(id, &address).await?;
        self.wait_until_placed().await?;
        Ok(self.admin().shards().iter().filter(|shard| shard.members.contains(&id.into())).count())
    }

    /// Calls the accounts with these numbers. The first call creates an account.
    pub(super) async fn deposit_into(&self, accounts: impl Iterator<Item = u64>) -> Outcome<()> {
        let bank = self.hosts[0].entities().with_timeout(STEP_TIMEOUT);
        let call = |number| bank.entity::<Account>(AccountKey::of(number)).call(Deposit(Payload(Bytes::new())));
        let balances = stream::iter(accounts).map(call).buffer_unordered(CREATING_CALLS as usize);
        Ok(balances.map_ok(drop).try_collect().await?)
    }

    /// Puts a product into each of this many carts.
    pub(super) async fn fill_carts(&self, carts: u64) -> Outcome<()> {
        let shop = self.hosts[0].entities().with_timeout(STEP_TIMEOUT);
        let call = |number| shop.entity::<Cart>(AccountKey::of(number)).call(Add::of(number));
        Ok(stream::iter(0..carts)
            .map(call)
            .buffer_unordered(CREATING_CALLS as usize)
            .map_ok(drop)
            .try_collect()
            .await?)
    }

    /// Asks the leaders of the shards how many entities they have.
    pub(super) async fn count_entities(&self) -> Outcome<u64> {
        let admin = self.admin();
        let shards = try_join_all(admin.shards().iter().map(|placement| admin.activity(placement.shard))).await?;
        Ok(shards.iter().map(|shard| shard.entities).sum())
    }

    /// Returns a client for each host.
    pub(super) fn clients(&self, work: Work) -> Vec<BankClient> {
        let banks = self.hosts.iter().map(|host| host.entities().with_timeout(self.call_timeout));
        banks.map(|bank| BankClient { bank, accounts: self.accounts.clone(), work }).collect()
    }

    /// Measures the throughput once.
    pub(super) async fn measure(&self, work: Work, options: &RaftBench, clients: usize) -> Outcome<Row> {
        let directory = self.admin().directory();
        let memory = MemoryUsage::watch();
        let log = directory.log_counts();
        let contacts = self.leader_contacts();
        let mut result = if options.threads() == ThreadLayout::One {
            load::run_on_node_thread(&self.setup.threads[0], self.clients(work), options.clone(), clients).await?
        } else {
            load::run(&self.clients(work), options, clients, &ResourceMeter::default()).await?
        };
        let name = match work {
            Work::Calls => "calls",
            Work::Transfers | Work::Purchases => {
                // Messages that are left from the warm-up take time, but are not counted. So the result is never too high.
                let began = Instant::now();
                let cpu_before = cpu_seconds();
                self.admin().wait_until_delivered().await?;
                result.seconds += began.elapsed().as_secs_f64();
                result.cpu_seconds += cpu_seconds() - cpu_before;
                if work == Work::Transfers { "transfers" } else { "purchases" }
            }
        };
        let system = MeasuredSystem { name, ..MeasuredSystem::raft_actor(options) };
        let heartbeats = HeartbeatGaps::between(&contacts, &self.leader_contacts(), SLOW_TIMING.election_timeout_ms);
        let row = Row::new(options, system, clients, &result, memory.read_peak(), None);
        Ok(row.with_heartbeats(heartbeats).with_log(log, directory.log_counts()))
    }

    /// Returns what the members of each shard report about their leader.
    fn leader_contacts(&self) -> Vec<Vec<LeaderContact>> {
        let members = self.members();
        let contacts = |shard: &ShardPlacement| {
            let own = members.iter().filter(|member| member.group() == shard.group);
            own.map(|member| LeaderContact::from(&*member.status())).collect()
        };
        self.admin().shards().iter().map(contacts).collect()
    }

    /// Stops all hosts at once. In an orderly shutdown, leaders would hand over to hosts that stop, and warn about that.
    pub(super) async fn shutdown(self) {
        join_all(self.hosts.into_iter().map(|host| host.admin().host().stopped())).await;
    }
}
