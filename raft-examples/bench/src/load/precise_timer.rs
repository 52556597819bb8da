//! Wakes a task at a given time, more precisely than the runtime's timers, which count in milliseconds.

use std::io;
use std::time::{Duration, Instant};

use tokio::task::yield_now;

/// For shorter waits than this, setting a timer would take too long. The task lets other tasks run, and checks the time
/// again.
const SHORT: Duration = Duration::from_micros(5);

/// Wakes a task at a given time. The task can use it again and again.
#[derive(Debug)]
pub(super) struct PreciseTimer {
    #[cfg(target_os = "linux")]
    /// A timer of the kernel (timerfd). The type is that of a pipe, because tokio can wait until a pipe is readable.
    /// The timer becomes readable when it expires.
    timer: tokio::net::unix::pipe::Receiver,
}

impl PreciseTimer {
    /// Creates the alarm. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// If the system has no timer left.
    pub(super) fn new() -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        {
            use rustix::time::{TimerfdClockId, TimerfdFlags, timerfd_create};
            let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
            let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
            Ok(Self { timer: tokio::net::unix::pipe::Receiver::from_owned_fd_unchecked(timer)? })
        }
        #[cfg(not(target_os = "linux"))]
        Ok(Self {})
    }

    /// Waits until `time`, and returns the time when it ended.
    ///
    /// # Errors
    /// If the system refuses to set the timer.
    pub(super) async fn sleep_until(&self, time: Instant) -> io::Result<Instant> {
        loop {
            let now = Instant::now();
            let left = time.saturating_duration_since(now);
            match left {
                Duration::ZERO => return Ok(now),
                left if left < SHORT => yield_now().await,
                left => self.sleep(left).await?,
            }
        }
    }

    #[cfg(target_os = "linux")]
    async fn sleep(&self, left: Duration) -> io::Result<()> {
        use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_settime};
        let never = Timespec { tv_sec: 0, tv_nsec: 0 };
        let once =
            Timespec { tv_sec: left.as_secs().try_into().unwrap_or(i64::MAX), tv_nsec: left.subsec_nanos().into() };
        let spec = Itimerspec { it_interval: never, it_value: once };
        timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &spec)?;
        self.timer.readable().await?;
        let mut expirations = [0; 8];
        match self.timer.try_read(&mut expirations) {
            // There is nothing to read, because an earlier alarm caused this wake-up. The caller checks the time again.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            read => read.map(drop),
        }
    }

    #[cfg(not(target_os = "linux"))]
    async fn sleep(&self, left: Duration) -> io::Result<()> {
        tokio::time::sleep(left).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn alarm_never_fires_early_and_can_be_reset() {
        let alarm = PreciseTimer::new().expect("one alarm");
        for wait_us in [1, 100, 3_000, 100] {
            let time = Instant::now() + Duration::from_micros(wait_us);
            assert!(alarm.sleep_until(time).await.expect("it rings") >= time);
        }
    }
}
