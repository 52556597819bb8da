//! A stored value is not dropped in silence.

use raft_actor::handle::FaultCause;
use raft_actor::{ApplyContext, LocalCluster, RaftClient, StateMachine};
use serde::{Deserialize, Serialize};

use crate::support::{Data, PATIENCE, refusal};
use raft_test_support::warnings::Warnings;

macro_rules! notes {
    ($build:ident, $field:ident, $kept:ident, $step:literal) => {
        mod $build {
            use super::*;

            #[derive(Clone, Default, Serialize, Deserialize)]
            pub(super) struct Notes {
                #[serde(default)]
                $kept: Vec<Option<String>>,
                count: u8,
            }

            #[derive(Serialize, Deserialize)]
            pub(super) struct Put {
                pub(super) $field: Option<String>,
            }

            impl StateMachine for Notes {
                type Command = Put;
                type Response = ();
                type Query = ();
                type Answer = Vec<Option<String>>;

                fn apply(&mut self, _: &mut ApplyContext<'_>, put: Put) {
                    self.$kept.push(put.$field);
                    self.count += $step;
                }

                fn query(&self, (): ()) -> Self::Answer {
                    self.$kept.clone()
                }
            }
        }
    };
}

notes!(old, text, texts, 1);
notes!(new, body, texts, 1);
notes!(both_renamed, body, bodies, 1);
notes!(state_renamed, text, bodies, 1);
notes!(with_other_rule, text, bodies, 2);

/// While a process has only one subscriber, tracing turns a warning off for good if a thread without it reaches that warning first, as
/// those of other tests do. So this keeps a second one.
fn collect(warnings: &Warnings) -> (tracing::Dispatch, tracing::subscriber::DefaultGuard) {
    (tracing::Dispatch::new(Warnings::default()), tracing::subscriber::set_default(warnings.clone()))
}

fn name_to_accept(reason: &str) -> &str {
    &reason.split_once("accept_replay to ").expect("it names a value").1[..8]
}

async fn stopped_with_milk() -> Data {
    let data = Data::new();
    let cluster = data.start::<old::Notes>().await;
    cluster
        .node(1)
        .with_timeout(PATIENCE)
        .apply_once(old::Put { text: Some("milk".to_owned()) })
        .await
        .expect("served");
    assert_note_and_stop(cluster, Some("milk")).await;
    data
}

async fn assert_note_and_stop<S: StateMachine<Query = (), Answer = Vec<Option<String>>>>(
    cluster: LocalCluster<S>,
    note: Option<&str>,
) {
    for raft in cluster.running() {
        assert_eq!(raft.with_timeout(PATIENCE).read(()).await.expect("served"), [note.map(str::to_owned)]);
    }
    cluster.shutdown().await;
}

#[actix_rt::test]
async fn renamed_field_of_a_command_keeps_its_values_and_is_named() {
    let data = stopped_with_milk().await;
    let warnings = Warnings::default();
    let _collecting = collect(&warnings);
    assert_note_and_stop(data.start::<new::Notes>().await, Some("milk")).await;
    let lines = warnings.0.lock().unwrap().clone();
    // A member that lags gets a snapshot, and replays nothing.
    assert!((1..=3).contains(&lines.iter().filter(|line| line.contains("the field `text`")).count()), "{lines:?}");
}

#[actix_rt::test]
async fn build_that_reads_a_skipped_field_again_gets_its_values_back() {
    let data = stopped_with_milk().await;
    let warnings = Warnings::default();
    let _collecting = collect(&warnings);
    let renamed = data.start::<both_renamed::Notes>().await;
    let reason = refusal(renamed.node(1), FaultCause::ReplayDiffers).await.reason;
    renamed.shutdown().await;
    let giving_up = data.builder().accept_replay(name_to_accept(&reason));
    assert_note_and_stop(giving_up.start(both_renamed::Notes::default).await.expect("starts"), None).await;
    assert!(warnings.0.lock().unwrap().iter().any(|line| line.contains("had values in a field that this build lacks")));

    let corrected = data.start::<state_renamed::Notes>().await;
    let reason = refusal(corrected.node(1), FaultCause::ReplayDiffers).await.reason;
    assert!(reason.contains("reads the stored field `text`"), "{reason}");
    corrected.shutdown().await;
    let accepting = data.builder().accept_replay(name_to_accept(&reason));
    assert_note_and_stop(accepting.start(state_renamed::Notes::default).await.expect("starts"), Some("milk")).await;
}

#[actix_rt::test]
async fn state_of_the_stop_is_not_loaded_without_its_renamed_field() {
    let data = stopped_with_milk().await;
    let changed = data.start::<with_other_rule::Notes>().await;
    let reason = refusal(changed.node(1), FaultCause::ReplayDiffers).await.reason;
    assert!(reason.contains("would lose the values of its field `texts`"), "{reason}");
    changed.shutdown().await;
    assert_note_and_stop(data.start::<old::Notes>().await, Some("milk")).await;
}
