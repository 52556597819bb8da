//! The ids of jobs, the pace of their workers, and planned stops.

use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use actix::Message;
use futures_util::future::try_join_all;
use raft_actor::internal::remote;
use raft_actor::transport::LocalNetwork;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{AdminError, Done, EntityHost, Job, JobId};
use raft_test_support::wait::{eventually_async, wait_until};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::builds::Site;
use crate::office::{Outcome, PATIENCE, in_time, key_in};

/// It has the attempt of each result.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Order(Vec<u32>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "JobId")]
struct Place;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
struct Charge;

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<u32>")]
struct Results;

impl Update<Place> for Order {
    fn update(&mut self, _: Place, ctx: &mut ApplyContext<'_>) -> JobId {
        ctx.start(Charge)
    }
}

impl Update<Done<Charge>> for Order {
    fn update(&mut self, done: Done<Charge>, _: &mut ApplyContext<'_>) {
        self.0.push(done.result);
    }
}

impl Answer<Results> for Order {
    fn answer(&self, _: Results, _: &QueryContext) -> Vec<u32> {
        self.0.clone()
    }
}

replicated_actor!(Order { commands { place: Place, charged: Done<Charge> } queries { results: Results } });
entities!(Shop { order: Order } jobs { charge: Charge });

/// Records the host and the job of each attempt, which then waits for one of the `answers`.
struct Provider {
    calls: Mutex<Vec<(usize, JobId)>>,
    answers: Semaphore,
}

impl Provider {
    /// Runs a worker at each host. No claim ends during a test.
    fn serve(shops: &[Entities<Shop>], options: &DeliveryOptions) -> Arc<Self> {
        let provider = Arc::new(Self { calls: Mutex::default(), answers: Semaphore::new(0) });
        for (at, shop) in shops.iter().enumerate() {
            let provider = Arc::clone(&provider);
            let options = options.clone().claim_for(10 * PATIENCE);
            actix_rt::spawn(shop.work(options, move |job| Arc::clone(&provider).charge(at, job)));
        }
        provider
    }

    async fn charge(self: Arc<Self>, at: usize, job: Job<Charge>) -> Result<u32, Retry> {
        self.calls.lock().expect("no panic").push((at, job.id));
        self.answers.acquire().await.expect("it is never closed").forget();
        Ok(job.attempt)
    }

    fn calls(&self) -> Vec<(usize, JobId)> {
        self.calls.lock().expect("no panic").clone()
    }
}

async fn start(shards: u32) -> Outcome<(LocalEntityCluster<Shop>, Entities<Shop>)> {
    let cluster = LocalEntityCluster::<Shop>::start(1, EntityOptions::new(shards)).await?;
    let shop = cluster.node(1).with_timeout(PATIENCE);
    Ok((cluster, shop))
}

async fn results(shop: &Entities<Shop>, key: &str) -> Outcome<Vec<u32>> {
    Ok(in_time(shop.entity::<Order>(key).ask_until(Results, |results| !results.is_empty())).await?)
}

#[test]
fn released_job_id_keeps_its_bytes_and_its_text() -> Outcome {
    for (stored, text) in
        [(&b"\x92\x03\xcd\x05\x00"[..], "3-1280"), (b"\x93\xce\x40\x00\x00\x03\xcd\x05\x00\x7f", "3-1280-7f")]
    {
        let id: JobId = remote::decode(stored)?;
        assert_eq!((&*id.to_string(), &*remote::encode_request(id)?), (text, stored));
    }
    Ok(())
}

#[actix_rt::test]
async fn job_ids_differ_between_clusters_and_drop_takes_the_short_form() -> Outcome {
    let (cluster, shop) = start(1).await?;
    let (_other, successor) = start(1).await?;
    let own = shop.entity::<Order>("a").call(Place).await?.to_string();
    let foreign = successor.entity::<Order>("a").call(Place).await?.to_string();
    let [(short, origin), (_, foreign_origin)] = [&own, &foreign].map(|id| id.rsplit_once('-').expect("an origin"));
    assert!(short.starts_with("0-") && origin != foreign_origin, "{own} and {foreign}");
    let admin = cluster.admin(1);
    assert!(matches!(admin.drop_job(&format!("{short}-{foreign_origin}")).await, Err(AdminError::UnknownName { .. })));
    assert_eq!(admin.jobs(0).await?[0].oldest, own);
    admin.drop_job(short).await?;
    assert_eq!(admin.activity(0).await?.jobs, 0);
    Ok(())
}

