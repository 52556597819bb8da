//! Builds the actix-web application of a port, for the server of this crate and for that of an application.

use std::sync::Arc;

use actix_web::App;
use actix_web::body::MessageBody;
use actix_web::dev::{ServiceFactory, ServiceRequest, ServiceResponse};
use actix_web::middleware::from_fn;
use raft_actor::web::{AdminAccess, PageOptions};

use super::answers::AnswerBudget;
use super::chaos::NodeSlots;
use super::cors::VariesByOrigin;
use super::current_node::CurrentNode;
use super::host_names::HostNames;
use super::paths::EmbeddedAt;
use super::{middleware, routes};
use crate::access_rules::AccessRules;
use crate::application::Application;
use crate::certificates::Certificates;
use crate::http_server::StalledReaders;
use crate::output::LineSender;
use crate::service::ApplicationPort;

/// The data that the checks and the routes of one port need.
#[derive(Clone)]
pub(crate) struct PortData {
    pub(crate) application: Arc<Application>,
    pub(crate) slots: NodeSlots,
    pub(crate) page: PageOptions,
    pub(crate) log: Option<LineSender>,
    pub(crate) certificates: Certificates,
    pub(crate) access: Arc<AccessRules>,
    pub(crate) host_names: HostNames,
    pub(crate) answers: AnswerBudget,
    pub(crate) stalled: StalledReaders,
    /// `None` for the port of `--http`.
    pub(crate) application_port: Option<Arc<ApplicationPort>>,
    /// See [`VariesByOrigin`].
    pub(crate) varies_by_origin: bool,
}

impl PortData {
    /// Returns the application for one thread. The checks are its innermost middleware, so they see the same path as the router.
    pub(crate) fn app(
        &self,
    ) -> App<
        impl ServiceFactory<
            ServiceRequest,
            Config = (),
            Response = ServiceResponse<impl MessageBody + use<>>,
            Error = actix_web::Error,
            InitError = (),
        > + use<>,
    > {
        let Self {
            application,
            slots,
            page,
            log,
            certificates,
            access,
            host_names,
            answers,
            stalled,
            application_port,
            ..
        } = self.clone();
        let app = App::new().app_data(CurrentNode::from_slot(&slots.own)).app_data(slots).app_data(page).app_data(log);
        let app = app.app_data(certificates).app_data(access).app_data(host_names).app_data(answers).app_data(stalled);
        let app = app.app_data(AdminAccess::custom(super::access::is_from_operator));
        let app = application.embedded_at.clone().map(EmbeddedAt).into_iter().fold(app, App::app_data);
        let app = self.varies_by_origin.then_some(VariesByOrigin).into_iter().fold(app, App::app_data);
        app.app_data(application).wrap(from_fn(middleware::check_request)).configure(|config| match application_port {
            None => routes::add_all(config, &self.application),
            Some(port) => routes::add_application_port(config, port),
        })
    }
}
