//! A stored value is not dropped in silence.

use raft_actor::{ApplyContext, RaftClient, StateMachine};
use serde::{Deserialize, Serialize};

use crate::support::{Data, PATIENCE};
use crate::warnings::Warnings;

macro_rules! notes {
    ($build:ident, $field:ident) => {
        mod $build {
            use super::*;

            #[derive(Clone, Default, Serialize, Deserialize)]
            pub(super) struct Notes(Vec<Option<String>>);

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
                    self.0.push(put.$field);
                }

                fn query(&self, (): ()) -> Self::Answer {
                    self.0.clone()
                }
            }
        }
    };
}

notes!(old, text);
notes!(new, body);

#[actix_rt::test]
async fn renamed_field_of_a_command_keeps_its_values_and_is_named() {
    let (data, warnings) = (Data::new(), Warnings::default());
    let _collecting = tracing::subscriber::set_default(warnings.clone());
    let cluster = data.start::<old::Notes>().await;
    let put = old::Put { text: Some("milk".to_owned()) };
    cluster.leader().await.with_timeout(PATIENCE).apply_once(put).await.expect("served");
    cluster.assert_same_state().await;
    cluster.shutdown().await;

    let cluster = data.start::<new::Notes>().await;
    for raft in cluster.running() {
        assert_eq!(raft.with_timeout(PATIENCE).read(()).await.expect("served"), [Some("milk".to_owned())]);
    }
    let lines = warnings.0.lock().unwrap().clone();
    // A member that lags gets a snapshot, and replays nothing.
    assert!((1..=3).contains(&lines.iter().filter(|line| line.contains("the field `text`")).count()), "{lines:?}");
}
