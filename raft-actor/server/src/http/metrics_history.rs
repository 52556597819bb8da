//! `GET /raft/metrics/history`: the past of the metrics whose trend has an alert, for the page at `/`.

use actix_web::{HttpRequest, HttpResponse};

use super::chaos::NodeSlots;

/// Answers with `{"raft_term":[[AGE_SECONDS,VALUE],..],..}`. An application that only uses the routes has no history.
pub(super) async fn history(http: HttpRequest) -> HttpResponse {
    let metrics = http.app_data::<NodeSlots>().map(|slots| slots.own.history.metrics());
    HttpResponse::Ok().json(metrics.unwrap_or_default())
}
