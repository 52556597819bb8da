//! The parts that all requests to a key have: the key, a timeout, and perhaps a body.

use std::time::{Duration, Instant};

use actix_web::http::Method;
use actix_web::http::header::{self, HeaderName, HeaderValue};
use actix_web::{HttpRequest, web};
use percent_encoding::percent_decode_str;
use raft_actor::handle::PendingRead;
use raft_actor::web::{JsonError, JsonReader};
use raft_actor::web::{is_foreign_page, precondition};
use raft_actor::{RaftHandle, StateMachine, WriteError};
use raft_actor_server::input::parse_time;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::InvalidRequest;
use super::body::join_chunks;

/// Maximum length of a key, in bytes of UTF-8.
pub const KEY_BYTES_MAX: usize = 1024;
/// Maximum length of a value, in bytes of UTF-8.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// Maximum length of a JSON body. It may escape each byte of its two values as `\uXXXX`.
pub(super) const JSON_BYTES_MAX: usize = 2 * 6 * VALUE_BYTES_MAX;

/// The header that names the client of a write.
const CLIENT_ID: HeaderName = HeaderName::from_static("raft-client-id");
/// The header that numbers the writes of a client.
const SEQUENCE: HeaderName = HeaderName::from_static("raft-sequence");
/// The header with which a client can repeat a write that it has not numbered.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Maximum length of a client's name, in bytes.
const CLIENT_BYTES_MAX: usize = 128;

const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const TIMEOUT_MS_MAX: u64 = 600_000;

/// How up to date the answer of a read has to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consistency {
    /// The answer contains every write that was acknowledged before the read began.
    Linearizable,
    /// Linearizable as well, but a leader with a lease answers without asking a majority.
    Lease,
    /// The present state of this node, which may be old.
    Stale,
}

impl Consistency {
    pub(super) fn read<S: StateMachine>(self, raft: &RaftHandle<S>, query: S::Query) -> PendingRead<S> {
        match self {
            Self::Linearizable => raft.read(query),
            Self::Lease => raft.read_lease(query),
            Self::Stale => raft.read_local(query),
        }
    }
}

/// An HTTP request that reads or writes a key.
#[derive(Debug)]
pub(super) struct KeyRequest {
    pub(super) key: String,
    pub(super) consistency: Consistency,
    /// The time to live of the value that is written, in milliseconds.
    pub(super) ttl_ms: Option<u64>,
    /// Whether this is a `PUT` with `If-None-Match: *`, which must not replace a value.
    pub(super) only_if_absent: bool,
    timeout: Duration,
    deadline: Instant,
    /// The name of the client and the number of its write. With them, a write that is sent again is applied only once.
    once: Option<(String, u64)>,
    idempotency_key: Option<HeaderValue>,
    /// The size of the body in bytes, if the headers contain it.
    announced: Option<u64>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyQuery {
    timeout_ms: Option<u64>,
    consistency: Option<String>,
    ttl: Option<String>,
}

impl KeyRequest {
    /// Parses the key and the other parts of an HTTP request, except for its body.
    pub(super) fn parse(request: &HttpRequest) -> Result<Self, InvalidRequest> {
        Self::parse_with_key(request, key_from_path)
    }

    /// Like [`KeyRequest::parse_write`], for a transaction, which has its keys in its body.
    pub(super) fn parse_transaction(request: &HttpRequest) -> Result<Self, InvalidRequest> {
        Ok(Self { once: parse_session_headers(request)?, ..Self::parse_with_key(request, |_| Ok(String::new()))? })
    }

    fn parse_with_key(
        request: &HttpRequest,
        key: fn(&str) -> Result<String, InvalidRequest>,
    ) -> Result<Self, InvalidRequest> {
        let only_if_absent = match refuse_foreign_or_conditional(request) {
            // This header is reported last, so there is no other one.
            Err(InvalidRequest::BadPrecondition { header })
                if header == "if-none-match" && is_put_if_absent(request) =>
            {
                true
            }
            checked => checked.map(|()| false)?,
        };
        let key = key(request.uri().path())?;
        let parameters: KeyQuery =
            parse_query(request, "timeout_ms=MILLISECONDS, consistency=linearizable|lease|stale and ttl=30s")?;
        let ttl_ms = parameters.ttl.map(|ttl| parse_ttl_ms(&ttl, request.method())).transpose()?;
        let timeout = parse_timeout(parameters.timeout_ms)?;
        let consistency = parse_consistency(parameters.consistency.as_deref())?;
        let length = request.headers().get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok());
        let announced = length.and_then(|length| length.parse().ok());
        Ok(Self {
            key,
            consistency,
            ttl_ms,
            only_if_absent,
            timeout,
            deadline: Instant::now() + timeout,
            once: None,
            idempotency_key: request.headers().get(IDEMPOTENCY_KEY).cloned(),
            announced,
        })
    }

