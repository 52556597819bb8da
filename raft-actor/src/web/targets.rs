//! Finds the groups that a request is for.

use actix_web::{Error, FromRequest, HttpRequest};

use super::request_checks::retry_header;
use super::{BadRequest, is_foreign_page, precondition};
use crate::{RaftAdmin, RaftHandle, RaftHost, StateMachine};

/// The groups that a route acts on.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Target {
    /// One group.
    Group(RaftAdmin),
    /// All groups of a host.
    Host(RaftHost),
}

impl Target {
    /// Returns the group of the `RaftHandle<S>` in the application's data.
    ///
    /// # Errors
    /// The status 500 if there is none.
    pub fn of_handle<S: StateMachine>(request: &HttpRequest) -> Result<Self, Error> {
        Ok(Self::Group(RaftHandle::<S>::extract(request).into_inner()?.admin()))
    }

    /// Returns the `RaftHost` in the application's data.
    ///
    /// # Errors
    /// The status 500 if there is none.
    pub fn of_host(request: &HttpRequest) -> Result<Self, Error> {
        let missing = "the server is not configured: its App has no RaftHost in app_data";
        request.app_data().cloned().map(Self::Host).ok_or_else(|| actix_web::error::ErrorInternalServerError(missing))
    }

    /// Applies `?group=`. Every handler needs that, so this is where requests are refused.
    pub(super) fn for_request(self, request: &HttpRequest) -> Result<Self, Error> {
        if !request.method().is_safe() && is_foreign_page(request) {
            return Err(BadRequest::ForeignPage.into());
        }
        let unsupported = precondition(request).or_else(|| retry_header(request));
        unsupported.map_or(Ok(()), |header| Err(BadRequest::Precondition { header }))?;
        let mut values = request.query_string().split('&').filter_map(|pair| pair.strip_prefix("group="));
        let Some(value) = values.next() else { return Ok(self) };
        let is_repeated = values.next().is_some();
        let group = if is_repeated { None } else { value.parse::<u64>().ok() };
        let group =
            group.ok_or_else(|| BadRequest::Parameter { detail: "group takes the number of one group".to_owned() })?;
        let found = self.groups().into_iter().find(|node| node.group().get() == group);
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
