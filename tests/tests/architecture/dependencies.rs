//! What the product may assume of the libraries that it depends on.

use crate::assert_none;
use crate::source::{files, find_forbidden_words, read};

/// The hidden items of the actix crates whose names no documented item shares.
const HIDDEN_IN_ACTIX: [&str; 12] = [
    "__priv_test_new",
    "ActixStream",
    "actfuture",
    "actstream",
    "FromStream",
    "get_header",
    "ServerServiceFactory",
    "System::set_current",
    "update_with_reindex",
    "write_date_header",
    "actix::__private",
    // The method of `ServerBuilder` is documented, and takes no argument. That of `HttpServiceBuilder` takes a closure.
    ".graceful_shutdown_signal(",
];

/// Hidden items are exempt from semantic versioning, so a minor release could keep every program from compiling.
#[test]
fn product_uses_no_hidden_item_of_actix() {
    let folders = ["raft-actor", "raft-transport", "raft-examples"];
    let mut found =
        Vec::from_iter(folders.into_iter().flat_map(|folder| find_forbidden_words(folder, &HIDDEN_IN_ACTIX)));
    found.retain(|place| !place.contains(".graceful_shutdown_signal()"));
    // That file says why, and compiles without the item.
    found.retain(|place| !place.starts_with("raft-actor/server/src/http_server/app_config.rs"));
    assert_none(found, "use a documented item");
}

/// Without `--locked`, Cargo ignores the lock file, and builds with versions that no test has run.
#[test]
fn manual_installs_the_locked_versions() {
    let pages = files("docs", ".md").into_iter().chain(files("raft-actor", "README.md")).map(|page| page.path);
    let mut found = Vec::new();
    for path in pages.chain(["README.md".to_owned()]) {
        if read(&path).split("cargo install ").skip(1).any(|arguments| !arguments.starts_with("--locked")) {
            found.push(path);
        }
    }
    assert_none(found, "write `cargo install --locked`");
}

/// The macros of `tracing` pass line breaks and escape sequences on, and so do most subscribers.
#[test]
fn libraries_log_users_text_on_one_line() {
    let folders = [
        "raft-actor/src",
        "raft-actor/entities/src",
        "raft-actor/server/src",
        "raft-actor/sqlite/src",
        "raft-transport/src",
    ];
    let macros = ["tracing::trace!", "tracing::debug!", "tracing::info!", "tracing::warn!", "tracing::error!"];
    let mut found = Vec::from_iter(folders.into_iter().flat_map(|folder| find_forbidden_words(folder, &macros)));
    found.retain(|place| !place.contains("BACKTRACE_TARGET") && !place.contains("output/log_crate.rs"));
    assert_none(found, "use the macro with this name in `crate::log`");
}
