//! The errors of `raftctl`, which ends with an exit code other than 0.

use std::io;
use std::path::{Path, PathBuf};

use raft_actor::backup::BackupError;
use raft_actor::internal::ErrorCode;

use super::user_text::printable;

/// The reason why a command failed. The text says what to do.
#[derive(Debug, thiserror::Error)]
#[cfg_attr(not(feature = "tls"), allow(dead_code, reason = "only a build with TLS has some failures"))]
pub(crate) enum Failure {
    /// The address of the node is not valid.
    #[error(
        "{url:?} is not the address of a node; expected http://HOST:PORT, as in --node http://127.0.0.1:8101, and a path only if the routes have a scope, as in /admin"
    )]
    BadNode {
        /// The invalid address that the user gave.
        url: String,
    },
    /// The node does not answer.
    #[error(
        "{url} does not answer: {source}. Check that the node runs and that --node is where it serves HTTP (--http of \
         the node), or ask another node of the cluster"
    )]
    Unreachable {
        /// The address of the node.
        url: String,
        /// The error of the HTTP client.
        source: Box<ureq::Error>,
    },
    /// A request through the proxy of the environment got no answer.
    #[error(
        "{url} does not answer through the proxy that HTTP_PROXY, HTTPS_PROXY or ALL_PROXY names: {source}. Check that the proxy and \
         the node run, or add the node's host to NO_PROXY"
    )]
    UnreachableThroughProxy {
        /// The address of the node.
        url: String,
        /// The error of the HTTP client.
        source: Box<ureq::Error>,
    },
    /// The connection broke during an upload to a node that had just answered.
    #[error(
        "the upload to {url} broke off: {source}. If a proxy stands before the node, raise its limits on the size and the time of a \
         request, or use the node's own HTTP port. Otherwise look into the log of the node"
    )]
    UploadBroke {
        /// The address of the node.
        url: String,
        /// The error of the HTTP client.
        source: Box<ureq::Error>,
    },
    /// The node runs, but only one side speaks TLS, or one refuses the certificate of the other.
    #[error("{url} does not answer the request: {reason}")]
    Tls {
        /// The address of the node.
        url: String,
        /// The cause, and what to do.
        reason: String,
    },
    /// A credential would cross a network in clear text.
    #[error(
        "the credential would travel to {host} in clear text, so nothing was sent. Use TLS, with https://, --ca FILE or \
         --secret FILE. On a network that you trust, add --insecure"
    )]
    Unencrypted {
        /// The host of the node.
        host: String,
    },
    /// The proxy for the page cannot listen.
    #[error("cannot serve the page on 127.0.0.1: {0}")]
    PageProxy(io::Error),
    /// A client's certificate would have no role, and so all rights on the Raft port.
    #[cfg(feature = "tls")]
    #[error("say what this client may do, with --role read, backup, write or administer")]
    NoRole,
    /// The file of `--secret`, `--ca`, `--cert` or `--key` cannot be used.
    #[cfg(feature = "tls")]
    #[error(transparent)]
    TlsFile(raft_transport::tls::TlsError),
    /// Something else than a node answers at this address.
    #[error("{}", describe_other_server(url, *status, text))]
    NoNode {
        /// The address at which something other than a node answered.
        url: String,
        /// The HTTP status.
        status: u16,
        /// The body of the HTTP response.
        text: String,
    },
    /// The node refused the request. Its text says what to do.
    #[error("{detail}{}", refusal_advice(error))]
    Refused {
        /// The code of the node's error.
        error: String,
        /// The text of the node's error.
        detail: String,
    },
    /// The node knows no members, because it does not belong to a cluster yet. Adding a node there would create a new
    /// cluster.
    #[error(
        "{0} belongs to no cluster yet, so it cannot add a node to one: ask a member, with --node http://HOST:PORT"
    )]
    KnowsNobody(String),
    /// The node to remove is not a member.
    #[error("node {id} is no member of the cluster, so there is nothing to remove; raftctl members shows the members")]
    NoMember {
        /// The id of the node that was to be removed.
        id: u64,
    },
    /// Another member already has this address.
    #[error(
        "node {other} has the address {address} already; give the one where node {id} listens (its --listen), or, if node \
         {other} is gone for good, remove it first: {remove}"
    )]
    AddressInUse {
        /// The node that was to be added.
        id: u64,
        /// The member that has this address.
        other: u64,
        /// The address that both nodes would have.
        address: String,
        /// The command that removes the other member.
        remove: String,
    },
    /// A voter has got a new address, but the leader hears nothing from it there.
    #[error(
        "the new address of node {id} is recorded, but the leader hears nothing from that voter. Start it there. If its \
         disk was replaced, start it with --join HOST:PORT and an empty --data-dir, and run this again"
    )]
    MovedMemberIsSilent {
        /// The id of the voter that the leader does not hear from.
        id: u64,
    },
    /// The node to add is already a member, but the leader hears nothing from it. Adding it again does not help.
    #[error(
        "node {id} was a member already, so nothing was changed; but the leader hears nothing from it. Start it if it \
         does not run. If its disk was replaced, start it with --join HOST:PORT and an empty --data-dir, and run this \
         again"
    )]
    MemberIsSilent {
        /// The id of the member that the leader does not hear from.
        id: u64,
    },
    /// The node is being added, but has no vote yet.
    #[error(
        "{detail}. Its address is where other machines reach its --listen port: not its HTTP port, and not 0.0.0.0. To \
         wait on, run the same \
         command again (--timeout gives it longer); to call it off: {remove}"
    )]
    NotAddedYet {
        /// The command that removes the node again.
        remove: String,
        /// The error message with which the cluster reported that the membership change timed out.
        detail: String,
    },
    /// A cluster needs at least one voter.
    #[error(
        "node {id} is the last voter: add another voter before it is removed, or stop the node if the cluster is to end"
    )]
    LastVoter {
        /// The id of the last voter, which cannot be removed.
        id: u64,
    },
    /// The stream of events has ended.
    #[error(
        "{url} ended the stream of events: the node stopped, the connection broke, or the token was revoked; run this again, or watch another node"
    )]
    StreamEnded {
        /// The address of the node.
        url: String,
    },
    /// The file for the recorded events cannot be written.
    #[error("cannot write {path}: {source}{}", file_advice(source))]
    Recording {
        /// Path of the file for the recorded events.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// There is no CA that could issue a certificate.
    #[error("cannot read the key of the CA, {path}: {source}{}", ca_advice(source))]
    NoCa {
        /// Path of the CA's private key, which cannot be read.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A new certificate cannot be written.
    #[error("cannot create {path}: {source}{}", certificate_advice(path, source))]
    CertificateFile {
        /// Path of the certificate or key file that cannot be created.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// A new certificate does not belong to its CA.
    #[cfg(feature = "tls")]
    #[error(
        "{0}. If another tool has created the CA, create the certificates with that tool, too; docs/operate/SECURITY.md says how"
    )]
    Certificate(raft_transport::tls::TlsError),
    /// The directory for a new certificate has the CAs of something else than the secret.
    #[error("{path} does not have the CAs of this secret; choose another directory for the new files")]
    OtherCas {
        /// Path of the file with the CAs.
        path: PathBuf,
    },
    /// This program was built without TLS.
    #[error("this program was built without TLS; install it with --features tls")]
    #[cfg(not(feature = "tls"))]
    NoTls,
    /// A backup cannot be written, read or restored. The text says what to do.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A backup from a node or a pipe cannot be kept in the directory for temporary files.
    #[error(
        "cannot keep a copy of the backup in {path}: {source}. Set $TMPDIR to a writable directory with enough space"
    )]
    TemporaryCopy {
        /// The directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// `raftctl backup` was asked to keep several backups on standard output.
    #[error("--keep needs a directory, and - is standard output; name a directory, or leave out --keep")]
    KeepWithoutDirectory,
    /// A file or a pipe that should contain a backup has no bytes.
    #[error("{path} is empty, so it is no backup; check the command that should have filled it")]
    EmptyBackup {
        /// Path of the file or pipe, or "standard input".
        path: PathBuf,
    },
    /// The node that is to be restored was no member, and has no address.
    #[error(
        "the backup has no address for node {id}, because its members are {members}. Restore one of them with --id, or \
         say where node {id} will listen for other nodes with --address HOST:PORT"
    )]
    NotInBackup {
        /// The id of the node that was to be restored.
        id: u64,
        /// The ids of the members in the backup, as text.
        members: String,
    },
    /// The connection broke before the backup was complete.
    #[error(
        "the backup from {url} broke off: {source}. Nothing is left of it; run this again, and look into the log of the \
         node if it happens again"
    )]
    BackupBroke {
        /// The address of the node.
        url: String,
        /// The error of the connection.
        source: io::Error,
    },
    /// The access token cannot be read, or is not a valid token.
    #[error("cannot take the token from {place}: {reason}")]
    BadToken {
        /// The file or the environment variable that should contain the token.
        place: String,
        /// Why the token cannot be used.
        reason: String,
    },
    /// A file for HTTPS cannot be used.
    #[error("{path} has no {wanted} in PEM format, or cannot be read")]
    BadPem {
        /// Path of the PEM file that cannot be used.
        path: PathBuf,
        /// What the file should contain: "certificate" or "private key".
        wanted: &'static str,
    },
    /// The file with the tokens cannot be changed.
    #[error("nothing was added to {path}: {reason}")]
    TokenNotAdded {
        /// Path of the token file.
        path: PathBuf,
        /// Why the new token could not be added.
        reason: String,
    },
    /// The data directory cannot be inspected or recovered.
    #[error(transparent)]
    Recovery(#[from] raft_actor::recovery::RecoveryError),
    /// The data directory is that of a host of entities.
    #[error(
        "this host has shards of entities, and recovering them would lose or repeat messages between them. Nothing was \
         changed. If each shard still has a majority, run raftctl remove ID for each lost host. Otherwise start the hosts that are \
         left, and run raftctl backup --salvage FILE; see docs/operate/SHARDS.md#a-lost-majority"
    )]
    RecoveryOfShards,
    /// A fatal entry was to be dropped on a host of entities.
    #[error(
        "this host has shards of entities, so nothing proves that an entry can be dropped. Nothing was changed. If the hosts run, \
         raftctl backup --salvage FILE takes the shard as it was before the entry. Otherwise --without-proof INDEX drops the entry that \
         their starts name; see docs/operate/RECOVERY.md#an-entry-that-aborts-or-hangs"
    )]
    FatalEntryOfShard,
    /// Several problems, or the steps that are needed first. Only this failure has several lines, and [`failure_in_lines`] makes it.
    #[error("{0}")]
    Lines(String),
    /// A backup of entities is damaged or incomplete.
    #[error(transparent)]
    EntityBackup(Box<raft_actor_entities::AdminError>),
    /// The options do not fit the kind of the backup or of the cluster. The text says what to type instead.
    #[error("{0}")]
    WrongOptions(&'static str),
    /// The result cannot be written.
    #[error("cannot write to standard output: {0}")]
    Output(io::Error),
}

