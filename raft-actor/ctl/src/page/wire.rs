//! The little HTTP that the proxy speaks with a browser: one request without a body on each connection.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use raft_actor::internal::local_secret::token_in;
use serde_json::json;
use ureq::http::StatusCode;

/// Maximum size of a request. A browser also sends the cookies of all other servers on loopback.
const REQUEST_BYTES_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 64;
/// How long a browser may take to send its request, and to take the next bytes of the answer.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct PageRequest {
    pub(super) method: String,
    /// The path with its query.
    pub(super) target: String,
    /// Empty if the request has none.
    pub(super) token: String,
    /// The URL of the node that the request is for, unless that is the one of `--node`.
    pub(super) node: Option<String>,
}

impl PageRequest {
    pub(super) fn read(mut browser: &TcpStream) -> io::Result<Self> {
        browser.set_write_timeout(Some(BROWSER_TIMEOUT))?;
        browser.set_nodelay(true)?;
        let give_up_at = Instant::now() + BROWSER_TIMEOUT;
        let mut bytes = vec![0; REQUEST_BYTES_MAX];
        let mut length = 0;
        loop {
            // A timeout of zero is an error, too.
            browser.set_read_timeout(Some(give_up_at.saturating_duration_since(Instant::now())))?;
            match browser.read(&mut bytes[length..])? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                more => length += more,
            }
            let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
            let mut request = httparse::Request::new(&mut headers);
            if request.parse(&bytes[..length]).map_err(|_| ErrorKind::InvalidData)?.is_partial() {
                continue;
            }
            let header = |name: &str| request.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
            return Ok(Self {
                method: request.method.unwrap_or_default().to_owned(),
                target: request.path.unwrap_or_default().to_owned(),
                token: header("authorization").map_or("", |header| token_in(header.value)).to_owned(),
                node: header("raft-node").map(|header| String::from_utf8_lossy(header.value).into_owned()),
            });
        }
    }
}

/// Writes the answer to a request.
pub(super) struct Reply<'a> {
    pub(super) browser: &'a TcpStream,
    /// The origin of the page that may read the answer.
    pub(super) origin: &'a str,
}

impl<'a> Reply<'a> {
    /// Begins an answer, and returns the connection for its body.
    pub(super) fn head(&self, status: StatusCode, headers: &[(&str, &str)]) -> io::Result<&'a TcpStream> {
        let usual = [
            ("Connection", "close"),
            ("Cache-Control", "no-store"),
            ("X-Content-Type-Options", "nosniff"),
            ("Access-Control-Allow-Origin", self.origin),
        ];
        let lines: String =
            usual.iter().chain(headers).flat_map(|(name, value)| [*name, ": ", *value, "\r\n"]).collect();
        let mut browser = self.browser;
        browser.write_all(format!("HTTP/1.1 {status}\r\n{lines}\r\n").as_bytes())?;
        Ok(browser)
    }

    pub(super) fn whole(&self, status: StatusCode, headers: &[(&str, &str)], body: &[u8]) -> io::Result<()> {
        let length = body.len().to_string();
        self.head(status, &[headers, &[("Content-Length", &length)]].concat())?.write_all(body)
    }

    /// Answers with an error in the form of a node's errors.
    pub(super) fn refusal(&self, status: StatusCode, error: &str, detail: &str) -> io::Result<()> {
        let body = json!({ "error": error, "detail": detail }).to_string();
        self.whole(status, &[("Content-Type", "application/json")], body.as_bytes())
    }
}
