//! Adds to the library's errors and warnings what the operator of a service has to type.

use std::error::Error;
use std::fmt::Display;
use std::io;
use std::path::Path;

/// The words with which the library advises a setting, and the options for it. An embedded node has no options.
const OPTIONS: [(&str, &str); 9] = [
    ("with an empty directory", "--join"),
    ("check the data directory", "--data-dir"),
    ("the id of the node", "--id"),
    ("a number of its own", "--id"),
    ("one of the nodes was started with", "--id"),
    ("the option accept_replay", "--accept-replay"),
    ("the name of the cluster", "--cluster"),
    ("side with a certificate", "--tls-ca, --tls-cert, --tls-key"),
    ("node with a certificate", "--tls-ca, --tls-cert, --tls-key"),
];

/// Returns a message of the library, with the option behind each setting that it advises.
pub(crate) fn with_options(message: &dyn Display) -> String {
    OPTIONS
        .iter()
        .fold(message.to_string(), |text, (words, option)| text.replace(words, &format!("{words} ({option})")))
}

/// Returns the last message of a node, with its data directory in the command that drops a fatal entry.
pub(crate) fn with_data_dir(message: &dyn Display, data_dir: &Path) -> String {
    const COMMAND: &str = "raftctl recover --fatal-entry";
    // The operator's shell may be in another directory than the node.
    let path = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
    let quoted = path.to_string_lossy().replace('\'', r"'\''");
    message.to_string().replace(COMMAND, &format!("{COMMAND} --data-dir '{quoted}'"))
}

/// Returns the last message of `dev`. A recovery leaves a cluster of one node, which `dev` cannot continue.
pub(crate) fn for_dev(message: &dyn Display) -> String {
    let advice = "correct the program and start it again, or begin anew with another --data-dir";
    message.to_string().replace("the entry can be dropped: raftctl recover --fatal-entry", advice)
}

/// Returns advice if the cause of an error is that this user may not use a file.
pub(crate) fn owner_advice(error: &(dyn Error + 'static)) -> Option<&'static str> {
    let mut causes = std::iter::successors(Some(error), |error| (*error).source())
        .filter_map(|cause| cause.downcast_ref::<io::Error>());
    causes
        .any(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
        .then_some("; give it to the user of the node (chown)")
}

#[cfg(test)]
mod tests {
    use raft_actor::transport::{DirectoryId, Refusal};

    use super::*;

    #[test]
    fn last_message_ends_with_the_whole_command() {
        let reason =
            raft_actor::StopReason::ApplyPanicked { index: raft_actor::LogIndex::new(57), message: "no".into() };
        assert!(for_dev(&reason).ends_with("with another --data-dir"));
        let message = with_data_dir(&crate::failure::Failure::Stopped { id: 1, reason }, Path::new("/data/it's"));
        assert!(message.ends_with(r"raftctl recover --fatal-entry --data-dir '/data/it'\''s'"), "{message}");
    }

    #[test]
    fn refusals_of_the_library_get_their_options() {
        let node = 2.into();
        for (refusal, option) in [
            (Refusal::Incarnation, "--join"),
            (Refusal::Wiped { node, known: DirectoryId(7) }, "--join"),
            (Refusal::Identity { node }, "--id"),
            (Refusal::Target { ours: node }, "--id"),
            (Refusal::Cluster { ours: "shop".into() }, "--cluster"),
            (Refusal::Unencrypted, "--tls-ca"),
        ] {
            assert!(with_options(&refusal).contains(option), "{refusal}");
        }
    }
}
