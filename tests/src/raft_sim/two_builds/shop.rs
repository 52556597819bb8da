//! Two builds of one replicated actor, and the state machine that stands for either.
//!
//! The new build reorders its timers and the variants of their keys, lists timers that the old one has forgotten, has other
//! limits, and adds a command with timers and an outbox.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read, Write};
use std::time::Duration;

use raft_actor::extension::Hooks;
use raft_actor::state_machine::InitialState;
use raft_actor::{ApplyContext, QueryContext, Snapshot, StateMachine};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Defines what both builds have: a shop whose orders set timers with equal deadlines. Each step that fires is recorded
/// in order, and sends a mail.
macro_rules! shop {
    (steps: [$($step:ident),*], limit: $limit:expr, fields: { $($field:ident: $type:ty),* }) => {
        use actix::Message;
        use raft_actor::prelude::*;
        use serde::{Deserialize, Serialize};

        use super::{Duration, hash};

        #[derive(Clone, Serialize, Deserialize)]
        pub(crate) struct Shop {
            /// A hash of all steps so far, in their order.
            journal: u64,
            ships: Timers<Step>,
            cancels: Timers<Step>,
            reminders: Timers<Step>,
            mail: Outbox<u64>,
            events: Feed<u64>,
            $(#[serde(default)] $field: $type,)*
        }

        impl Default for Shop {
            fn default() -> Self {
                let (ships, cancels, reminders) = Default::default();
                let mail = Outbox::with_capacity($limit);
                let events = Feed::with_limits($limit, 1 << 20);
                Self { journal: 0, ships, cancels, reminders, mail, events, $($field: Default::default(),)* }
            }
        }

        /// An order with its number, and the delay of its timers.
        #[derive(Message, Serialize, Deserialize)]
        #[rtype(result = "()")]
        pub(crate) struct Order(pub(crate) u64, pub(crate) Duration);

        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
        #[rtype(result = "()")]
        enum Step { $($step(u64)),* }

        impl Update<Order> for Shop {
            fn update(&mut self, Order(number, delay): Order, ctx: &mut ApplyContext<'_>) {
                self.ships.set(Step::Pack(number), delay, ctx);
                self.ships.set(Step::Ship(number), delay, ctx);
                self.cancels.set(Step::Cancel(number), delay, ctx);
                self.reminders.set(Step::Remind(number), delay / 2, ctx);
            }
        }

        impl Update<Step> for Shop {
            fn update(&mut self, step: Step, ctx: &mut ApplyContext<'_>) {
                self.journal = hash((self.journal, format!("{step:?}")));
                self.events.push(self.journal, ctx);
                // No worker runs, so the outbox fills up to its capacity.
                let _ = self.mail.push(self.journal, ctx);
            }
        }

        impl Shop {
            fn common_digest(&self) -> u64 {
                let oldest = self.events.after(LogIndex::ZERO, |_| false).into_events().err().map(|gone| gone.oldest.get());
                let timers = [&self.ships, &self.cancels, &self.reminders].map(Timers::len);
                hash((self.journal, timers, self.mail.status().pending, oldest))
            }
        }
    };
}

pub(super) mod old {
    shop!(steps: [Pack, Ship, Cancel, Remind], limit: 4, fields: {});

    replicated_actor!(Shop {
        commands { order: Order }
        timers { ships, cancels }
        unmanaged { reminders }
        outboxes { mail: u64 }
    });

    impl Shop {
        pub(super) fn digest(&self) -> u64 {
            hash((self.common_digest(), 0_u64, 0_usize))
        }
    }
}

pub(super) mod new {
    shop!(steps: [Remind, Cancel, Ship, Pack], limit: 7, fields: { refunds: Outbox<u8>, audits: Timers<Step> });

    #[derive(Message, Serialize, Deserialize)]
    #[rtype(result = "()")]
    pub(crate) struct Refund(pub(crate) u64);

    impl Update<Refund> for Shop {
        fn update(&mut self, Refund(number): Refund, ctx: &mut ApplyContext<'_>) {
            self.refunds.push(0, ctx).expect("a run has few refunds");
            self.audits.set(Step::Remind(number), Duration::from_millis(200), ctx);
        }
    }

    replicated_actor!(Shop {
        commands { refund: Refund, order: Order }
        timers { audits, #[since(1)] reminders, cancels, ships }
        outboxes { refunds: u8, mail: u64 }
        methods {
            fn version(&self) -> u32 {
                1
            }
        }
    });

    impl Shop {
        pub(super) fn digest(&self) -> u64 {
            hash((self.common_digest(), self.refunds.status().pending, self.audits.len()))
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns a value of one build as the other build reads it.
fn convert<T: DeserializeOwned>(value: &impl Serialize) -> T {
    let bytes = rmp_serde::to_vec_named(value).expect("the values of both builds can be encoded");
    raft_actor::internal::remote::decode(&bytes).expect("a build only gets values that it knows")
}

pub(super) type OldCommand = <old::Shop as StateMachine>::Command;
pub(super) type NewCommand = <new::Shop as StateMachine>::Command;

/// The state machine of a server with either build. Its responses are a digest of the whole state, so the simulator's check
/// of responses compares the states of all members after every command.
#[expect(clippy::large_enum_variant, reason = "a server has one")]
pub(super) enum AnyBuild {
    Old(old::Shop),
    New(new::Shop),
}

/// Evaluates an expression with the state of whichever build runs.
macro_rules! either {
    ($build:expr, $shop:ident => $result:expr) => {
        match $build {
            AnyBuild::Old($shop) => $result,
            AnyBuild::New($shop) => $result,
        }
    };
}

impl AnyBuild {
    pub(super) fn old_build() -> Self {
        Self::Old(old::Shop::default())
    }

    pub(super) fn new_build() -> Self {
        Self::New(new::Shop::default())
    }

    /// Returns the state machine for the simulator's replay: it knows all commands, and begins as the founders did.
    pub(super) fn for_replay() -> Self {
        Self::New(convert(&old::Shop::default()))
    }
}

impl StateMachine for AnyBuild {
    type Command = NewCommand;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    const HOOKS: Hooks<Self> = {
        let mut hooks = Hooks::<Self>::DEFAULT;
        hooks.needs_revision = old::Shop::HOOKS.needs_revision;
        hooks
    };

    fn apply(&mut self, ctx: &mut ApplyContext<'_>, command: NewCommand) -> u64 {
        either!(self, shop => drop(shop.apply(ctx, convert(&command))));
        self.query(())
    }

    fn query(&self, (): ()) -> u64 {
        either!(self, shop => shop.digest())
    }

    fn alarm(&self, ctx: &QueryContext) -> Option<(Duration, NewCommand)> {
        either!(self, shop => shop.alarm(ctx).map(|(deadline, command)| (deadline, convert(&command))))
    }

    fn alarms_due(&self, time: Duration) -> usize {
        either!(self, shop => shop.alarms_due(time))
    }

    fn version(&self) -> u32 {
        either!(self, shop => shop.version())
    }

    fn is_comparable() -> bool {
        false
    }
}

impl Snapshot for AnyBuild {
    type Frozen = Self;

    fn freeze(&self) -> Self {
        match self {
            Self::Old(shop) => Self::Old(shop.clone()),
            Self::New(shop) => Self::New(shop.clone()),
        }
    }

    fn save(frozen: Self, out: &mut dyn Write) -> io::Result<()> {
        match frozen {
            Self::Old(shop) => old::Shop::save(shop, out),
            Self::New(shop) => new::Shop::save(shop, out),
        }
    }

    fn load(&mut self, input: &mut dyn Read) -> io::Result<()> {
        either!(self, shop => shop.load(input))
    }

    fn describe_initial_state(&self) -> InitialState {
        either!(self, shop => shop.describe_initial_state())
    }
}