    /// Like [`KeyRequest::parse`], for a write.
    pub(super) fn parse_write(request: &HttpRequest) -> Result<Self, InvalidRequest> {
        let once = parse_session_headers(request)?;
        Ok(Self { once, ..Self::parse(request)? })
    }

    /// Moves the key out of the request, so that a command can own it.
    pub(super) fn take_key(&mut self) -> String {
        std::mem::take(&mut self.key)
    }

    /// Writes a command. If the client numbers its writes or gives an idempotency key, the command is applied only once.
    pub(super) async fn write<S: StateMachine>(
        &self,
        raft: &RaftHandle<S>,
        command: S::Command,
    ) -> Result<S::Response, WriteError> {
        let raft = raft.with_timeout(self.time_left());
        match &self.once {
            None if self.idempotency_key.is_some() => {
                raft.once(self.idempotency_key.as_ref()).apply_once(command).await
            }
            None => raft.write(command).await,
            Some((client, sequence)) => raft.write_once(client, *sequence, command).await,
        }
    }

    /// Returns how much time the cluster has for the request. It is at least a millisecond, even if reading the body
    /// took all the time.
    pub(super) fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1))
    }

    /// Reads the body as the new value.
    pub(super) async fn read_value(&self, http: &HttpRequest, body: web::Payload) -> Result<String, InvalidRequest> {
        String::from_utf8(self.read_body(http, body, VALUE_BYTES_MAX).await?).map_err(|_| InvalidRequest::BadValue)
    }

    /// Reads a body of at most `limit` bytes, within the timeout of the request.
    pub(super) async fn read_body(
        &self,
        http: &HttpRequest,
        body: web::Payload,
        limit: usize,
    ) -> Result<Vec<u8>, InvalidRequest> {
        // Refuse a body that is too large before the client sends it.
        if self.announced.is_some_and(|bytes| bytes > limit as u64) {
            return Err(InvalidRequest::ValueTooLong);
        }
        let too_slow =
            InvalidRequest::BodyTooSlow { timeout_ms: self.timeout.as_millis().try_into().unwrap_or(u64::MAX) };
        tokio::time::timeout(self.time_left(), join_chunks(http, body, limit)).await.unwrap_or(Err(too_slow))
    }
}

/// The body of a compare-and-swap. With `"expect": null`, the key must be absent. The field is required, so that
/// forgetting it does not mean the same.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct CompareAndSwap {
    #[serde(deserialize_with = "Option::deserialize")]
    expect: Option<String>,
    value: String,
}

/// Returns the expected value and the new one. Both are read as text at once, so a list or an object is refused at its
/// first byte, before it takes memory.
pub(super) fn parse_compare_and_swap(body: &[u8]) -> Result<(Option<String>, String), InvalidRequest> {
    let refusal = |error| json_refusal(error, |detail| InvalidRequest::BadJson { detail });
    let CompareAndSwap { expect, value } = json_reader().parse(body).map_err(refusal)?;
    Ok((expect, value))
}

/// Returns the reader for JSON bodies. It refuses each text that is longer than a value.
pub(super) fn json_reader() -> JsonReader {
    JsonReader::default().text_bytes_max(VALUE_BYTES_MAX)
}

/// Names the limit that a body has exceeded. `bad` makes the error for all other mistakes.
pub(super) fn json_refusal(error: JsonError, bad: fn(String) -> InvalidRequest) -> InvalidRequest {
    let JsonError::TextTooLong { field: Some(field), bytes, .. } = &error else { return bad(error.to_string()) };
    match field.as_str() {
        "value" | "expect" | "equals" => InvalidRequest::ValueTooLong,
        "key" | "put" | "delete" | "delete_prefix" => InvalidRequest::KeyTooLong { bytes: *bytes },
        _ => bad(error.to_string()),
    }
}

/// Refuses a change that a page of another site asks for, and a request with a precondition.
pub(super) fn refuse_foreign_or_conditional(request: &HttpRequest) -> Result<(), InvalidRequest> {
    if !request.method().is_safe() && is_foreign_page(request) {
        return Err(InvalidRequest::ForeignPage);
    }
    precondition(request).map_or(Ok(()), |header| Err(InvalidRequest::BadPrecondition { header: header.to_string() }))
}