#[actix_rt::test]
async fn planned_stop_hands_over_first_and_repeats_no_job() -> Outcome {
    let site = Site::of(3)?;
    let start = |id| EntityHost::<Shop>::start(site.host(id).stop_grace(PATIENCE), EntityOptions::new(1));
    let hosts = try_join_all((1..=3).map(start)).await?;
    hosts[0].admin().wait_until_balanced().await?;
    let shops = Vec::from_iter(hosts.iter().map(|host| host.entities().with_timeout(PATIENCE)));
    let provider = Provider::serve(&shops, &DeliveryOptions::default());
    let first = shops[0].entity::<Order>("a").call(Place).await?;
    wait_until(|| !provider.calls().is_empty()).await;
    let busy = provider.calls()[0].0;
    let stop = actix_rt::spawn(hosts[busy].shutdown());
    let shop = &shops[(busy + 1) % 3];
    // Only another leader can begin this job.
    let second = shop.entity::<Order>("b").call(Place).await?;
    wait_until(|| provider.calls().len() >= 2).await;
    assert_eq!(hosts[busy].admin().check_ready().await.map_err(|fault| fault.error), Err("shutting_down"));
    let other = hosts[(busy + 1) % 3].admin();
    assert!(other.can_stop(other.host().node()).await.is_err());
    assert!(!stop.is_finished());
    provider.answers.add_permits(2);
    in_time(stop).await?;
    assert_eq!([results(shop, "a").await?, results(shop, "b").await?], [[1], [1]]);
    assert_eq!(
        Vec::from_iter(provider.calls().iter().map(|(at, id)| (*at == busy, *id))),
        [(true, first), (false, second)]
    );
    Ok(())
}

#[actix_rt::test]
async fn host_concurrency_limits_all_shards_before_they_claim() -> Outcome {
    let (cluster, shop) = start(5).await?;
    try_join_all((0..5).map(|shard| shop.entity::<Order>(key_in(shard, 5)).call(Place))).await?;
    let provider =
        Provider::serve(std::slice::from_ref(&shop), &DeliveryOptions::default().concurrency(8).host_concurrency(2));
    for begun in 2..=5 {
        wait_until(|| provider.calls().len() >= begun).await;
        let reports = try_join_all((0..5).map(|shard| cluster.admin(1).jobs(shard))).await?;
        let unclaimed: u64 = reports.iter().flatten().map(|report| report.ready).sum();
        assert_eq!((provider.calls().len(), unclaimed), (begun, 5 - begun as u64));
        provider.answers.add_permits(1);
    }
    provider.answers.add_permits(1);
    for shard in 0..5 {
        assert_eq!(results(&shop, &key_in(shard, 5)).await?, [1]);
    }
    Ok(())
}

#[actix_rt::test]
async fn retry_after_for_all_jobs_pauses_all_shards_of_its_worker() -> Outcome {
    let (cluster, shop) = start(3).await?;
    let order = |shard| shop.entity::<Order>(key_in(shard, 3));
    actix_rt::spawn(
        shop.work(DeliveryOptions::default(), async |job: Job<Charge>| {
            Err::<u32, _>(job.retry.all_after(10 * PATIENCE))
        }),
    );
    order(0).call(Place).await?;
    let has_failed = async || cluster.admin(1).jobs(0).await.ok()?.pop().filter(|report| report.failing == 1);
    eventually_async("the first job is refused", has_failed).await;
    try_join_all([1, 2].map(|shard| order(shard).call(Place))).await?;
    for shard in [1, 2] {
        let has_waited =
            async || cluster.admin(1).jobs(shard).await.ok()?.pop().filter(|report| report.age_seconds > 0);
        let report = eventually_async("the job waits", has_waited).await;
        assert_eq!((report.ready, report.failing), (1, 0));
    }
    Ok(())
}

/// The healthy shard is in a second cluster, whose worker shares the limit.
#[actix_rt::test]
async fn result_without_a_majority_leaves_the_limit_to_other_shards() -> Outcome {
    let site = Site::of(3)?;
    let (_cluster, healthy) = start(1).await?;
    let hosts = try_join_all((1..=3).map(|id| EntityHost::<Shop>::start(site.host(id), EntityOptions::new(1)))).await?;
    hosts[0].admin().wait_until_balanced().await?;
    let shops = Vec::from_iter(hosts.iter().map(|host| host.entities().with_timeout(PATIENCE)).chain([healthy]));
    let provider = Provider::serve(&shops, &DeliveryOptions::default().host_concurrency(1));
    shops[0].entity::<Order>("a").call(Place).await?;
    wait_until(|| !provider.calls().is_empty()).await;
    site.network.isolate(hosts[provider.calls()[0].0].admin().host().node());
    shops[3].entity::<Order>("b").call(Place).await?;
    provider.answers.add_permits(2);
    assert_eq!(results(&shops[3], "b").await?, [1]);
    Ok(())
}

