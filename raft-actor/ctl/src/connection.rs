//! Decides how a request reaches a node, and which credential it may carry there.
//!
//! A token crosses a network only with TLS or `--insecure`, and the local secret never does. The HTTP client drops a token at each
//! redirect. So it is enough to check the first address, and every request of `raftctl` passes through [`Connection::send`].

use std::net::{IpAddr, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use raft_transport::NODE_HOST;
#[cfg(feature = "tls")]
use raft_transport::tls::rustls;
use ureq::config::Config;
use ureq::http::header::AUTHORIZATION;
use ureq::http::request::Builder;
use ureq::http::{HeaderValue, Method, Request, Response, Uri};
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Body};

use super::credentials::{Credentials, Issuer};
use super::errors::Failure;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The ways to one node.
#[derive(Clone)]
pub(super) struct Connection {
    url: String,
    first: Way,
    /// The way for a node whose certificate does not fit its address, because it has only the name for a secret.
    as_node_host: Option<Way>,
    /// The way for a node that speaks no TLS, with `--insecure`.
    plain: Option<Way>,
    issuer: Issuer,
}

/// A client, the beginning of the URLs for it, and the token that it sends.
#[derive(Clone)]
struct Way {
    agent: Agent,
    base: String,
    token: Option<HeaderValue>,
}

impl Way {
    /// Returns whether requests go through a proxy that the environment names.
    fn has_proxy(&self) -> bool {
        let Some(proxy) = self.agent.config().proxy() else { return false };
        self.base.parse().is_ok_and(|uri| !proxy.is_no_proxy(&uri))
    }
}

impl Connection {
    /// Fails if the address is not valid, or if a credential would travel there in clear text.
    pub(super) fn new(address: &str, credentials: &Credentials) -> Result<Self, Failure> {
        let bad_node = || Failure::BadNode { url: address.to_owned() };
        let means_https = credentials.uses_tls && !credentials.is_insecure && !address.contains("://");
        let with_scheme = if means_https { &format!("https://{}", address.trim()) } else { address };
        let (url, host) = base_url(with_scheme).ok_or_else(bad_node)?;
        let uri: Uri = url.parse().map_err(|_| bad_node())?;
        let is_https = url.starts_with("https:");
        let has_password = uri.authority().is_some_and(|authority| authority.as_str().contains('@'));
        let is_local = is_this_machine(&host);

        let token = credentials.token.clone();
        let is_exposed = !is_https && !credentials.uses_tls && !is_local;
        if is_exposed && (token.is_some() || has_password) && !credentials.is_insecure {
            return Err(Failure::Unencrypted { host });
        }
        let local_token = if is_local && !has_password { credentials.local_token.clone() } else { None };
        let local_token = local_token.and_then(Result::ok);

        let way = |base: String, node: Option<Uri>| {
            let mut config = Agent::config_builder().http_status_as_error(false).timeout_connect(Some(CONNECT_TIMEOUT));
            if is_local || node.is_some() {
                // With HTTP_PROXY, the request would go to another machine, where this name means something else.
                config = config.proxy(None);
            }
            let config = credentials.configure_tls(config).build();
            let resolver = NodeResolver { host: host.clone(), is_local, node };
            // A node judges a token before a certificate, so the local secret would hide that.
            let shows_certificate = credentials.has_certificate && base.starts_with("https:");
            let token = if shows_certificate { token.clone() } else { token.clone().or(local_token.clone()) };
            Way { agent: Agent::with_parts(config, DefaultConnector::new(), resolver), base, token }
        };
        // A node with a secret takes TLS on the port of its http:// URL.
        let port = uri.port_u16().unwrap_or(if is_https { 443 } else { 80 });
        let scope = uri.path().trim_end_matches('/');
        let with_tls =
            if is_https { url.clone() } else { format!("https://{}:{port}{scope}", uri.host().unwrap_or_default()) };
        let as_node_host = || way(format!("https://{NODE_HOST}:{port}{scope}"), Some(uri.clone()));
        let first = match credentials.issuer {
            Issuer::Secret => as_node_host(),
            Issuer::Public | Issuer::NamedCa => way(if credentials.uses_tls { with_tls } else { url.clone() }, None),
        };
        let as_node_host = (credentials.issuer == Issuer::NamedCa).then(as_node_host);
        let plain = (credentials.uses_tls && credentials.is_insecure && !is_https).then(|| way(url.clone(), None));
        Ok(Self { url, first, as_node_host, plain, issuer: credentials.issuer })
    }

