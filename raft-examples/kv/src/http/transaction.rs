//! `POST /txn`.

use std::sync::Arc;

use actix_web::http::Method;
use actix_web::http::header::ContentType;
use actix_web::{HttpRequest, HttpResponse, web};
use raft_actor::RaftHandle;
use raft_actor::web::JsonError;
use raft_actor::web::explained;
use serde::Deserialize;
use serde_json::json;

use super::InvalidRequest;
use super::request::{JSON_BYTES_MAX, KeyRequest, check_key_length, json_reader, json_refusal, parse_ttl_ms};
use super::watch::await_version;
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
    let command = match request.read_body(&http, body, JSON_BYTES_MAX).await {
        Err(InvalidRequest::ValueTooLong) => {
            let detail = format!("this transaction has more than {JSON_BYTES_MAX} bytes of JSON");
            return Err(InvalidRequest::TransactionTooLarge { detail }.into());
        }
        body => parse_transaction(&body?)?,
    };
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
    let bad = |detail| InvalidRequest::BadTransaction { detail };
    let too_large = |detail| InvalidRequest::TransactionTooLarge { detail };
    let TransactionBody { conditions, then } =
        json_reader().list_items_max(PARTS_MAX).parse(body).map_err(|error| match error {
            JsonError::TooManyItems => {
                too_large(format!("this transaction has more than {PARTS_MAX} conditions and operations"))
            }
            other => json_refusal(other, bad),
        })?;
    // An empty prefix would delete everything, for example after a script has failed to set a variable.
    let check_key = |key: &str| {
        if key.is_empty() { Err(bad("a key or a prefix is empty".to_owned())) } else { check_key_length(key) }
    };
    conditions.iter().try_for_each(|condition| check_key(&condition.key))?;
    let operations = then.into_iter().map(|CheckedOperation(operation)| match &operation {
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

    /// The bodies end after their first mistake, so a parser that went on would report `bad_json`.
    #[test]
    fn limits_apply_while_parsing() {
        let code = |body: String| parse_transaction(body.as_bytes()).map(drop).map_err(|error| error.code());
        let long = "a".repeat(crate::http::VALUE_BYTES_MAX);
        let operations = r#"{"delete":"a"},"#.repeat(PARTS_MAX - 1);
        assert_eq!(code(format!(r#"{{"then":[{operations}{{"put":"a","value":"{long}"}}]}}"#)), Ok(()));
        let condition = r#"{"key":"a","equals":null}"#;
        assert_eq!(code(format!(r#"{{"if":[{condition},{condition}],"then":[{operations}"#)), Err("too_large"));
        assert_eq!(code(format!(r#"{{"then":[{{"value":"a{long}""#)), Err("value_too_long"));
        assert_eq!(code(format!(r#"{{"then":[{{"put":"a{long}""#)), Err("key_too_long"));
        for start in ["", r#"{"then":"#, r#"{"then":["#, "{"] {
            let said = parse_transaction(format!(r#"{start}"a{long}""#).as_bytes()).expect_err("a text").to_string();
            assert!(said.starts_with("a text of 1048577 bytes is too long"), "{said}");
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
