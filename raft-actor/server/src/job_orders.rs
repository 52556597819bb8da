//! The orders of `POST /raft/jobs`, and that route for the outboxes of one group.

use actix_web::http::Method;
use actix_web::web::Payload;
use actix_web::{HttpRequest, HttpResponse, Result};
use raft_actor::RaftAdmin;
use raft_actor::handle::OutboxError;
use raft_actor::internal::{ErrorCode, web};
use raft_actor::state_machine::OutboxReport;
use raft_actor::web::explained;
use serde_json::{Value, json};

use crate::http::bodies::{JobsAnswer, JobsRequest, ShardRow, ShardsAnswer};
use crate::http::body::read_json;
use crate::http::request_errors::InvalidRequest;

pub(crate) const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const BODY_BYTES_MAX: usize = 1 << 10;

impl JobsRequest {
    pub(crate) async fn read(body: Payload) -> Result<Self> {
        let example = r#"Send a body such as {"drop":"3-1280"}, {"pause":"charge"} or {"resume":"charge"}"#;
        let order =
            read_json(body, BODY_BYTES_MAX, |why| InvalidRequest::BadParameter { detail: format!("{why}. {example}") })
                .await?;
        crate::log::warn!(?order, "an operator has given an order for jobs");
        Ok(order)
    }

    pub(crate) fn confirm(self) -> HttpResponse {
        HttpResponse::Ok().json(match self {
            Self::Drop(id) => JobsAnswer::Dropped(id),
            Self::Pause(job) => JobsAnswer::Paused(job),
            Self::Resume(job) => JobsAnswer::Resumed(job),
        })
    }
}

/// Lists the outboxes like the jobs of one shard, or obeys an order.
pub(crate) async fn outboxes(admin: Result<RaftAdmin>, http: HttpRequest, body: Payload) -> Result<HttpResponse> {
    let admin = admin?.with_timeout(web::timeout(&http, TIMEOUT_MS_DEFAULT)?);
    if http.method() != Method::POST {
        let mut outboxes = admin.outboxes_with_reasons().await.map_err(explained(&admin))?;
        outboxes.retain(|outbox| outbox.pending > 0 || outbox.is_paused);
        let jobs = Value::from_iter(outboxes.iter().map(describe));
        let row = ShardRow { shard: 0, report: Some(json!({ "jobs": jobs })), problem: None };
        return Ok(HttpResponse::Ok().json(ShardsAnswer { shards: vec![row] }));
    }
    let order = JobsRequest::read(body).await?;
    let bad = |detail: String| InvalidRequest::BadParameter { detail };
    let outcome = match &order {
        JobsRequest::Drop(id) => {
            let (name, id, origin) = parse_id(id)
                .ok_or_else(|| bad("an id has the name of its outbox and a number, as in mail-17".into()))?;
            admin.drop_outbox_message(name, id, origin).await
        }
        JobsRequest::Pause(name) => admin.set_outbox_paused(name, true).await,
        JobsRequest::Resume(name) => admin.set_outbox_paused(name, false).await,
    };
    match outcome {
        Ok(()) => Ok(order.confirm()),
        Err(OutboxError::Read(error)) => Err(explained(&admin)(error)),
        Err(OutboxError::Write(error)) => Err(explained(&admin)(error)),
        Err(error @ OutboxError::NeedsUpgrade { .. }) => Ok(HttpResponse::ServiceUnavailable()
            .json(json!({ "error": ErrorCode::UpgradePending, "maybe_applied": false, "detail": error.to_string() }))),
        Err(error) => Err(bad(error.to_string()).into()),
    }
}

/// Splits an id into the name of the outbox, the number of the message, and the origin that a delivery's key also has.
fn parse_id(id: &str) -> Option<(&str, u64, Option<u64>)> {
    let mut parts = id.splitn(3, '-');
    let name = parts.next()?;
    let number = parts.next()?.parse().ok()?;
    Some((name, number, parts.next().map(|origin| u64::from_str_radix(origin, 16)).transpose().ok()?))
}

fn describe(outbox: &OutboxReport) -> Value {
    let id = |id| format!("{}-{id}", outbox.name);
    let failing = outbox.failing_messages.iter().map(|message| {
        let mut described = json!({ "id": id(message.id), "attempts": message.attempts });
        if let Some(key) = &message.ordering_key {
            described["key"] = format!("{key:.200}").into();
        }
        if let Some(reason) = &message.reason {
            described["reason"] = reason.as_str().into();
        }
        described
    });
    json!({
        "job": outbox.name,
        "count": outbox.pending,
        "ready": outbox.ready,
        "failing": outbox.failing,
        "is_paused": outbox.is_paused,
        "oldest": outbox.oldest.map(id).unwrap_or_default(),
        "oldest_failing": Value::from_iter(failing),
    })
}

#[cfg(test)]
mod tests {
    use super::parse_id;

    #[test]
    fn id_may_end_with_an_origin() {
        assert_eq!(["mail-17", "mail-17-1f"].map(parse_id), [Some(("mail", 17, None)), Some(("mail", 17, Some(31)))]);
        assert_eq!(["mail", "mail-17-", "mail-17-1f-2"].map(parse_id), [None; 3]);
    }
}
