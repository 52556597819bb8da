//! The signals that stop the process, or let it read its files again.

use std::io;

/// What a signal asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Request {
    /// SIGTERM or Ctrl-C.
    Stop,
    /// SIGHUP.
    Reload,
}

/// Keeps the signals that arrive from its creation on. Create it first: as process 1 of a container, a program loses
/// those for which it has no handler.
pub struct Signals {
    /// SIGINT, SIGTERM and SIGHUP.
    #[cfg(unix)]
    streams: [tokio::signal::unix::Signal; 3],
    /// Whether the process has a terminal, and ends with it.
    #[cfg(unix)]
    stops_with_terminal: bool,
}

#[cfg(unix)]
impl Signals {
    /// Takes over the signals. Call it within a tokio runtime.
    pub fn new() -> io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        let streams =
            [signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?];
        Ok(Self { streams, stops_with_terminal: false })
    }

    /// Lets the SIGHUP of a terminal that is closed stop the process, so that it does not stay behind with its ports.
    pub fn stopping_with_terminal(self) -> Self {
        Self { stops_with_terminal: has_terminal(), ..self }
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) -> Request {
        let [interrupt, terminate, hangup] = &mut self.streams;
        tokio::select! {
            _ = interrupt.recv() => Request::Stop,
            _ = terminate.recv() => Request::Stop,
            _ = hangup.recv() => if self.stops_with_terminal && !has_terminal() {
                Request::Stop
            } else {
                Request::Reload
            },
        }
    }
}

/// Returns whether the process uses a terminal that is still open. With `nohup`, it uses none.
#[cfg(unix)]
fn has_terminal() -> bool {
    use io::IsTerminal;
    io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal()
}

#[cfg(not(unix))]
impl Signals {
    /// Takes over the signals. Call it within a tokio runtime.
    pub fn new() -> io::Result<Self> {
        Ok(Self {})
    }

    /// Does nothing on this system.
    pub fn stopping_with_terminal(self) -> Self {
        self
    }

    /// Waits for the next signal.
    pub(crate) async fn next(&mut self) -> Request {
        let _ = tokio::signal::ctrl_c().await;
        Request::Stop
    }
}

impl Signals {
    /// Waits until the process is asked to stop.
    pub async fn stop(&mut self) {
        while self.next().await != Request::Stop {}
    }
}
