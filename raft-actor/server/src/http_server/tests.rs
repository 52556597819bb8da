//! Tests the deadlines for readers and for idle connections with a real socket, and with a stream in memory.

use std::future::ready;
use std::io::{ErrorKind, Read, Write};
use std::sync::{Arc, Mutex};

use actix_web::middleware::from_fn;
use actix_web::rt::net::TcpStream;
use actix_web::web::{self, Bytes};
use actix_web::{App, HttpResponse};
use futures_util::{FutureExt, StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::sync::Semaphore;

use super::*;
use crate::http::middleware::check_request;

fn patient() -> IdleConnections {
    IdleConnections::new(Duration::from_secs(3600))
}

#[actix_rt::test]
async fn stalled_reader_is_reset_and_its_answer_is_dropped() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut client = std::net::TcpStream::connect(listener.local_addr().expect("an address")).expect("it listens");
    client.write_all(b"GET /endless HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("a socket");
    let stalled = StalledReaders::cut_off_after(Duration::from_millis(60));
    let memory = Arc::new(Semaphore::new(1));
    let held = Arc::new(Mutex::new(memory.clone().try_acquire_owned().ok()));
    let endless = move || {
        let held = held.lock().expect("no panic").take();
        let chunk = move |()| held.as_ref().map(|_| Bytes::from(vec![7; 1 << 20])).ok_or("asked twice");
        ready(HttpResponse::Ok().streaming(stream::repeat(()).map(chunk)))
    };
    let app = move || App::new().wrap(from_fn(check_request)).default_service(web::to(endless.clone()));
    let server = http_server(ServerSetup::new(listener, stalled.clone(), patient()), app).expect("a server");
    let handle = server.handle();
    actix_rt::spawn(server);

    drop(memory.acquire().await);
    handle.stop(true).await;
    assert_eq!(stalled.cut_off(), 1);
    assert_eq!(client.read_to_end(&mut Vec::new()).map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
}

#[actix_rt::test]
async fn each_byte_that_is_read_begins_the_wait_again() {
    let stalled = StalledReaders::cut_off_after(Duration::from_millis(6));
    let (stream, mut reader) = duplex(1);
    let mut connection = Connection::new(stream, &stalled, &patient());
    for _ in 0..20 {
        connection.write_u8(7).await.expect("there is room");
        // Each round lets at most two timers expire, however long it takes. All rounds together exceed the limit.
        for _ in 0..2 {
            assert!(connection.write_u8(7).now_or_never().is_none());
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        reader.read_u8().await.expect("a byte");
    }
    assert_eq!(stalled.cut_off(), 0);
    assert_eq!(connection.write_u16(7).await.map_err(|error| error.kind()), Err(ErrorKind::TimedOut));
    assert_eq!(stalled.cut_off(), 1);
}

#[actix_rt::test]
async fn no_request_is_read_while_an_answer_waits() {
    let (stream, mut client) = duplex(1);
    let mut connection = Connection::new(stream, &StalledReaders::default(), &patient());
    client.write_u8(1).await.expect("there is room");
    connection.write_u8(7).await.expect("there is room");
    assert!(connection.write_u8(7).now_or_never().is_none());
    assert!(connection.state().is_blocked() && connection.read_u8().now_or_never().is_none());
    client.read_u8().await.expect("a byte");
    connection.write_u8(7).await.and(connection.flush().await).expect("there is room");
    assert_eq!(connection.read_u8().await.ok(), Some(1));
}

#[actix_rt::test]
async fn connection_is_closed_when_idle_but_not_during_a_silent_request() {
    const TIMEOUT: Duration = Duration::from_millis(10);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut client = std::net::TcpStream::connect(listener.local_addr().expect("an address")).expect("it listens");
    client.write_all(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n\r\nbe").expect("a socket");
    let rest = Arc::new(client.try_clone().expect("a socket"));
    // The handler plays a client that pauses in its body. An early end of the stream would cut the body short.
    let echo = move |body: web::Payload| {
        let rest = Arc::clone(&rest);
        async move {
            for _ in 0..5 {
                tokio::time::sleep(TIMEOUT * 2).await;
            }
            (&*rest).write_all(b"ll")?;
            body.to_bytes().await
        }
    };
    let app = move || App::new().wrap(from_fn(check_request)).default_service(web::to(echo.clone()));
    let server = http_server(ServerSetup::new(listener, StalledReaders::default(), IdleConnections::new(TIMEOUT)), app);
    let server = server.expect("a server");
    let handle = server.handle();
    actix_rt::spawn(server);

    client.set_read_timeout(Some(Duration::from_secs(60))).expect("a socket");
    let answer = tokio::task::spawn_blocking(move || io::read_to_string(client)).await.expect("no panic");
    let answer = answer.expect("the server closes the connection in order");
    assert!(answer.starts_with("HTTP/1.1 200") && answer.ends_with("bell") && !answer.contains("close"), "{answer}");
    handle.stop(true).await;
}

#[actix_rt::test]
async fn handler_sees_the_address_of_its_port() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let show = async |http: actix_web::HttpRequest| {
        let config = http.app_config();
        format!("{} {} {}", config.secure(), config.host(), config.local_addr())
    };
    let app = move || App::new().default_service(web::to(show));
    let server = http_server(ServerSetup::new(listener, StalledReaders::default(), patient()), app).expect("a server");
    let handle = server.handle();
    actix_rt::spawn(server);

    let mut client = TcpStream::connect(address).await.expect("it listens");
    client.write_all(b"GET / HTTP/1.1\r\nHost: other\r\nConnection: close\r\n\r\n").await.expect("a socket");
    let answer = read_through(&mut client, None).await;
    assert!(answer.ends_with(&format!("false {address} {address}")), "{answer}");
    assert!(app_config::of_port(true, address).secure());
    handle.stop(true).await;
}

/// Reads until the text ends with `end`, or until the server closes the connection.
async fn read_through(client: &mut (impl AsyncReadExt + Unpin), end: Option<&str>) -> String {
    let mut bytes = Vec::new();
    while end.is_none_or(|end| !bytes.ends_with(end.as_bytes())) {
        if client.read_buf(&mut bytes).await.expect("the server closes the connection in order") == 0 {
            break;
        }
    }
    String::from_utf8(bytes).expect("text")
}

/// The server would end all connections after its timeout. So each step needs a connection that is still open after the step before.
#[actix_rt::test]
async fn stop_closes_each_connection_as_soon_as_it_has_no_request() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let started = Arc::new(Semaphore::new(0));
    let of_handler = Arc::clone(&started);
    let echo = move |body: web::Payload| {
        of_handler.add_permits(1);
        async move { body.to_bytes().await }
    };
    let stream = async |body: web::Payload| HttpResponse::Ok().streaming(body);
    let app = move || {
        let routes = App::new().route("/stream", web::post().to(stream)).default_service(web::to(echo.clone()));
        routes.wrap(from_fn(check_request))
    };
    let server = http_server(ServerSetup::new(listener, StalledReaders::default(), patient()), app).expect("a server");
    let handle = server.handle();
    actix_rt::spawn(server);
    let send = async |path: &str, body: &str| {
        let mut client = TcpStream::connect(address).await.expect("it listens");
        let request = format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n{body}");
        client.write_all(request.as_bytes()).await.expect("a socket");
        client
    };
    let mut idle = send("/", "4\r\nidle\r\n0\r\n\r\n").await;
    read_through(&mut idle, Some("idle")).await;
    let mut streaming = send("/stream", "2\r\nbe\r\n").await;
    read_through(&mut streaming, Some("be\r\n")).await;
    let mut waiting = send("/", "2\r\nbe\r\n").await;
    drop(started.acquire_many(2).await);

    let stopped = handle.stop(true);
    assert_eq!(read_through(&mut idle, None).await, "");
    streaming.write_all(b"2\r\nll\r\n0\r\n\r\n").await.expect("a socket");
    assert_eq!(read_through(&mut streaming, None).await, "2\r\nll\r\n0\r\n\r\n");
    waiting.write_all(b"2\r\nll\r\n0\r\n\r\n").await.expect("a socket");
    let answer = read_through(&mut waiting, None).await;
    assert!(answer.contains("connection: close") && answer.ends_with("bell"), "{answer}");
    stopped.await;
}
