//! `POST /txn`.

use std::sync::Arc;

use actix_web::http::Method;
use actix_web::http::header::ContentType;
use actix_web::{HttpRequest, HttpResponse, web};
use raft_actor::RaftHandle;
use raft_actor::web::explained;
use raft_actor_server::input::strip_byte_order_mark;
use serde::Deserialize;
use serde_json::json;

use super::request::{JSON_BYTES_MAX, KeyRequest, check_key_length, parse_ttl_ms};
use super::watch::await_version;
use super::{InvalidRequest, VALUE_BYTES_MAX};
use crate::store::{Command, Condition, DELETED_KEYS_MAX, Operation, Outcome, Store, TRANSACTIONS_VERSION};

/// Maximum number of the conditions and operations of a transaction.
const PARTS_MAX: usize = 10_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TransactionBody {
    #[serde(default, rename = "if")]
    conditions: Vec<Condition>,
    then: Vec<CheckedOperation>,
}

/// The parser stops at the first invalid operation, so that a list of empty ones takes no memory.
#[derive(Deserialize)]
#[serde(try_from = "OperationFields")]
struct CheckedOperation(Operation);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OperationFields {
    put: Option<Arc<str>>,
    value: Option<Arc<str>>,
    ttl: Option<String>,
    delete: Option<Arc<str>>,
    delete_prefix: Option<Arc<str>>,
}

impl TryFrom<OperationFields> for CheckedOperation {
    type Error = String;

    fn try_from(OperationFields { put, value, ttl, delete, delete_prefix }: OperationFields) -> Result<Self, String> {
        let ttl_ms = ttl.map(|ttl| parse_ttl_ms(&ttl, &Method::POST)).transpose().map_err(|error| error.to_string())?;
        Ok(Self(match (put, value, ttl_ms, delete, delete_prefix) {
            (Some(key), Some(value), ttl_ms, None, None) => Operation::Put { key, value, ttl_ms },
            (None, None, None, Some(key), None) => Operation::Delete { key },
            (None, None, None, None, Some(prefix)) => Operation::DeletePrefix { prefix },
            _ => return Err("an operation has either put with a value, or delete, or delete_prefix".to_owned()),
        }))
    }
}

/// `POST /txn`: all operations at one index if all conditions hold, and otherwise none.
pub(super) async fn transaction(
    http: HttpRequest,
    raft: RaftHandle<Store>,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let request = KeyRequest::parse_transaction(&http)?;
    if request.ttl_ms.is_some() {
        return Err(
            InvalidRequest::BadParameter { detail: "in a transaction, each put has its own ttl".to_owned() }.into()
        );
    }
    let command = parse_transaction(&request.read_body(&http, body, JSON_BYTES_MAX).await?)?;
    await_version(&raft, TRANSACTIONS_VERSION, request.time_left()).await?;
    match request.write(&raft, command).await.map_err(explained(&raft.admin()))? {
        Outcome::Done { index, .. } => Ok(HttpResponse::Ok().json(json!({ "index": index }))),
        Outcome::Mismatch { current: Some(current) } => {
            Ok(HttpResponse::Conflict().insert_header(ContentType::json()).body(format!(r#"{{"current":{current}}}"#)))
        }
        Outcome::Mismatch { current: None } => {
            let detail =
                format!("the prefixes of this transaction match more than {DELETED_KEYS_MAX} keys, or 8 MiB of keys");
            Err(InvalidRequest::TransactionTooLarge { detail }.into())
        }
    }
}

fn parse_transaction(body: &[u8]) -> Result<Command, InvalidRequest> {
    // The parser's error may quote a name or a text of any length.
    let bad = |detail: &str| InvalidRequest::BadTransaction { detail: detail.chars().take(200).collect() };
    let TransactionBody { conditions, then } =
        serde_json::from_slice(strip_byte_order_mark(body)).map_err(|error| bad(&error.to_string()))?;
    if conditions.len() + then.len() > PARTS_MAX {
        let detail = format!("this transaction has more than {PARTS_MAX} conditions and operations");
        return Err(InvalidRequest::TransactionTooLarge { detail });
    }
    // An empty prefix would delete everything, for example after a script has failed to set a variable.
    let check_key =
        |key: &str| if key.is_empty() { Err(bad("a key or a prefix is empty")) } else { check_key_length(key) };
    conditions.iter().try_for_each(|condition| check_key(&condition.key))?;
    let operations = then.into_iter().map(|CheckedOperation(operation)| match &operation {
        Operation::Put { value, .. } if value.len() > VALUE_BYTES_MAX => Err(InvalidRequest::ValueTooLong),
        Operation::Put { key, .. } | Operation::Delete { key } | Operation::DeletePrefix { prefix: key } => {
            check_key(key).map(|()| operation)
        }
    });
    Ok(Command::Transaction { conditions, operations: operations.collect::<Result<_, _>>()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ambiguous_transactions_are_refused() {
        for body in [
            r#"{"if":[{"key":"a"}],"then":[]}"#,
            r#"{"when":[{"key":"a","equals":null}],"then":[]}"#,
            r#"{"then":[{"put":"a"}]}"#,
            r#"{"then":[{"put":"a","value":"x","delete":"b"}]}"#,
            r#"{"then":[{"put":"a","value":"x","ttl":"30"}]}"#,
            r#"{"then":[{"delete":"a","ttl":"1s"}]}"#,
            r#"{"then":[{"delete_prefix":""}]}"#,
        ] {
            assert_eq!(parse_transaction(body.as_bytes()).map_err(|error| error.code()), Err("bad_json"), "{body}");
        }
    }

    #[test]
    fn no_body_makes_the_parser_panic() {
        let bodies = raft_test_support::fuzz::mutations(&[
            br#"{"if":[{"key":"a","equals":"x"}],"then":[{"put":"a","value":"yyyy","ttl":"3s"}]}"#,
        ]);
        assert!(bodies.filter(|body| parse_transaction(body).is_err()).count() > 0);
    }
}
