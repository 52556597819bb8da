//! `POST /raft/ask`: answers a query of the application. That passes none of its routes, so it needs an administrator.

use actix_web::http::header::ContentType;
use actix_web::web::{Bytes, Payload};
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::future::LocalBoxFuture;
use raft_actor::internal::{NamedQueries, web};

use crate::http::bodies::AskRequest;
use crate::http::body::read_json;
use crate::http::request_errors::InvalidRequest;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const BODY_BYTES_MAX: usize = 1 << 20;

/// Sends an encoded query within a time, and returns the encoded answer.
pub(crate) type Ask<'a> = &'a dyn Fn(Bytes, std::time::Duration) -> LocalBoxFuture<'a, Result<Bytes>>;

pub(crate) fn bad_request(detail: String) -> InvalidRequest {
    InvalidRequest::BadParameter { detail }
}

impl AskRequest {
    pub(crate) async fn read(body: Payload) -> Result<Self> {
        let example = r#"Send a body such as {"handler":"ticket","arguments":{"id":7}}"#;
        Ok(read_json(body, BODY_BYTES_MAX, |why| bad_request(format!("{why}. {example}"))).await?)
    }

    pub(crate) async fn answer(&self, http: &HttpRequest, queries: NamedQueries, ask: Ask<'_>) -> Result<HttpResponse> {
        let timeout = web::timeout(http, TIMEOUT_MS_DEFAULT)?;
        let query = queries.encode(&self.handler, self.arguments.as_ref()).map_err(bad_request)?;
        // The arguments may be personal data.
        crate::log::info!(handler = self.handler, "an operator asks a query");
        let answer = queries.answer_to_json(&self.handler, &ask(query, timeout).await?);
        Ok(HttpResponse::Ok().content_type(ContentType::json()).body(format!(r#"{{"answer":{answer}}}"#)))
    }
}