impl Failure {
    /// Returns the exit code of the program: 2 for a wrong command line, otherwise 1.
    pub(crate) fn exit_code(&self) -> u8 {
        if matches!(
            self,
            Self::BadNode { .. } | Self::Unencrypted { .. } | Self::KeepWithoutDirectory | Self::WrongOptions(_)
        ) {
            2
        } else {
            1
        }
    }

    /// Returns the code of a refusal. It is `None` for other failures, and for a code that this build does not know.
    pub(crate) fn code(&self) -> Option<ErrorCode> {
        let Self::Refused { error, .. } = self else { return None };
        ErrorCode::from_name(error)
    }
}

/// Says what another server has answered, and what to do.
fn describe_other_server(url: &str, status: u16, text: &str) -> String {
    let title = text.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
    let answer = format!("HTTP {status}: {:.200}", title.map_or(text, |(title, _)| title).trim());
    let of_proxy =
        |advice| format!("the answer from {url} is not that of a node ({answer}). If it is that of a proxy, {advice}");
    let of_other_service =
        |advice| format!("what answers at {url} is not the HTTP port of a node ({answer}); {advice}");
    match status {
        401 | 403 | 407 => of_proxy("or of the application's own login, let it admit raftctl"),
        411 | 413 => {
            of_proxy("raise its limit on a body (client_max_body_size in nginx), or use the node's own HTTP port")
        }
        502..=504 => of_proxy("check that its node runs and that the proxy waits long enough, or ask another node"),
        408 | 414 | 429 | 431 | 500.. => of_proxy("look into its log, or use the node's own HTTP port"),
        400 if url.starts_with("http:") => {
            of_other_service("if that port expects TLS, write https://; otherwise correct --node")
        }
        200 | 404 => of_other_service("correct --node; an embedded node needs its scope, as in http://HOST:PORT/admin"),
        _ => of_other_service("correct --node"),
    }
}

