//! Changes the shape of a state with a plain function, while a release [switches to the next build](crate::manual::operate::deploying).
//!
//! A saved state names its *schema*, a number that is 0 until you declare one. A build with a higher schema reads the stored state as an
//! old type, and passes it to your function. [COMPATIBILITY](crate::manual::guide::compatibility#migrating-the-state) is the guide.
//!
//! | the state has | write |
//! |---|---|
//! | `#[replicated]` | `#[replicated(schema = 1, migrate(0 = to_cents))]` |
//! | [`replicated_actor!`](crate::replicated_actor) | the section `schema { 1, migrate(0 = to_cents) }` |
//! | a handwritten `StateMachine` | [`schema!`] in its `HOOKS` |
//!
//! # Special cases
//! - A schema needs a state in memory that serde saves, or the node does not start. A migration takes effect only at a switch, so not
//!   with [mixed builds](crate::HostBuilder::allow_mixed_builds). Entities and nested actors have no schema.
//! - The old type implements `Deserialize` and `Send`. It also needs `Serialize` if a part of it has `flatten`, `tag`, `untagged` or
//!   `skip_deserializing`, because only saving it again shows whether it has read all values. `IgnoredAny` does not read a value.
//! - Each snapshot that a standby receives is migrated two to eight times. The pause of the switch includes these runs.
//! - The results are compared by their [digests](crate::Digest). So sort a list that you make from a `HashMap`.
//! - A member that starts after the comparison may migrate its own snapshot. The state check that follows the switch compares that.
//! - A new member that finds the first state of an earlier schema in the log stops applying, until it has fetched a snapshot.
//! - If no build is in charge of the state, only a single member whose log ends with its snapshot migrates, as after a restore. It does so
//!   at its start, and replaces that snapshot.
//! - A state machine that wraps another one needs a schema of its own.

pub use crate::collections::convert::ConvertItems;
pub use crate::state_machine::schema::Schema;

#[doc(hidden)]
#[macro_export]
macro_rules! __schema {
    ($number:expr $(, migrate($($from:literal = $function:expr),* $(,)?))? $(,)?) => {
        const {
            $crate::migrations::support::declare_schema($number, &[$($(($from, |__stored| {
                #[allow(unused_imports)]
                use $crate::migrations::support::{ReadsOnly as _, ReadsAndWrites as _};
                (&&$crate::migrations::support::Function($function)).run_on(__stored)
            })),*)?])
        }
    };
}

/// Declares the [`Schema`] of a state that implements `StateMachine` by hand. Each function leads from one stored schema to the present
/// type.
///
/// ```
/// use raft_actor::{extension::Hooks, migrations::schema, prelude::*};
///
/// #[derive(Clone, serde::Serialize, serde::Deserialize)]
/// struct Cents(u64);
///
/// fn to_cents(euros: u64) -> Cents {
///     Cents(euros * 100)
/// }
///
/// impl StateMachine for Cents {
///     const HOOKS: Hooks<Self> = {
///         let mut hooks = Hooks::<Self>::DEFAULT;
///         hooks.schema = schema!(1, migrate(0 = to_cents));
///         hooks
///     };
/// #   type Command = (); type Response = (); type Query = (); type Answer = ();
/// #   fn apply(&mut self, _: &mut ApplyContext<'_>, (): ()) {}
/// #   fn query(&self, (): ()) {}
/// }
/// assert_eq!(Cents::HOOKS.schema.number(), 1);
/// ```
#[doc(inline)]
pub use __schema as schema;

/// What [`schema!`] expands to.
#[doc(hidden)]
pub mod support {
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use super::Schema;
    use crate::encoding::write_state;
    use crate::state_machine::old_state::OldState;
    use crate::state_machine::schema::Migrate;

    pub const fn declare_schema<S>(number: u32, migrations: &'static [(u32, Migrate<S>)]) -> Schema<S> {
        Schema::new(number, migrations)
    }

    /// A migration. Behind two references, a call finds [`ReadsAndWrites`] first, if the old type allows that.
    #[derive(Debug)]
    pub struct Function<Old, S>(pub fn(Old) -> S);

    pub trait ReadsAndWrites<S> {
        fn run_on(&self, stored: OldState<'_>) -> Result<S, String>;
    }

    impl<Old: Serialize + DeserializeOwned + Send, S> ReadsAndWrites<S> for &Function<Old, S> {
        fn run_on(&self, stored: OldState<'_>) -> Result<S, String> {
            stored.read::<Old>(Some(|old, out| write_state(old, out))).map(self.0)
        }
    }

    /// The bound is on the method, so that the compiler's error names a missing `Deserialize`.
    pub trait ReadsOnly<Old, S> {
        fn run_on(&self, stored: OldState<'_>) -> Result<S, String>
        where
            Old: DeserializeOwned + Send;
    }

    impl<Old, S> ReadsOnly<Old, S> for Function<Old, S> {
        fn run_on(&self, stored: OldState<'_>) -> Result<S, String>
        where
            Old: DeserializeOwned + Send,
        {
            stored.read(None).map(self.0)
        }
    }
}