#[actix_rt::test]
async fn paused_job_ages_until_it_is_resumed() -> Outcome {
    let (cluster, shop) = start(1).await?;
    let admin = cluster.admin(1);
    let provider = Provider::serve(std::slice::from_ref(&shop), &DeliveryOptions::default());
    assert!(matches!(admin.set_jobs_paused("refund", true).await, Err(AdminError::UnknownName { .. })));
    admin.set_jobs_paused("charge", true).await?;
    let id = shop.entity::<Order>("a").call(Place).await?;
    let shard = admin.host().admins().remove(1);
    wait_until(|| shard.oldest_job_age() >= Duration::from_secs(1)).await;
    let report = eventually_async("the report has an age", async || {
        // No entry moves the time of the shard meanwhile.
        admin.jobs(0).await.expect("served").pop().filter(|report| report.age_seconds > 0)
    })
    .await;
    assert_eq!((report.is_paused, report.count, report.oldest, provider.calls()), (true, 1, id.to_string(), vec![]));
    provider.answers.add_permits(1);
    admin.set_jobs_paused("charge", false).await?;
    assert_eq!((results(&shop, "a").await?, provider.calls(), admin.jobs(0).await?.len()), (vec![1], vec![(0, id)], 0));
    wait_until(|| shard.oldest_job_age().is_zero()).await;
    Ok(())
}

async fn open(data: &Path) -> Outcome<EntityHost<Shop>> {
    let host =
        RaftHost::builder().node(1).data_dir(data).log_segment_bytes(64 << 10).peers([(1, "local:1")]).found_if_empty();
    Ok(EntityHost::start(host.transport(LocalNetwork::default().transport(1)), EntityOptions::new(1)).await?)
}

async fn place_once(shop: &Entities<Shop>, key: &str) -> Outcome<String> {
    Ok(shop.with_timeout(PATIENCE).entity::<Order>(key).once(Some("key")).call(Place).await?.to_string())
}

/// `WRITE_JOBS=1` has written one order into a snapshot, and one into the log after it.
#[actix_rt::test]
async fn stored_keys_and_long_job_ids_survive_a_start_and_a_restore() -> Outcome {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/jobs");
    if std::env::var_os("WRITE_JOBS").is_some() {
        fs::create_dir(&fixture)?;
        let host = open(&fixture.join("data")).await?;
        let first = place_once(host.entities(), "a").await?;
        try_join_all(host.admin().host().admins().iter().map(RaftAdmin::snapshot)).await?;
        fs::write(fixture.join("ids"), [first, place_once(host.entities(), "b").await?].join("\n"))?;
        fs::write(fixture.join("backup"), crate::backups::back_up(host.admin()).await?)?;
        host.shutdown().await;
    }
    let copy = tempfile::tempdir()?;
    let (cluster, restored) = start(1).await?;
    assert!(std::process::Command::new("cp").arg("-R").arg(fixture.join("data")).arg(copy.path()).status()?.success());
    let reopened = open(&copy.path().join("data")).await?;
    let ids = fs::read_to_string(fixture.join("ids"))?;
    let backup = futures_util::stream::iter([fs::read(fixture.join("backup")).map(Into::into)]);
    cluster.admin(1).with_timeout(PATIENCE).restore(backup, std::time::SystemTime::now()).await?;
    for shop in [reopened.entities().with_timeout(PATIENCE), restored] {
        assert_eq!([place_once(&shop, "a").await?, place_once(&shop, "b").await?].join("\n"), ids);
        let provider = Provider::serve(std::slice::from_ref(&shop), &DeliveryOptions::default());
        provider.answers.add_permits(2);
        assert_eq!(results(&shop, "b").await?, [1]);
        assert_eq!(Vec::from_iter(provider.calls().iter().map(|(_, id)| id.to_string())).join("\n"), ids);
    }
    Ok(())
}

#[actix_rt::test]
async fn outbox_within_an_entity_is_named_by_its_owner() -> Outcome {
    let (_cluster, shop) = start(1).await?;
    assert_eq!(shop.entity::<Order>("a").delivery_host().owner(), Some(r#"order "a""#));
    Ok(())
}
