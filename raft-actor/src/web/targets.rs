//! Finds the groups that a request is for.

use std::future::{Ready, ready};

use actix_web::dev::Payload;
use actix_web::{Error, FromRequest, HttpRequest};

use super::{BadRequest, is_foreign_page, precondition};
use crate::{RaftAdmin, RaftHost};

/// Where the routes find their groups in the application's data.
#[derive(Clone, Copy)]
pub(super) enum NodeFinder {
    /// In the handle of one group, whatever the type of its state machine.
    Group(fn(&HttpRequest) -> Result<RaftAdmin, Error>),
    Host,
}

/// What an HTTP request is for. Every handler needs it, so this is where requests are refused.
pub(super) enum Target {
    /// The only group of these routes, or the one in `?group=`.
    Group(RaftAdmin),
    Host(RaftHost),
}

impl Target {
    fn of(request: &HttpRequest) -> Result<Self, Error> {
        if !request.method().is_safe() && is_foreign_page(request) {
            return Err(BadRequest::ForeignPage.into());
        }
        precondition(request).map_or(Ok(()), |header| Err(BadRequest::Precondition { header }))?;
        let all = match request.app_data().expect("each of these resources has one") {
            NodeFinder::Group(find) => Self::Group(find(request)?),
            NodeFinder::Host => Self::Host(request.app_data().cloned().ok_or_else(|| {
                actix_web::error::ErrorInternalServerError(
                    "the server is not configured: its App has no RaftHost in app_data",
                )
            })?),
        };
        let mut values = request.query_string().split('&').filter_map(|pair| pair.strip_prefix("group="));
        let Some(value) = values.next() else { return Ok(all) };
        let group = value.parse::<u64>().ok().filter(|_| values.next().is_none());
        let group =
            group.ok_or_else(|| BadRequest::Parameter { detail: "group takes the number of one group".to_owned() })?;
        let found = all.groups().into_iter().find(|node| node.group().get() == group);
        Ok(Self::Group(found.ok_or(BadRequest::NoSuchGroup)?))
    }

    pub(super) fn groups(&self) -> Vec<RaftAdmin> {
        match self {
            Self::Group(node) => vec![node.clone()],
            Self::Host(host) => host.admins(),
        }
    }

    /// Returns the group for a request that only shows something: by default the one with the lowest id.
    pub(super) fn first_group(&self) -> Result<RaftAdmin, BadRequest> {
        self.groups().into_iter().next().ok_or(BadRequest::NoSuchGroup)
    }

    /// Returns the group for a change or a backup. An operator could take that of one group for that of all, so there is no
    /// default among several.
    pub(super) fn chosen_group(&self) -> Result<RaftAdmin, BadRequest> {
        match self.groups().len() {
            count @ 2.. => Err(BadRequest::GroupMissing { count }),
            _ => self.first_group(),
        }
    }
}

impl FromRequest for Target {
    type Error = Error;
    type Future = Ready<Result<Self, Error>>;

    fn from_request(request: &HttpRequest, _: &mut Payload) -> Self::Future {
        ready(Self::of(request))
    }
}
