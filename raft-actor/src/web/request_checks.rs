//! Finds requests that must not be carried out although their sender can reach the node.

use actix_web::HttpRequest;
use actix_web::http::header::{
    CONTENT_RANGE, HOST, HeaderName, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE, ORIGIN, REFERER,
};

use super::PageOptions;

/// The header in which a browser says where the page that makes a request comes from. No page can set it.
const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const CLIENT_ID: HeaderName = HeaderName::from_static("raft-client-id");
const SEQUENCE: HeaderName = HeaderName::from_static("raft-sequence");

/// Returns whether a browser sends this request for a page of another origin. A route that changes something must refuse
/// it: any page that the operator opens can send a form to a node. Programs such as curl are no pages.
///
/// Pages of the [nodes](PageOptions::node) are not foreign. Those that [may read](PageOptions::allow_origin) are.
pub fn is_foreign_page(request: &HttpRequest) -> bool {
    let header = |name| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
    let origin = header(ORIGIN);
    // The request for an image or a script has no origin.
    let page = if origin.is_none() && request.method().is_safe() { header(REFERER) } else { origin };
    let is_own = match (header(FETCH_SITE), page) {
        // This also holds behind a proxy that changes `Host`. `none` means that the user has typed the address.
        (Some(site), _) => site == "same-origin" || site == "none",
        // Browsers send that header only to HTTPS and to loopback addresses.
        (None, Some(page)) => {
            let host = header(HOST).or_else(|| request.uri().authority().map(|authority| authority.as_str()));
            let own = page.split_once("://").and_then(|(_, rest)| rest.split('/').next());
            own.zip(host).is_some_and(|(own, host)| own.eq_ignore_ascii_case(host))
        }
        (None, None) => true,
    };
    !is_own && !origin.zip(request.app_data::<PageOptions>()).is_some_and(|(origin, page)| page.is_node_origin(origin))
}

/// Returns a header of this request that makes it conditional, or its body a part (RFC 9110, 13.1 and 14.5). A route has
/// to honour such a header, or refuse the request.
///
/// A read that only says which version its sender has cached is not conditional, because the whole answer is never wrong.
pub fn precondition(request: &HttpRequest) -> Option<HeaderName> {
    let is_cached =
        |name: &HeaderName, value: &[u8]| *name == IF_NONE_MATCH && value != b"*" && request.method().is_safe();
    let is_condition =
        |name: &HeaderName| request.headers().get(name).is_some_and(|value| !is_cached(name, value.as_bytes()));
    [IF_MATCH, IF_UNMODIFIED_SINCE, CONTENT_RANGE, IF_NONE_MATCH].into_iter().find(is_condition)
}

/// Returns `Raft-Client-Id` or `Raft-Sequence` if a request that may change something has one of them. Its sender believes that
/// a retry is safe, so a route has to pass them to [`write_once`](crate::RaftHandle::write_once), or refuse the request.
pub fn retry_header(request: &HttpRequest) -> Option<HeaderName> {
    [CLIENT_ID, SEQUENCE].into_iter().find(|name| !request.method().is_safe() && request.headers().contains_key(name))
}

#[cfg(test)]
mod tests {
    use actix_web::App;
    use actix_web::test::{TestRequest, call_service, init_service, read_body_json};

    use super::*;
    use crate::LocalCluster;
    use crate::test_counter::Counter;

    #[test]
    fn page_is_foreign_unless_a_node_has_served_it() {
        let page = PageOptions::default().node(1, "http://proxy.example").allow_origin("http://tools.example");
        for (origin, site, is_foreign) in [
            (None, None, false),
            (Some("http://127.0.0.1:8101"), None, false),
            (Some("https://front.example"), Some("same-origin"), false),
            (Some("http://proxy.example"), None, false),
            (None, Some("none"), false),
            (Some("http://127.0.0.1:9000"), None, true),
            (Some("http://127.0.0.1:9000"), Some("same-site"), true),
            (Some("http://tools.example"), None, true),
            (Some("null"), None, true),
            (None, Some("cross-site"), true),
        ] {
            let headers = [("host", Some("127.0.0.1:8101")), ("origin", origin), ("sec-fetch-site", site)];
            let headers = headers.into_iter().filter_map(|(name, value)| Some((name, value?)));
            let request = headers.fold(TestRequest::post(), TestRequest::insert_header).app_data(page.clone());
            assert_eq!(is_foreign_page(&request.to_http_request()), is_foreign, "{origin:?} {site:?}");
        }
    }

    #[actix_rt::test]
    async fn admin_routes_refuse_foreign_pages_and_preconditions() {
        let cluster = LocalCluster::<Counter>::start(1).await.expect("a cluster");
        let app = App::new()
            .app_data(cluster.node(1).clone())
            .app_data(crate::web::AdminAccess::insecure())
            .configure(crate::web::admin_routes::<Counter>);
        let app = init_service(app).await;
        for path in ["/raft/membership", "/raft/transfer", "/raft/snapshot", "/raft/backup"] {
            for (header, status, error) in [
                (("origin", "http://other.test"), 403, "foreign_page"),
                (("if-match", "\"1\""), 400, "bad_precondition"),
            ] {
                let request = if path == "/raft/backup" { TestRequest::get() } else { TestRequest::post() };
                let response = call_service(&app, request.uri(path).insert_header(header).to_request()).await;
                assert_eq!(response.status(), status, "{path}");
                assert_eq!(read_body_json::<serde_json::Value, _>(response).await["error"], error);
            }
        }
        let retried = TestRequest::post().uri("/raft/snapshot").insert_header(("Raft-Sequence", "1"));
        assert_eq!(call_service(&app, retried.to_request()).await.status(), 400);
    }
}
