//! `GET /raft/cluster`, `GET /raft/groups` and `GET /raft/metrics`, which all show the [view](EntityAdmin::view) of the cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::future::join;
use raft_actor::internal::web;
use raft_actor::{Metrics, RaftAdmin};
use raft_actor_entities::{ClusterView, EntityAdmin, ShardActivity, ShardPlacement, ShardProblem, ShardView};
use serde_json::{Value, json};

use super::requests::{admin_of, chosen_group, chosen_member, http_error};
use crate::http::request_errors::InvalidRequest;

/// How long a view waits for silent hosts at most. Prometheus waits ten seconds for a scrape.
const TIMEOUT_MS_DEFAULT: u64 = 5_000;
/// How long a scrape waits for busy shards of this host.
const LOCAL_TIMEOUT: Duration = Duration::from_millis(500);

async fn view_within(admin: &EntityAdmin, timeout: Duration) -> Result<ClusterView> {
    admin.with_timeout(timeout).view().await.map_err(|error| http_error(admin, error))
}

pub(super) async fn cluster(http: HttpRequest) -> Result<HttpResponse> {
    let admin = admin_of(&http);
    let view = view_within(admin, web::timeout(&http, TIMEOUT_MS_DEFAULT)?).await?;
    let mut answer = json!(view);
    answer["hosts"] = describe_hosts(admin, &view);
    answer["shards"] = view.shards.iter().map(describe_shard).collect();
    Ok(HttpResponse::Ok().json(answer))
}

fn describe_hosts(admin: &EntityAdmin, view: &ClusterView) -> Value {
    let programs = admin.directory().programs();
    let hosts = view.hosts.iter().map(|host| {
        let mut row = json!(host);
        row["http"] = json!(programs.get(&host.id).and_then(|program| program.http_url.as_ref()));
        row
    });
    hosts.collect()
}

fn describe_shard(shard: &ShardView) -> Value {
    let mut row = json!(shard);
    row["problem"] = json!(shard.problems.first());
    row
}

/// Lists all shards of the cluster. With `consistency=stale`, it asks no other host.
pub(super) async fn groups(http: HttpRequest) -> Result<HttpResponse> {
    let admin = admin_of(&http);
    let chosen = chosen_group(&http)?;
    let mut groups: Vec<_> = admin.shards().iter().map(describe_placement).collect();
    let mut hosts = Value::Null;
    if let Some(timeout) = web::timeout_unless_stale(&http, TIMEOUT_MS_DEFAULT)? {
        let view = view_within(admin, timeout).await?;
        groups = view.shards.iter().map(describe_shard).collect();
        hosts = describe_hosts(admin, &view);
    }
    groups.retain(|row| chosen.is_none_or(|group| row["group"] == group));
    let local: BTreeMap<_, _> =
        admin.host().admins().into_iter().map(|member| (member.group().get(), member)).collect();
    for row in &mut groups {
        add_own_member(row, row["group"].as_u64().and_then(|group| local.get(&group)));
    }
    let directory = web::describe_group(&admin.directory());
    groups.extend(chosen.filter(|group| directory["group"] == *group).map(|_| directory.clone()));
    if chosen.is_some() && groups.is_empty() {
        return Err(InvalidRequest::NoSuchGroup.into());
    }
    Ok(HttpResponse::Ok()
        .json(json!({ "groups": groups, "hosts": hosts, "directory": directory, "draining": admin.draining() })))
}

fn describe_placement(shard: &ShardPlacement) -> Value {
    json!({
        "shard": shard.shard,
        "group": shard.group,
        "voters": shard.members,
        "moving_to": shard.moving_to,
        "leader_id": null,
        "problem": null,
        "entities": null,
        "waiting_messages": null,
        "set_aside_messages": null,
    })
}

/// Adds the fields that the list has on any host with several groups.
fn add_own_member(row: &mut Value, member: Option<&RaftAdmin>) {
    let voters = row["voters"].as_array().cloned().unwrap_or_default();
    let member = member.filter(|member| voters.contains(&json!(member.status().node_id)));
    let mut own = member.map(web::describe_group).unwrap_or_default();
    row["learners"] =
        row["moving_to"].as_array().into_iter().flatten().filter(|host| !voters.contains(host)).cloned().collect();
    row["term"] = own["term"].take();
    row["last_applied"] = own["last_applied"].take();
    if row.get("available").is_none() {
        row["leader_id"] = own["leader_id"].take();
        row["problem"] = own["problem"].take();
        for field in ["build_in_charge", "switch_waits"] {
            row[field] = own[field].take();
        }
    } else if row["problem"].is_null()
        && ["log_damaged", "disk_full", "slow", "no_snapshots"].iter().any(|name| own["problem"] == *name)
    {
        row["problem"] = own["problem"].take();
    }
}

