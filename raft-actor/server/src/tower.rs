//! Lets the node's own HTTP server run a tower service, such as an axum router. The application's port then passes the same checks
//! as the port of `--http`.

use std::convert::Infallible;
use std::future::{poll_fn, ready};
use std::io;
use std::sync::Arc;

use actix_web::body::{BodyStream, SizedStream};
use actix_web::error::{ErrorBadRequest, ErrorInternalServerError};
use actix_web::http::StatusCode;
use actix_web::web::{Bytes, Payload};
use actix_web::{HttpRequest, HttpResponse, Result};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use http::header::CONTENT_LENGTH;
use http::{Request, Response};
use http_body::{Body, Frame};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, StreamBody};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tower_service::Service;

use crate::failure::BoxError;
use crate::node_context::RunningNode;
use crate::program::PortServer;
use crate::server::Server;
use crate::service::PortHandler;

type AnyBody = UnsyncBoxBody<Bytes, io::Error>;
type Call = dyn Fn(Request<AnyBody>) -> BoxFuture<'static, Response<AnyBody>> + Send + Sync;

impl<S: 'static, O: clap::Args + Send + Sync + 'static> Server<S, O> {
    /// Serves a tower service, such as an axum `Router`, on the application's own port. The command `node` gets the option
    /// `--app HOST:PORT`, and `dev` gets `--app-base PORT`. `app` is called for each start of each node.
    ///
    /// The node protects this port like that of `--http`: with `--https`, with `--tokens` and the [roles](Self::roles), against
    /// web pages of other sites, and against too many connections. Handlers run in the runtime of the [tasks](Self::task), and
    /// find the client's `SocketAddr` in the extensions of their request.
    ///
    /// The port speaks HTTP/1.1 without upgrades. For gRPC or WebSockets, use [`serve`](Self::serve).
    ///
    /// # Panics
    /// If the application already has a port.
    pub fn serve_http<A, B>(self, app: impl Fn(RunningNode<S, O>) -> A + Send + Sync + 'static) -> Self
    where
        A: Service<Request<AnyBody>, Response = Response<B>, Error = Infallible> + Clone + Send + Sync + 'static,
        A::Future: Send,
        B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        self.with_port(PortServer::Node, move |node, port| {
            let service = app(node);
            port.handler.send_replace(Some(handler(Box::new(move |request| {
                let mut service = service.clone();
                Box::pin(async move {
                    let Ok(()) = poll_fn(|context| service.poll_ready(context)).await;
                    let Ok(response) = service.call(request).await;
                    response.map(|body| body.map_err(io::Error::other).boxed_unsync())
                })
            }))));
            ready(Ok(())).boxed()
        })
    }
}

/// Returns a handler that runs each call in the present runtime, and not on a thread of the HTTP server.
fn handler(call: Box<Call>) -> Arc<PortHandler> {
    let runtime = Handle::current();
    Arc::new(move |http, body| {
        let response = convert_request(&http, body).map(|request| runtime.spawn(call(request)));
        Box::pin(async {
            let panicked = |_| ErrorInternalServerError("the route has panicked; see the node's log");
            convert_response(response?.await.map_err(panicked)?).await
        })
    })
}

/// actix-web and tower use different versions of the crate `http`, so each part is copied.
fn convert_request(http: &HttpRequest, body: Payload) -> Result<Request<AnyBody>> {
    let mut request = Request::builder().method(http.method().as_str()).uri(http.uri().to_string());
    for (name, value) in http.headers() {
        request = request.header(name.as_str(), value.as_bytes());
    }
    let request = http.peer_addr().into_iter().fold(request, |request, peer| request.extension(peer));
    request.body(forward_body(body)).map_err(ErrorBadRequest)
}

/// Passes a body to another thread, one chunk at a time. `None` marks its end, so that a body that is cut short gives an error.
fn forward_body(mut body: Payload) -> AnyBody {
    let (sender, receiver) = mpsc::channel(1);
    actix_web::rt::spawn(async move {
        while let Ok(place) = sender.reserve().await {
            let chunk = tokio::select! {
                chunk = body.next() => chunk,
                () = sender.closed() => return,
            };
            match chunk {
                Some(Ok(chunk)) => place.send(Some(chunk)),
                Some(Err(_)) => return,
                None => return place.send(None),
            }
        }
    });
    let frames = stream::try_unfold(receiver, |mut receiver| async move {
        let cut_short =
            || io::Error::new(io::ErrorKind::UnexpectedEof, "the connection broke before the end of the body");
        Ok(receiver.recv().await.ok_or_else(cut_short)?.map(|chunk| (Frame::data(chunk), receiver)))
    });
    StreamBody::new(frames).boxed_unsync()
}

async fn convert_response(response: Response<AnyBody>) -> Result<HttpResponse> {
    let (head, body) = response.into_parts();
    let mut response =
        HttpResponse::build(StatusCode::from_u16(head.status.as_u16()).map_err(ErrorInternalServerError)?);
    for (name, value) in &head.headers {
        response.append_header((name.as_str(), value.as_bytes()));
    }
    // The answer to `HEAD` has its length only in the header.
    let announced = head.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    let length = announced.or(body.size_hint().exact());
    let mut chunks = body.into_data_stream();
    let Some(length) = length else { return Ok(response.body(BodyStream::new(chunks))) };
    Ok(match chunks.next().await {
        // A body that is in memory has to count towards the budget for unread answers, which a stream does not.
        Some(Ok(all)) if all.len() as u64 == length => response.body(all),
        first => response.body(SizedStream::new(length, stream::iter(first).chain(chunks))),
    })
}
