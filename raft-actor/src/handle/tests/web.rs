//! Tests of the handle in actix-web.

use std::sync::Arc;

use actix_web::ResponseError;
use actix_web::body::MessageBody;
use actix_web::http::StatusCode;
use actix_web::test::TestRequest;
use actix_web::{FromRequest, web};
use raft_actor_core::LogIndex;
use serde_json::{Value, json};

use super::support::*;
use crate::callers::Failure;
use crate::handle::{
    CanStopError, MembershipError, RaftHandle, ReadError, StopReason, TakeSnapshotError, TransferError, WriteError,
};
use crate::state_machine::{MachineError, SnapshotError};

fn status_and_body(error: &impl ResponseError) -> (StatusCode, Value) {
    let response = error.error_response();
    let status = response.status();
    assert_eq!(status, error.status_code());
    let body = response.into_body().try_into_bytes().expect("a whole body");
    let mut body: Value = serde_json::from_slice(&body).expect("JSON");
    let detail = body.as_object_mut().and_then(|body| body.remove("detail")).expect("a detail");
    assert!(detail.as_str().is_some_and(|detail| !detail.is_empty()));
    (status, body)
}

#[test]
fn unavailable_is_503_with_maybe_applied() {
    let stopped = |maybe_applied| Failure::NodeStopped { reason: StopReason::ShutDown, maybe_applied };
    let timed_out = |maybe_applied| Failure::TimedOut { maybe_applied };
    let cases = [
        (Failure::NoLeader { leader: Some(2.into()) }, "no_leader", false, Some(2)),
        (Failure::NoLeader { leader: None }, "no_leader", false, None),
        (Failure::Overloaded, "overloaded", false, None),
        (timed_out(true), "timeout", true, None),
        (timed_out(false), "timeout", false, None),
        (Failure::Unknown, "timeout", true, None),
        (Failure::ShuttingDown, "shutting_down", false, None),
        (stopped(true), "node_stopped", true, None),
        (stopped(false), "node_stopped", false, None),
    ];
    for (failure, error, maybe_applied, leader_id) in cases {
        let (status, body) = status_and_body(&WriteError::from(failure.clone()));
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(body, json!({"error": error, "maybe_applied": maybe_applied, "leader_id": leader_id}));
        let (status, body) = status_and_body(&ReadError::from(failure));
        assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(
            body,
            json!({"error": error, "maybe_applied": false, "leader_id": leader_id}),
            "reads change nothing"
        );
    }
}

#[test]
fn answers_quote_neither_a_panic_nor_a_decoder() {
    let assert_hidden = |error: &dyn ResponseError| {
        let body = error.error_response().into_body().try_into_bytes().expect("a whole body");
        assert!(!format!("{error} {body:?}").contains("stored-4111"), "{error} {body:?}");
    };
    let text = || Arc::<str>::from("stored-4111");
    let source = || std::io::Error::other("stored-4111");
    let index = LogIndex::new(7);
    let of_snapshot = Arc::new(SnapshotError::Machine { action: "load", source: source() });
    let mut failures = vec![
        Failure::CannotApply { index, reason: text(), maybe_applied: true },
        Failure::NoServingVoter { leader: None, reason: text() },
        Failure::Unreadable { reason: text() },
    ];
    for reason in [
        StopReason::ApplyPanicked { index, message: text() },
        StopReason::Snapshot(Arc::clone(&of_snapshot)),
        StopReason::Machine(Arc::new(MachineError::Apply { index, source: source() })),
        StopReason::Broken { violation: text() },
    ] {
        assert_hidden(&TakeSnapshotError::NodeStopped { reason: reason.clone() });
        assert_hidden(&CanStopError::NodeStopped { reason: reason.clone() });
        failures.push(Failure::NodeStopped { reason, maybe_applied: true });
    }
    for failure in failures {
        assert_hidden(&WriteError::from(failure.clone()));
        assert_hidden(&ReadError::from(failure.clone()));
        assert_hidden(&MembershipError::from(failure.clone()));
        assert_hidden(&TransferError::from(failure));
    }
    let answer = TakeSnapshotError::Failed(of_snapshot).error_response();
    assert!(!format!("{:?}", answer.into_body().try_into_bytes().expect("a whole body")).contains("stored-4111"));
}

#[test]
fn full_disk_is_503_with_free_space() {
    let error = WriteError::from(Failure::DiskFull { free_bytes: Some(17 << 20) });
    let (status, body) = status_and_body(&error);
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(body, json!({"error": "disk_full", "maybe_applied": false, "leader_id": null}));
    assert!(error.to_string().contains("17 MiB are free"), "{error}");
}

#[test]
fn caller_errors_are_not_503() {
    assert_eq!(status_and_body(&WriteError::from(Failure::BadRequest)).0, StatusCode::BAD_REQUEST);
    let large = Failure::TooLarge { bytes: 2, bytes_max: 1 };
    assert_eq!(status_and_body(&WriteError::from(large)).0, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(status_and_body(&ReadError::from(Failure::QueryPanicked)).0, StatusCode::INTERNAL_SERVER_ERROR);
}

#[actix_rt::test]
async fn handle_is_extracted_from_either_app_data_kind() {
    let raft = super::raft_handle::handle();
    for request in [
        TestRequest::default().app_data(raft.clone()).to_http_request(),
        TestRequest::default().app_data(web::Data::new(raft)).to_http_request(),
    ] {
        drop(RaftHandle::<WordList>::extract(&request).await.expect("it is in the application's data"));
    }
}

#[actix_rt::test]
async fn missing_app_data_is_named_in_error() {
    let request = TestRequest::default().to_http_request();
    let error = RaftHandle::<WordList>::extract(&request).await.expect_err("nobody put it there");
    assert!(error.to_string().contains("app_data"));
    assert_eq!(error.as_response_error().status_code(), StatusCode::INTERNAL_SERVER_ERROR);
}
