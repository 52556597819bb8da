//! The page "Raft made visible", served by a node, and what it needs to show the whole cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use actix_web::body::MessageBody;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{
    ACCESS_CONTROL_ALLOW_ORIGIN, CACHE_CONTROL, CONTENT_SECURITY_POLICY, ETag, EntityTag, Header, IfNoneMatch, ORIGIN,
    VARY, X_CONTENT_TYPE_OPTIONS,
};
use actix_web::http::{Method, Uri, header::HeaderValue};
use actix_web::middleware::Next;
use actix_web::{Error, HttpRequest, HttpResponse, Route, guard, web};
use raft_actor_core::NodeId;

/// The page with its style, its scripts and the lab, as one file.
const PAGE: &str = include_str!("../../page/raft.html");
/// The texts before and after the content security policy in the page.
const POLICY: (&str, &str) = ("http-equiv=\"Content-Security-Policy\" content=\"", "\">");
/// The text in the page after which the node inserts a note that the page is served by a node.
const HEAD: &str = "<meta charset=\"utf-8\">";

/// Serves the page "Raft made visible", which shows the cluster while it runs. Mount it at any path, beside
/// [`admin_routes`](super::admin_routes): the page reads `raft/status`, `raft/events`, `raft/metrics` and
/// `health/ready`, relative to its own path.
///
/// To show more than this node, the page has to know the others: see [`PageOptions`].
///
/// ```
/// use actix_web::{App, test};
/// use raft_actor::web::{PageOptions, admin_routes, page};
/// # use raft_actor::LocalCluster;
/// # use raft_actor::internal::test_counter::Counter;
/// # #[actix_rt::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = LocalCluster::<Counter>::start(3).await?;
/// # let raft = cluster.node(1);
/// let nodes = PageOptions::default().node(1, "http://10.0.0.1:8080").node(2, "http://10.0.0.2:8080");
/// let app = App::new().app_data(raft.clone()).app_data(nodes).configure(admin_routes::<Counter>).route("/", page());
/// let app = test::init_service(app).await;
///
/// let page = test::call_and_read_body(&app, test::TestRequest::get().uri("/").to_request()).await;
/// assert!(page.starts_with(b"<!doctype html>"));
/// # Ok(())
/// # }
/// ```
pub fn page() -> Route {
    web::route().guard(guard::Any(guard::Get()).or(guard::Head())).to(serve)
}

/// Says which nodes the [`page`] shows, and which other pages may read this node. Put it into the application's data,
/// the same on all nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PageOptions {
    nodes: BTreeMap<NodeId, String>,
    origins: BTreeSet<String>,
    actions: Option<&'static str>,
    discovery: Option<Discovery>,
    removed: Option<Discovery>,
}

/// Returns the HTTP addresses of nodes that were not configured.
#[derive(Clone)]
struct Discovery(Arc<dyn Fn() -> BTreeMap<NodeId, String> + Send + Sync>);

// The options hold no state that the function could leave half changed.
impl UnwindSafe for Discovery {}
impl RefUnwindSafe for Discovery {}

impl PartialEq for Discovery {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Discovery {}

impl fmt::Debug for Discovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Discovery")
    }
}

impl PageOptions {
    /// Says where a node serves HTTP, for example `http://10.0.0.2:8080`. `GET /raft/status` then returns this address
    /// in its field `http`, and the page connects to it. A page that is served from this address may read all other
    /// nodes.
    #[must_use]
    pub fn node(mut self, id: impl Into<NodeId>, url: impl Into<String>) -> Self {
        let url = url.into().trim_end_matches('/').to_owned();
        self.origins.extend(origin_of(&url));
        self.nodes.insert(id.into(), url);
        self
    }