    pub(super) fn url(&self) -> &str {
        &self.url
    }

    /// Lets `run` complete a request and send it. `run` is called again only after a failed handshake of TLS, so no node gets the
    /// request twice, and nothing of its body has been read.
    pub(super) fn send(
        &self,
        method: &Method,
        path: &str,
        mut run: impl FnMut(&Agent, Builder) -> Result<Response<Body>, ureq::Error>,
    ) -> Result<Response<Body>, Failure> {
        let mut send_by = |way: &Way| {
            let request = Request::builder().method(method).uri(format!("{}{path}", way.base));
            run(&way.agent, way.token.iter().fold(request, |request, token| request.header(AUTHORIZATION, token)))
        };
        let error = match send_by(&self.first) {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let second = match (&self.as_node_host, &self.plain) {
            (Some(way), _) if is_wrong_certificate(&error) => send_by(way),
            (_, Some(way)) if is_no_tls(&error) => send_by(way),
            _ => return Err(self.failure(error)),
        };
        // If neither name fits, the user needs to hear about the one that they gave.
        second.map_err(|other| self.failure(if is_wrong_certificate(&other) { error } else { other }))
    }

    /// Explains an error of the HTTP client.
    pub(super) fn failure(&self, error: ureq::Error) -> Failure {
        let url = self.url.clone();
        match scheme_or_certificate_problem(&url, self.issuer, &error) {
            Some(reason) => Failure::Tls { url, reason },
            None if matches!(error, ureq::Error::Http(_)) => Failure::BadNode { url },
            None if self.first.has_proxy() => Failure::UnreachableThroughProxy { url, source: Box::new(error) },
            None => Failure::Unreachable { url, source: Box::new(error) },
        }
    }
}

/// Finds the addresses of a node.
#[derive(Debug)]
struct NodeResolver {
    host: String,
    /// Whether the host was taken for this machine. A name server must not be able to change that later.
    is_local: bool,
    /// The real URL of the node, if the requests have the name in its certificate.
    node: Option<Uri>,
}

impl Resolver for NodeResolver {
    fn resolve(&self, uri: &Uri, config: &Config, timeout: NextTimeout) -> Result<ResolvedSocketAddrs, ureq::Error> {
        let uri = self.node.as_ref().unwrap_or(uri);
        let found = DefaultResolver::default().resolve(uri, config, timeout)?;
        let must_be_local = self.is_local && uri.host().is_some_and(|host| bare_host(host) == self.host);
        if must_be_local && !found.iter().all(|address| is_local_address(address.ip())) {
            return Err(ureq::Error::HostNotFound);
        }
        Ok(found)
    }
}

#[cfg(feature = "tls")]
fn tls_error(error: &ureq::Error) -> Option<&rustls::Error> {
    let ureq::Error::Io(error) = error else { return None };
    error.get_ref()?.downcast_ref()
}

#[cfg(feature = "tls")]
fn is_wrong_certificate(error: &ureq::Error) -> bool {
    matches!(tls_error(error), Some(rustls::Error::InvalidCertificate(_)))
}

/// Returns whether the other side has answered the handshake with something else, such as an error of HTTP.
#[cfg(feature = "tls")]
fn is_no_tls(error: &ureq::Error) -> bool {
    matches!(tls_error(error), Some(rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)))
}

#[cfg(not(feature = "tls"))]
fn is_wrong_certificate(_: &ureq::Error) -> bool {
    false
}

