//! A minimal client for the HTTP interface of `raft-kv`: HTTP/1.1 with persistent connections. It uses little processor
//! time, because the nodes need the processors.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use bytes::{Buf, BytesMut};
use futures_util::future::try_join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::key_sequence::KeySequence;
use super::options::ReadKind;
use super::target_system::Target;
use super::write_counter::Payload;

/// Maximum size of the head of a response. Actual ones are much shorter.
const HEAD_BYTES_MAX: usize = 16 * 1024;
const HEADERS_MAX: usize = 32;

/// A client of one node. Clones share its connections. There is one for each request in progress.
#[derive(Clone)]
pub(super) struct HttpClient {
    address: Rc<str>,
    idle: Rc<RefCell<Vec<Connection>>>,
    keys: KeySequence,
}

struct Connection {
    stream: TcpStream,
    buffer: BytesMut,
}

impl HttpClient {
    /// Returns a client for the node with this HTTP address.
    pub(super) fn new(address: &str) -> Self {
        Self { address: address.into(), idle: Rc::default(), keys: KeySequence::default() }
    }

    /// Sends a request and waits for its response. `line` is the request line without the version. Any status in
    /// `expected` counts as a success.
    pub(super) async fn request(&self, line: &str, body: &[u8], expected: &[u16]) -> Result<(), String> {
        self.send(line, "", body, expected).await
    }

    /// Like [`request`](Self::request), with the content type of JSON. It expects the status 200.
    pub(super) async fn send_json(&self, line: &str, body: &str) -> Result<(), String> {
        self.send(line, "Content-Type: application/json\r\n", body.as_bytes(), &[200]).await
    }

    /// `headers`: further ones, each with the end of its line.
    async fn send(&self, line: &str, headers: &str, body: &[u8], expected: &[u16]) -> Result<(), String> {
        let idle = self.idle.borrow_mut().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection::open(&self.address).await.map_err(|error| error.to_string())?,
        };
        let head =
            format!("{line} HTTP/1.1\r\nHost: {}\r\n{headers}Content-Length: {}\r\n\r\n", self.address, body.len());
        let mut request = head.into_bytes();
        request.extend_from_slice(body);
        let status = connection.exchange(&request).await.map_err(|error| error.to_string())?;
        // Keep the connection for the next request. After an error, this line is not reached: the connection is dropped
        // and thus closed.
        self.idle.borrow_mut().push(connection);
        if expected.contains(&status) { Ok(()) } else { Err(format!("HTTP status {status}")) }
    }
}

impl Target for HttpClient {
    async fn write(&self, data: Payload) -> Result<(), String> {
        self.request(&format!("PUT /kv/{}", self.keys.next()), &data.0, &[200]).await
    }

    /// Sends the writes at the same time, each over its own connection.
    async fn write_many(&self, data: Payload, writes: usize) -> Result<(), String> {
        try_join_all((0..writes).map(|_| self.write(data.clone()))).await.map(drop)
    }

    async fn read(&self, kind: ReadKind) -> Result<(), String> {
        let consistency = match kind {
            ReadKind::Linearizable => "linearizable",
            ReadKind::Lease => "lease",
            ReadKind::Stale => "stale",
        };
        // Accept 404 as well, because the key may not have been written yet.
        let line = format!("GET /kv/{}?consistency={consistency}", KeySequence::READ);
        self.request(&line, &[], &[200, 404]).await
    }
}

impl Connection {
    async fn open(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, buffer: BytesMut::with_capacity(1024) })
    }

    /// Sends a request, reads the whole response, and returns its status.
    async fn exchange(&mut self, request: &[u8]) -> io::Result<u16> {
        self.stream.write_all(request).await?;
        loop {
            if let Some(head) = ResponseHead::parse(&self.buffer)? {
                while self.buffer.len() < head.bytes + head.body_bytes {
                    self.fill_buffer().await?;
                }
                self.buffer.advance(head.bytes + head.body_bytes);
                return Ok(head.status);
            }
            self.fill_buffer().await?;
        }
    }

    async fn fill_buffer(&mut self) -> io::Result<()> {
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// The parts of an HTTP response's head that this client needs.
#[derive(Debug, PartialEq, Eq)]
struct ResponseHead {
    status: u16,
    bytes: usize,
    body_bytes: usize,
}

impl ResponseHead {
    /// Parses the head of a response. Returns `None` if a part of it has not arrived yet.
    fn parse(buffer: &[u8]) -> io::Result<Option<Self>> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        match response.parse(buffer).map_err(io::Error::other)? {
            httparse::Status::Partial if buffer.len() > HEAD_BYTES_MAX => Err(io::Error::other("an endless head")),
            httparse::Status::Partial => Ok(None),
            httparse::Status::Complete(bytes) => {
                let is_length = |header: &&httparse::Header<'_>| header.name.eq_ignore_ascii_case("content-length");
                let length = response.headers.iter().find(is_length);
                let length = length.and_then(|header| str::from_utf8(header.value).ok()?.trim().parse().ok());
                let body_bytes = length.ok_or_else(|| io::Error::other("an answer without its length"))?;
                Ok(Some(Self { status: response.code.unwrap_or_default(), bytes, body_bytes }))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_read_up_to_content_length() {
        let answer = b"HTTP/1.1 200 OK\r\ncontent-length: 3\r\nx: y\r\n\r\n";
        for end in 0..answer.len() {
            assert_eq!(ResponseHead::parse(&answer[..end]).expect("a part of an answer"), None, "{end}");
        }
        let head = ResponseHead::parse(answer).expect("it is complete");
        assert_eq!(head, Some(ResponseHead { status: 200, bytes: answer.len(), body_bytes: 3 }));
    }

    #[test]
    fn invalid_or_lengthless_response_is_refused() {
        assert!(ResponseHead::parse(b"SSH-2.0\r\n\r\n").is_err());
        assert!(ResponseHead::parse(b"HTTP/1.1 200 OK\r\n\r\n").is_err());
        let endless = [b"HTTP/1.1 200 OK\r\nx: ".as_slice(), &[b'a'; HEAD_BYTES_MAX]].concat();
        assert!(ResponseHead::parse(&endless).is_err());
    }

    #[tokio::test]
    async fn connection_is_reused_and_failures_are_errors() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let client = HttpClient::new(&listener.local_addr().expect("it is bound").to_string());
        let serve = async {
            let (mut stream, _) = listener.accept().await.expect("one connection");
            for status in ["200 OK", "503 No"] {
                let mut request = BytesMut::new();
                while !request.ends_with(b"\r\n\r\nabc") {
                    stream.read_buf(&mut request).await.expect("a request");
                }
                let answer = format!("HTTP/1.1 {status}\r\ncontent-length: 2\r\n\r\n{{}}");
                stream.write_all(answer.as_bytes()).await.expect("it is taken");
            }
        };
        let ask = async {
            let data = Payload(bytes::Bytes::from_static(b"abc"));
            (client.write(data.clone()).await, client.write(data).await)
        };
        let ((), (first, second)) = tokio::join!(serve, ask);
        assert_eq!((first, second), (Ok(()), Err("HTTP status 503".to_owned())));
    }
}