    /// Finds the nodes that [`node`](Self::node) does not name whenever they are needed, for example in
    /// [`RaftAdmin::programs`](crate::RaftAdmin::programs). Their pages may read this node.
    #[must_use]
    pub fn discover_nodes(mut self, find: impl Fn() -> BTreeMap<NodeId, String> + Send + Sync + 'static) -> Self {
        self.discovery = Some(Discovery(Arc::new(find)));
        self
    }

    /// Finds the nodes that were removed from the cluster, so that the page can warn of one that still runs.
    /// `GET /raft/status` returns their addresses in its field `removed_http`. This does not let their pages read this node.
    #[must_use]
    pub fn discover_removed_nodes(
        mut self,
        find: impl Fn() -> BTreeMap<NodeId, String> + Send + Sync + 'static,
    ) -> Self {
        self.removed = Some(Discovery(Arc::new(find)));
        self
    }

    /// Lets pages from this origin, for example `https://tools.example`, read the node: everything but backups that
    /// [`admin_routes`](super::admin_routes) answers to `GET`. By default, only pages of the cluster's own nodes can.
    #[must_use]
    pub fn allow_origin(mut self, origin: impl Into<String>) -> Self {
        let origin = origin.into();
        self.origins.insert(origin_of(&origin).unwrap_or(origin));
        self
    }

    /// Lets the page offer actions on nodes, such as stopping them. The application serves the actions at this path,
    /// relative to the page: [HTTP](crate::manual::reference::http) describes those of `raft-kv`. By default, the page
    /// is read-only.
    #[must_use]
    pub fn actions(mut self, path: &'static str) -> Self {
        self.actions = Some(path);
        self
    }

    /// Returns whether pages of this origin may read the node. Browsers send it as the header `Origin`.
    pub fn allows(&self, origin: &str) -> bool {
        self.origins.contains(origin) || has_origin(&self.known_nodes(), origin)
    }

    /// Returns where the nodes serve HTTP, as far as that was configured.
    pub fn nodes(&self) -> &BTreeMap<NodeId, String> {
        &self.nodes
    }

    /// Returns whether this is the origin of a node that was configured.
    pub(super) fn is_node_origin(&self, origin: &str) -> bool {
        has_origin(&self.nodes, origin)
    }

    /// Returns where the nodes serve HTTP, as far as that was configured or is discovered now.
    pub(super) fn known_nodes(&self) -> BTreeMap<NodeId, String> {
        let mut nodes = self.discovery.as_ref().map(|Discovery(find)| find()).unwrap_or_default();
        nodes.extend(self.nodes.clone());
        nodes
    }

    /// Returns where removed nodes served HTTP, as far as the application remembers that.
    pub(super) fn removed_nodes(&self) -> BTreeMap<NodeId, String> {
        self.removed.as_ref().map(|Discovery(find)| find()).unwrap_or_default()
    }

    /// Returns the content security policy for the page. It is the one in the file, changed so that the page can
    /// connect only to the nodes.
    fn security_policy(&self) -> String {
        let own = PAGE.split_once(POLICY.0).and_then(|(_, rest)| rest.split_once(POLICY.1)).map(|(policy, _)| policy);
        let own = own.unwrap_or("default-src 'none'").split("; ").filter(|rule| !rule.starts_with("connect-src"));
        let urls = self.known_nodes().into_values().chain(self.removed_nodes().into_values());
        let sources: BTreeSet<String> = urls.filter_map(|url| policy_source(&url)).collect();
        let nodes: String = sources.iter().map(|source| format!(" {source}")).collect();
        let mut rules: Vec<&str> = own.collect();
        let connect = format!("connect-src 'self'{nodes}");
        // Do not let other sites show this page in a frame. They could hide it and trick people into clicking on its
        // buttons.
        rules.extend([&*connect, "frame-ancestors 'self'"]);
        rules.join("; ")
    }
}

/// Returns the page for `raftctl page`, which sends all requests for the nodes through these ports on loopback.
pub fn page_behind_proxy(ports: &[u16]) -> String {
    let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(",");
    PAGE.replacen(HEAD, &format!("{HEAD}\n<meta name=\"raft-node\" content=\"raft/\" data-proxy-ports=\"{ports}\">"), 1)
}