#[cfg(not(feature = "tls"))]
fn is_no_tls(_: &ureq::Error) -> bool {
    false
}

/// Returns the cause and what to do, if the node runs and a request has failed because of TLS.
#[cfg_attr(not(feature = "tls"), allow(unused_variables, reason = "only a build with TLS has issuers"))]
fn scheme_or_certificate_problem(url: &str, issuer: Issuer, error: &ureq::Error) -> Option<String> {
    #[cfg(feature = "tls")]
    if let Some(error) = tls_error(error) {
        use rustls::{AlertDescription, CertificateError, Error};
        let advice = match error {
            Error::InvalidCertificate(_)
            | Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError)
                if issuer == Issuer::Secret =>
            {
                "The node has another secret, or certificates of its own. Name the file that it has as --secret"
            }
            Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                "Name the CA of the node, or of a proxy in front of it, with --ca FILE, or the cluster's secret with --secret FILE"
            }
            Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. }) => {
                "Ask the node by a name in its certificate, or give it a new one: raftctl cert node ID --cluster NAME --host HOST"
            }
            Error::AlertReceived(AlertDescription::CertificateRequired) => {
                "Is this the HTTP port of the node (--http), and not its Raft port (--listen)? If so, a proxy in front \
                 of it wants --cert FILE and --key FILE"
            }
            Error::InvalidMessage(_) => {
                "If the node runs without --secret and --https, write http://, and leave out --secret, RAFT_SECRET_FILE and --ca. \
                 While a cluster gets its secret, add --insecure"
            }
            _ => "docs/operate/SECURITY.md says more",
        };
        return Some(format!("{}. {advice}", raft_transport::tls::describe_error(error)));
    }
    let is_garbled = url.starts_with("http:") && matches!(error, ureq::Error::Protocol(_));
    is_garbled
        .then(|| "what it sends is not HTTP. If the node runs with --https, write https://, with --ca FILE, or add --secret FILE".to_owned())
}

/// Returns the address of a node as `http://HOST:PORT` or `https://HOST:PORT` with the scope of its routes, and its host. People omit
/// `http://`, or copy a slash at the end.
fn base_url(text: &str) -> Option<(String, String)> {
    let text = text.trim();
    let url = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let uri: Uri = url.trim_end_matches('/').parse().ok()?;
    let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme))?;
    let scope = uri.path().trim_end_matches('/');
    // People also copy the URL of the page, or of a route.
    let scope = scope.strip_suffix("/raft-page").unwrap_or(scope);
    let is_base = !scope.ends_with("/raft/status") && uri.query().is_none();
    if !is_base {
        return None;
    }
    let authority = uri.authority()?;
    let host = bare_host(authority.host());
    (!host.is_empty()).then(|| (format!("{scheme}://{authority}{scope}"), host))
}

fn bare_host(host: &str) -> String {
    host.trim_matches(['[', ']']).to_lowercase()
}

/// Returns whether the address of a node leads to this machine.
pub(super) fn is_on_this_machine(address: &str) -> bool {
    base_url(address).is_some_and(|(_, host)| is_this_machine(&host))
}

/// Only the addresses count, because a name server may give any address to a name such as `a.localhost`.
fn is_this_machine(host: &str) -> bool {
    let (sender, found) = mpsc::channel();
    let name = host.to_owned();
    // A look-up has no timeout of its own.
    thread::spawn(move || sender.send(Vec::from_iter((name, 0).to_socket_addrs().into_iter().flatten())));
    let addresses = found.recv_timeout(CONNECT_TIMEOUT).unwrap_or_default();
    !addresses.is_empty() && addresses.iter().all(|address| is_local_address(address.ip()))
}

