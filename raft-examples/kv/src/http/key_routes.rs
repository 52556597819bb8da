//! Finds the handler of a request below `/kv/`.
//!
//! actix-web matches patterns such as `/kv/{key}` with regular expressions. For a short write, that took an eighth of the
//! time that the HTTP thread spends outside of the kernel.

use actix_web::dev::Url;
use actix_web::guard::GuardContext;
use actix_web::http::Method;
use actix_web::{HttpRequest, HttpResponse, web};
use raft_actor::RaftHandle;

use super::key_value::KvStateMachine;
use super::{NO_STORE, no_such_route, read, write, wrong_method};

/// The routes below `/kv/`.
#[derive(Debug, PartialEq, Eq)]
enum KeyRoute {
    /// The route `/kv/{key}`, which reads, sets or deletes a key.
    Key,
    /// The route `/kv/{key}/cas`, for compare-and-swap.
    Swap,
}

/// Returns whether a request's path is one of the routes for a key. An application may have routes of its own for other
/// paths below `/kv`.
pub(super) fn is_key_route(request: &GuardContext<'_>) -> bool {
    let url = Url::new(request.head().uri.clone());
    url.path().strip_prefix("/kv").and_then(route_of).is_some()
}

/// Answers a request about a key.
pub(super) async fn dispatch<S: KvStateMachine>(
    http: HttpRequest,
    raft: RaftHandle<S>,
    body: web::Payload,
) -> HttpResponse {
    let place = route_of(http.match_info().unprocessed());
    let answer = match (place, http.method()) {
        (Some(KeyRoute::Key), &Method::PUT) => write::put(http, raft, body).await,
        (Some(KeyRoute::Key), &Method::GET | &Method::HEAD) => read::get(http, raft).await,
        (Some(KeyRoute::Key), &Method::DELETE) => write::delete(http, raft).await,
        (Some(KeyRoute::Key), _) => Ok(wrong_method("PUT, GET, HEAD, DELETE").await),
        (Some(KeyRoute::Swap), &Method::POST) => write::compare_and_swap(http, raft, body).await,
        (Some(KeyRoute::Swap), _) => Ok(wrong_method("POST").await),
        (None, _) => Ok(no_such_route(http).await),
    };
    let mut response = answer.unwrap_or_else(HttpResponse::from_error);
    response.headers_mut().insert(NO_STORE.0, NO_STORE.1);
    response
}

/// Returns the route that a path matches. `path` is the part after `/kv`.
fn route_of(path: &str) -> Option<KeyRoute> {
    let path = path.strip_prefix('/')?;
    let (key, rest) = path.split_once('/').map_or((path, None), |(key, rest)| (key, Some(rest)));
    match rest {
        _ if key.is_empty() => None,
        None => Some(KeyRoute::Key),
        Some("cas" | "cas/") => Some(KeyRoute::Swap),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_rt::test]
    async fn application_keeps_its_own_routes_below_kv() {
        use actix_web::{App, test};
        let own = web::resource(["/kv", "/kv/{key}/history"]).to(HttpResponse::NoContent);
        let app = test::init_service(App::new().configure(super::super::routes).service(own)).await;
        for path in ["/kv", "/kv/x/history", "/kv/kv/history"] {
            let response = test::call_service(&app, test::TestRequest::with_uri(path).to_request()).await;
            assert_eq!(response.status(), 204, "{path}");
        }
    }

    #[test]
    fn path_maps_to_key_swap_or_nothing() {
        for (path, place) in [
            ("/x", Some(KeyRoute::Key)),
            ("/cas", Some(KeyRoute::Key)),
            ("/x/cas", Some(KeyRoute::Swap)),
            ("/x/cas/", Some(KeyRoute::Swap)),
            ("", None),
            ("/", None),
            ("//cas", None),
            ("/x/", None),
            ("/x/y", None),
            ("/x/cas/y", None),
        ] {
            assert_eq!(route_of(path), place, "{path:?}");
        }
    }
}
