//! The entities of these tests. The fixtures store their names.

use std::future::Future;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use futures_util::future::try_join_all;
use raft_actor_entities::prelude::*;
use raft_actor_entities::shard_of;
use serde::{Deserialize, Serialize};

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;
pub(crate) type Cluster = LocalEntityCluster<Office>;

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Desk {
    balance: i64,
    later: Timers<Steps>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Archive {
    papers: Feed<Bytes>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Step {
    Add(i64),
    Send(String, Vec<Step>),
    /// Sends this many copies of a byte to an archive.
    File(String, u8, usize),
    After(Duration, Vec<Step>),
    Delete,
    /// Sends itself to each of these desks.
    Echo(Vec<String>),
}

/// Returns the balance afterwards.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
#[rtype(result = "i64")]
pub(crate) struct Steps(pub(crate) Vec<Step>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "i64")]
pub(crate) struct Balance;

/// Returns this many zeros.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Bytes")]
pub(crate) struct Print(pub(crate) usize);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub(crate) struct Paper(pub(crate) Bytes);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "FeedPage<Bytes>")]
pub(crate) struct PapersAfter(pub(crate) LogIndex);

impl Update<Steps> for Desk {
    fn update(&mut self, Steps(steps): Steps, ctx: &mut ApplyContext<'_>) -> i64 {
        for step in steps {
            match step {
                Step::Add(amount) => self.balance = self.balance.checked_add(amount).expect("the sum fits"),
                Step::Send(to, steps) => ctx.send::<Desk>(to, Steps(steps)),
                Step::File(to, byte, length) => ctx.send::<Archive>(to, Paper(vec![byte; length].into())),
                Step::After(delay, steps) => self.later.set(Steps(steps), delay, ctx),
                Step::Echo(all) => all.iter().for_each(|to| ctx.send::<Desk>(to, Steps(vec![Step::Echo(all.clone())]))),
                Step::Delete => ctx.delete(),
            }
        }
        self.balance
    }
}

impl Update<Print> for Desk {
    fn update(&mut self, Print(length): Print, _: &mut ApplyContext<'_>) -> Bytes {
        vec![0; length].into()
    }
}

impl Answer<Balance> for Desk {
    fn answer(&self, _: Balance, _: &QueryContext) -> i64 {
        assert_ne!(self.balance, i64::MIN, "a planted panic");
        self.balance
    }
}

impl Update<Paper> for Archive {
    fn update(&mut self, Paper(paper): Paper, ctx: &mut ApplyContext<'_>) {
        self.papers.push(paper, ctx);
    }
}

impl Answer<PapersAfter> for Archive {
    fn answer(&self, PapersAfter(after): PapersAfter, _: &QueryContext) -> FeedPage<Bytes> {
        self.papers.after(after, |_| true)
    }
}

replicated_actor!(Desk { commands { steps: Steps, print: Print } queries { balance: Balance } timers { later } });
replicated_actor!(Archive { commands { paper: Paper } queries { papers_after: PapersAfter } });
entities!(pub(crate) Office { desk: Desk, archive: Archive });

pub(crate) fn add(amount: i64) -> Steps {
    Steps(vec![Step::Add(amount)])
}

pub(crate) fn pay(to: &str) -> Steps {
    Steps(vec![Step::Add(-1), Step::Send(to.into(), add(1).0)])
}

/// Returns the entities at a host, with a timeout that suits a busy machine.
pub(crate) fn office(cluster: &Cluster, host: impl Into<NodeId>) -> Entities<Office> {
    cluster.node(host).with_timeout(PATIENCE)
}

pub(crate) fn key_in(shard: u32, shards: u32) -> String {
    (0..u32::MAX)
        .map(|number| format!("key {number}"))
        .find(|key| shard_of(key, shards) == shard)
        .expect("each shard has keys")
}

pub(crate) async fn in_time<F: Future>(future: F) -> F::Output {
    tokio::time::timeout(PATIENCE, future).await.expect("it ends in time")
}

const PAYERS: i64 = 12;

/// Lets each payer pay its own payee again and again while `work` runs. No call may fail, or be applied twice.
pub(crate) async fn under_load<T>(office: &Entities<Office>, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let is_done = std::cell::Cell::new(false);
    let payers = try_join_all((0..PAYERS).map(async |number| -> Outcome {
        let payer = office.entity::<Desk>(format!("payer {number}"));
        let mut balance = payer.ask(Balance).await?;
        while !is_done.get() {
            balance -= 1;
            assert_eq!(payer.call(pay(&format!("payee {number}"))).await?, balance);
            assert_eq!(payer.ask(Balance).await?, balance);
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }));
    let work = async {
        in_time(office.entity::<Desk>("payee 0").ask_until(Balance, |balance| *balance > 2)).await?;
        work.await.inspect(|_| is_done.set(true))
    };
    Ok(tokio::try_join!(payers, work)?.1)
}

/// Checks that each payee has got exactly what its payer has paid.
pub(crate) async fn check_payments(cluster: &Cluster, host: u64) -> Outcome {
    cluster.admin(host).wait_until_delivered().await?;
    let balance = |key: String| office(cluster, host).entity::<Desk>(key).ask(Balance);
    for number in 0..PAYERS {
        assert_eq!(balance(format!("payee {number}")).await?, -balance(format!("payer {number}")).await?);
    }
    assert!(balance("payee 0".into()).await? > 2);
    Ok(())
}