/// Returns advice for the key of a CA that cannot be read.
fn ca_advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => {
            ". Create the CA first (raftctl cert ca), or name its --dir, or the cluster's --secret"
        }
        _ => "",
    }
}

/// Returns advice for a file that cannot be written.
fn file_advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AlreadyExists => "; choose another name, so that no recording is lost",
        _ => "",
    }
}

/// Returns advice for a certificate that cannot be written.
fn certificate_advice(path: &Path, error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AlreadyExists if path.file_stem().is_some_and(|name| name == "ca") => {
            "; keep this CA, and create another one with --dir"
        }
        io::ErrorKind::AlreadyExists => "; move it away, or choose another directory for the new files with --out",
        _ => "",
    }
}

/// Returns the failure of a command that could not do or check all that it was asked to.
pub(super) fn incomplete(detail: impl Into<String>) -> Failure {
    failure_named("incomplete", detail)
}

/// Returns the failure of `can-stop` if `raftctl` cannot find out the answer.
pub(super) fn cannot_check(detail: impl Into<String>) -> Failure {
    failure_named("cannot_check", detail)
}

/// Returns a failure with these lines.
pub(super) fn failure_in_lines(lines: impl IntoIterator<Item = String>) -> Failure {
    Failure::Lines(Vec::from_iter(lines.into_iter().map(printable)).join("\n"))
}

