//! Loads changed certificates, and warns before one expires.

use std::convert::Infallible;
use std::path::Path;
use std::time::{Duration, SystemTime};

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::validity::Validity;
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

/// A certificate in use, whose files may change.
pub(super) trait Renewable: Clone + Send + 'static {
    /// Loads the files again, and returns whether they have changed.
    fn reload_files(&self) -> Result<bool, TlsError>;

    /// Returns the file and the dates of the certificate.
    fn certificate(&self) -> (&Path, Validity);

    /// Returns the file of its CA, if that is known, and when the CA expires.
    fn ca(&self) -> Option<(&Path, SystemTime)>;
}

impl Renewable for Tls {
    fn reload_files(&self) -> Result<bool, TlsError> {
        self.reload()
    }

    fn certificate(&self) -> (&Path, Validity) {
        (self.shared.source.certificate_path(), self.loaded().validity)
    }

    fn ca(&self) -> Option<(&Path, SystemTime)> {
        Some((self.shared.source.ca_path(), self.ca_expires_at()))
    }
}

impl Tls {
    /// Keeps the certificate up to date, as long as the returned future is polled.
    pub(crate) async fn reload_certificates_forever(self) -> Infallible {
        keep_current(self).await
    }
}

/// Loads changed files, and logs what the operator has to know.
pub(super) async fn keep_current(holder: impl Renewable) -> Infallible {
    let mut watch = CertificateWarningThrottle::default();
    let mut ca_watch = CertificateWarningThrottle::default();
    let (file, validity) = holder.certificate();
    if validity.begins_at > SystemTime::now() {
        crate::log::warn!(
            "the certificate in {} is not valid yet, so others refuse it. Check the clocks",
            file.display()
        );
    }
    loop {
        let (file, Validity { expires_at, .. }) = holder.certificate();
        let now = SystemTime::now();
        let file = file.display().to_string();
        if watch.should_warn_of_expiry(expires_at, now) {
            crate::log::warn!(
                "the certificate in {file} {}. Replace the file and that of its key. They are loaded within a minute, \
                 without a restart",
                describe_expiry(expires_at, now)
            );
        }
        if let Some((file, expires_at)) = holder.ca()
            && ca_watch.should_warn_of_expiry(expires_at, now)
        {
            let file = file.display();
            let end = describe_expiry(expires_at, now);
            crate::log::warn!(
                "the CA in {file} {end}. Change to a new one: docs/operate/SECURITY.md#replacing-certificates"
            );
        }
        sleep(CHECK_EVERY).await;
        let of_files = holder.clone();
        // Reading a file can take long, for example from a network drive.
        let Ok(checked) = spawn_blocking(move || of_files.reload_files()).await else { continue };
        match (watch.is_warning_due(&checked), checked) {
            (true, Err(error)) => {
                crate::log::warn!("the new certificate is not used, and the old one stays in use: {error}")
            }
            (_, Ok(true)) => crate::log::info!("new connections use the new certificate files, {file} among them"),
            (false, Err(_)) | (_, Ok(false)) => {}
        }
    }
}

fn describe_expiry(expires_at: SystemTime, now: SystemTime) -> String {
    match expires_at.duration_since(now).map(|left| left.as_secs() / 3600) {
        Ok(hours @ ..48) => format!("expires in {hours} hours"),
        Ok(hours) => format!("expires in {} days", hours / 24),
        Err(_) => "has expired, and others refuse it".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_warning_is_daily_for_last_two_weeks() {
        let mut watch = CertificateWarningThrottle::default();
        let end = SystemTime::UNIX_EPOCH + 100 * WARN_BEFORE;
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
