//! What the path of a request means. The checks before a route read the path only here, so that they agree with the router.

use actix_web::HttpRequest;
use percent_encoding::percent_decode_str;

/// How often a path is decoded after the router has read it: once for the handler's arguments, and once more for a handler that
/// passes them on in a URL.
const DECODINGS: usize = 2;

/// Marks the server of `--app`, where all paths belong to the application.
pub(crate) struct OnApplicationPort;

/// Marks a connection to the `--app` of an embedded node. It belongs to the connection, because both ports run the same `App`.
#[derive(Clone)]
pub(crate) struct PublicPort {
    /// Whether only its address keeps foreign pages out.
    pub(crate) is_open: bool,
}

/// Marks the server of an application that embeds its node. It has the scope of the routes for operators.
pub(crate) struct EmbeddedAt(pub(crate) String);

/// The second path of the page within a scope. It also works behind a middleware that trims slashes.
pub(super) const SCOPED_PAGE: &str = "/raft-page";

/// Returns the part after `scope` of a path, as the router of `--http` reads it, if the path belongs to the server and not to the
/// application. All paths of the page give `/`.
pub(super) fn within_scope<'a>(scope: &str, path: &'a str) -> Option<&'a str> {
    match path.strip_prefix(scope)? {
        "" | SCOPED_PAGE if !scope.is_empty() => Some("/"),
        path => (path == "/" || path.starts_with("/raft/") || path.starts_with("/health/")).then_some(path),
    }
}

/// Returns the path of a request for the server's own routes, without their scope and without a slash at its end. Returns `None` if
/// the request is for the application.
pub(crate) fn operator_path(request: &HttpRequest) -> Option<&str> {
    let scope = request.app_data::<EmbeddedAt>().map_or("", |EmbeddedAt(scope)| scope);
    let path = within_scope(scope, request.match_info().as_str())?;
    request.app_data::<OnApplicationPort>().is_none().then(|| without_last_slash(path))
}

/// Returns whether a request asks the port for the public for a route that only operators may see.
pub(super) fn is_hidden(request: &HttpRequest) -> bool {
    let Some(path) = operator_path(request) else { return false };
    request.conn_data::<PublicPort>().is_some() && !["/health/live", "/health/ready"].contains(&path)
}

/// Calls `visit` with each path that the application may take this request for, without a slash at its end.
///
/// The router of actix-web keeps `%2F`, but a handler's arguments have a slash in its place. A middleware may merge slashes, and
/// a handler that opens a file resolves `..`. The server cannot know which of them decides, so a rule has to hold for all.
pub(super) fn for_each_reading(request: &HttpRequest, mut visit: impl FnMut(&str)) {
    let sent = request.path();
    let routed = request.match_info().as_str();
    if !sent.contains('%') && !sent.contains("//") && !sent.contains("/.") {
        return visit(without_last_slash(sent));
    }
    // The routers of other frameworks, such as axum, decode nothing.
    let first = if request.app_data::<OnApplicationPort>().is_some() { sent } else { routed };
    let decode = |path: &String| Some(percent_decode_str(path).decode_utf8_lossy().into_owned());
    for path in std::iter::successors(Some(first.to_owned()), decode).take(1 + DECODINGS) {
        let segments: Vec<&str> = path.split('/').filter(|segment| !segment.is_empty()).collect();
        visit(without_last_slash(&path));
        visit(&format!("/{}", segments.join("/")));
        visit(&format!("/{}", resolve_dots(&segments).join("/")));
    }
}

fn resolve_dots<'a>(segments: &[&'a str]) -> Vec<&'a str> {
    let mut resolved = Vec::new();
    for segment in segments {
        match *segment {
            "." => {}
            ".." => _ = resolved.pop(),
            name => resolved.push(name),
        }
    }
    resolved
}

/// The root keeps its slash.
fn without_last_slash(path: &str) -> &str {
    Some(path.trim_end_matches('/')).filter(|path| !path.is_empty()).unwrap_or("/")
}