/// Returns the failure of `export` if the backup is intact, but does not have what was asked for in a form that it can print.
pub(super) fn not_exported(detail: impl Into<String>) -> Failure {
    failure_named("not_exported", detail)
}

/// Returns a failure that `raftctl` has found itself, with the code that a node would give it.
pub(super) fn refused(code: ErrorCode, detail: impl Into<String>) -> Failure {
    failure_named(code.name(), detail)
}

fn failure_named(code: &str, detail: impl Into<String>) -> Failure {
    Failure::Refused { error: code.to_owned(), detail: detail.into() }
}

/// Returns a function that adds the attempted operation and the path to an error of the operating system.
pub(super) fn file_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    let path = path.to_owned();
    move |source| BackupError::Io { action, path, source }.into()
}

/// Returns a clearer failure, if this one says that a node lacks a route that only `raft-actor-server` has.
pub(super) fn explain_missing_route(path: &str, failure: &Failure) -> Option<Failure> {
    let lacks_route =
        matches!(failure, Failure::NoNode { status: 404, .. }) || failure.code() == Some(ErrorCode::NoSuchRoute);
    let needs_server = matches!(path.split('?').next()?, "/raft/init" | "/raft/init/for-restore" | "/raft/log-level");
    let detail = "this node does not have that command, because its program is older or does that by itself. A program without \
                  raft-actor-server founds its cluster with HostBuilder::found, and sets up its own logging";
    (lacks_route && needs_server).then(|| refused(ErrorCode::NoSuchRoute, detail))
}

/// Returns advice that follows the error message of the node.
fn refusal_advice(error: &str) -> &'static str {
    let Some(code) = ErrorCode::from_name(error) else { return "" };
    match code {
        ErrorCode::NoSuchRoute => {
            " (this node runs an older build than raftctl. For a node before 0.1.6, use the raftctl of its release, and \
             upgrade through 0.1.6)"
        }
        ErrorCode::Timeout => " (--timeout gives it longer)",
        ErrorCode::TokenMissing | ErrorCode::TokenUnknown => {
            " (raftctl takes a token from --token-file FILE, or from the variable RAFT_TOKEN)"
        }
        ErrorCode::MajorityAtRisk => {
            " (raftctl members shows the voters; in a single group, add and remove take --force)"
        }
        ErrorCode::NeedsForce => " with --force",
        ErrorCode::NotVoter => " (raftctl members shows the voters)",
        ErrorCode::NoLeader => " (raftctl status and raftctl members work without a leader, too)",
        ErrorCode::Superseded | ErrorCode::ChangeInProgress => " (raftctl members shows the change)",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_of_a_proxy_is_not_blamed_on_the_address() {
        let describe = |status| describe_other_server("http://db", status, "<title>No</title>");
        for status in [401, 403, 408, 411, 413, 429, 500, 502, 503, 504] {
            assert!(describe(status).contains("proxy") && !describe(status).contains("--node"), "{}", describe(status));
        }
        assert!(describe(413).contains("client_max_body_size") && describe(404).contains("correct --node"));
    }

    #[test]
    fn known_code_gets_advice_and_unknown_code_keeps_its_text() {
        let answer = |code: &str| Failure::Refused { error: code.to_owned(), detail: "it failed".to_owned() };
        assert_eq!(answer("timeout").code(), Some(ErrorCode::Timeout));
        assert_eq!(answer("timeout").to_string(), "it failed (--timeout gives it longer)");
        assert_eq!(answer("of_a_later_release").code(), None);
        assert_eq!(answer("of_a_later_release").to_string(), "it failed");
    }
}
