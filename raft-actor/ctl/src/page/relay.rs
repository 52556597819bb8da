//! Passes one request on to a node, and its answer back. The HTTP client blocks, so each request has a thread.

use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::web::Bytes;
use futures_util::{Stream, stream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use ureq::Body;
use ureq::http::{Method, Response};

use super::nodes::KnownNodes;

/// How long a browser may take to send its request, and to take the next bytes of the answer.
pub(super) const BROWSER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of an answer, or of one event.
const ANSWER_BYTES_MAX: u64 = 16 << 20;
/// How long a node may take to answer, or to begin its events.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

/// The status for the browser, and why the node has not answered.
type NoAnswer = (StatusCode, String);

pub(super) struct Relay {
    pub(super) nodes: Arc<KnownNodes>,
    /// The URL of the node that the request is for, unless that is the one of `--node`.
    pub(super) node: Option<String>,
    /// The path with its query.
    pub(super) target: String,
    pub(super) is_stream: bool,
}

impl Relay {
    /// Sends the request from a thread that holds `permit`. Returns the status and the body for the browser.
    pub(super) async fn start(
        self,
        permit: OwnedSemaphorePermit,
    ) -> Result<(StatusCode, impl Stream<Item = io::Result<Bytes>>), NoAnswer> {
        let (status_sender, status) = oneshot::channel();
        let (pieces, mut body) = mpsc::channel(1);
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            // Sending fails only if the browser has gone, or has stopped reading.
            let send = |piece| Handle::current().block_on(pieces.send_timeout(piece, BROWSER_TIMEOUT)).is_ok();
            let response = match self.ask_node() {
                Ok(response) => response,
                Err(no_answer) => return drop(status_sender.send(Err(no_answer))),
            };
            let _ = status_sender.send(Ok(status_for_browser(&response)));
            let copied = self.copy(response.into_body(), |piece| send(Ok(piece)));
            // An error breaks the connection, so that the browser does not take a part of an answer for all of it. A stream
            // just ends, and the page opens another.
            if !self.is_stream
                && let Err(error) = copied
            {
                let _ = send(Err(error));
            }
        });
        let status = status.await.map_err(|ended| (StatusCode::INTERNAL_SERVER_ERROR, ended.to_string()))??;
        Ok((status, stream::poll_fn(move |context| body.poll_recv(context))))
    }

    fn ask_node(&self) -> Result<Response<Body>, NoAnswer> {
        let node = self.nodes.connection(self.node.as_deref()).map_err(|detail| (StatusCode::FORBIDDEN, detail))?;
        let sent = node.send(&Method::GET, &self.target, |agent, request| {
            let config = agent.configure_request(request.body(())?).max_redirects(0);
            let config = config.timeout_recv_response(Some(ANSWER_TIMEOUT)).timeout_per_read(Some(ANSWER_TIMEOUT));
            agent.run(config.timeout_global((!self.is_stream).then_some(ANSWER_TIMEOUT)).build())
        });
        sent.map_err(|failure| (StatusCode::BAD_GATEWAY, failure.to_string()))
    }

    /// Gives `send` the whole answer, or each line of a stream, after noting the nodes that it names.
    fn copy(&self, body: Body, send: impl Fn(Bytes) -> bool) -> io::Result<()> {
        let mut body = BufReader::new(body.into_reader());
        // A quiet node still sends a comment every ten seconds, so a stream that the page has ended does not stay.
        loop {
            let mut piece = Vec::new();
            let mut limited = body.by_ref().take(ANSWER_BYTES_MAX);
            if self.is_stream {
                limited.read_until(b'\n', &mut piece)?;
            } else {
                limited.read_to_end(&mut piece)?;
            }
            if limited.limit() == 0 {
                return Err(ErrorKind::FileTooLarge.into());
            }
            self.nodes.learn(piece.strip_prefix(b"data: ").unwrap_or(&piece));
            if piece.is_empty() || !send(piece.into()) {
                return Ok(());
            }
        }
    }
}

fn status_for_browser(response: &Response<Body>) -> StatusCode {
    match StatusCode::from_u16(response.status().as_u16()) {
        // With 401, the page would take its own token for wrong, although the node has refused the credential of raftctl.
        Ok(StatusCode::UNAUTHORIZED) => StatusCode::FORBIDDEN,
        Ok(status) => status,
        Err(_) => StatusCode::BAD_GATEWAY,
    }
}