fn is_put_if_absent(request: &HttpRequest) -> bool {
    request.method() == Method::PUT && request.headers().get_all(header::IF_NONE_MATCH).all(|value| value == "*")
}

/// Parses the query parameters, all of which are optional. `known` lists the valid ones. As in forms, `+` is a space.
pub(super) fn parse_query<T: DeserializeOwned>(request: &HttpRequest, known: &str) -> Result<T, InvalidRequest> {
    let query = request.query_string();
    // The parser replaces such bytes, and would look for another key than the one that was asked for.
    if let Some(pair) = query.split('&').find(|pair| percent_decode_str(pair).decode_utf8().is_err()) {
        let detail = format!("{pair:.100} is not percent-encoded UTF-8; encode it byte by byte as %XX");
        return Err(InvalidRequest::BadParameter { detail });
    }
    let parse = |query| web::Query::<T>::from_query(query).map(web::Query::into_inner);
    parse(query).map_err(|error| {
        // The parser does not say which value it cannot read.
        let (pair, error) =
            query.split('&').find_map(|pair| Some((pair, parse(pair).err()?))).unwrap_or((query, error));
        let reason = std::error::Error::source(&error).unwrap_or(&error);
        InvalidRequest::BadParameter { detail: format!("{pair:.100} is not valid: {reason}; known here: {known}") }
    })
}

/// Parses a time to live. It is rounded up to whole milliseconds.
pub(super) fn parse_ttl_ms(ttl: &str, method: &Method) -> Result<u64, InvalidRequest> {
    let bad = |detail| Err(InvalidRequest::BadParameter { detail });
    match parse_time(ttl).map(|ttl| u64::try_from(ttl.as_nanos().div_ceil(1_000_000))) {
        _ if ![Method::PUT, Method::POST].contains(method) => {
            bad("ttl is for PUT and cas, which write a value".to_owned())
        }
        Ok(Ok(ttl_ms @ 1..)) => Ok(ttl_ms),
        Ok(_) | Err(_) => bad(format!(
            "ttl={ttl} is not a time to live; write a time above zero with its unit, as 500ms, 30s, 5m or 2h"
        )),
    }
}

pub(super) fn check_key_length(key: impl AsRef<[u8]>) -> Result<(), InvalidRequest> {
    let bytes = key.as_ref().len();
    if bytes > KEY_BYTES_MAX { Err(InvalidRequest::KeyTooLong { bytes }) } else { Ok(()) }
}

/// Returns the timeout of a request.
pub(super) fn parse_timeout(asked_ms: Option<u64>) -> Result<Duration, InvalidRequest> {
    match asked_ms {
        None => Ok(Duration::from_millis(TIMEOUT_MS_DEFAULT)),
        Some(ms) if (1..=TIMEOUT_MS_MAX).contains(&ms) => Ok(Duration::from_millis(ms)),
        Some(_) => Err(InvalidRequest::BadParameter { detail: format!("timeout_ms goes from 1 to {TIMEOUT_MS_MAX}") }),
    }
}

/// Reads the headers that name the client and number its write. A request must have both or neither.
fn parse_session_headers(request: &HttpRequest) -> Result<Option<(String, u64)>, InvalidRequest> {
    let bad = |detail| Err(InvalidRequest::BadSession { detail });
    let header = |name: HeaderName| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
    match (header(CLIENT_ID), header(SEQUENCE)) {
        (None, None) => Ok(None),
        (None, Some(_)) => bad("Raft-Client-Id is missing"),
        (Some(_), None) => bad("Raft-Sequence is missing"),
        (Some(client), Some(_)) if !(1..=CLIENT_BYTES_MAX).contains(&client.len()) => {
            bad("Raft-Client-Id does not fit")
        }
        (Some(client), Some(sequence)) => match sequence.parse() {
            Ok(sequence) if sequence >= 1 => Ok(Some((client.to_owned(), sequence))),
            Ok(_) | Err(_) => bad("Raft-Sequence is no such number"),
        },
    }
}

pub(super) fn parse_consistency(name: Option<&str>) -> Result<Consistency, InvalidRequest> {
    match name.map(str::to_lowercase).as_deref() {
        None | Some("linearizable") => Ok(Consistency::Linearizable),
        Some("lease") => Ok(Consistency::Lease),
        Some("stale") => Ok(Consistency::Stale),
        Some(other) => {
            let detail = format!("consistency={other} is unknown; use linearizable, lease or stale");
            Err(InvalidRequest::BadParameter { detail })
        }
    }
}

