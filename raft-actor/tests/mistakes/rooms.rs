//! A card room whose builds store their chips in different fields.

use raft_actor::{ApplyContext, LocalCluster, LocalClusterBuilder, StateMachine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::Data;

/// The fields of one build.
pub(crate) trait Fields: Clone + Default + Serialize + DeserializeOwned + Send + 'static {
    fn pay(&mut self, cents: u64);
    fn show(&self) -> u64;
}

/// Answers like a till.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Room<F> {
    fields: F,
    #[serde(skip)]
    is_constructed: bool,
}

impl<F> Room<F> {
    pub(crate) fn new(fields: F) -> Self {
        Self { fields, is_constructed: true }
    }
}

impl<F: Fields> StateMachine for Room<F> {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, bool);

    fn apply(&mut self, _: &mut ApplyContext<'_>, cents: u64) -> u64 {
        self.fields.pay(cents);
        self.fields.show()
    }

    fn query(&self, (): ()) -> (u64, bool) {
        (self.fields.show(), self.is_constructed)
    }
}

/// Defines the fields of a build, what a payment does, and what a query shows.
macro_rules! fields {
    ($name:ident { $($fields:tt)* } |$room:ident, $cents:ident| $pay:block => $show:expr) => {
        #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
        #[serde(default)]
        struct $name { $($fields)* }

        impl $crate::rooms::Fields for $name {
            fn pay(&mut self, $cents: u64) {
                let $room = self;
                $pay
            }

            fn show(&self) -> u64 {
                let $room = self;
                $show
            }
        }
    };
}

pub(crate) use fields;

pub(crate) async fn start<F: Fields>(builder: LocalClusterBuilder) -> LocalCluster<Room<F>> {
    builder.start(|| Room::new(F::default())).await.expect("starts")
}

/// Leaves stopped nodes with the hashes that they have recorded, like a crash after a check.
pub(crate) fn remove_stop_states(data: &Data) {
    for node in 1..=3 {
        for (name, _) in data.state_files(node).iter().filter(|(name, _)| name.contains("state-at-stop")) {
            std::fs::remove_file(data.of_node(node).join("snapshots/1").join(name)).expect("it exists");
        }
    }
}
