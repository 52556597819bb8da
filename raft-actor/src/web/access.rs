//! Who may use the routes for operators.

use std::fmt;
use std::sync::Arc;

use actix_web::HttpRequest;
use actix_web::http::header::AUTHORIZATION;

use super::BadRequest;
use crate::local_secret::{LocalRights, LocalSecret, is_same_token, token_in};

/// Says who may use [`admin_routes`](super::admin_routes) and [`host_routes`](super::host_routes). Add it to the application's
/// data, as in `App::new().app_data(AdminAccess::token(token))`. The health checks are always open.
///
/// By default, a request must come from this machine, with the [local secret](crate::manual::operate::security) of the program's
/// user. `raftctl` finds that by itself.
#[derive(Clone, Default)]
pub struct AdminAccess(Rule);

#[derive(Clone, Default)]
enum Rule {
    #[default]
    LocalSecret,
    Token(Arc<str>),
    Custom(Arc<dyn Fn(&HttpRequest) -> bool + Send + Sync>),
}

impl AdminAccess {
    /// Admits the requests with the header `Authorization: Bearer TOKEN`, which `raftctl --token-file` sends. Those from other
    /// machines must use HTTPS. The token must be long and random. Spaces and line breaks around it do not count.
    pub fn token(token: impl AsRef<str>) -> Self {
        Self(Rule::Token(token.as_ref().trim().into()))
    }

    /// Admits the requests for which `admits` returns `true`, for example after the application's own login.
    pub fn custom(admits: impl Fn(&HttpRequest) -> bool + Send + Sync + 'static) -> Self {
        Self(Rule::Custom(Arc::new(admits)))
    }

    /// Admits all requests. Anyone who reaches the routes, also through a proxy, can then download all data and remove nodes.
    pub fn insecure() -> Self {
        Self::custom(|_| true)
    }

    /// Fails unless the application's rule admits a request that needs these rights.
    pub(super) fn check(http: &HttpRequest, needed: LocalRights) -> Result<(), BadRequest> {
        let refuse = |detail: &str| Err(BadRequest::Unauthorized { detail: detail.to_owned() });
        let sent = http.headers().get(AUTHORIZATION).map_or("", |header| token_in(header.as_bytes()));
        match http.app_data::<Self>().map_or(&Rule::LocalSecret, |access| &access.0) {
            Rule::Custom(admits) if admits(http) => Ok(()),
            Rule::Custom(_) => refuse("the application does not admit this request to the routes for operators"),
            Rule::Token(_) if !is_from_loopback(http) && !http.app_config().secure() => {
                refuse("the routes for operators take requests from other machines only over HTTPS")
            }
            Rule::Token(known) if is_same_token(sent, known) => Ok(()),
            Rule::Token(_) => {
                refuse("this route needs the application's token, in the header Authorization: Bearer TOKEN")
            }
            Rule::LocalSecret if !is_from_loopback(http) => refuse(
                "the routes for operators serve only their own machine. For others, let the program serve HTTPS, and add \
                 .app_data(AdminAccess::token(..)) to its App",
            ),
            Rule::LocalSecret => match LocalSecret::open().and_then(|secret| Ok((secret.rights_of(sent)?, secret))) {
                Ok((Some(rights), _)) if rights == needed || rights == LocalRights::Administer => Ok(()),
                Ok((_, secret)) => refuse(&format!("this route is for operators. {}", secret.advice())),
                Err(error) => refuse(&format!("{error}, or add an AdminAccess to the program's App")),
            },
        }
    }
}

/// Returns whether a request has not crossed a network on its way to this server. Unix sockets and tests have no address.
pub fn is_from_loopback(http: &HttpRequest) -> bool {
    http.peer_addr().is_none_or(|peer| peer.ip().to_canonical().is_loopback())
}

/// Shows nothing, because of the token.
impl fmt::Debug for AdminAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminAccess").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use actix_web::App;
    use actix_web::test::{TestRequest, call_service, init_service};

    use super::*;
    use crate::LocalCluster;
    use crate::test_counter::Counter;
    use crate::web::admin_routes;

    #[actix_rt::test]
    async fn only_the_health_checks_are_open() {
        let cluster = LocalCluster::<Counter>::start(1).await.expect("a cluster");
        let secret = LocalSecret::open().expect("a home directory");
        let [reader, owner] = [LocalRights::Read, LocalRights::Administer].map(|rights| secret.token(rights).unwrap());
        let with_token = Some(AdminAccess::token("own\n"));
        for (access, path, peer, token, status) in [
            (None, "/health/live", "10.0.0.9:1", "", 200),
            (None, "/raft/status", "127.0.0.1:1", "", 401),
            (None, "/raft/backup", "127.0.0.1:1", "", 401),
            (None, "/raft/status", "127.0.0.1:1", &reader, 200),
            (None, "/raft/backup", "127.0.0.1:1", &reader, 401),
            (None, "/raft/backup", "[::1]:1", &owner, 200),
            (None, "/raft/status", "10.0.0.9:1", &owner, 401),
            (with_token.clone(), "/raft/status", "127.0.0.1:1", "own", 200),
            (with_token.clone(), "/raft/status", "127.0.0.1:1", &owner, 401),
            (with_token, "/raft/status", "10.0.0.9:1", "own", 401),
            (Some(AdminAccess::token("")), "/raft/status", "127.0.0.1:1", "", 401),
            (Some(AdminAccess::insecure()), "/raft/status", "10.0.0.9:1", "", 200),
        ] {
            let app = App::new().app_data(cluster.node(1).clone()).configure(admin_routes::<Counter>);
            let app = init_service(access.into_iter().fold(app, App::app_data)).await;
            let request = TestRequest::get().uri(path).peer_addr(peer.parse().unwrap());
            let request = request.insert_header((AUTHORIZATION, format!("Bearer {token}")));
            assert_eq!(call_service(&app, request.to_request()).await.status(), status, "{path} from {peer}");
        }
    }
}