async fn serve(request: HttpRequest) -> HttpResponse {
    let defaults = PageOptions::default();
    let options = request.app_data::<PageOptions>().unwrap_or(&defaults);
    let actions = options.actions.map(|path| format!(" data-actions=\"{path}\"")).unwrap_or_default();
    let page = PAGE.replacen(HEAD, &format!("{HEAD}\n<meta name=\"raft-node\" content=\"raft/\"{actions}>"), 1);
    let tag = EntityTag::new_strong(format!("{:x}-{:08x}", page.len(), crc32fast::hash(page.as_bytes())));
    let is_known = match IfNoneMatch::parse(&request) {
        Ok(IfNoneMatch::Any) => true,
        Ok(IfNoneMatch::Items(known)) => known.iter().any(|known| known.weak_eq(&tag)),
        Err(_) => false,
    };
    let mut response = if is_known { HttpResponse::NotModified() } else { HttpResponse::Ok() };
    response
        .insert_header(ETag(tag))
        .insert_header((CACHE_CONTROL, "no-cache"))
        .insert_header((CONTENT_SECURITY_POLICY, options.security_policy()))
        .insert_header((X_CONTENT_TYPE_OPTIONS, "nosniff"));
    if is_known { response.finish() } else { response.content_type("text/html; charset=utf-8").body(page) }
}

/// Lets pages of the [allowed origins](PageOptions::allows) read what a route answers to `GET`. Browsers do not let pages
/// of other origins read it. Wrap a route of your own in it with `actix_web::middleware::from_fn`.
///
/// # Errors
/// Those of the route.
pub async fn allow_cross_origin(
    request: ServiceRequest,
    next: Next<impl MessageBody>,
) -> Result<ServiceResponse<impl MessageBody>, Error> {
    let options = request.app_data::<PageOptions>().filter(|page| !page.origins.is_empty() || page.discovery.is_some());
    let varies = options.is_some();
    let is_read =
        [Method::GET, Method::HEAD].contains(request.method()) || super::route_table::is_preflight(request.request());
    let allowed = options.zip(request.headers().get(ORIGIN)).and_then(|(options, origin)| {
        let is_allowed = is_read && origin.to_str().is_ok_and(|origin| options.allows(origin));
        is_allowed.then(|| origin.clone())
    });
    let mut response = next.call(request).await?;
    if let Some(origin) = allowed {
        response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    }
    if varies {
        response.headers_mut().append(VARY, HeaderValue::from_static("Origin"));
    }
    Ok(response)
}

fn has_origin(nodes: &BTreeMap<NodeId, String>, origin: &str) -> bool {
    nodes.values().any(|url| origin_of(url).is_some_and(|own| own == origin))
}

/// Returns what a content security policy needs to allow a URL. Its grammar has no IPv6 addresses and no underscores, so
/// it can only allow the port on all such hosts.
fn policy_source(url: &str) -> Option<String> {
    let origin = origin_of(url)?;
    let parsed: Uri = origin.parse().ok()?;
    let host = parsed.host()?;
    let is_plain = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    Some(if is_plain { origin } else { origin.replacen(host, "*", 1) })
}

/// Returns the origin of a URL as browsers write it: without a path, and without the usual port.
fn origin_of(url: &str) -> Option<String> {
    let url: Uri = url.parse().ok()?;
    let scheme = url.scheme_str()?;
    let host = url.host()?.to_lowercase();
    let usual = if scheme == "https" { 443 } else { 80 };
    let port = url.port_u16().filter(|port| *port != usual).map(|port| format!(":{port}")).unwrap_or_default();
    Some(format!("{scheme}://{host}{port}"))
}

#[cfg(test)]
mod tests {
    use actix_web::body::to_bytes;
    use actix_web::http::StatusCode;
    use actix_web::test::{TestRequest, call_service, init_service};
    use actix_web::{App, middleware::from_fn};

