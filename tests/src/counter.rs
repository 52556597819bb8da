//! The simplest state machine, for tests and programs that do not care about the state.

#[doc(inline)]
pub use raft_actor::internal::test_counter::Counter;
