//! The routes for operators as values, and how a route is added to an application.

use std::rc::Rc;

use actix_web::http::Method;
use actix_web::http::header::{ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, ALLOW, HeaderValue};
use actix_web::middleware::{DefaultHeaders, from_fn};
use actix_web::web::{self, Payload, ServiceConfig};
use actix_web::{HttpRequest, HttpResponse, ResponseError, Result};
use futures_util::future::LocalBoxFuture;

use super::{
    AdminAccess, BadRequest, Target, address, allow_cross_origin, backup, events, groups, health, membership, purge,
    repair, snapshot, status, transfer,
};
use crate::handle::web::NO_STORE;
use crate::local_secret::LocalRights;

/// The response of a route.
pub type Answer = LocalBoxFuture<'static, Result<HttpResponse>>;

/// The methods that a path accepts. `GET` includes `HEAD`, which load balancers use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Methods {
    /// `GET`, but not for pages of other nodes.
    Get,
    /// `GET`, also for [pages of other nodes](super::PageOptions).
    SharedGet,
    /// Like [`SharedGet`](Self::SharedGet), and `POST`.
    SharedGetAndPost,
    /// Only `POST`.
    Post,
    /// Like [`Get`](Self::Get), and `POST`.
    GetAndPost,
}

/// Adds a path, with and without a slash at its end. Other methods get the status 405. All paths but the health checks need an
/// [operator](AdminAccess).
///
/// All routes have one type of handler, because the compiler generates actix-web's code again for each type.
pub fn add_route(
    config: &mut ServiceConfig,
    path: &str,
    methods: Methods,
    answer: Rc<dyn Fn(HttpRequest, Payload) -> Answer>,
) {
    let (allowed, is_shared) = match methods {
        Methods::Get => ("GET, HEAD", false),
        Methods::SharedGet => ("GET, HEAD", true),
        Methods::SharedGetAndPost => ("GET, HEAD, POST", true),
        Methods::GetAndPost => ("GET, HEAD, POST", false),
        Methods::Post => ("POST", false),
    };
    let is_health_check = path.starts_with("/health/");
    let handler = move |http: HttpRequest, body: Payload| {
        let needed = if is_shared && http.method().is_safe() { LocalRights::Read } else { LocalRights::Administer };
        let response = if is_shared && is_preflight(&http) {
            HttpResponse::NoContent().insert_header((ACCESS_CONTROL_ALLOW_HEADERS, "authorization")).finish()
        } else if !allowed.split(", ").any(|method| http.method() == method) {
            wrong_method(allowed)
        } else if !is_health_check && let Err(refusal) = AdminAccess::check(&http, needed) {
            refusal.error_response()
        } else {
            return answer(http, body);
        };
        Box::pin(async { Ok(response) })
    };
    let resource =
        web::resource([path.to_owned(), format!("{path}/")]).to(handler).wrap(DefaultHeaders::new().add(NO_STORE));
    if is_shared {
        config.service(resource.wrap(from_fn(allow_cross_origin)));
    } else {
        config.service(resource);
    }
}

/// Returns whether a browser asks if a page of another origin may read with a token.
pub(super) fn is_preflight(http: &HttpRequest) -> bool {
    let method = http.headers().get(ACCESS_CONTROL_REQUEST_METHOD);
    http.method() == Method::OPTIONS && method.is_some_and(|method| method == "GET")
}

fn wrong_method(allowed: &'static str) -> HttpResponse {
    let mut response = BadRequest::WrongMethod { allowed }.error_response();
    response.headers_mut().insert(ALLOW, HeaderValue::from_static(allowed));
    response
}