    use super::*;

    fn nodes() -> PageOptions {
        PageOptions::default().node(1, "http://a:8101/").node(2, "http://B:80").allow_origin("https://tools.example/x")
    }

    #[test]
    fn origins_are_formatted_like_browsers() {
        let origins: Vec<String> = nodes().origins.into_iter().collect();
        assert_eq!(origins, ["http://a:8101", "http://b", "https://tools.example"]);
        assert_eq!(PageOptions::default().allow_origin("null").origins, ["null".to_owned()].into(), "of a file");
        assert_eq!(origin_of("http://[::1]:8101/"), Some("http://[::1]:8101".to_owned()));
    }

    #[test]
    fn policy_allows_discovered_nodes_and_hosts_outside_its_grammar() {
        let found =
            BTreeMap::from([(1.into(), "http://wrong:1".to_owned()), (3.into(), "https://raft_3:3".to_owned())]);
        let page = nodes().node(4, "http://[::1]:4").discover_nodes(move || found.clone());
        let policy = page.security_policy();
        assert!(policy.contains("'self' http://*:4 http://a:8101 http://b https://*:3; "), "{policy}");
        assert!(page.allows("https://raft_3:3") && !page.allows("http://wrong:1"));
    }

    #[test]
    fn page_may_read_a_removed_node_but_not_the_reverse() {
        let page = nodes().discover_removed_nodes(|| BTreeMap::from([(3.into(), "http://c:3".to_owned())]));
        assert!(page.security_policy().contains(" http://b http://c:3; "));
        assert!(!page.allows("http://c:3"));
    }

    #[actix_rt::test]
    async fn page_is_sent_once_and_connects_only_to_nodes() {
        let app = init_service(App::new().app_data(nodes().actions("raft/chaos")).route("/cluster", page())).await;
        let first = call_service(&app, TestRequest::get().uri("/cluster").to_request()).await;
        let header =
            |name| first.headers().get(name).and_then(|value| value.to_str().ok()).expect("a header").to_owned();
        let tag = header("etag");
        let policy = header("content-security-policy");
        assert!(policy.starts_with("default-src 'none'; script-src 'sha256-"), "{policy}");
        assert!(policy.contains("; connect-src 'self' http://a:8101 http://b; "), "{policy}");
        assert!(!policy.contains("unsafe-inline") && !policy.contains('*'), "{policy}");
        assert!(first.headers().get("content-encoding").is_none());
        let body = to_bytes(first.into_body()).await.expect("a body");
        let body = std::str::from_utf8(&body).expect("text");
        assert!(body.contains("<meta name=\"raft-node\" content=\"raft/\" data-actions=\"raft/chaos\">"));

        let again = TestRequest::get().uri("/cluster").insert_header(("if-none-match", tag)).to_request();
        let again = call_service(&app, again).await;
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
        assert!(to_bytes(again.into_body()).await.expect("a body").is_empty());
    }

    #[actix_rt::test]
    async fn only_allowed_origins_read_and_only_with_get() {
        let route = web::resource("/").wrap(from_fn(allow_cross_origin)).to(HttpResponse::Ok);
        let app = init_service(App::new().app_data(nodes()).service(route)).await;
        for (request, origin, is_allowed) in [
            (TestRequest::get(), "http://a:8101", true),
            (TestRequest::get(), "https://tools.example", true),
            (TestRequest::get(), "https://tools.example:444", false),
            (TestRequest::get(), "null", false),
            (TestRequest::post(), "http://a:8101", false),
        ] {
            let response = call_service(&app, request.insert_header(("origin", origin)).to_request()).await;
            let allowed = response.headers().get(ACCESS_CONTROL_ALLOW_ORIGIN).map(HeaderValue::as_bytes);
            assert_eq!(allowed, is_allowed.then_some(origin.as_bytes()), "{origin}");
        }
    }
}
