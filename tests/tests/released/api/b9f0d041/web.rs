//! Uses the public items that b9f0d041 added to `raft_actor::web`.

use std::fmt::{Debug, Display};
use std::rc::Rc;
use std::time::Duration;

use raft_actor::state_machine::{ReadCaller, Reader};
use raft_actor::web::support::{
    AdminRoute, Answer, JsonError, JsonReader, Methods, Target, add_route, describe_group, membership_fault,
    require_write_once, retry_header, timeout, timeout_unless_stale, transfer,
};
use raft_actor::{RaftAdmin, StateMachine};
use serde::de::DeserializeOwned;

use super::super::{any, local_future, take};

fn reader_api<S: StateMachine, A1: Fn(S::Query, &ReadCaller) -> S::Answer + Send + Sync + 'static>() {
    let _: Reader<S> = Reader::<S>::new(any::<A1>());
}

fn reader_query_api<S: StateMachine>() {
    let _: S::Answer = Reader::<S>::query(any::<&Reader<S>>(), any::<S::Query>(), any::<&ReadCaller>());
}

fn describe_group_api() {
    let _: serde_json::Value = describe_group(any::<&RaftAdmin>());
}

fn membership_fault_api() {
    let _: Option<actix_web::HttpResponse> = membership_fault(any::<&RaftAdmin>());
}

fn json_error_api() {
    if let JsonError::Invalid { detail, .. } = any::<JsonError>() {
        take::<String>(detail)
    }
    if let JsonError::TextTooLong { field, bytes, .. } = any::<JsonError>() {
        take::<(Option<String>, usize)>((field, bytes))
    }
    let _: JsonError = JsonError::TooManyItems;
    implements!(JsonError: Clone + Debug + Display + Eq + From<serde_json::Error> + PartialEq + Send + Sync);
    implements!(JsonError: std::error::Error);
}

fn json_reader_api() {
    let _: JsonReader = JsonReader::text_bytes_max(any::<JsonReader>(), any::<usize>());
    let _: JsonReader = JsonReader::list_items_max(any::<JsonReader>(), any::<usize>());
    implements!(JsonReader: Clone + Copy + Debug + Default + Send + Sync);
}

fn json_reader_parse_api<T: DeserializeOwned>() {
    let _: Result<T, JsonError> = JsonReader::parse::<T>(any::<JsonReader>(), any::<&[u8]>());
}

fn retry_header_api() {
    let _: Option<actix_web::http::header::HeaderName> = retry_header(any::<&actix_web::HttpRequest>());
}

fn admin_route_api() {
    let _: AdminRoute = AdminRoute::Live;
    let _: AdminRoute = AdminRoute::Ready;
    let _: AdminRoute = AdminRoute::Status;
    let _: AdminRoute = AdminRoute::Metrics;
    let _: AdminRoute = AdminRoute::Groups;
    let _: AdminRoute = AdminRoute::CanStop;
    let _: AdminRoute = AdminRoute::Events;
    let _: AdminRoute = AdminRoute::Backup;
    let _: AdminRoute = AdminRoute::Membership;
    let _: AdminRoute = AdminRoute::Check;
    let _: AdminRoute = AdminRoute::Snapshot;
    let _: AdminRoute = AdminRoute::Transfer;
    let _: AdminRoute = AdminRoute::Purge;
    let _: &[AdminRoute] = AdminRoute::ALL;
    let _: &'static str = AdminRoute::path(any::<AdminRoute>());
    let _: Methods = AdminRoute::methods(any::<AdminRoute>());
    let _: Answer = AdminRoute::answer(
        any::<AdminRoute>(),
        any::<actix_web::Result<Target>>(),
        any::<actix_web::HttpRequest>(),
        any::<actix_web::web::Payload>(),
    );
    implements!(AdminRoute: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn methods_api() {
    let _: Methods = Methods::Get;
    let _: Methods = Methods::SharedGet;
    let _: Methods = Methods::SharedGetAndPost;
    let _: Methods = Methods::Post;
    let _: Methods = Methods::GetAndPost;
    implements!(Methods: Clone + Copy + Debug + Eq + PartialEq + Send + Sync);
}

fn add_route_api() {
    add_route(
        any::<&mut actix_web::web::ServiceConfig>(),
        any::<&str>(),
        any::<Methods>(),
        any::<Rc<dyn Fn(actix_web::HttpRequest, actix_web::web::Payload) -> Answer>>(),
    );
}

fn require_write_once_api() {
    require_write_once(any::<&actix_web::HttpRequest>());
}

fn timeout_api() {
    let _: actix_web::Result<Duration> = timeout(any::<&actix_web::HttpRequest>(), any::<u64>());
}

fn timeout_unless_stale_api() {
    let _: actix_web::Result<Option<Duration>> = timeout_unless_stale(any::<&actix_web::HttpRequest>(), any::<u64>());
}

fn transfer_api() {
    local_future::<actix_web::Result<actix_web::HttpResponse>>(transfer(
        any::<actix_web::HttpRequest>(),
        any::<RaftAdmin>(),
        any::<actix_web::web::Payload>(),
    ));
}

fn target_api<S: StateMachine>() {
    let _: Result<Target, actix_web::Error> = Target::of_handle::<S>(any::<&actix_web::HttpRequest>());
}

fn target_of_host_api() {
    let _: Result<Target, actix_web::Error> = Target::of_host(any::<&actix_web::HttpRequest>());
    implements!(Target: Clone + Debug);
}
