//! The limits of idempotency keys, the cursors of scans, and calls that must not create their entity.

use std::time::Duration;

use futures_util::future::try_join_all;
use raft_actor::HostBuilder;
use raft_actor_entities::prelude::*;
use raft_actor_entities::{EntityHost, EntityRef, ScanCursor};
use raft_test_support::wait::eventually_async;

use crate::builds::Site;
use crate::office::*;

async fn start(host: HostBuilder) -> Outcome<(EntityHost<Office>, EntityRef<Desk>)> {
    let host = EntityHost::start(host, EntityOptions::new(1)).await?;
    let desk = host.entities().with_timeout(PATIENCE).entity::<Desk>("a");
    desk.call(add(0)).await?;
    Ok((host, desk))
}

#[actix_rt::test]
async fn large_results_go_before_a_key_is_refused() -> Outcome {
    let site = Site::of(1)?;
    let (_host, desk) = start(site.host(1).key_bytes_max(4_000)).await?;
    let once = |key: i64| desk.clone().once(Some(key.to_string()));
    for _ in 0..2 {
        assert_eq!(once(0).call(Print(3_000)).await?.len(), 3_000);
    }
    let mut keys = 25;
    try_join_all((1..=keys).map(|key| once(key).call(add(1)))).await?;
    assert!(matches!(once(0).call(Print(3_000)).await, Err(EntityError::ResultErased { .. })));
    let refusal =
        eventually_async("the table is full", async || once(keys + 1).call(add(1)).await.map(|_| keys += 1).err())
            .await;
    assert!(matches!(refusal, EntityError::TooManyKeys { .. }), "{refusal}");
    assert!(keys >= 4_000 / 125, "a small key takes at most 125 bytes, but only {keys} fit");
    assert_eq!((once(26).call(add(1)).await?, desk.call(add(0)).await?), (26, keys));
    Ok(())
}

#[actix_rt::test]
async fn shorter_key_lifetime_holds_only_for_new_keys() -> Outcome {
    let site = Site::of(1)?;
    let (host, desk) = start(site.host(1)).await?;
    desk.once(Some("old")).call(add(1)).await?;
    host.shutdown().await;
    let (_host, desk) = start(site.host(1).key_lifetime(Duration::from_secs(1))).await?;
    let call = async |key: usize| desk.clone().once(Some(key.to_string())).call(add(1)).await.expect("served");
    // The first keys may get into the log before the setting does.
    let mut results = Vec::new();
    eventually_async("a key ends", async || {
        results.push(call(results.len()).await);
        let earlier = results.len() / 4;
        (call(earlier).await != results[earlier]).then_some(())
    })
    .await;
    assert_eq!((desk.ask(Balance).await?, desk.once(Some("old")).call(add(1)).await?), (results.len() as i64 + 2, 1));
    Ok(())
}

#[actix_rt::test]
async fn call_if_exists_creates_no_entity() -> Outcome {
    let site = Site::of(1)?;
    let (_host, desk) = start(site.host(1)).await?;
    let existing = desk.clone().if_exists();
    assert!(matches!(existing.call(add(1)).await, Err(EntityError::NotFound { .. })));
    assert_eq!((existing.ask(Balance).await?, desk.call(add(2)).await?, existing.call(add(3)).await?), (0, 2, 5));
    existing.call(Steps(vec![Step::Delete])).await?;
    let keyed = existing.once(Some("k"));
    assert!(matches!(keyed.call(add(1)).await, Err(EntityError::NotFound { .. })));
    assert_eq!([desk.call(add(7)).await?, keyed.call(add(1)).await?, keyed.call(add(1)).await?], [7, 8, 8]);
    Ok(())
}

#[actix_rt::test]
async fn cursor_as_text_continues_a_scan_at_any_host() -> Outcome {
    let cluster = Cluster::start(2, EntityOptions::new(3)).await?;
    let all = Vec::from_iter((10..21).map(|number| (number.to_string(), number)));
    try_join_all(all.iter().map(|(key, number)| office(&cluster, 1).entity::<Desk>(key).call(add(*number)))).await?;
    let mut cursor = Some(String::new());
    let mut found = Vec::new();
    for (host, length) in [(1, 4), (2, 4), (1, 3)] {
        let scan = office(&cluster, host).scan::<Desk>().page_size(4);
        let page = scan.page(cursor.ok_or("it goes on")?.parse()?, Balance).await?;
        assert_eq!(page.items.len(), length);
        found.extend(page.items);
        cursor = page.next.map(|next| next.to_string());
    }
    found.sort();
    assert_eq!((found, cursor), (all, None));
    Ok(())
}

#[actix_rt::test]
async fn malformed_or_foreign_cursor_is_refused() -> Outcome {
    for text in ["x", "1", "1-", "-1", "1-2-3", "10000000000000000-0"] {
        assert!(matches!(text.parse::<ScanCursor>(), Err(EntityError::BadCursor { .. })), "{text}");
    }
    let own = Cluster::start(1, EntityOptions::new(1)).await?;
    let other = Cluster::start(1, EntityOptions::new(1)).await?;
    for cluster in [&own, &other] {
        try_join_all(["a", "b"].map(|key| office(cluster, 1).entity::<Desk>(key).call(add(1)))).await?;
    }
    let page = |cluster, cursor| office(cluster, 1).scan::<Desk>().page_size(1).page(cursor, Balance);
    let foreign = page(&other, ScanCursor::default()).await?.next.ok_or("it goes on")?;
    let of_second_shard = "100000000-0".parse()?;
    for cursor in [foreign, of_second_shard] {
        assert!(matches!(page(&own, cursor).await, Err(EntityError::BadCursor { .. })), "{cursor}");
    }
    Ok(())
}
