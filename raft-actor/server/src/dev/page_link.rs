//! The link that opens the page of `dev`.

use std::fs::OpenOptions;
use std::io::{self, IsTerminal, Write};
use std::net::SocketAddr;
use std::path::Path;

use crate::access_rules::AccessRules;

/// Returns a link that opens the page of the node at `http`, with the token that it needs.
///
/// Output that goes to no terminal may be a log, which must get no token. The link then names a private file that leads to the page.
pub(super) fn page_link(access: &AccessRules, http: SocketAddr) -> String {
    let plain = format!("http://{http}");
    let (Some(token), Some(local)) = (&access.page_token, &access.local) else { return plain };
    let link = format!("{plain}/#token={token}");
    if io::stdout().is_terminal() {
        return link;
    }
    let path = local.directory().join(format!("page-{}.html", http.port()));
    match write_redirection(&path, &link) {
        Ok(()) => format!("file://{}", path.display()),
        Err(error) => {
            crate::log::warn!(
                "cannot write {}: {error}. raftctl page prints a link that opens the page",
                path.display()
            );
            plain
        }
    }
}

fn write_redirection(path: &Path, link: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.write(true).create(true).truncate(true).open(path)?;
    writeln!(file, r#"<!doctype html><meta http-equiv="refresh" content="0; url={link}">"#)
}