/// People copy `0.0.0.0` from the output of a node.
fn is_local_address(address: IpAddr) -> bool {
    address.to_canonical().is_loopback() || address.is_unspecified()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_url_accepts_no_scheme_and_trailing_slash() {
        for text in ["http://localhost:8101", "localhost:8101", "http://localhost:8101/", " HTTP://localhost:8101"] {
            assert_eq!(base_url(text), Some(("http://localhost:8101".to_owned(), "localhost".to_owned())), "{text}");
        }
        assert_eq!(base_url("[::1]:8101"), Some(("http://[::1]:8101".to_owned(), "::1".to_owned())));
        assert_eq!(base_url("https://db-1:8101/"), Some(("https://db-1:8101".to_owned(), "db-1".to_owned())));
        for text in ["db:1/my/admin", "http://db:1/my/admin/", "http://db:1/my/admin/raft-page"] {
            assert_eq!(base_url(text), Some(("http://db:1/my/admin".to_owned(), "db".to_owned())), "{text}");
        }
        for text in ["ftp://localhost:8101", "http://localhost:8101/raft/status", "", "http://", "a b", "::1:8101"] {
            assert_eq!(base_url(text), None, "{text}");
        }
    }

    /// An address that is reserved for examples. These tests send nothing.
    const ELSEWHERE: &str = "192.0.2.1:8101";

    #[test]
    fn local_secret_is_only_for_this_machine_and_takes_no_proxy() {
        let mut credentials = Credentials::default();
        credentials.local_token = Some(Ok(HeaderValue::from_static("Bearer local")));
        let connection = |address: &str| Connection::new(address, &credentials).expect("an address");
        for address in ["localhost:8101", "127.1.2.3:8101", "[::1]:8101", "0.0.0.0:8101"] {
            let local = connection(address);
            assert!(local.first.token.is_some() && local.first.agent.config().proxy().is_none(), "{address}");
        }
        assert!(
            connection(ELSEWHERE).first.token.is_none()
                && connection(&format!("https://{ELSEWHERE}")).first.token.is_none()
        );
    }

    #[test]
    fn missing_answer_names_the_proxy_of_the_environment() {
        let mut connection = Connection::new(ELSEWHERE, &Credentials::default()).expect("an address");
        for proxy in [ureq::Proxy::new("http://127.0.0.1:1").ok(), None] {
            connection.first.agent = Agent::config_builder().proxy(proxy.clone()).build().new_agent();
            let text = connection.failure(ureq::Error::ConnectionFailed).to_string();
            assert_eq!(
                [text.contains("HTTP_PROXY"), text.contains("--node")],
                [proxy.is_some(), proxy.is_none()],
                "{text}"
            );
        }
    }

    #[test]
    fn token_crosses_a_network_only_with_tls_or_insecure() {
        let bases = |address: &str, uses_tls, is_insecure| {
            let mut credentials = Credentials::default();
            credentials.token = Some(HeaderValue::from_static("Bearer own"));
            credentials.uses_tls = uses_tls;
            credentials.is_insecure = is_insecure;
            let Connection { first, plain, .. } = Connection::new(address, &credentials).ok()?;
            Some(Vec::from_iter([first].into_iter().chain(plain).map(|way| way.base)).join(" "))
        };
        let [plain, encrypted] = ["http", "https"].map(|scheme| format!("{scheme}://{ELSEWHERE}"));
        assert_eq!(bases(ELSEWHERE, false, false), None);
        assert_eq!(bases(ELSEWHERE, false, true), Some(plain.clone()));
        assert_eq!(bases(&plain, true, false), Some(encrypted.clone()));
        assert_eq!(bases(&plain, true, true), Some(format!("{encrypted} {plain}")));
        assert_eq!(bases(&encrypted, true, true), Some(encrypted));
        assert_eq!(bases("http://192.0.2.1/admin", true, false).as_deref(), Some("https://192.0.2.1:80/admin"));
        assert_eq!(bases("127.0.0.1:1", false, false).as_deref(), Some("http://127.0.0.1:1"));
        assert!(Connection::new(&format!("ada:password@{ELSEWHERE}"), &Credentials::default()).is_err());
    }
}
