//! Loads changed certificates, and warns before one expires.

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{Tls, TlsError};

/// Time between two checks of the files.
const CHECK_EVERY: Duration = Duration::from_secs(30);
/// Number of checks after which a warning is repeated: once a day.
const REPEAT_AFTER: u32 = 24 * 120;
/// How long before a certificate expires the warnings begin.
const WARN_BEFORE: Duration = Duration::from_secs(14 * 24 * 3600);

/// Decides when to warn about unusable certificate files and about a certificate that expires.
#[derive(Debug, Default)]
struct CertificateWarningThrottle {
    /// The problem with the new files, and the number of checks in a row that have found it.
    trouble: Option<(String, u32)>,
    /// Number of checks since the last warning that the certificate expires.
    quiet: Option<u32>,
}

impl CertificateWarningThrottle {
    /// Returns whether to warn that the new files cannot be used. Only the second failed check warns, because the first
    /// one may have run while the files were being replaced.
    fn is_warning_due(&mut self, checked: &Result<bool, TlsError>) -> bool {
        let Err(error) = checked else {
            self.trouble = None;
            return false;
        };
        let text = error.to_string();
        let before = self.trouble.take().filter(|(before, _)| *before == text).map_or(0, |(_, checks)| checks);
        let checks = if before > REPEAT_AFTER { 2 } else { before + 1 };
        self.trouble = Some((text, checks));
        checks == 2
    }

    /// Returns whether to warn that the certificate expires.
    fn should_warn_of_expiry(&mut self, expires_at: SystemTime, now: SystemTime) -> bool {
        if expires_at > now + WARN_BEFORE {
            self.quiet = None;
            return false;
        }
        let is_due = self.quiet.is_none_or(|checks| checks >= REPEAT_AFTER);
        self.quiet = Some(if is_due { 1 } else { self.quiet.unwrap_or(0) + 1 });
        is_due
    }
}

impl Tls {
    /// Keeps the certificate up to date, as long as the returned future is polled.
    pub(crate) async fn reload_certificates_forever(self) -> Infallible {
        let mut watch = CertificateWarningThrottle::default();
        loop {
            let (expires_at, now) = (self.expires_at(), SystemTime::now());
            if watch.should_warn_of_expiry(expires_at, now) {
                self.warn_of_expiry(expires_at.duration_since(now).ok());
            }
            sleep(CHECK_EVERY).await;
            let of_files = self.clone();
            // Reading a file can take long, for example from a network drive.
            let Ok(checked) = spawn_blocking(move || of_files.reload()).await else { continue };
            if watch.is_warning_due(&checked)
                && let Err(error) = &checked
            {
                tracing::warn!("the new certificate is not used, and the old one stays in use: {error}");
            }
            if let Ok(true) = checked {
                tracing::info!(
                    "new connections use the new certificate in {}",
                    self.shared.files.certificate.display()
                );
            }
        }
    }

    fn warn_of_expiry(&self, left: Option<Duration>) {
        let file = self.shared.files.certificate.display();
        let advice = "Replace the file and that of its key. They are loaded within a minute, without a restart";
        match left.map(|left| left.as_secs() / (24 * 3600)) {
            Some(days) => tracing::warn!("the certificate in {file} expires in {days} days. {advice}"),
            None => tracing::warn!("the certificate in {file} has expired, and other nodes refuse it. {advice}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_warning_is_daily_for_last_two_weeks() {
        let (mut watch, end) = (CertificateWarningThrottle::default(), SystemTime::UNIX_EPOCH + 100 * WARN_BEFORE);
        let mut warnings = |from: u32, to: u32| {
            (from..to)
                .filter(|check| {
                    watch.should_warn_of_expiry(end, SystemTime::UNIX_EPOCH + 98 * WARN_BEFORE + *check * CHECK_EVERY)
                })
                .count()
        };
        let a_day = REPEAT_AFTER;
        assert_eq!(warnings(0, 14 * a_day), 0);
        assert_eq!(warnings(14 * a_day, 14 * a_day + 1), 1);
        assert_eq!(warnings(14 * a_day + 1, 30 * a_day), 15, "also when it has expired");
    }

    #[test]
    fn persistently_unusable_files_cause_warning() {
        let mut watch = CertificateWarningThrottle::default();
        let mut warns = |error: Option<&'static str>| {
            watch.is_warning_due(
                &error.map_or(Ok(false), |wanted| Err(TlsError::Malformed { path: "f".into(), wanted })),
            )
        };
        assert!(!warns(Some("key")), "perhaps the key is just being written");
        assert!(!warns(None));
        assert!(!warns(Some("key")));
        assert!(warns(Some("key")));
        assert!(!warns(Some("certificate")), "another problem");
        assert!(warns(Some("certificate")));
        assert_eq!((0..2 * REPEAT_AFTER).filter(|_| warns(Some("certificate"))).count(), 2);
    }
}
