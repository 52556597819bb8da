//! Adds to the library's errors and warnings what the operator of a service has to type.

use std::error::Error;
use std::io;

use raft_actor::internal::Remedy;

/// Returns the sentence that follows a message with this remedy, or nothing.
pub(crate) fn options_for(remedy: Option<Remedy>) -> &'static str {
    match remedy {
        Some(Remedy::Join) => ". To let a node join, start it with --join",
        Some(Remedy::DoNotFound) => ". Remove --init from the command line, the configuration file or the environment",
        Some(Remedy::CheckDirectory) => ". The options are --data-dir, --id and --cluster",
        Some(Remedy::CorrectId) => ". Set the number of a node with --id",
        Some(Remedy::CorrectClusterName) => ". Set the name with --cluster",
        Some(Remedy::UseCertificate) => ". Set --secret, or a certificate with --tls-ca, --tls-cert and --tls-key",
        Some(Remedy::AcceptReplay) => ". The option that accepts other results is --accept-replay",
        Some(Remedy::AcceptLoss) => ". The option that gives these values up is --accept-replay",
        Some(Remedy::FailHandler) => ". The option is --fail-handler",
        Some(Remedy::SetDateBack) => ". The option is --set-date-back, with the output of date +%s",
        Some(Remedy::LiftVersionLimit) => ". Check that no node runs with --commands-version",
        Some(Remedy::SteerRollout) => {
            ". Where a rollout needs an option, that is --accept-replay, --switch-pause-max, --allow-mixed-builds or --hand-over"
        }
        Some(Remedy::AllowMixedBuilds) => ". The option is --allow-mixed-builds",
        _ => "",
    }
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
    use crate::failure::Failure;

    #[test]
    fn failures_name_their_options() {
        let source = raft_actor::StartError::LogMissing { path: "wal".into(), node: 1.into() };
        assert!(Failure::Start { id: 1, source }.to_string().ends_with("--join"));
        let reason = raft_actor::StopReason::SecondFounding { member: 2.into() };
        assert!(Failure::Stopped { id: 1, reason }.to_string().ends_with("--join"));
    }

    #[test]
    fn last_message_ends_with_the_whole_command() {
        let reason =
            raft_actor::StopReason::ApplyPanicked { index: raft_actor::LogIndex::new(57), message: "no".into() };
        let failure = Failure::Stopped { id: 1, reason };
        let of_dev = failure.last_message_of_dev("Run dev with another --data-dir");
        assert!(
            of_dev.ends_with("with another --data-dir") && of_dev.contains("57: no") && !of_dev.contains("raftctl")
        );
        let message = failure.last_message_of_node("/data/it's".as_ref());
        assert!(message.ends_with(r#"raftctl recover --fatal-entry --data-dir "/data/it's""#), "{message}");
    }

    #[test]
    fn dev_names_a_fresh_start_only_if_the_data_may_be_the_cause() {
        let message = |source| Failure::Start { id: 1, source }.last_message_of_dev("Use --fresh");
        let lost = message(raft_actor::StartError::LogMissing { path: "wal".into(), node: 1.into() });
        assert!(lost.ends_with("Use --fresh") && !lost.contains("--join"), "{lost}");
        assert!(!message(raft_actor::log_storage::LogError::Locked { path: "1".into() }.into()).contains("--fresh"));
        let migration = Failure::Machine { id: 1, source: "migration 1 has changed".into() };
        assert!(migration.last_message_of_dev("Use --fresh").ends_with("has changed. Use --fresh"));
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
            assert!(options_for(refusal.remedy()).contains(option), "{refusal}");
        }
    }
}
