//! Ends a streamed answer whose client has gone.
//!
//! Only a write shows whether a client that has closed its side still reads. So a silent stream would keep its socket for ever.

use std::error::Error;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::web::Bytes;
use tokio::time::{Sleep, sleep};

use super::client_end::ClientEnd;

/// How long a stream may be silent after its client has closed its side. A watch sends its heartbeats more often.
const SILENCE_MAX: Duration = Duration::from_secs(15);

pub(super) struct AbandonedBody {
    body: BoxBody,
    client: ClientEnd,
    /// Runs while the client's side is closed and the body is silent.
    silence: Option<Pin<Box<Sleep>>>,
}

impl AbandonedBody {
    pub(super) fn wrap(body: BoxBody, client: ClientEnd) -> BoxBody {
        BoxBody::new(Self { body, client, silence: None })
    }
}

impl MessageBody for AbandonedBody {
    type Error = Box<dyn Error>;

    fn size(&self) -> BodySize {
        self.body.size()
    }

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, Self::Error>>> {
        let chunk = Pin::new(&mut self.body).poll_next(context);
        if chunk.is_ready() {
            self.silence = None;
            return chunk;
        }
        ready!(self.client.poll_closed(context));
        ready!(self.silence.get_or_insert_with(|| Box::pin(sleep(SILENCE_MAX))).as_mut().poll(context));
        Poll::Ready(Some(Err("the client has closed the connection of a silent stream".into())))
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::rc::Rc;

    use actix_web::body::{BodyStream, to_bytes};
    use actix_web::rt::net::{TcpListener, TcpStream};
    use futures_util::{StreamExt, stream};
    use tokio::time::timeout;

    use super::*;

    /// Returns the body of a stream that pauses this many seconds before each of its three chunks.
    async fn read(socket: &Rc<TcpStream>, pause_seconds: u64) -> Option<Bytes> {
        let chunk = move |_| async move {
            sleep(Duration::from_secs(pause_seconds)).await;
            io::Result::Ok(Bytes::from("x"))
        };
        let body = BodyStream::new(stream::iter(0..3).then(chunk)).boxed();
        to_bytes(AbandonedBody::wrap(body, ClientEnd::ForeignServer(Rc::clone(socket)))).await.ok()
    }

    #[tokio::test]
    async fn stream_ends_only_if_it_is_silent_and_its_client_has_closed() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let client = TcpStream::connect(listener.local_addr()?).await?;
        let socket = Rc::new(listener.accept().await?.0);
        tokio::time::pause();
        assert_eq!(read(&socket, 3600).await, Some("xxx".into()));
        tokio::time::resume();
        drop(client);
        assert_eq!(timeout(Duration::from_secs(60), socket.peek(&mut [0])).await??, 0);
        tokio::time::pause();
        assert_eq!(read(&socket, 10).await, Some("xxx".into()));
        assert_eq!(read(&socket, 3600).await, None);
        Ok(())
    }
}
