//! Builds what `HttpRequest::app_config` returns. `url_for` takes its scheme from there.
//!
//! This is the only place that uses a hidden item of actix. Only recent versions of actix-web have `AppConfig::new`, and programs may
//! be locked to an earlier one. There, `AppConfig::default` has placeholders for all three values.

use std::net::SocketAddr;

use actix_web::dev::AppConfig;

#[allow(deprecated, reason = "earlier versions of actix-web lack the successor")]
pub(super) fn of_port(is_secure: bool, address: SocketAddr) -> AppConfig {
    AppConfig::__priv_test_new(is_secure, address.to_string(), address)
}

/// Keeps this crate compiling if actix-web renames or removes its constructor, which is exempt from semantic versioning. Rust prefers
/// a type's own function to that of a trait. An upper limit on the version would instead clash with the manifests of programs.
#[allow(dead_code, reason = "the present actix-web has the constructor")]
trait MissingConstructor {
    fn __priv_test_new(_is_secure: bool, _host: String, _address: SocketAddr) -> AppConfig {
        crate::log::warn!(
            "raft-actor-server does not know this version of actix-web, so app_config() has placeholders, and url_for takes HTTPS for \
             HTTP. Upgrade raft-actor-server, or use actix-web 4.18"
        );
        AppConfig::default()
    }
}

impl MissingConstructor for AppConfig {}