/// One of the routes of [`admin_routes`](super::admin_routes).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum AdminRoute {
    /// `GET /health/live`
    Live,
    /// `GET /health/ready`
    Ready,
    /// `GET /raft/status`
    Status,
    /// `GET /raft/metrics`
    Metrics,
    /// `GET /raft/groups`
    Groups,
    /// `GET /raft/can-stop`
    CanStop,
    /// `GET /raft/events`
    Events,
    /// `GET /raft/backup`
    Backup,
    /// `POST /raft/membership`
    Membership,
    /// `POST /raft/check`
    Check,
    /// `POST /raft/snapshot`
    Snapshot,
    /// `POST /raft/transfer`
    Transfer,
    /// `POST /raft/purge`
    Purge,
    /// `POST /raft/repair`
    Repair,
    /// `POST /raft/drop-timer`
    DropTimer,
    /// `POST /raft/check-address`
    CheckAddress,
}

impl AdminRoute {
    /// All these routes.
    pub const ALL: &[Self] = &[
        Self::Live,
        Self::Ready,
        Self::Status,
        Self::Metrics,
        Self::Groups,
        Self::CanStop,
        Self::Events,
        Self::Backup,
        Self::Membership,
        Self::Check,
        Self::Snapshot,
        Self::Transfer,
        Self::Purge,
        Self::Repair,
        Self::DropTimer,
        Self::CheckAddress,
    ];

    /// Returns the path, without a slash at its end.
    pub fn path(self) -> &'static str {
        match self {
            Self::Live => "/health/live",
            Self::Ready => "/health/ready",
            Self::Status => "/raft/status",
            Self::Metrics => "/raft/metrics",
            Self::Groups => "/raft/groups",
            Self::CanStop => "/raft/can-stop",
            Self::Events => "/raft/events",
            Self::Backup => "/raft/backup",
            Self::Membership => "/raft/membership",
            Self::Check => "/raft/check",
            Self::Snapshot => "/raft/snapshot",
            Self::Transfer => "/raft/transfer",
            Self::Purge => "/raft/purge",
            Self::Repair => "/raft/repair",
            Self::DropTimer => "/raft/drop-timer",
            Self::CheckAddress => "/raft/check-address",
        }
    }

    /// Returns the methods that the route accepts.
    pub fn methods(self) -> Methods {
        match self {
            Self::Live | Self::Ready | Self::Status | Self::Metrics | Self::Groups | Self::CanStop | Self::Events => {
                Methods::SharedGet
            }
            Self::Backup => Methods::Get,
            Self::Membership
            | Self::Check
            | Self::Snapshot
            | Self::Transfer
            | Self::Purge
            | Self::Repair
            | Self::DropTimer
            | Self::CheckAddress => Methods::Post,
        }
    }

    /// Answers a request for `target`, or for the one of its groups that `?group=` names.
    pub fn answer(self, target: Result<Target>, http: HttpRequest, body: Payload) -> Answer {
        Box::pin(async move {
            if http.method() == Method::HEAD && matches!(self, Self::Events | Self::Backup) {
                return Ok(if self == Self::Events { events::head().await } else { backup::head().await });
            }
            let target = target?.for_request(&http)?;
            match self {
                Self::Live => Ok(health::live(target).await),
                Self::Ready => health::ready(http, target).await,
                Self::Status => status::status(http, target).await,
                Self::Metrics => Ok(groups::metrics(http, target).await),
                Self::Groups => Ok(groups::groups(target).await),
                Self::CanStop => membership::can_stop(http, target).await,
                Self::Events => events::events(http, target).await,
                Self::Backup => backup::backup(http, target).await,
                Self::Membership => membership::membership(http, target, body).await,
                Self::Check => groups::check(http, target).await,
                Self::Snapshot => snapshot::snapshot(http, target).await,
                Self::Transfer => transfer::transfer(http, target, body).await,
                Self::Purge => purge::purge(http, target).await,
                Self::Repair => repair::repair(http, target, body).await,
                Self::DropTimer => groups::drop_timer(http, target).await,
                Self::CheckAddress => address::check_address(http, target, body).await,
            }
        })
    }
}
