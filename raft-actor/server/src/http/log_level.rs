//! `/raft/log-level`: what this process logs, which can change while it runs.

use std::time::Duration;

use actix_web::{HttpRequest, HttpResponse, web};
use serde::Deserialize;

use super::bodies::LogLevelAnswer;
use super::body;
use super::request_errors::InvalidRequest;
use crate::output::{LineSender, LogFilter, LogLevel};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LogLevelQuery {
    #[serde(rename = "for")]
    time: Option<String>,
}

/// `GET /raft/log-level`: the present level, and how long it remains.
pub(super) async fn get_log_level(http: HttpRequest) -> Result<HttpResponse, InvalidRequest> {
    Ok(level_response(log_filter(&http)?.current_level()))
}

/// `POST /raft/log-level?for=10m` with a body like `info,raft_actor=debug`: changes the level.
pub(super) async fn set_log_level(http: HttpRequest, body: web::Payload) -> Result<HttpResponse, InvalidRequest> {
    let filter = log_filter(&http)?;
    let time = requested_duration(&http)?;
    let bad = |detail| InvalidRequest::BadLogLevel { detail };
    let level = body::read_body(body, body::SHORT_BYTES_MAX, bad).await?;
    let level = filter.set(&level, time).map_err(|error| bad(error.to_string()))?;
    crate::log::info!("logging {}", level.level);
    Ok(level_response(level))
}

fn log_filter(http: &HttpRequest) -> Result<LogFilter, InvalidRequest> {
    let lines = http.app_data::<Option<LineSender>>().and_then(Option::as_ref);
    // A program that sets up its logging in another way has no filter to change, so answer that the route does not
    // exist.
    lines.and_then(LineSender::filter).ok_or_else(|| InvalidRequest::NoSuchRoute { path: http.path().to_owned() })
}

fn requested_duration(http: &HttpRequest) -> Result<Option<Duration>, InvalidRequest> {
    let bad = |detail: String| InvalidRequest::BadParameter { detail };
    let query = http.query_string();
    let parameters = web::Query::<LogLevelQuery>::from_query(query);
    let parameters =
        parameters.map_err(|_| bad(format!("{query:.100} is not valid; known here: for=TIME, such as for=10m")))?;
    let Some(text) = &parameters.time else { return Ok(None) };
    let time = crate::input::parse_time_within(text, "1s", "7d");
    time.map(Some).map_err(|_| bad(format!("for={text} is not a time from 1s to 7d, such as 10m")))
}

fn level_response(LogLevel { level, usual, left }: LogLevel) -> HttpResponse {
    let left_ms = left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
    HttpResponse::Ok().json(LogLevelAnswer { level, usual, left_ms })
}