pub(super) async fn metrics(http: HttpRequest) -> Result<(Metrics, bool)> {
    if let Some(member) = chosen_member(&http)? {
        return Ok((Metrics::of(&member), false));
    }
    let admin = admin_of(&http);
    let local = admin_of(&http).with_timeout(LOCAL_TIMEOUT);
    let (view, led) = join(view_within(admin, Duration::from_millis(TIMEOUT_MS_DEFAULT)), local.local_activity()).await;
    let mut metrics = Metrics::of_groups(&admin.host().admins());
    let shards = admin.shards();
    metrics.gauge("raft_shards", "The shards of the cluster.", shards.len() as u64);
    let moving = shards.iter().filter(|shard| shard.moving_to.is_some()).count();
    metrics.gauge("raft_shards_moving", "The shards of the cluster that are changing their hosts.", moving as u64);
    metrics.gauge("raft_hosts_draining", "The hosts that are being removed.", admin.draining().len() as u64);
    let help = "Calls and queries through this host that have timed out, or that the cluster has refused.";
    metrics.counter("raft_entity_failed_calls_total", help, admin.failed_calls());
    let help = "Failures of the mirrors and other tasks of the shards that this host leads.";
    metrics.counter("raft_entity_failed_tasks_total", help, admin.failed_tasks());
    let mut mirrors = std::collections::BTreeMap::<&str, u64>::new();
    for mirror in admin.mirrors() {
        let longest = mirrors.entry(mirror.event).or_default();
        *longest = mirror.stalled_for.as_secs().max(*longest);
    }
    let help = "For how long a mirror has had work and has stored no position, in the shards that this host leads.";
    metrics.gauges_by("raft_entity_mirror_stalled_seconds", help, "event", mirrors);
    write_led_shards(&mut metrics, &led);
    // A host that was removed gets no answers, and would report an outage.
    if let Some(view) = view.ok().filter(|view| !view.shards.is_empty() && !admin.directory().status().was_removed) {
        write_view(&mut metrics, &view);
    }
    Ok((metrics, true))
}

fn write_led_shards(metrics: &mut Metrics, led: &[ShardActivity]) {
    let help = "The entities in the shards that this host leads.";
    metrics.gauge("raft_entities", help, led.iter().map(|shard| shard.entities).sum());
    let help = "Messages from the shards that this host leads, which are not known to have arrived.";
    metrics.gauge("raft_entity_waiting_messages", help, led.iter().map(|shard| shard.waiting_messages).sum());
    let longest = led.iter().map(|shard| shard.longest_queue_bytes).max().unwrap_or(0);
    metrics.gauge("raft_entity_longest_queue_bytes", "The longest queue of the shards that this host leads.", longest);
    let help = "The queues that refuse calls, in the shards that this host leads.";
    metrics.gauge("raft_entity_full_queues", help, led.iter().map(|shard| shard.full_queues).sum());
    let help = "Messages that the shards which this host leads have set aside.";
    metrics.gauge("raft_entity_set_aside_messages", help, led.iter().map(|shard| shard.set_aside_messages).sum());
    let help = "The jobs without a result, in the shards that this host leads.";
    metrics.gauge("raft_entity_jobs", help, led.iter().map(|shard| shard.jobs).sum());
    let help = "The jobs of which an attempt has failed, in the shards that this host leads.";
    metrics.gauge("raft_entity_failing_jobs", help, led.iter().map(|shard| shard.failing_jobs).sum());
}

fn write_view(metrics: &mut Metrics, ClusterView { node_id, hosts, shards, .. }: &ClusterView) {
    use ShardProblem::{MemberMissing, Restoring, TooFewHosts, TooFewZones};
    let with = |wanted: &[ShardProblem]| {
        shards.iter().filter(|shard| shard.problems.iter().any(|problem| wanted.contains(problem))).count()
    };
    let unavailable = shards.iter().filter(|shard| !shard.available).count() - with(&[Restoring]);
    for (name, help, count) in [
        ("raft_shards_unavailable", "The shards of the cluster that take no calls, apart from a restore.", unavailable),
        ("raft_shards_restoring", "The shards of the cluster that wait for the end of a restore.", with(&[Restoring])),
        (
            "raft_shards_under_replicated",
            "The shards of the cluster that lack a member.",
            with(&[MemberMissing, TooFewHosts]),
        ),
        (
            "raft_shards_in_too_few_zones",
            "The shards of the cluster that are in fewer zones than they could be.",
            with(&[TooFewZones]),
        ),
        ("raft_hosts", "The hosts of the cluster.", hosts.len()),
        (
            "raft_hosts_silent",
            "The hosts of the cluster that do not answer.",
            hosts.iter().filter(|host| !host.answers).count(),
        ),
        (
            "raft_links_detoured",
            "The hosts that this one reaches only through another.",
            hosts.iter().filter_map(|host| host.reached_through).count(),
        ),
    ] {
        metrics.gauge(name, help, count as u64);
    }
    let moves =
        shards.iter().filter_map(|shard| shard.moving_for).chain(hosts.iter().filter_map(|host| host.draining_for));
    let help = "For how long the oldest move of a shard, or removal of a host, has lasted.";
    metrics.gauge("raft_oldest_move_seconds", help, moves.max().unwrap_or_default().as_secs());
    let oldest = shards.iter().filter_map(|shard| shard.oldest_message_age).max().unwrap_or_default();
    metrics.gauge(
        "raft_entity_oldest_message_seconds",
        "For how long the oldest message of the cluster has waited.",
        oldest.as_secs(),
    );
    let calls =
        shards.iter().filter(|shard| shard.leader_id == Some(*node_id)).filter_map(|shard| shard.calls_per_second);
    metrics.gauge("raft_entity_calls_per_second", "The calls in the shards that this host leads.", calls.sum());
}
