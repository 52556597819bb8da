//! Tests which commands of one build another build recognizes as unknown.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::*;
use crate::encoding::decode;
use crate::state_machine::parts::sessions::{Sessions, SharedSessions};

/// Defines the commands of a build in which the enums have these variants.
macro_rules! build {
    ($name:ident: $($variant:ident),*) => {
        mod $name {
            use super::*;

            #[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
            pub(super) enum Kind { $($variant),* }

            #[derive(Serialize, Deserialize)]
            #[serde(tag = "type")]
            pub(super) enum Tagged { $($variant { note: String }),* }

            #[derive(Serialize, Deserialize)]
            pub(super) enum Command {
                $($variant,)*
                Nested(Kind),
                Fields { secret: String, kind: Option<Kind> },
                Tuple(String, u64, Kind),
                List(Vec<Kind>),
                Keys(BTreeMap<Kind, u8>),
                Values(BTreeMap<String, Kind>),
                Tagged(Tagged),
            }
        }
    };
}
build!(old: Pay);
build!(new: Refund, Pay);

fn probe_decoder<C: DeserializeOwned + Send + 'static>() -> ProbeDecoder {
    ProbeDecoder::of(|bytes| decode::<C>(bytes).map_err(|error| error.to_string()))
}

/// Returns the sessions of the new build after this command, as a snapshot stores them.
fn saved_after(command: &new::Command) -> Vec<u8> {
    let sessions = SharedSessions::from(Sessions::default());
    let mut saved = Vec::new();
    VariantRecorder::new(sessions.variants(), 4, probe_decoder::<new::Command>()).record(command);
    sessions.frozen().save(&mut saved).unwrap();
    saved
}

fn unknown_to<C: DeserializeOwned + Send + 'static>(mut saved: &[u8]) -> Option<UnknownCommand> {
    Sessions::load(&mut saved).unwrap().variants.remove_unknown(&probe_decoder::<C>())
}

fn commands_with(kind: fn() -> new::Kind) -> [new::Command; 6] {
    use new::Command;
    [
        Command::Nested(kind()),
        Command::Fields { secret: "secret".into(), kind: Some(kind()) },
        Command::Tuple("secret".into(), 7, kind()),
        Command::List(vec![new::Kind::Pay, kind()]),
        Command::Keys([(kind(), 1)].into()),
        Command::Values([("secret".into(), kind())].into()),
    ]
}

#[test]
fn unknown_variant_is_found_anywhere_in_a_command() {
    let others = [new::Command::Refund, new::Command::Tagged(new::Tagged::Refund { note: "secret".into() })];
    for command in commands_with(|| new::Kind::Refund).into_iter().chain(others) {
        let saved = saved_after(&command);
        let unknown = unknown_to::<old::Command>(&saved).expect("the old build lacks the variant");
        assert!(unknown.error.contains("`Refund`") && unknown.version == 4, "{unknown:?}");
        assert_eq!(unknown_to::<new::Command>(&saved), None);
        assert!(!String::from_utf8_lossy(&saved).contains("secret"));
    }
}

#[test]
fn variant_that_was_never_applied_is_not_required() {
    let others = [new::Command::Pay, new::Command::Tagged(new::Tagged::Pay { note: "Refund".into() })];
    for command in commands_with(|| new::Kind::Pay).into_iter().chain(others) {
        assert_eq!(unknown_to::<old::Command>(&saved_after(&command)), None);
    }
}

/// Later builds must read the probes in the snapshots of this one.
#[test]
fn probes_keep_their_stored_form() {
    let saved = saved_after(&new::Command::Nested(new::Kind::Pay));
    let stored = b"\x83\xa7time_ms\0\xa8variants\x92\x92\xc4\x0c\x81\xa6Nested\xa3Pay\x04\x92\xc4\x07\xa6Nested\x04\xa7clients\x80";
    assert_eq!(saved[8..], stored[..]);
}
