//! Ends the streams of events when the process is asked to stop.
//!
//! An application may stop its HTTP server before its node. That server waits 30 seconds for an open stream, and the stream waits for
//! the node, so a supervisor would kill the leader before its hand-over. actix-web does not tell a route that its server stops.

use std::future::pending;

/// Marks a request to an HTTP server that may stop before the node.
pub(super) struct EndsAtSignal;

/// Returns shortly after SIGTERM or Ctrl-C, if the program handles these signals.
#[cfg(target_os = "linux")]
pub(super) async fn after_stop_signal() {
    use actix_web::rt::signal::unix::{SignalKind, signal};

    /// If the application stops its node first, the stream shows the hand-over in this time.
    const GRACE: std::time::Duration = std::time::Duration::from_secs(2);

    // The first handler of a signal keeps it from ending the process. So listen only to those that have one, which only Linux tells.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let handled = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigCgt:")?.trim(), 16).ok());
    let arrival = async |kind: SignalKind| {
        let is_handled = handled.is_some_and(|mask| mask & (1 << (kind.as_raw_value() - 1)) != 0);
        match is_handled.then(|| signal(kind)) {
            Some(Ok(mut signals)) => signals.recv().await,
            Some(Err(_)) | None => pending().await,
        }
    };
    tokio::select! {
        biased;
        _ = arrival(SignalKind::terminate()) => {}
        _ = arrival(SignalKind::interrupt()) => {}
    }
    tokio::time::sleep(GRACE).await;
}

#[cfg(not(target_os = "linux"))]
pub(super) async fn after_stop_signal() {
    pending().await
}
