//! Options for the web page that a node serves at `/`: which nodes it shows, whether people can stop nodes there, and
//! which other web pages may read the node.

use std::str::FromStr;

use actix_web::http::Uri;
use clap::Args;
use raft_actor::web::PageOptions;

/// Path to which the page sends its requests to stop, pause or cut off nodes, relative to the page.
const ACTIONS: &str = "raft/chaos";

/// Which other pages may read a node.
#[derive(Debug, Clone, Default, Args)]
pub struct CorsOptions {
    /// Let pages from this origin, such as https://HOST, read the status, the metrics and the events; can be repeated. The
    /// pages of the cluster's own nodes always may
    #[arg(long = "allow-origin", value_name = "URL", value_parser = parse_origin)]
    pub allowed_origins: Vec<String>,
}

/// Where a node serves HTTP, in the form `ID=URL`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HttpPeer {
    /// The number of the node.
    pub id: u64,
    /// Its address, for example `http://127.0.0.1:8102`.
    pub url: String,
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
    if text == "null" { Ok(text.to_owned()) } else { validate_url(text) }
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

#[doc(hidden)]
#[deprecated(note = "use `CorsOptions`")]
pub type Readers = CorsOptions;
