//! Options for the web page that a node serves at `/`: which nodes it shows, whether people can stop nodes there, and
//! which other web pages may read the node.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::str::FromStr;

use actix_web::http::Uri;
use actix_web::http::uri::Authority;
use clap::Args;
use raft_actor::NodeId;
use raft_actor::RaftAdmin;
use raft_actor::web::PageOptions;

/// Path to which the page sends its requests to stop, pause or cut off nodes, relative to the page.
const ACTIONS: &str = "raft/chaos";

/// Which other pages may read a node.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct CorsOptions {
    /// Let pages from this origin, such as https://HOST, read the status, the metrics and the events, and use the
    /// application's routes; with commas for several. The pages of the cluster's own nodes always may
    #[arg(long = "allow-origin", value_name = "URL", value_delimiter = ',', value_parser = parse_origin)]
    pub(crate) allowed_origins: Vec<String>,
}

/// Where a node serves HTTP, in the form `ID=URL`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HttpPeer {
    /// The number of the node.
    pub(crate) id: u64,
    /// Its address, for example `http://127.0.0.1:8102`.
    pub(crate) url: String,
}

impl FromStr for HttpPeer {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (id, url) = text.split_once('=').ok_or("expected ID=URL, as in 2=http://127.0.0.1:8102")?;
        let id = match id.trim().parse::<u64>() {
            Ok(id) if id >= 1 => id,
            Ok(_) | Err(_) => return Err(format!("{id:?} is not a node number; numbers begin at 1")),
        };
        let url = url.trim();
        let url = if url.contains("://") { url.to_owned() } else { format!("http://{url}") };
        Ok(Self { id, url: validate_url(&url)? })
    }
}

/// Parses the origin of a page. A page that was opened from a file has the origin `null`.
fn parse_origin(text: &str) -> Result<String, String> {
    match text.trim() {
        "null" => Ok("null".to_owned()),
        pattern if pattern.contains('*') => Err("there are no wildcards; name each origin, as in https://HOST".into()),
        url => validate_url(url),
    }
}

fn validate_url(url: &str) -> Result<String, String> {
    let parsed: Option<Uri> = url.parse().ok();
    let is_good = parsed.is_some_and(|url| ["http", "https"].map(Some).contains(&url.scheme_str()));
    if is_good { Ok(url.to_owned()) } else { Err(format!("{url:?} is not a URL; expected http://HOST:PORT")) }
}

impl CorsOptions {
    /// Returns the options of a page that shows these nodes. `has_actions` says whether people can stop, pause and cut
    /// off nodes on that page.
    pub(super) fn page(&self, nodes: impl IntoIterator<Item = HttpPeer>, has_actions: bool) -> PageOptions {
        let page = nodes.into_iter().fold(PageOptions::default(), |page, HttpPeer { id, url }| page.node(id, url));
        let page = self.allowed_origins.iter().fold(page, PageOptions::allow_origin);
        if has_actions { page.actions(ACTIONS) } else { page }
    }
}

/// Returns where the members serve HTTP, as they have told this node.
pub(super) fn announced_urls(node: &RaftAdmin) -> BTreeMap<NodeId, String> {
    let status = node.status();
    let urls = node
        .programs()
        .into_iter()
        .filter_map(|(id, program)| Some((id, reachable_url(&program.http_url?, status.addresses.get(&id)?)?)));
    urls.collect()
}

/// Returns the URL under which others reach the HTTP port of a member with this Raft address, if they can.
fn reachable_url(announced: &str, raft_address: &str) -> Option<String> {
    let url: Uri = announced.parse().ok()?;
    let host = url.host()?;
    let raft_address: Authority = raft_address.parse().ok()?;
    let raft_host = raft_address.host();
    let ip = |host: &str| host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let is_loopback = |host: &str| host == "localhost" || ip(host).is_some_and(|ip| ip.is_loopback());
    if ip(host).is_some_and(|ip| ip.is_unspecified()) {
        return validate_url(&announced.replacen(host, raft_host, 1)).ok();
    }
    // A loopback address means the same to all only if the cluster is on one machine.
    if is_loopback(host) && !is_loopback(raft_host) {
        return None;
    }
    validate_url(announced).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn announced_url_gets_the_host_that_others_reach() {
        for (announced, raft, url) in [
            ("http://0.0.0.0:8101", "db-2:7101", Some("http://db-2:8101")),
            ("https://[::]:8101", "[fd00::2]:7101", Some("https://[fd00::2]:8101")),
            ("https://web-2:8101", "10.0.0.2:7101", Some("https://web-2:8101")),
            ("http://127.0.0.1:8102", "localhost:7102", Some("http://127.0.0.1:8102")),
            ("http://127.0.0.1:8101", "10.0.0.2:7101", None),
            ("javascript://x", "10.0.0.2:7101", None),
        ] {
            assert_eq!(reachable_url(announced, raft).as_deref(), url, "{announced}");
        }
    }
}