/// Returns the key in `/kv/{key}` or `/kv/{key}/cas`. It is decoded here, because the router replaces bytes that are
/// not UTF-8, and two different keys could then become the same.
fn key_from_path(path: &str) -> Result<String, InvalidRequest> {
    let encoded = path.strip_prefix("/kv/").and_then(|rest| rest.split('/').next()).ok_or(InvalidRequest::BadKey)?;
    let decoded = percent_decode_str(encoded).decode_utf8().map_err(|_| InvalidRequest::BadKey)?;
    // The decoder keeps a `%` without two digits, and makes every other one two bytes shorter.
    if decoded.len() + 2 * encoded.matches('%').count() != encoded.len() {
        return Err(InvalidRequest::BadKey);
    }
    check_key_length(&*decoded)?;
    Ok(decoded.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_percent_decoded() {
        assert_eq!(key_from_path("/kv/x"), Ok("x".into()));
        assert_eq!(key_from_path("/kv/a%2Fb%20c/cas"), Ok("a/b c".into()));
        assert_eq!(key_from_path("/kv/%C3%A4"), Ok("ä".into()));
        assert_eq!(key_from_path("/kv/100%2525"), Ok("100%25".into()));
        for bad in ["/kv/%", "/kv/%4", "/kv/%zz", "/kv/%%41", "/kv/%+1", "/kv/%ff"] {
            assert_eq!(key_from_path(bad), Err(InvalidRequest::BadKey), "{bad}");
        }
    }

    #[test]
    fn any_accepted_key_survives_encoding() {
        let paths = raft_test_support::fuzz::mutations(&[b"/kv/a%2Fb%20c/cas", b"/kv/%C3%A4"]);
        let keys = paths.filter_map(|path| key_from_path(&String::from_utf8_lossy(&path)).ok());
        let encoded = |key: &String| key.bytes().map(|byte| format!("%{byte:02x}")).collect::<String>();
        assert!(
            keys.inspect(|key| assert_eq!(key_from_path(&format!("/kv/{}", encoded(key))).as_ref(), Ok(key))).count()
                > 0
        );
    }

    /// The column shows how far the parser has read.
    #[test]
    fn swap_refuses_a_structure_at_its_first_byte() {
        let refusal = |body: &str| parse_compare_and_swap(body.as_bytes()).expect_err("no swap").to_string();
        let said = refusal(&format!(r#"{{"value":"a","expect":[{}0]}}"#, r#"{"":0},"#.repeat(1000)));
        assert!(said.contains("expected a string at line 1 column 22"), "{said}");
        assert!(refusal(r#"{"value":"a"}"#).contains("missing field `expect`"));
        assert!(refusal(&format!(r#"{{"{}":1}}"#, "a".repeat(10_000))).len() < 400);
        let long = "\x7f".repeat(VALUE_BYTES_MAX + 1);
        assert!(refusal(&format!(r#" "{long}""#)).starts_with("a text of 1048577 bytes is too long"));
        assert!(refusal(&format!(r#"{{"expect":null,"value":"{long}"}}"#)).starts_with("the value is too long"));
        let marked = parse_compare_and_swap("\u{feff}{\"expect\":null,\"value\":\"a\"}".as_bytes());
        assert_eq!(marked, Ok((None, "a".to_owned())));
    }

    #[test]
    fn key_length_is_limited() {
        let path = |bytes: usize| format!("/kv/{}", "k".repeat(bytes));
        assert!(key_from_path(&path(KEY_BYTES_MAX)).is_ok());
        assert_eq!(
            key_from_path(&path(KEY_BYTES_MAX + 1)),
            Err(InvalidRequest::KeyTooLong { bytes: KEY_BYTES_MAX + 1 })
        );
    }

    /// An unknown consistency is refused.
    #[test]
    fn consistency_defaults_to_linearizable() {
        assert_eq!(parse_consistency(None), Ok(Consistency::Linearizable));
        assert_eq!(parse_consistency(Some("Stale")), Ok(Consistency::Stale));
        assert_eq!(parse_consistency(Some("lease")), Ok(Consistency::Lease));
        assert!(matches!(parse_consistency(Some("eventual")), Err(InvalidRequest::BadParameter { .. })));
    }
}
